//! The Rust systems of the stored failures. `record.py` runs these tests with `SQUALL_COMMAND`, and names a planted bug
//! in the variable `PLANTED_BUG`.

use std::collections::BTreeMap;
use std::error::Error;
use std::rc::Rc;
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use squall::checker::kv::{KvOp, KvRet, KvSpec};
use squall::checker::{ProcessId, Value};
use squall::host::fs;
use squall::host::net::{TcpListener, TcpStream};
use squall::sans_io::{Boot, Io, RequestId, SansIoNode};
use squall::workloads::{Client, OpError, append};
use squall::{NodeContext, NodeName, System, sans_io, trial};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

static BUG: LazyLock<String> = LazyLock::new(|| std::env::var("PLANTED_BUG").unwrap_or_default());

const PRIMARY: u64 = 1;
const BACKUP: u64 = 2;

/// A store whose primary serves all requests, and copies each write to a backup afterwards.
struct MirroredStore {
    node: u64,
    data: BTreeMap<Arc<str>, Value>,
}

impl MirroredStore {
    fn new(boot: Boot<KvOp>) -> Self {
        let mut store = Self { node: boot.node, data: BTreeMap::new() };
        for operation in boot.records() {
            store.execute(&operation);
        }
        store
    }

    fn execute(&mut self, operation: &KvOp) -> KvRet {
        operation.execute(self.data.entry(operation.key().clone()).or_insert(Value::Nil))
    }
}

impl SansIoNode for MirroredStore {
    type Spec = KvSpec;
    type Message = KvOp;
    type Record = KvOp;

    fn tick(&mut self, _: &mut Io<Self>) {}

    fn receive(&mut self, _: u64, operation: KvOp, _: &mut Io<Self>) {
        self.execute(&operation);
    }

    fn request(&mut self, id: RequestId, operation: KvOp, io: &mut Io<Self>) {
        let is_read = matches!(operation, KvOp::Get { .. });
        let may_serve = self.is_leader() || is_read && *BUG == "local-reads";
        if !may_serve {
            return io.redirect(id, Some(PRIMARY));
        }
        let result = self.execute(&operation);
        if !is_read {
            io.write(operation.clone());
            if *BUG != "no-sync" {
                io.sync();
            }
            io.send(BACKUP, operation);
        }
        io.reply(id, Ok(result));
    }

    fn is_leader(&self) -> bool {
        self.node == PRIMARY
    }

    fn kind(_: &KvOp) -> &'static str {
        "copy"
    }
}

/// One server that appends each write to a log, and answers reads from it. Each request has a connection of its own.
#[derive(Debug, Default)]
struct LoggingStore;

impl System for LoggingStore {
    type Client = Self;

    fn nodes(&self) -> Vec<NodeName> {
        NodeName::numbered(1)
    }

    async fn serve(self: Rc<Self>, _: NodeContext) -> Result<(), Box<dyn Error>> {
        let mut log = fs::OpenOptions::new().create(true).append(true).open("log").await?;
        log.sync_all().await?;
        fs::File::open(".").await?.sync_all().await?;
        let mut records = String::from_utf8(fs::read("log").await?)?;
        tracing::info!(records = records.lines().count(), "has read the log");
        if *BUG == "asserts-empty-log" {
            assert!(records.is_empty(), "the log of a new server is empty");
        }
        let listener = TcpListener::bind("0.0.0.0:7000").await?;
        loop {
            let (mut stream, _) = listener.accept().await?;
            let mut request = String::new();
            if stream.read_to_string(&mut request).await.is_err() {
                continue;
            }
            // A write is a whole line with a key and a value, and a read is only a key.
            let answer = if request.ends_with('\n') {
                log.write_all(request.as_bytes()).await?;
                log.flush().await?;
                if *BUG != "no-sync" {
                    log.sync_all().await?;
                }
                records += &request;
                "[]".to_owned()
            } else {
                let values =
                    records.lines().filter_map(|line| line.strip_prefix(&request)?.strip_prefix(' '));
                format!("[{}]", values.collect::<Vec<_>>().join(","))
            };
            // The client may have given up.
            let _ = stream.write_all(answer.as_bytes()).await;
        }
    }

    async fn connect(self: Rc<Self>, _: NodeName, _: ProcessId) -> Result<Self, OpError> {
        Ok(Self)
    }
}

async fn ask(request: &str) -> Result<Vec<i64>, Box<dyn Error>> {
    let mut stream = TcpStream::connect("n1:7000").await?;
    stream.write_all(request.as_bytes()).await?;
    stream.shutdown().await?;
    let mut answer = String::new();
    stream.read_to_string(&mut answer).await?;
    Ok(serde_json::from_str(&answer)?)
}

impl Client<KvSpec> for LoggingStore {
    async fn invoke(&mut self, operation: KvOp) -> Result<KvRet, OpError> {
        let result = match operation {
            KvOp::Get { key } => ask(&key).await.map(|values| KvRet::Value(Value::list(values))),
            KvOp::Append { key, value: Value::Int(value) } => {
                ask(&format!("{key} {value}\n")).await.map(|_| KvRet::Done)
            }
            _ => return Err(OpError::Definite("not supported".into())),
        };
        result.map_err(|error| OpError::Indeterminate(error.to_string()))
    }
}

#[test]
fn the_mirrored_store_is_correct_without_a_planted_bug() {
    let store = sans_io(2, MirroredStore::new);
    trial(store, append(2))
        .nemesis("crash,lose-unsynced")
        .duration(Duration::from_secs(2))
        .seeds(0..2)
        .assert_valid();
}

#[test]
fn the_logging_store_is_correct_without_a_planted_bug() {
    let store = || LoggingStore;
    trial(store, append(2))
        .nemesis("crash,lose-unsynced")
        .duration(Duration::from_secs(2))
        .seeds(0..2)
        .assert_valid();
}
