//! One small program for each kind of system. Every 20 ms, each node sends its time to the others, and n2 appends a record
//! to its disk. They report everything that they see. n1 is the leader.

use std::borrow::Cow;
use std::fs::{self, File};
use std::io::Write;
use std::path::Path;
use std::rc::Rc;
use std::sync::{Arc, Mutex};
use std::time::{Duration, UNIX_EPOCH};

use squall::SystemUnderTest;
use squall::checker::Value;
use squall::prelude::*;
use squall::sans_io::{Boot, Io, RequestId, SansIoNode};
use squall::workloads::{KeyValue, get_put};
use squall_engine::trial::Simulator;

use super::effects::{NODES, Observations, Seen};
use crate::common::command::{directory, done, stderr};
use crate::common::replicas::{Replicas, SAMPLES};

const TICK: Duration = Duration::from_millis(20);
/// A record spans pages, so that it can be torn.
const RECORD: [u8; 9_000] = [7; _];
const OPTIONS: &str = "--plan faults --shrink 0s";

#[derive(Clone, Default)]
struct Log(Arc<Mutex<Vec<(u64, i64, Seen)>>>);

fn now_ms() -> i64 {
    UNIX_EPOCH.elapsed().unwrap().as_millis().try_into().unwrap()
}

impl Log {
    fn add(&self, node: u64, what: Seen) {
        let at_ms = now_ms();
        self.0.lock().unwrap().push((node, at_ms, what));
    }

    /// The probes store no values, so the verdict does not matter.
    fn of_run<S: SystemUnderTest<KeyValue>>(
        &self,
        trial: Trial<S, KeyValue>,
        plan: &str,
        seed: u64,
    ) -> Observations {
        let outcome =
            trial.clients(2).duration(45 * TICK).timeout(10 * TICK).plan_text(plan).seed(seed).run();
        let is_indeterminate = |line: &_| is_indeterminate(&serde_json::to_string(line).unwrap());
        Observations {
            seen: self.0.lock().unwrap().clone(),
            has_indeterminate_operation: outcome.lines.iter().any(is_indeterminate),
            has_record_disk: false,
        }
    }
}

fn is_indeterminate(line: &str) -> bool {
    let line: serde_json::Value = serde_json::from_str(line).unwrap();
    line["type"] == "info" && line["process"].is_number()
}

struct Node {
    number: u64,
    log: Log,
    records: usize,
    is_flushing: bool,
}

impl SansIoNode for Node {
    type Spec = KvSpec;
    type Message = i64;
    type Record = ();

    fn tick(&mut self, io: &mut Io<Self>) {
        io.tick_after(TICK);
        self.log.add(self.number, Seen::Tick);
        (1..=NODES).filter(|to| *to != self.number).for_each(|to| io.send(to, now_ms()));
        if self.number == 2 && !std::mem::replace(&mut self.is_flushing, true) {
            self.records += 1;
            self.log.add(2, Seen::Written(self.records));
            io.write(());
            io.flush();
        }
    }

    fn flushed(&mut self, _: u64, _: &mut Io<Self>) {
        self.is_flushing = false;
        self.log.add(2, Seen::Synced(self.records));
    }

    fn receive(&mut self, from: u64, sent_ms: i64, _: &mut Io<Self>) {
        self.log.add(self.number, Seen::Message { from, sent_ms });
    }

    fn request(&mut self, id: RequestId, operation: KvOp, io: &mut Io<Self>) {
        io.reply(id, Ok(operation.execute(&mut Value::Nil)));
    }

    fn is_leader(&self) -> bool {
        self.number == 1
    }
}

pub(super) fn of_sans_io_nodes(plan: &str, seed: u64) -> Observations {
    let log = Log::default();
    let shared = log.clone();
    let boot = move |Boot { node, disk, .. }: Boot<()>| {
        shared.add(node, Seen::Boot);
        if node == 2 {
            shared.add(2, Seen::Loaded { records: disk.len(), is_intact: disk.iter().all(|one| one.intact) });
        }
        Node { number: node, log: shared.clone(), records: disk.len(), is_flushing: false }
    };
    Observations {
        has_record_disk: true,
        ..log.of_run(trial(squall::sans_io(4, boot), get_put(1)), plan, seed)
    }
}

struct Application<const IN_TURMOIL: bool>(Log);

/// Exchanges the probes' messages. The two simulators have socket types without a common trait.
macro_rules! exchange {
    ($socket:ty, $log:expr, $node:expr) => {{
        let (socket, mut buffer) = (<$socket>::bind(("0.0.0.0", 7000)).await?, [0; 200]);
        let mut ticks = tokio::time::interval(TICK);
        ticks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        loop {
            tokio::select! {
                biased;
                _ = ticks.tick() => {
                    $log.add($node, Seen::Tick);
                    let message = serde_json::to_vec(&($node, now_ms()))?;
                    for to in (1..=NODES).filter(|to| *to != $node) {
                        let _ = socket.send_to(&message, (format!("n{to}"), 7000)).await;
                    }
                }
                Ok((length, sender)) = socket.recv_from(&mut buffer) => match serde_json::from_slice(&buffer[..length]) {
                    Ok((from, sent_ms)) => $log.add($node, Seen::Message { from, sent_ms }),
                    Err(_) if sender.port() == 7000 => $log.add($node, Seen::Garbled),
                    Err(_) => drop(socket.send_to(b"done", sender).await),
                },
            }
        }
    }};
}

