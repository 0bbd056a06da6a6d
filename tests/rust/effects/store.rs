//! A list server with an on-disk log, and clients that retry until it responds. The correct version survives every
//! fault. Each planted bug occurs in real software, and is exposed by exactly one fault effect.

use std::collections::{BTreeMap, BTreeSet};
use std::error::Error;
use std::io;
use std::rc::Rc;
use std::time::Duration;

use squall::checker::kv::{KvOp, KvRet, KvSpec};
use squall::checker::{ProcessId, Value};
use squall::host::fs::{self, File};
use squall::host::net::{TcpListener, TcpStream, UdpSocket};
use squall::workloads::{Client, OpError};
use squall::{NodeContext, NodeName, System};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::sync::Mutex;
use tokio::time::{sleep, timeout};

use super::checksums::{verified, with_checksum};

/// The timeout after which a client retries its request.
const TIMEOUT: Duration = Duration::from_millis(60);

/// The maximum message latency on a fault-free link.
const TRANSIT: Duration = Duration::from_millis(30);

/// A planted bug in the server or its clients.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Mistake {
    /// A client assumes that a request arrived because the server acknowledged heartbeats before and after it, without
    /// restarting.
    TrustsHeartbeats,
    /// The server deduplicates client retries, but not requests that the network duplicates.
    AcceptsDuplicates,
    /// The server deduplicates a client's latest request, but not older requests that arrive late.
    AcceptsOldRequests,
    /// Datagrams are not checked for corruption.
    NoChecksum,
    /// The server forgets a request soon after sending the response.
    ForgetsAnswered,
    /// A client assumes that a request had no effect if its connection was reset.
    TrustsResets,
    /// The server responds without fsyncing the log.
    NeverSyncs,
    /// The server never fsyncs the log's parent directory.
    NeverSyncsDirectory,
    /// The server continues after a failed fsync.
    IgnoresFailedSyncs,
    /// The server responds without waiting for an fsync that takes longer than 30 ms.
    GivesUpSlowSyncs,
    /// The server reads the last record of its log without checking that it is complete.
    TrustsTornTail,
    /// The server continues after a failed write.
    IgnoresFullDisk,
}

/// The system under test.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Store {
    pub(crate) mistake: Option<Mistake>,
    /// True if clients use TCP, not UDP.
    pub(crate) tcp: bool,
}

/// A client's most recently applied request.
#[derive(Clone, Copy, Debug)]
struct Session {
    sequence: u64,
    attempt: u64,
}

/// The server's state, which is rebuilt from its log.
#[derive(Debug)]
struct State {
    lists: BTreeMap<String, Vec<String>>,
    sessions: BTreeMap<u64, Session>,
    log: File,
    /// The number of times that the server has restarted.
    boot: u64,
    mistake: Option<Mistake>,
}

impl State {
    /// Replays and rewrites the log, because data that the previous process failed to fsync may exist only in memory.
    async fn open(mistake: Option<Mistake>, boot: u64) -> io::Result<Self> {
        let bytes = fs::read("/data/log").await.unwrap_or_default();
        let mut kept = String::new();
        let mut records = Vec::new();
        let text = String::from_utf8_lossy(&bytes);
        for line in text.split_inclusive('\n') {
            let is_trusted = mistake == Some(Mistake::TrustsTornTail);
            let Some(record) = verified(line.trim_end_matches('\n'), is_trusted) else { break };
            records.push(record.to_owned());
            kept += line.trim_end_matches('\n');
            kept += "\n";
        }
        let mut log = File::create("/data/log.new").await?;
        log.write_all(kept.as_bytes()).await?;
        log.sync_all().await?;
        fs::rename("/data/log.new", "/data/log").await?;
        if mistake != Some(Mistake::NeverSyncsDirectory) {
            File::open("/data").await?.sync_all().await?;
        }
        let mut state = Self { lists: BTreeMap::new(), sessions: BTreeMap::new(), log, boot, mistake };
        for record in records {
            state.apply(&record);
        }
        Ok(state)
    }

    fn has(&self, mistake: Mistake) -> bool {
        self.mistake == Some(mistake)
    }

    fn apply(&mut self, record: &str) {
        let words: Vec<&str> = record.split(' ').collect();
        let &[client, sequence, attempt, key, element] = &words[..] else { return };
        let number = |word: &str| word.parse().unwrap_or(0);
        let session = Session { sequence: number(sequence), attempt: number(attempt) };
        self.sessions.insert(number(client), session);
        self.lists.entry(key.into()).or_default().push(element.into());
    }

    /// Returns true if a request has already taken effect, or must not take effect any more.
    fn is_known(&self, client: u64, sequence: u64, attempt: u64) -> bool {
        let Some(last) = self.sessions.get(&client) else { return false };
        if last.sequence == sequence && last.attempt == attempt && self.has(Mistake::AcceptsDuplicates) {
            return false;
        }
        last.sequence == sequence || last.sequence > sequence && !self.has(Mistake::AcceptsOldRequests)
    }

