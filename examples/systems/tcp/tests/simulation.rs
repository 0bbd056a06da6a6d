//! Tests an unmodified TCP server; run it with `squall test`. With the planted bug, servers serve reads from their
//! local copies.

use std::error::Error;
use std::rc::Rc;

use squall::checker::kv::{KvOp, KvRet, KvSpec};
use squall::checker::{ProcessId, Value};
use squall::trial::SystemUnderTest;
use squall::workloads::{Client, KeyValue, OpError, append};
use squall::{NodeContext, NodeName, System, Trial, has_bug};

struct Store;

impl System for Store {
    type Client = Session;

    fn nodes(&self) -> Vec<NodeName> {
        NodeName::numbered(3)
    }

    async fn serve(self: Rc<Self>, context: NodeContext) -> Result<(), Box<dyn Error>> {
        let hosts = context.nodes.iter().map(ToString::to_string).collect();
        Ok(tcp_store::serve(context.index, hosts, has_bug("reads-copies")).await?)
    }

    async fn connect(self: Rc<Self>, node: NodeName, _: ProcessId) -> Result<Session, OpError> {
        Ok(Session(node))
    }
}

struct Session(NodeName);

impl Client<KvSpec> for Session {
    async fn invoke(&mut self, op: KvOp) -> Result<KvRet, OpError> {
        let ask = |line| tcp_store::request(self.0.to_string(), line);
        match op {
            KvOp::Get { key } => {
                let list = ask(format!("get {key}")).await?;
                let elements: Result<Vec<i64>, _> = list.split_terminator(',').map(str::parse).collect();
                Ok(KvRet::Value(Value::list(elements?)))
            }
            KvOp::Append { key, value: Value::Int(element) } => {
                ask(format!("append {key} {element}")).await?;
                Ok(KvRet::Done)
            }
            _ => Err(OpError::Definite("not supported".into())),
        }
    }
}

// The adapter ends here.

fn store() -> Trial<impl SystemUnderTest<KeyValue>, KeyValue> {
    squall::trial(|| Store, append(3)).mutants(&["reads-copies"])
}

#[test]
fn tcp_survives_every_fault() {
    store().seeds(0..2).assert_valid();
}

#[test]
#[should_panic(expected = "invalid: append ")]
fn tcp_must_not_read_copies() {
    store().bug("reads-copies").shrink_limit(std::time::Duration::ZERO).assert_valid();
}

/// A project may import these types from either Squall or tokio.
#[test]
fn the_types_of_the_hosts_are_those_of_tokio() {
    use std::any::TypeId;
    assert_eq!(TypeId::of::<squall::host::net::TcpStream>(), TypeId::of::<tokio::net::TcpStream>());
    assert_eq!(TypeId::of::<squall::host::fs::File>(), TypeId::of::<tokio::fs::File>());
}
