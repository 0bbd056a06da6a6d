//! A durable key-value server that serves only after its setup, and a second node that forwards requests to it.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::fs;
use std::io::Write;
use std::rc::Rc;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

use super::*;

#[derive(Default)]
pub(super) struct Store {
    pub(super) boots: Cell<u32>,
}

pub(super) struct Session(NodeName);

pub(super) fn store() -> Trial<fn() -> Store, workloads::KeyValue> {
    let trial = trial(Store::default as fn() -> Store, workloads::append(1));
    trial.mutants(&["no-sync", "no-table"]).clients(4).duration(3 * SECOND).seeds(0..4)
}

pub(super) fn list<const N: usize>(elements: [i64; N]) -> KvRet {
    KvRet::Value(Value::list(elements))
}

async fn ask(node: &str, request: &[u8]) -> std::io::Result<Vec<u8>> {
    let (mut stream, mut response) = (TcpStream::connect((node, 7000)).await?, Vec::new());
    stream.write_all(request).await?;
    stream.shutdown().await?;
    stream.read_to_end(&mut response).await?;
    Ok(response)
}

fn execute(request: &[u8]) -> std::io::Result<Vec<u8>> {
    if request == b"create" {
        fs::File::create_new("table").expect("the setup succeeds only once").sync_all()?;
        return Ok(b"created".into());
    }
    let op: KvOp = serde_json::from_slice(request)?;
    let mut table = fs::File::options().append(true).open("table").expect("the setup comes first");
    let mut data = BTreeMap::new();
    for earlier in fs::read_to_string("table")?.lines().flat_map(serde_json::from_str::<KvOp>) {
        earlier.execute(data.entry(earlier.key().clone()).or_insert(Value::Nil));
    }
    if !matches!(op, KvOp::Get { .. }) {
        table.write_all(&[b"\n", request].concat())?;
        if !has_bug("no-sync") {
            table.sync_all()?;
        }
    }
    Ok(serde_json::to_vec(&op.execute(data.entry(op.key().clone()).or_insert(Value::Nil)))?)
}

impl System for Store {
    type Client = Session;

    fn nodes(&self) -> Vec<NodeName> {
        ["db", "proxy"].map(NodeName::new).into()
    }

    async fn serve(self: Rc<Self>, context: NodeContext) -> Served {
        self.boots.update(|boots| boots + 1);
        if context.boot == 0 {
            // The first attempts at the setup fail.
            tokio::time::sleep(3 * MOMENT).await;
        }
        let listener = TcpListener::bind("0.0.0.0:7000").await?;
        loop {
            let (mut stream, mut request) = (listener.accept().await?.0, Vec::new());
            tokio::task::spawn_local(async move {
                stream.read_to_end(&mut request).await?;
                let response = if context.index == 0 { execute(&request) } else { ask("db", &request).await };
                stream.write_all(&response?).await
            });
        }
    }

    async fn connect(self: Rc<Self>, node: NodeName, _: ProcessId) -> Result<Session, OpError> {
        Ok(Session(node))
    }

    async fn one_time_setup(self: Rc<Self>) -> Served {
        if has_bug("no-table") || ask("db", b"create").await? != b"created" {
            return Err("the table is missing".into());
        }
        Ok(())
    }
}

impl Client<KvSpec> for Session {
    async fn invoke(&mut self, op: KvOp) -> Result<KvRet, OpError> {
        Ok(serde_json::from_slice(&ask(self.0.as_str(), &serde_json::to_vec(&op)?).await?)?)
    }
}
