//! A server that keeps lists in a log on its disk, and clients that repeat their requests until it answers. Without a mistake
//! it survives every fault. Each mistake is one that real software has, and shows under one effect of faults only.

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

use super::checksums::{sealed, unsealed};

/// The time after which a client repeats its request.
const PATIENCE: Duration = Duration::from_millis(60);

/// The time within which every message arrives if no fault acts on its link.
const TRANSIT: Duration = Duration::from_millis(30);

/// A mistake of the server or its clients.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Mistake {
    /// A client believes that a request has arrived, because the server has answered heartbeats before and after it, without a
    /// restart.
    TrustsHeartbeats,
    /// The server recognizes requests that a client repeats, but not those that the network doubles.
    AcceptsDuplicates,
    /// The server recognizes the last request of a client, but not older ones that arrive late.
    AcceptsOldRequests,
    /// Nothing checks whether a datagram is damaged.
    NoChecksum,
    /// The server forgets a request soon after it has written the answer.
    ForgetsAnswered,
    /// A client believes that a request had no effect, because the connection was reset.
    TrustsResets,
    /// The server answers before the log is synced.
    NeverSyncs,
    /// The server never syncs the directory in which its log is.
    NeverSyncsDirectory,
    /// The server goes on after a sync has failed.
    IgnoresFailedSyncs,
    /// The server answers if a sync takes longer than 30 ms.
    GivesUpSlowSyncs,
    /// The server reads the last record of its log without checking that it is complete.
    TrustsTornTail,
    /// The server goes on after a write has failed.
    IgnoresFullDisk,
}

/// The system under test.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Store {
    pub(crate) mistake: Option<Mistake>,
    /// True if clients use TCP, not UDP.
    pub(crate) tcp: bool,
}

/// The last request of a client that took effect.
#[derive(Clone, Copy, Debug)]
struct Session {
    sequence: u64,
    attempt: u64,
}

/// The state of the server, which follows from its log.
#[derive(Debug)]
struct State {
    lists: BTreeMap<String, Vec<String>>,
    sessions: BTreeMap<u64, Session>,
    log: File,
    /// The number of earlier starts.
    boot: u64,
    mistake: Option<Mistake>,
}

impl State {
    /// Reads the log, and writes it anew: what an earlier process could not sync may be in memory only.
    async fn open(mistake: Option<Mistake>, boot: u64) -> io::Result<Self> {
        let bytes = fs::read("/data/log").await.unwrap_or_default();
        let mut kept = String::new();
        let mut records = Vec::new();
        let text = String::from_utf8_lossy(&bytes);
        for line in text.split_inclusive('\n') {
            let is_trusted = mistake == Some(Mistake::TrustsTornTail);
            let Some(record) = unsealed(line.trim_end_matches('\n'), is_trusted) else { break };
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

    /// Carries out a request and returns the answer.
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
                    self.write(&(sealed(&record) + "\n")).await?;
                    self.apply(&record);
                }
                Ok(format!("{sequence} done"))
            }
            [beat] => Ok(format!("{beat} {}", self.boot)),
            _ => Ok("? damaged".into()),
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
        let reply = match unsealed(&text, state.has(Mistake::NoChecksum)) {
            Some(request) => {
                state.handle(request).await.unwrap_or_else(|error| match error.downcast::<io::Error>() {
                    // The log is no longer reliable: only a new start can tell what is in it.
                    Ok(error) => panic!("the log failed: {error}"),
                    Err(_) => "? damaged".into(),
                })
            }
            None => "? damaged".into(),
        };
        socket.send_to(sealed(&reply).as_bytes(), client).await?;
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
        // Another node would be asked here. The server may crash before it answers.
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
        Ok(StoreClient { store: *self, id: process.0, sequence: 0, damaged: 0, socket, stream: None })
    }
}

/// A client, which repeats a request until it is answered. The harness ends it after a second.
#[derive(Debug)]
pub(crate) struct StoreClient {
    store: Store,
    id: u64,
    sequence: u64,
    /// The number of damaged datagrams that the client has noticed.
    damaged: u64,
    socket: UdpSocket,
    stream: Option<BufReader<TcpStream>>,
}

impl StoreClient {
    fn has(&self, mistake: Mistake) -> bool {
        self.store.mistake == Some(mistake)
    }

    /// Repeats a request until the server answers. `request` gets the number of the attempt.
    async fn exchange(&mut self, request: impl Fn(u64) -> String) -> Result<String, OpError> {
        self.sequence += 1;
        for attempt in 0.. {
            let request = format!("{} {} {}", self.id, self.sequence, request(attempt));
            let reply = if self.store.tcp {
                timeout(PATIENCE * 2, self.ask_by_stream(&request)).await
            } else {
                Ok(self.ask_by_datagram(&request).await)
            };
            match reply {
                Ok(Ok(Some(reply))) => {
                    // The next request must not overtake the last repetition of this one.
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
            return self.send_datagram(request, &sequence, PATIENCE).await;
        }
        let mut boots = BTreeSet::new();
        let damaged = self.damaged;
        for step in 0..3 {
            let beat = format!("beat-{sequence}-{step}");
            boots.insert(self.send_datagram(&beat, &beat, PATIENCE).await?);
            // The request follows the first heartbeat. After the second one, the client waits for a late answer.
            let reply = match step {
                0 => self.send_datagram(request, &sequence, TRANSIT).await?,
                1 => self.receive_datagram(&sequence, PATIENCE * 12).await?,
                _ => None,
            };
            if reply.is_some() {
                return Ok(reply);
            }
        }
        Ok((boots.len() == 1 && !boots.contains(&None) && self.damaged == damaged).then(|| "done".into()))
    }

    async fn send_datagram(
        &mut self,
        text: &str,
        tag: &str,
        patience: Duration,
    ) -> io::Result<Option<String>> {
        self.socket.send_to(sealed(text).as_bytes(), "n1:7000").await?;
        self.receive_datagram(tag, patience).await
    }

    /// Waits for the answer whose first word is `tag`, and returns the rest of it.
    async fn receive_datagram(&mut self, tag: &str, patience: Duration) -> io::Result<Option<String>> {
        let mut buffer = [0; 1_000];
        while let Ok(received) = timeout(patience, self.socket.recv_from(&mut buffer)).await {
            let text = String::from_utf8_lossy(&buffer[..received?.0]).into_owned();
            match unsealed(&text, self.has(Mistake::NoChecksum)).and_then(|text| text.split_once(' ')) {
                Some((first, reply)) if first == tag => return Ok(Some(reply.into())),
                Some(("?", "damaged")) | None => self.damaged += 1,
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