    /// Executes a request and returns the response.
    async fn handle(&mut self, request: &str) -> Result<String, Box<dyn Error>> {
        let words: Vec<&str> = request.split(' ').collect();
        match words[..] {
            [_, sequence, "get", key] => {
                let list = self.lists.get(key).map(|list| list.join(",")).unwrap_or_default();
                Ok(format!("{sequence} {list}"))
            }
            [client, sequence, attempt, "append", key, element] => {
                let (id, number) = (client.parse()?, sequence.parse()?);
                if !self.is_known(id, number, attempt.parse()?) {
                    let record = format!("{client} {sequence} {attempt} {key} {element}");
                    self.write(&(with_checksum(&record) + "\n")).await?;
                    self.apply(&record);
                }
                Ok(format!("{sequence} done"))
            }
            [beat] => Ok(format!("{beat} {}", self.boot)),
            _ => Ok("? corrupt".into()),
        }
    }

    async fn write(&mut self, line: &str) -> io::Result<()> {
        let written = self.log.write_all(line.as_bytes()).await;
        if !self.has(Mistake::IgnoresFullDisk) {
            written?;
        }
        match self.mistake {
            Some(Mistake::NeverSyncs) => Ok(()),
            Some(Mistake::IgnoresFailedSyncs) => self.log.sync_all().await.or(Ok(())),
            Some(Mistake::GivesUpSlowSyncs) => {
                timeout(Duration::from_millis(30), self.log.sync_all()).await.unwrap_or(Ok(()))
            }
            _ => self.log.sync_all().await,
        }
    }
}

async fn serve_datagrams(mut state: State) -> Result<(), Box<dyn Error>> {
    let socket = UdpSocket::bind("0.0.0.0:7000").await?;
    let mut buffer = [0; 1_000];
    loop {
        let (length, client) = socket.recv_from(&mut buffer).await?;
        let text = String::from_utf8_lossy(&buffer[..length]).into_owned();
        let reply = match verified(&text, state.has(Mistake::NoChecksum)) {
            Some(request) => {
                state.handle(request).await.unwrap_or_else(|error| match error.downcast::<io::Error>() {
                    // The log's contents are unknown until the server restarts.
                    Ok(error) => panic!("the log failed: {error}"),
                    Err(_) => "? corrupt".into(),
                })
            }
            None => "? corrupt".into(),
        };
        socket.send_to(with_checksum(&reply).as_bytes(), client).await?;
    }
}

async fn serve_streams(state: State) -> Result<(), Box<dyn Error>> {
    let listener = TcpListener::bind("0.0.0.0:7000").await?;
    let state = Rc::new(Mutex::new(state));
    loop {
        let (stream, _) = listener.accept().await?;
        let state = Rc::clone(&state);
        tokio::task::spawn_local(async move {
            // A broken connection affects only its client.
            let _ = serve_stream(stream, &state).await;
        });
    }
}

async fn serve_stream(stream: TcpStream, state: &Mutex<State>) -> io::Result<()> {
    let mut stream = BufReader::new(stream);
    let mut line = String::new();
    while stream.read_line(&mut line).await? > 0 {
        let reply = state.lock().await.handle(line.trim_end()).await;
        let reply = reply.unwrap_or_else(|error| panic!("the log failed: {error}"));
        // Stands in for a call to another node. The server may crash before it responds.
        sleep(Duration::from_millis(3)).await;
        stream.write_all(format!("{reply}\n").as_bytes()).await?;
        if state.lock().await.has(Mistake::ForgetsAnswered) {
            sleep(TRANSIT).await;
        }
        let mut state = state.lock().await;
        let is_open =
            stream.get_ref().try_read(&mut []).is_err_and(|error| error.kind() == io::ErrorKind::WouldBlock);
        if state.has(Mistake::ForgetsAnswered) && is_open {
            let client = line.split(' ').next().and_then(|client| client.parse().ok());
            client.and_then(|client: u64| state.sessions.remove(&client));
        }
        line.clear();
    }
    Ok(())
}

impl System for Store {
    type Client = StoreClient;

    fn nodes(&self) -> Vec<NodeName> {
        NodeName::numbered(1)
    }

    async fn serve(self: Rc<Self>, context: NodeContext) -> Result<(), Box<dyn Error>> {
        let state = State::open(self.mistake, context.boot).await?;
        if self.tcp { serve_streams(state).await } else { serve_datagrams(state).await }
    }

    async fn connect(self: Rc<Self>, _: NodeName, process: ProcessId) -> Result<StoreClient, OpError> {
        let socket = UdpSocket::bind("0.0.0.0:0").await?;
        Ok(StoreClient { store: *self, id: process.0, sequence: 0, corrupt: 0, socket, stream: None })
    }
}

