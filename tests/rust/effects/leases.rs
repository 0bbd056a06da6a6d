//! A two-server lease system. `n1` owns the data, and `n2` serves reads from a copy while it holds a lease. `n1` delays
//! writes until the lease expires. The correct version survives every fault, and each planted bug is exposed by exactly
//! one fault effect.

use std::borrow::Cow;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::error::Error;
use std::rc::Rc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use squall::checker::kv::{KvOp, KvRet, KvSpec};
use squall::checker::{ProcessId, Value};
use squall::host::net::{TcpListener, TcpStream, UdpSocket};
use squall::workloads::{Client, OpError};
use squall::{NodeContext, NodeName, System};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::time::{Instant, sleep, sleep_until, timeout};

use super::checksums::{verified, with_checksum};

/// How long `n2` may use its copy, measured from when it requested the lease.
const LEASE: Duration = Duration::from_millis(200);
/// How long `n1` delays writes after granting a lease. This allows for 10% clock drift.
const GUARD: Duration = Duration::from_millis(260);

/// A planted bug in lease handling.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LeaseMistake {
    /// Expires the lease with a timer. After a pause, the server handles requests before that timer fires.
    TrustsTimer,
    /// Measures the lease by counting millisecond ticks. The server detects a pause, but not a slowdown.
    CountsTicks,
    /// Uses a wall-clock expiry time, although the servers' clocks may be skewed.
    ComparesClocks,
    /// The owner waits only for the lease duration on its own clock, although the holder's clock may run slower.
    AssumesEqualRates,
}

/// Returns the [`LEASE`] and [`GUARD`] durations for a planted bug. Clock drift exceeds message latency only over a
/// long lease.
fn lease_and_guard(mistake: Option<LeaseMistake>) -> (Duration, Duration) {
    if mistake == Some(LeaseMistake::AssumesEqualRates) { (4 * LEASE, 4 * LEASE) } else { (LEASE, GUARD) }
}

type Lists = BTreeMap<String, Vec<i64>>;

/// The system under test.
#[derive(Debug, Default)]
pub(crate) struct LeasedCopies {
    pub(crate) mistake: Option<LeaseMistake>,
    /// The data stored by `n1`, which survives every crash.
    disk: Rc<RefCell<Lists>>,
}

impl LeasedCopies {
    pub(crate) fn new(mistake: Option<LeaseMistake>) -> Self {
        Self { mistake, ..Self::default() }
    }
}

/// The state of one server.
#[derive(Debug)]
struct Server {
    mistake: Option<LeaseMistake>,
    is_owner: bool,
    lists: Rc<RefCell<Lists>>,
    /// The expiry time of the last lease that this server granted or received.
    lease_end: RefCell<Instant>,
    /// The lease's wall-clock expiry time, in milliseconds.
    lease_end_ms: RefCell<u128>,
    /// The milliseconds remaining on the lease, counted down by a timer.
    ticks_left: RefCell<u128>,
    /// The number of writes waiting for the lease to expire.
    waiting: RefCell<usize>,
}

#[expect(clippy::disallowed_methods, reason = "software under test reads wall clocks")]
fn time_of_day_ms() -> u128 {
    SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |time| time.as_millis())
}

impl Server {
    /// Grants leases to `n2`, each with a copy of the data.
    async fn grant_leases(self: Rc<Self>) -> std::io::Result<()> {
        let socket = UdpSocket::bind("0.0.0.0:7001").await?;
        let mut buffer = [0; 100];
        loop {
            let (length, peer) = socket.recv_from(&mut buffer).await?;
            if *self.waiting.borrow() > 0 {
                continue;
            }
            *self.lease_end.borrow_mut() = Instant::now() + lease_and_guard(self.mistake).1;
            let request = String::from_utf8_lossy(&buffer[..length]).into_owned();
            let copy = |(key, list): (&String, &Vec<i64>)| format!(" {key}={}", show(list));
            let text: String = self.lists.borrow().iter().map(copy).collect();
            let text = format!("{request} {}{text}", time_of_day_ms() + LEASE.as_millis());
            socket.send_to(with_checksum(&text).as_bytes(), peer).await?;
        }
    }

    /// Requests leases from `n1` in a loop.
    async fn renew_lease(self: Rc<Self>) -> std::io::Result<()> {
        let socket = UdpSocket::bind("0.0.0.0:7001").await?;
        let mut buffer = vec![0; 60_000];
        for number in 0_u64.. {
            let asked = Instant::now();
            socket.send_to(number.to_string().as_bytes(), "n1:7001").await?;
            let answer = timeout(Duration::from_millis(30), socket.recv_from(&mut buffer)).await;
            sleep(Duration::from_millis(15)).await;
            let Ok(Ok((length, _))) = answer else { continue };
            let text = String::from_utf8_lossy(&buffer[..length]).into_owned();
            let Some(text) = verified(&text, false) else { continue };
            let words: Vec<&str> = text.split(' ').collect();
            if words[0] != number.to_string() {
                continue;
            }
            let lists = words[2..].iter().filter_map(|word| word.split_once('='));
            *self.lists.borrow_mut() = lists.map(|(key, list)| (key.into(), parse(list))).collect();
            *self.lease_end.borrow_mut() = asked + lease_and_guard(self.mistake).0;
            *self.ticks_left.borrow_mut() = LEASE.saturating_sub(asked.elapsed()).as_millis();
            *self.lease_end_ms.borrow_mut() = words[1].parse().unwrap_or(0);
        }
        Ok(())
    }

