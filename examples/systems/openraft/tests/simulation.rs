//! Tests an unmodified openraft store; run it with `squall test`. With the planted bug, entries are reported as durable
//! without an fsync.

use std::borrow::Cow;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::error::Error;
use std::rc::Rc;

use openraft_store::{Answer, Command, Connection, Lists, Raft};
use squall::checker::kv::{KvOp, KvRet, KvSpec};
use squall::checker::{ProcessId, Value};
use squall::trial::SystemUnderTest;
use squall::workloads::{Client, KeyValue, OpError, append};
use squall::{NodeContext, NodeName, System, Trial, has_bug};

#[derive(Default)]
struct Cluster(RefCell<BTreeMap<NodeName, (Raft, Lists)>>);

impl System for Cluster {
    type Client = Session;

    fn nodes(&self) -> Vec<NodeName> {
        NodeName::numbered(3)
    }

    async fn serve(self: Rc<Self>, context: NodeContext) -> Result<(), Box<dyn Error>> {
        let hosts: Vec<&str> = context.nodes.iter().map(NodeName::as_str).collect();
        let lists = Lists::default();
        let raft = openraft_store::start(context.index, &hosts, lists.clone(), !has_bug("no-sync")).await?;
        self.0.borrow_mut().insert(context.node, (raft.clone(), lists));
        openraft_store::serve(raft).await
    }

    async fn connect(self: Rc<Self>, node: NodeName, _: ProcessId) -> Result<Session, OpError> {
        Ok(Session(Connection::new(node.as_str())))
    }

    fn role(&self, node: &NodeName) -> Option<Cow<'static, str>> {
        Some(if self.0.borrow().get(node)?.0.is_leader() { "leader" } else { "follower" }.into())
    }

    fn contents(&self, node: &NodeName) -> Option<String> {
        Some(format!("{:?}", self.0.borrow().get(node)?.1.by_key.lock().ok()?))
    }
}

struct Session(Connection);

impl Client<KvSpec> for Session {
    async fn invoke(&mut self, op: KvOp) -> Result<KvRet, OpError> {
        let append = match op {
            KvOp::Get { .. } => None,
            KvOp::Append { value: Value::Int(element), .. } => Some(element),
            _ => return Err(OpError::Definite("not supported".into())),
        };
        match self.0.execute(Command { key: op.key().to_string(), append }).await? {
            Answer::NotLeader(leader) => Err(OpError::NotLeader(leader.map(|number| format!("n{number}")))),
            Answer::List(_) if append.is_some() => Ok(KvRet::Done),
            Answer::List(list) => Ok(KvRet::Value(Value::list(list))),
        }
    }
}

// The adapter ends here.

fn store() -> Trial<impl SystemUnderTest<KeyValue>, KeyValue> {
    squall::trial(Cluster::default, append(3)).mutants(&["no-sync"])
}

#[test]
fn openraft_survives_every_fault() {
    store().seeds(0..2).assert_valid();
}

#[test]
#[should_panic(expected = "had been acknowledged")]
fn openraft_needs_its_sync() {
    store().bug("no-sync").shrink_limit(std::time::Duration::from_secs(5)).assert_valid();
}

#[test]
fn openraft_replaces_an_isolated_leader() {
    let test = store().seeds(0..4).scenario(async |sim| {
        let old = sim.leader().ok_or("no leader")?;
        sim.client(&old).call(KvOp::append("x", 1)).await?;
        sim.inject(squall::scenario::Fault::isolate(&old)).await;
        sim.wait_until(|| sim.leader().is_some_and(|new| new != old)).await;
        // A new leader may reject writes at first.
        sim.sleep(std::time::Duration::from_millis(100)).await;
        sim.client(sim.leader().unwrap()).call(KvOp::append("x", 2)).await?;
        assert!(sim.client(&old).call(KvOp::get("x")).await.is_err());
        Ok(())
    });
    test.assert_valid();
}