/// A client that retries each request until it gets a response. The harness times it out after one second.
#[derive(Debug)]
pub(crate) struct StoreClient {
    store: Store,
    id: u64,
    sequence: u64,
    /// The number of corrupt datagrams that the client has detected.
    corrupt: u64,
    socket: UdpSocket,
    stream: Option<BufReader<TcpStream>>,
}

impl StoreClient {
    fn has(&self, mistake: Mistake) -> bool {
        self.store.mistake == Some(mistake)
    }

    /// Retries a request until the server responds. `request` receives the attempt number.
    async fn exchange(&mut self, request: impl Fn(u64) -> String) -> Result<String, OpError> {
        self.sequence += 1;
        for attempt in 0.. {
            let request = format!("{} {} {}", self.id, self.sequence, request(attempt));
            let reply = if self.store.tcp {
                timeout(TIMEOUT * 2, self.ask_by_stream(&request)).await
            } else {
                Ok(self.ask_by_datagram(&request).await)
            };
            match reply {
                Ok(Ok(Some(reply))) => {
                    // The next request must not overtake the last retry of this one.
                    if attempt > 0 {
                        sleep(TRANSIT).await;
                    }
                    return Ok(reply);
                }
                Ok(Err(error))
                    if error.kind() == io::ErrorKind::ConnectionReset && self.has(Mistake::TrustsResets) =>
                {
                    self.stream = None;
                    return Err(OpError::Definite("connection reset".into()));
                }
                _ => self.stream = None,
            }
            sleep(Duration::from_millis(5)).await;
        }
        unreachable!("the harness ends the client")
    }

    async fn ask_by_stream(&mut self, request: &str) -> io::Result<Option<String>> {
        let stream = match &mut self.stream {
            Some(stream) => stream,
            None => self.stream.insert(BufReader::new(TcpStream::connect("n1:7000").await?)),
        };
        stream.write_all(format!("{request}\n").as_bytes()).await?;
        let mut line = String::new();
        stream.read_line(&mut line).await?;
        let reply = line.trim_end_matches('\n').split_once(' ').map(|(_, reply)| reply.to_owned());
        reply.map(Some).ok_or_else(|| io::ErrorKind::UnexpectedEof.into())
    }

    async fn ask_by_datagram(&mut self, request: &str) -> io::Result<Option<String>> {
        let sequence = self.sequence.to_string();
        if !self.has(Mistake::TrustsHeartbeats) || !request.contains("append") {
            return self.send_datagram(request, &sequence, TIMEOUT).await;
        }
        let mut boots = BTreeSet::new();
        let corrupt = self.corrupt;
        for step in 0..3 {
            let beat = format!("beat-{sequence}-{step}");
            boots.insert(self.send_datagram(&beat, &beat, TIMEOUT).await?);
            // The request follows the first heartbeat. After the second, the client waits for a late response.
            let reply = match step {
                0 => self.send_datagram(request, &sequence, TRANSIT).await?,
                1 => self.receive_datagram(&sequence, TIMEOUT * 12).await?,
                _ => None,
            };
            if reply.is_some() {
                return Ok(reply);
            }
        }
        Ok((boots.len() == 1 && !boots.contains(&None) && self.corrupt == corrupt).then(|| "done".into()))
    }

    async fn send_datagram(
        &mut self,
        text: &str,
        tag: &str,
        wait_max: Duration,
    ) -> io::Result<Option<String>> {
        self.socket.send_to(with_checksum(text).as_bytes(), "n1:7000").await?;
        self.receive_datagram(tag, wait_max).await
    }

    /// Waits for the response that starts with `tag`, and returns the rest of it.
    async fn receive_datagram(&mut self, tag: &str, wait_max: Duration) -> io::Result<Option<String>> {
        // A reply holds a whole list.
        let mut buffer = vec![0; 65_536];
        while let Ok(received) = timeout(wait_max, self.socket.recv_from(&mut buffer)).await {
            let text = String::from_utf8_lossy(&buffer[..received?.0]).into_owned();
            match verified(&text, self.has(Mistake::NoChecksum)).and_then(|text| text.split_once(' ')) {
                Some((first, reply)) if first == tag => return Ok(Some(reply.into())),
                Some(("?", "corrupt")) | None => self.corrupt += 1,
                Some(_) => {}
            }
        }
        Ok(None)
    }
}

impl Client<KvSpec> for StoreClient {
    async fn invoke(&mut self, op: KvOp) -> Result<KvRet, OpError> {
        match op {
            KvOp::Get { key } => {
                let reply = self.exchange(|_| format!("get {key}")).await?;
                let items: Vec<i64> = reply.split(',').filter_map(|item| item.parse().ok()).collect();
                Ok(KvRet::Value(if items.is_empty() { Value::Nil } else { Value::list(items) }))
            }
            KvOp::Append { key, value: Value::Int(element) } => {
                self.exchange(|attempt| format!("{attempt} append {key} {element}")).await?;
                Ok(KvRet::Done)
            }
            other => Err(OpError::Definite(format!("not supported: {other:?}"))),
        }
    }
}