    /// Counts down the lease with a timer, for use by the planted bugs.
    async fn count_down(self: Rc<Self>) {
        loop {
            let end = *self.lease_end.borrow();
            if self.mistake == Some(LeaseMistake::TrustsTimer) && end > Instant::now() {
                sleep_until(end).await;
                if end == *self.lease_end.borrow() {
                    *self.ticks_left.borrow_mut() = 0;
                }
                continue;
            }
            let began = Instant::now();
            sleep(Duration::from_millis(1)).await;
            let was_stopped = began.elapsed() > Duration::from_millis(30);
            let mut ticks_left = self.ticks_left.borrow_mut();
            *ticks_left = if was_stopped { 0 } else { ticks_left.saturating_sub(1) };
        }
    }

    fn has_lease(&self) -> bool {
        match self.mistake {
            None | Some(LeaseMistake::AssumesEqualRates) => Instant::now() < *self.lease_end.borrow(),
            Some(LeaseMistake::ComparesClocks) => time_of_day_ms() < *self.lease_end_ms.borrow(),
            Some(LeaseMistake::TrustsTimer | LeaseMistake::CountsTicks) => *self.ticks_left.borrow() > 0,
        }
    }

    fn read(&self, key: &str) -> Option<String> {
        let list = || show(self.lists.borrow().get(key).map_or(&[], Vec::as_slice));
        (self.is_owner || self.has_lease()).then(list)
    }

    async fn append(&self, key: &str, element: i64) {
        *self.waiting.borrow_mut() += 1;
        let end = *self.lease_end.borrow();
        sleep_until(end).await;
        self.lists.borrow_mut().entry(key.into()).or_default().push(element);
        *self.waiting.borrow_mut() -= 1;
    }

    async fn answer(&self, stream: TcpStream) -> std::io::Result<()> {
        let mut stream = BufReader::new(stream);
        let mut line = String::new();
        stream.read_line(&mut line).await?;
        let words: Vec<&str> = line.trim_end().split(' ').collect();
        let reply = match words[..] {
            ["get", key] => self.read(key),
            ["append", key, element] if self.is_owner => {
                self.append(key, element.parse().map_err(std::io::Error::other)?).await;
                Some("done".into())
            }
            _ => None,
        };
        let reply = match reply {
            Some(reply) => reply,
            None => ask("n1", line.trim_end()).await?,
        };
        stream.write_all(format!("{reply}\n").as_bytes()).await
    }
}

/// Sends a request to a server and returns the response.
async fn ask(server: &str, request: &str) -> std::io::Result<String> {
    let mut stream = BufReader::new(TcpStream::connect((server, 7_000)).await?);
    stream.write_all(format!("{request}\n").as_bytes()).await?;
    let mut line = String::new();
    stream.read_line(&mut line).await?;
    let reply = line.strip_suffix('\n').ok_or(std::io::ErrorKind::UnexpectedEof)?;
    Ok(reply.into())
}

fn show(list: &[i64]) -> String {
    let items: Vec<String> = list.iter().map(ToString::to_string).collect();
    format!("[{}]", items.join(","))
}

fn parse(list: &str) -> Vec<i64> {
    list.trim_matches(['[', ']']).split(',').filter_map(|item| item.parse().ok()).collect()
}

impl System for LeasedCopies {
    type Client = LeaseClient;

    fn nodes(&self) -> Vec<NodeName> {
        NodeName::numbered(2)
    }

    async fn serve(self: Rc<Self>, context: NodeContext) -> Result<(), Box<dyn Error>> {
        let is_owner = context.index == 0;
        let server = Rc::new(Server {
            mistake: self.mistake,
            is_owner,
            lists: if is_owner { Rc::clone(&self.disk) } else { Rc::default() },
            // A lease granted before the restart may still be valid.
            lease_end: RefCell::new(
                Instant::now() + if is_owner { lease_and_guard(self.mistake).1 } else { Duration::ZERO },
            ),
            lease_end_ms: RefCell::new(0),
            ticks_left: RefCell::new(0),
            waiting: RefCell::new(0),
        });
        if is_owner {
            tokio::task::spawn_local(Rc::clone(&server).grant_leases());
        } else {
            tokio::task::spawn_local(Rc::clone(&server).renew_lease());
            tokio::task::spawn_local(Rc::clone(&server).count_down());
        }
        let listener = TcpListener::bind("0.0.0.0:7000").await?;
        loop {
            let (stream, _) = listener.accept().await?;
            let server = Rc::clone(&server);
            tokio::task::spawn_local(async move {
                // A broken connection affects only its client.
                let _ = server.answer(stream).await;
            });
        }
    }

    /// Reports the lease holder as the leader, because most pauses target the leader.
    fn role(&self, node: &NodeName) -> Option<Cow<'static, str>> {
        (node.as_str() == "n2").then(|| "leader".into())
    }

    async fn connect(self: Rc<Self>, node: NodeName, _: ProcessId) -> Result<LeaseClient, OpError> {
        Ok(LeaseClient(node.to_string()))
    }
}

/// A client that opens a new connection to its server for each operation.
#[derive(Debug)]
pub(crate) struct LeaseClient(String);

impl Client<KvSpec> for LeaseClient {
    async fn invoke(&mut self, op: KvOp) -> Result<KvRet, OpError> {
        match op {
            KvOp::Get { key } => {
                let items = parse(&ask(&self.0, &format!("get {key}")).await?);
                Ok(KvRet::Value(if items.is_empty() { Value::Nil } else { Value::list(items) }))
            }
            KvOp::Append { key, value: Value::Int(element) } => {
                ask(&self.0, &format!("append {key} {element}")).await?;
                Ok(KvRet::Done)
            }
            other => Err(OpError::Definite(format!("not supported: {other:?}"))),
        }
    }
}
