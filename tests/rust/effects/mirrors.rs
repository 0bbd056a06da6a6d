//! A log replicated on three servers. `n1` serves clients, and the other two mirror it. An append commits once all
//! three have fsynced it. The correct version survives every fault, including corruption of one disk, and each planted
//! bug is exposed by exactly one kind of corruption.

use std::error::Error;
use std::io;
use std::rc::Rc;
use std::time::Duration;

use squall::checker::kv::{KvOp, KvRet, KvSpec};
use squall::checker::{ProcessId, Value};
use squall::host::fs::{self, File};
use squall::host::net::{TcpListener, TcpStream};
use squall::workloads::{Client, OpError};
use squall::{NodeContext, NodeName, System};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use super::checksums::{verified, with_checksum};

/// The connection timeout.
const TIMEOUT: Duration = Duration::from_millis(600);

/// A planted bug in `n1`'s recovery. A correct server queries its mirrors on every start and adopts the longest log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RecoveryMistake {
    /// The server queries its mirrors only if its log is missing or corrupt, although a truncated log looks intact.
    TrustsIntactLog,
    /// The server checks that the last record is complete, but does not verify checksums.
    SkipsChecksums,
    /// A server whose log is missing assumes that the cluster is new.
    TrustsEmptyDisk,
}

/// The system under test.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Mirrors {
    pub(crate) mistake: Option<RecoveryMistake>,
}

/// The condition of a server's log at startup.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Found {
    Missing,
    Corrupt,
    Intact,
}

/// Returns the log's records up to the first corrupt one. Each has the form `KEY=ELEMENT`.
async fn read_log(is_trusted: bool) -> (Vec<String>, Found) {
    let Ok(bytes) = fs::read("/data/log").await else { return (Vec::new(), Found::Missing) };
    let mut records = Vec::new();
    for line in String::from_utf8_lossy(&bytes).split_inclusive('\n') {
        match line.strip_suffix('\n').and_then(|line| verified(line, is_trusted)) {
            Some(record) => records.push(record.into()),
            None => return (records, Found::Corrupt),
        }
    }
    (records, Found::Intact)
}

/// Replaces the log and returns its file. Panics on a disk error.
async fn write_log(records: &[impl AsRef<str>]) -> File {
    let mut log = File::create("/data/log.new").await.expect("the disk works");
    append(&mut log, records).await;
    fs::rename("/data/log.new", "/data/log").await.expect("the disk works");
    File::open("/data").await.expect("it has the log").sync_all().await.expect("the disk works");
    log
}

/// Appends records to the log and fsyncs it. Panics on a disk error.
async fn append(log: &mut File, records: &[impl AsRef<str>]) {
    let lines: String = records.iter().map(|record| with_checksum(record.as_ref()) + "\n").collect();
    log.write_all(lines.as_bytes()).await.expect("the disk works");
    log.sync_all().await.expect("the disk works");
}

/// A connection that carries lines of text.
#[derive(Debug)]
struct Connection(BufReader<TcpStream>);

impl Connection {
    async fn open(address: &str) -> io::Result<Self> {
        Ok(Self(BufReader::new(timeout(TIMEOUT, TcpStream::connect(address)).await??)))
    }

    async fn accept(listener: &TcpListener) -> io::Result<Self> {
        Ok(Self(BufReader::new(listener.accept().await?.0)))
    }

    async fn send(&mut self, line: &str) -> io::Result<()> {
        self.0.write_all(format!("{line}\n").as_bytes()).await
    }

    async fn receive(&mut self) -> io::Result<String> {
        let mut line = String::new();
        self.0.read_line(&mut line).await?;
        Ok(line.strip_suffix('\n').ok_or(io::ErrorKind::UnexpectedEof)?.into())
    }

    async fn receive_soon(&mut self) -> io::Result<String> {
        timeout(TIMEOUT, self.receive()).await?
    }
}

/// Runs a mirror server. A new connection from `n1` closes the previous one, so that delayed records from an earlier
/// session cannot arrive.
async fn mirror() -> io::Result<()> {
    let listener = TcpListener::bind("0.0.0.0:7001").await?;
    let mut session = JoinSet::new();
    loop {
        let primary = Connection::accept(&listener).await?;
        session.shutdown().await;
        session.spawn_local(follow(primary));
    }
}

/// Sends this mirror's log to `n1`, replaces it with `n1`'s log, and then appends each record that `n1` sends.
async fn follow(mut primary: Connection) -> io::Result<()> {
    primary.send(&read_log(false).await.0.join(" ")).await?;
    let mut log = write_log(&primary.receive().await?.split_whitespace().collect::<Vec<_>>()).await;
    loop {
        primary.send("synced").await?;
        append(&mut log, &[primary.receive().await?]).await;
    }
}

