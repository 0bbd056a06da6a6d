//! Tests that an explanation follows a write through the messages of a Rust system.

use std::collections::BTreeMap;
use std::error::Error;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::rc::Rc;
use std::time::Duration;

use squall::checker::kv::{KvOp, KvRet, KvSpec};
use squall::checker::{ProcessId, Value};
use squall::prelude::*;
use tokio::net::UdpSocket;

use super::Served;
use crate::common::command;
use crate::common::replicas::assert_in_order;

/// A key, and the element to append unless the request is a read.
type Request = (String, Option<i64>);

/// n1 takes all appends, and acknowledges them without waiting for n2, which serves all reads.
struct AsynchronousReplica;

impl System for AsynchronousReplica {
    type Client = Self;

    fn nodes(&self) -> Vec<NodeName> {
        NodeName::numbered(2)
    }

    async fn serve(self: Rc<Self>, context: NodeContext) -> Served {
        let socket = UdpSocket::bind("0.0.0.0:7000").await?;
        let mut lists: BTreeMap<String, Vec<i64>> = BTreeMap::new();
        let mut buffer = [0; 256];
        loop {
            let (length, sender) = socket.recv_from(&mut buffer).await?;
            let (key, element): Request = serde_json::from_slice(&buffer[..length])?;
            if context.node.to_string() == "n1" {
                socket.send_to(&buffer[..length], "n2:7000").await?;
                socket.send_to(b"[]", sender).await?;
            } else if let Some(element) = element {
                lists.entry(key).or_default().push(element);
            } else {
                socket.send_to(&serde_json::to_vec(lists.entry(key).or_default())?, sender).await?;
            }
        }
    }

    async fn connect(self: Rc<Self>, _: NodeName, _: ProcessId) -> Result<Self, OpError> {
        Ok(Self)
    }
}

async fn call(server: &str, request: Request) -> Result<Vec<i64>, Box<dyn Error>> {
    let socket = UdpSocket::bind("0.0.0.0:0").await?;
    socket.send_to(&serde_json::to_vec(&request)?, (server, 7000)).await?;
    let mut buffer = vec![0; 1 << 16];
    let (length, _) = socket.recv_from(&mut buffer).await?;
    Ok(serde_json::from_slice(&buffer[..length])?)
}

impl Client<KvSpec> for AsynchronousReplica {
    async fn invoke(&mut self, op: KvOp) -> Result<KvRet, OpError> {
        let value = |list: Vec<i64>| if list.is_empty() { Value::Nil } else { Value::list(list) };
        let result = match op {
            KvOp::Get { key } => call("n2", (key.to_string(), None)).await.map(value).map(KvRet::Value),
            KvOp::Append { key, value: Value::Int(element) } => {
                call("n1", (key.to_string(), Some(element))).await.map(|_| KvRet::Done)
            }
            _ => return Err(OpError::Definite("not supported".into())),
        };
        result.map_err(|error| OpError::Indeterminate(error.to_string()))
    }
}

#[test]
fn a_write_is_traced_to_its_dropped_message() {
    let directory = command::directory();
    let trial = trial(|| AsynchronousReplica, workloads::append(1))
        .nemesis("isolate")
        .duration(Duration::from_secs(2))
        .seeds(0..8)
        .shrink_limit(Duration::ZERO)
        .results(directory.path());
    let failure = catch_unwind(AssertUnwindSafe(|| trial.assert_valid())).expect_err("a missed write");
    assert_in_order(
        &crate::common::command::checked(*failure.downcast().expect("a message")),
        &[
            "before any other server had received it",
            "n1 sends 900",
            "to n2, but the message is dropped",
            "n2 answers read",
        ],
    );
}
