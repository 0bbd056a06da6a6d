//! raft-rs as a sans-IO node. With the planted bug, a replica sends its messages before its log is durable.

use std::collections::BTreeMap;
use std::sync::Arc;

use protobuf::ProtobufEnum;
use raft::eraftpb::Message;
use raft::storage::MemStorage;
use raft::{RawNode, StateRole};
use raft_rs_store::{Record, Step, start, steps};
use squall::checker::Value;
use squall::checker::kv::{KvOp, KvSpec};
use squall::sans_io::{Boot, Io, RequestId, SansIoNode};
use squall::trial::SystemUnderTest;
use squall::workloads::{KeyValue, append};
use squall::{Trial, has_bug, sans_io};

struct Replica {
    node: RawNode<MemStorage>,
    data: BTreeMap<Arc<str>, Value>,
}

impl Replica {
    fn new(boot: Boot<Record>) -> Self {
        Self { node: start(boot.node, boot.nodes.clone(), boot.records()), data: BTreeMap::new() }
    }

    fn act(&mut self, io: &mut Io<Self>) {
        for step in steps(&mut self.node) {
            match step {
                Step::Send(message) => io.send(message.to, message),
                Step::Persist(record) if has_bug("no-sync") => io.write(record),
                Step::Persist(record) => {
                    io.write(record);
                    io.sync();
                }
                Step::Execute(command) => {
                    let (id, op): (u64, KvOp) = serde_json::from_slice(&command).expect("a command");
                    io.reply(RequestId(id), Ok(op.execute(self.data.entry(op.key().clone()).or_default())));
                }
            }
        }
    }
}

impl SansIoNode for Replica {
    type Spec = KvSpec;
    type Message = Message;
    type Record = Record;

    fn tick(&mut self, io: &mut Io<Self>) {
        self.node.tick();
        self.act(io);
    }

    fn receive(&mut self, _from: u64, message: Message, io: &mut Io<Self>) {
        // The library returns an error for messages that it ignores.
        let _ = self.node.step(message);
        self.act(io);
    }

    fn request(&mut self, id: RequestId, op: KvOp, io: &mut Io<Self>) {
        let command = serde_json::to_vec(&(id.0, op)).expect("plain data");
        if !self.is_leader() || self.node.propose(vec![], command).is_err() {
            return io.redirect(id, Some(self.node.raft.leader_id));
        }
        self.act(io);
    }

    fn is_leader(&self) -> bool {
        self.node.raft.state == StateRole::Leader
    }

    fn term(&self) -> u64 {
        self.node.raft.term
    }

    fn kind(message: &Message) -> &'static str {
        message.msg_type.descriptor().name()
    }

    fn contents(&self) -> Option<String> {
        Some(format!("{:?}", self.data))
    }
}

// The adapter ends here.

fn store() -> Trial<impl SystemUnderTest<KeyValue>, KeyValue> {
    squall::trial(sans_io(3, Replica::new), append(3)).mutants(&["no-sync"])
}

#[test]
fn raft_rs_survives_every_fault() {
    store().seeds(0..8).assert_valid();
}

#[test]
#[should_panic(expected = "invalid: a node panicked")]
fn raft_rs_needs_its_sync() {
    store().bug("no-sync").shrink_limit(std::time::Duration::ZERO).assert_valid();
}

#[test]
fn raft_rs_replaces_an_isolated_leader() {
    let test = store().seeds(0..4).scenario(async |sim| {
        let old = sim.leader().ok_or("no leader")?;
        sim.client(&old).call(KvOp::append("x", 1)).await?;
        sim.inject(squall::scenario::Fault::isolate(&old)).await;
        sim.wait_until(|| sim.leader().is_some_and(|new| new != old)).await;
        sim.client(sim.leader().unwrap()).call(KvOp::append("x", 2)).await?;
        assert!(sim.client(&old).call(KvOp::get("x")).await.is_err());
        Ok(())
    });
    test.assert_valid();
}