impl<const IN_TURMOIL: bool> System for Application<IN_TURMOIL> {
    type Client = Caller<IN_TURMOIL>;

    fn nodes(&self) -> Vec<NodeName> {
        NodeName::numbered(4)
    }

    async fn serve(self: Rc<Self>, context: NodeContext) -> Result<(), Box<dyn std::error::Error>> {
        let (log, node) = (self.0.clone(), context.index as u64 + 1);
        log.add(node, Seen::Boot);
        if IN_TURMOIL {
            exchange!(turmoil::net::UdpSocket, log, node)
        }
        // A crash ends the thread by dropping this sender.
        let (_alive, crash) = std::sync::mpsc::channel::<()>();
        if node == 2 {
            let is_alive =
                move || crash.recv_timeout(TICK) == Err(std::sync::mpsc::RecvTimeoutError::Timeout);
            std::thread::spawn(move || use_disk(&log, is_alive).map_err(|error| log.add(2, error)));
        }
        exchange!(tokio::net::UdpSocket, self.0, node)
    }

    async fn connect(self: Rc<Self>, _: NodeName, _: ProcessId) -> Result<Self::Client, OpError> {
        Ok(Caller)
    }

    fn role(&self, node: &NodeName) -> Option<Cow<'static, str>> {
        (node.as_str() == "n1").then_some("leader".into())
    }
}

fn use_disk(log: &Log, is_alive: impl Fn() -> bool) -> Result<(), Seen> {
    let mut file = File::options().create(true).append(true).open("records").map_err(|_| Seen::WriteError)?;
    let bytes = fs::read("records").map_err(|_| Seen::ReadError)?;
    let mut records = bytes.len() / RECORD.len();
    log.add(2, Seen::Loaded { records, is_intact: bytes == RECORD.repeat(records) });
    while is_alive() {
        records += 1;
        file.write_all(&RECORD).map_err(|_| Seen::WriteError)?;
        log.add(2, Seen::Written(records));
        file.sync_all().map_err(|_| Seen::SyncError)?;
        log.add(2, Seen::Synced(records));
    }
    Ok(())
}

struct Caller<const IN_TURMOIL: bool>;

impl<const IN_TURMOIL: bool> Client<KvSpec> for Caller<IN_TURMOIL> {
    async fn invoke(&mut self, operation: KvOp) -> Result<KvRet, OpError> {
        if IN_TURMOIL {
            tokio::time::sleep(TICK).await;
        } else {
            let socket = tokio::net::UdpSocket::bind("0.0.0.0:0").await?;
            socket.send_to(b"call", "n1:7000").await?;
            socket.recv(&mut [0; 4]).await?;
        }
        Ok(operation.execute(&mut Value::Nil))
    }
}

pub(super) fn of_application<const IN_TURMOIL: bool>(plan: &str, seed: u64) -> Observations {
    let log = Log::default();
    let shared = log.clone();
    let trial = trial(move || Application::<IN_TURMOIL>(shared.clone()), get_put(1));
    log.of_run(trial.simulator(if IN_TURMOIL { Simulator::Turmoil } else { Simulator::Tokio }), plan, seed)
}

fn of_command(directory: &Path, plan: &str, arguments: &str) -> Observations {
    fs::write(directory.join("faults"), plan).expect("a file");
    let output = done(directory, arguments);
    let read = |name| fs::read_to_string(directory.join("results/latest").join(name));
    let log = read("log.txt").unwrap_or_default()
        + &if arguments.contains("--log-stderr") { stderr(&output) } else { String::new() };
    let seen = |line: &str| {
        Some(serde_json::from_str(&line.split_once(" observed: ")?.1.replace('\\', "")).expect(line))
    };
    Observations {
        seen: log.lines().filter_map(seen).collect(),
        has_indeterminate_operation: read("history.jsonl")
            .unwrap_or_else(|_| panic!("{}", stderr(&output)))
            .lines()
            .any(is_indeterminate),
        has_record_disk: false,
    }
}

pub(super) fn of_maelstrom_programs(plan: &str, seed: u64) -> Observations {
    let arguments = format!(
        "maelstrom -w echo --node-count 4 --time-limit 1 --rate 50 --log-stderr --seed {seed} {OPTIONS} -- {SAMPLES}/probe.py"
    );
    // These programs have no leader, so generated plans name a server.
    of_command(directory().path(), &plan.replace("leader", "n1"), &arguments)
}

pub(super) fn servers() -> Option<Replicas> {
    let client = "kind = 'http'\nread = { get = '/{key}', missing = 404 }\nwrite = { put = '/{key}/{value}', failed = 503 }";
    let command = format!("{SAMPLES}/probe.py {{number}}");
    Replicas::with_client(4, &command, "leader = 'leads'", client)
}

pub(super) fn of_servers(plan: &str, seed: u64) -> Observations {
    let servers = servers().expect("servers can run");
    of_command(
        servers.0.path(),
        plan,
        &format!("run cluster.toml --duration 900ms --clients 2 --seed {seed} {OPTIONS}"),
    )
}
