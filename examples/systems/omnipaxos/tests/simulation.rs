//! OmniPaxos as a sans-IO node, on the ordered links that it assumes. With the planted bug, the leader reads its own copy.

use std::collections::BTreeMap;
use std::sync::Arc;

use omnipaxos::messages::Message;
use omnipaxos_store::{Change, Command, ReplicatedLog};
use squall::checker::Value;
use squall::checker::kv::{KvOp, KvSpec};
use squall::sans_io::{Boot, Io, RequestId, SansIoNode};
use squall::trial::SystemUnderTest;
use squall::workloads::{KeyValue, append};
use squall::{Trial, has_bug, sans_io};

type Request = (RequestId, KvOp);

struct Replica {
    log: ReplicatedLog<Request>,
    data: BTreeMap<Arc<str>, Value>,
}

impl Replica {
    fn new(boot: Boot<Vec<Change<Request>>>) -> Self {
        let log = ReplicatedLog::new(boot.node, boot.nodes.clone(), boot.records().flatten());
        Self { log, data: BTreeMap::new() }
    }

    fn act(&mut self, io: &mut Io<Self>) {
        let changes = self.log.take_changes();
        if !changes.is_empty() {
            io.write(changes);
            io.sync();
        }
        self.log.take_messages().into_iter().for_each(|message| io.send(message.get_receiver(), message));
        self.log.take_decided().into_iter().for_each(|request| self.execute(request, io));
    }

    fn execute(&mut self, (id, op): Request, io: &mut Io<Self>) {
        io.reply(id, Ok(op.execute(self.data.entry(op.key().clone()).or_default())));
    }
}

impl SansIoNode for Replica {
    type Spec = KvSpec;
    type Message = Message<Command<Request>>;
    type Record = Vec<Change<Request>>;

    fn tick(&mut self, io: &mut Io<Self>) {
        self.log.paxos.tick();
        self.act(io);
    }

    fn receive(&mut self, _from: u64, message: Self::Message, io: &mut Io<Self>) {
        self.log.paxos.handle_incoming(message);
        self.act(io);
    }

    fn reconnected(&mut self, peer: u64, _: &mut Io<Self>) {
        self.log.paxos.reconnected(peer);
    }

    fn request(&mut self, id: RequestId, op: KvOp, io: &mut Io<Self>) {
        match op {
            _ if !self.is_leader() => io.redirect(id, Some(self.log.paxos.get_promise().pid)),
            KvOp::Get { .. } if has_bug("local-reads") => self.execute((id, op), io),
            _ => self.log.paxos.append(Command((id, op))).expect("the configuration never changes"),
        }
        self.act(io);
    }

    fn is_leader(&self) -> bool {
        self.log.paxos.get_current_leader() == Some((self.log.paxos.get_pid(), true))
    }

    fn term(&self) -> u64 {
        self.log.paxos.get_promise().n.into()
    }

    fn kind(message: &Self::Message) -> &'static str {
        if matches!(message, Message::BLE(_)) { "election" } else { "replication" }
    }

    fn contents(&self) -> Option<String> {
        Some(format!("{:?}", self.data.iter().filter(|(_, list)| **list != Value::Nil).collect::<Vec<_>>()))
    }
}

// The adapter ends here.

fn store() -> Trial<impl SystemUnderTest<KeyValue>, KeyValue> {
    squall::trial(sans_io(3, Replica::new).ordered_links(), append(3)).mutants(&["local-reads"])
}

#[test]
fn omnipaxos_survives_every_fault() {
    store().seeds(0..8).assert_valid();
}

#[test]
#[should_panic(expected = "invalid: append ")]
fn omnipaxos_needs_its_log_for_reads() {
    store().bug("local-reads").nemesis("partition").shrink_limit(std::time::Duration::ZERO).assert_valid();
}
