//! Tests redb, SQLite and sled behind `spawn_blocking`, with plain `cargo test`. With the planted bug, commits do not
//! wait for the disk.

use std::error::Error;
use std::marker::PhantomData;
use std::rc::Rc;

use embedded_store::{Redb, Sled, Sqlite, Store, ask, serve};
use squall::SystemUnderTest;
use squall::prelude::*;
use squall::workloads::{KeyValue, append};

struct Lists<S>(PhantomData<S>);

impl<S: Store> System for Lists<S> {
    type Client = Session;

    fn nodes(&self) -> Vec<NodeName> {
        NodeName::numbered(1)
    }

    async fn serve(self: Rc<Self>, _: NodeContext) -> Result<(), Box<dyn Error>> {
        serve::<S>(!has_bug("not-durable")).await.map_err(|error| error as _)
    }

    async fn connect(self: Rc<Self>, node: NodeName, _: ProcessId) -> Result<Session, OpError> {
        Ok(Session(node))
    }
}

struct Session(NodeName);

impl Client<KvSpec> for Session {
    async fn invoke(&mut self, op: KvOp) -> Result<KvRet, OpError> {
        if let KvOp::Append { key, value } = op {
            ask(self.0.as_str(), format!("{key} {value}")).await?;
            return Ok(KvRet::Done);
        }
        let list = ask(self.0.as_str(), op.key().to_string()).await?;
        let numbers: Result<Vec<i64>, _> = list.split_whitespace().map(str::parse).collect();
        Ok(KvRet::Value(Value::list(numbers?)))
    }
}

// The adapter ends here.

fn lists<S: Store>() -> Trial<impl SystemUnderTest<KeyValue>, KeyValue> {
    let trial = trial(|| Lists::<S>(PhantomData), append(2)).mutants(&["not-durable"]);
    trial
        .nemesis("crash,lose-unsynced,torn-write")
        .clients(6)
        .duration(std::time::Duration::from_secs(3))
        .shrink_limit(std::time::Duration::from_secs(10))
}

#[test]
fn redb_survives_crashes() {
    lists::<Redb>().seeds(0..4).assert_valid();
}

#[test]
#[should_panic(expected = "the file was opened in src/lib.rs")]
fn redb_must_be_durable() {
    lists::<Redb>().bug("not-durable").seeds(0..10).assert_valid();
}

#[test]
fn sqlite_survives_crashes() {
    lists::<Sqlite>().seeds(0..4).assert_valid();
}

#[test]
#[should_panic(expected = "of lists.sqlite-wal, made in")]
fn sqlite_must_be_durable() {
    lists::<Sqlite>().bug("not-durable").seeds(0..10).assert_valid();
}

/// sled keeps its threads in static variables, so each node needs its own process.
#[test]
fn sled_survives_crashes() {
    lists::<Sled>().as_processes().seeds(0..4).assert_valid();
}

#[test]
#[should_panic(expected = "had been acknowledged")]
fn sled_must_be_flushed() {
    lists::<Sled>().as_processes().bug("not-durable").seeds(0..10).assert_valid();
}