/// The state of `n1` while it is connected to both mirrors.
#[derive(Debug)]
struct Session {
    records: Vec<String>,
    log: File,
    mirrors: [Connection; 2],
}

impl Session {
    /// Copies the longest log to all three servers.
    async fn recover(mistake: Option<RecoveryMistake>) -> io::Result<Self> {
        let (mut records, found) = read_log(mistake == Some(RecoveryMistake::SkipsChecksums)).await;
        let ignores_mirrors = matches!(
            (mistake, found),
            (Some(RecoveryMistake::TrustsIntactLog), Found::Intact)
                | (Some(RecoveryMistake::TrustsEmptyDisk), Found::Missing)
        );
        let mut mirrors = [Connection::open("n2:7001").await?, Connection::open("n3:7001").await?];
        for mirror in &mut mirrors {
            let theirs: Vec<String> =
                mirror.receive_soon().await?.split_whitespace().map(Into::into).collect();
            if theirs.len() > records.len() && !ignores_mirrors {
                records = theirs;
            }
        }
        let mut session = Self { log: write_log(&records).await, records, mirrors };
        session.tell_mirrors(&session.records.join(" ")).await?;
        Ok(session)
    }

    /// Sends a line to both mirrors, and waits until they have synced it.
    async fn tell_mirrors(&mut self, line: &str) -> io::Result<()> {
        for mirror in &mut self.mirrors {
            mirror.send(line).await?;
        }
        for mirror in &mut self.mirrors {
            mirror.receive_soon().await?;
        }
        Ok(())
    }

    /// Serves clients until a mirror fails. `KEY=` reads a list, and `KEY=ELEMENT` appends to it.
    async fn serve(mut self) -> io::Result<()> {
        let listener = TcpListener::bind("0.0.0.0:7000").await?;
        let (sender, mut requests) = mpsc::unbounded_channel();
        loop {
            let (request, mut client): (String, Connection) = tokio::select! {
                biased;
                Some(request) = requests.recv() => request,
                client = Connection::accept(&listener) => {
                    let (mut client, sender) = (client?, sender.clone());
                    tokio::task::spawn_local(async move { sender.send((client.receive().await.ok()?, client)).ok() });
                    continue;
                }
            };
            let elements: Vec<&str> =
                self.records.iter().filter_map(|record| record.strip_prefix(&request)).collect();
            let reply =
                if request.ends_with('=') { elements.join(" ") } else { self.append(request).await? };
            // A broken connection affects only its client.
            let _ = client.send(&reply).await;
        }
    }

    async fn append(&mut self, record: String) -> io::Result<String> {
        append(&mut self.log, &[&record]).await;
        self.tell_mirrors(&record).await?;
        self.records.push(record);
        Ok("done".into())
    }
}

impl System for Mirrors {
    type Client = MirrorsClient;

    fn nodes(&self) -> Vec<NodeName> {
        NodeName::numbered(3)
    }

    async fn serve(self: Rc<Self>, context: NodeContext) -> Result<(), Box<dyn Error>> {
        if context.index > 0 {
            return Ok(mirror().await?);
        }
        loop {
            // After a connection error, the mirrors' state is unknown until a new session recovers it.
            if let Ok(session) = Session::recover(self.mistake).await {
                let _ = session.serve().await;
            }
            sleep(Duration::from_millis(20)).await;
        }
    }

    async fn connect(self: Rc<Self>, _: NodeName, _: ProcessId) -> Result<MirrorsClient, OpError> {
        Ok(MirrorsClient)
    }
}

/// A client that opens a new connection to `n1` for each operation.
#[derive(Debug)]
pub(crate) struct MirrorsClient;

impl Client<KvSpec> for MirrorsClient {
    async fn invoke(&mut self, op: KvOp) -> Result<KvRet, OpError> {
        let refused = |error: io::Error| OpError::Definite(error.to_string());
        let mut server = Connection::open("n1:7000").await.map_err(refused)?;
        if let KvOp::Append { key, value: Value::Int(element) } = op {
            server.send(&format!("{key}={element}")).await?;
            server.receive().await?;
            return Ok(KvRet::Done);
        }
        server.send(&format!("{}=", op.key())).await?;
        let list = server.receive().await?;
        Ok(KvRet::Value(Value::list(list.split(' ').filter_map(|element| element.parse::<i64>().ok()))))
    }
}
