//! Compares the CPU time of the same system under turmoil, on Squall's hosts, and as sans-IO nodes.
//!
//! Run this benchmark with `cargo bench -p squall-engine`. To use the patched tokio, which skips idle hosts, run
//! `squall test --release -p squall-engine --bench own_systems`.
//!
//! Five servers run without faults. The first server replicates each operation to the other four and responds once all
//! have acknowledged it. The variants run alternately, with the same clients and operations.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::error::Error;
use std::rc::Rc;
use std::sync::Arc;

use squall_checker::kv::{KvOp, KvRet, KvSpec};
use squall_checker::{ProcessId, Value};
use squall_engine::sans_io::{Io, RequestId, SansIoNode, sans_io};
use squall_engine::system::{NodeContext, NodeName, System};
use squall_engine::trial::{
    Outcome, RunOptions, RunSettings, RunSpec, SeedSettings, Simulator, SystemUnderTest,
};
use squall_workloads::{Client, KeyValue, OpError, append};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};

const SERVERS: u32 = 5;
const KEYS: u32 = 3;
const ROUNDS: u64 = 21;
/// How long a client pauses between operations. At this rate, ten clients issue about 90 operations per second.
const PAUSE_MS: u32 = 120;

#[derive(Default)]
struct Lists(BTreeMap<Arc<str>, Value>);

impl Lists {
    fn execute(&mut self, op: &KvOp) -> KvRet {
        op.execute(self.0.entry(op.key().clone()).or_default())
    }
}

/// Defines the benchmarked system using the given simulator's socket types.
macro_rules! tcp_system {
    ($module:ident, $($net:ident)::+) => {
        mod $module {
            use super::*;
            use $($net)::+::{TcpListener, TcpStream};

            pub(super) struct Servers;
            pub(super) struct Connection(BufReader<TcpStream>);

            impl Connection {
                async fn open(node: &str) -> std::io::Result<Self> {
                    Ok(Self(BufReader::new(TcpStream::connect((node, 7_000)).await?)))
                }

                async fn send(&mut self, value: &impl serde::Serialize) -> std::io::Result<()> {
                    self.0.write_all((serde_json::to_string(value)? + "\n").as_bytes()).await
                }

                async fn receive<T: serde::de::DeserializeOwned>(&mut self) -> std::io::Result<T> {
                    let mut line = String::new();
                    self.0.read_line(&mut line).await?;
                    Ok(serde_json::from_str(&line)?)
                }

                async fn answer(mut self, lists: Rc<RefCell<Lists>>, mut backups: Vec<Self>) -> std::io::Result<()> {
                    loop {
                        let op: KvOp = self.receive().await?;
                        let result = lists.borrow_mut().execute(&op);
                        for backup in &mut backups {
                            backup.send(&op).await?;
                        }
                        for backup in &mut backups {
                            backup.receive::<KvRet>().await?;
                        }
                        self.send(if backups.is_empty() { &KvRet::Done } else { &result }).await?;
                    }
                }
            }

            impl System for Servers {
                type Client = Connection;

                fn nodes(&self) -> Vec<NodeName> {
                    NodeName::numbered(SERVERS)
                }

                async fn serve(self: Rc<Self>, context: NodeContext) -> Result<(), Box<dyn Error>> {
                    let (listener, lists) = (TcpListener::bind(("0.0.0.0", 7_000)).await?, Rc::default());
                    loop {
                        let connection = Connection(BufReader::new(listener.accept().await?.0));
                        let mut backups = Vec::new();
                        if context.index == 0 {
for node in context.nodes[1..].iter() {
                            backups.push(Connection::open(node.as_str()).await?);
                        }
}
                        tokio::task::spawn_local(connection.answer(Rc::clone(&lists), backups));
                    }
                }

                async fn connect(self: Rc<Self>, _: NodeName, _: ProcessId) -> Result<Connection, OpError> {
                    Ok(Connection::open("n1").await?)
                }
            }

            impl Client<KvSpec> for Connection {
                async fn invoke(&mut self, op: KvOp) -> Result<KvRet, OpError> {
                    self.send(&op).await?;
                    Ok(self.receive().await?)
                }
            }
        }
    };
}

tcp_system!(on_turmoil, turmoil::net);
tcp_system!(on_hosts, squall_host::net);

/// The same server as a sans-IO node.
#[derive(Default)]
struct Node {
    is_first: bool,
    lists: Lists,
    /// The result of each pending request, and the number of backups that have not acknowledged it.
    open: BTreeMap<RequestId, (KvRet, u32)>,
}

impl SansIoNode for Node {
    type Spec = KvSpec;
    /// A request to replicate an operation, or its acknowledgment if the operation is `None`.
    type Message = (RequestId, Option<KvOp>);
    type Record = ();

    fn tick(&mut self, _: &mut Io<Self>) {}

    fn receive(&mut self, from: u64, (id, op): Self::Message, io: &mut Io<Self>) {
        if let Some(op) = op {
            self.lists.execute(&op);
            return io.send(from, (id, None));
        }
        match self.open.remove(&id).expect("an open request") {
            (result, 1) => io.reply(id, Ok(result)),
            (result, missing) => drop(self.open.insert(id, (result, missing - 1))),
        }
    }

    fn request(&mut self, id: RequestId, op: KvOp, io: &mut Io<Self>) {
        if !self.is_first {
            return io.redirect(id, Some(1));
        }
        self.open.insert(id, (self.lists.execute(&op), SERVERS - 1));
        (2..=SERVERS).for_each(|backup| io.send(backup.into(), (id, Some(op.clone()))));
    }

    fn is_leader(&self) -> bool {
        self.is_first
    }
}

fn run(system: impl SystemUnderTest<KeyValue>, simulator: Simulator, seed: u64) -> Outcome {
    let config =
        RunSettings { mode: system.mode().into(), nodes: SERVERS, keys: KEYS, ..RunSettings::default() };
    let nemesis = "none".parse().expect("a selection of faults");
    let settings =
        SeedSettings { config, nemesis, steps_per_client: Some(75), swarm: true, open: Default::default() };
    let mut plan = RunSpec::generate(&settings, &append(KEYS), seed);
    (plan.config.latency_min_ms, plan.config.latency_max_ms) = (1, 2);
    plan.script.iter_mut().flat_map(|script| &mut script.steps).for_each(|step| step.pause_ms = PAUSE_MS);
    system.run_spec(&append(KEYS), &plan, &RunOptions { simulator, ..RunOptions::default() }.into()).into()
}

fn median(values: impl Iterator<Item = f64>) -> f64 {
    let mut values: Vec<f64> = values.collect();
    values.sort_by(f64::total_cmp);
    values[values.len() / 2]
}

fn main() {
    // The server has no timers, so its sans-IO version needs no ticks.
    let nodes =
        || sans_io(SERVERS, |boot| Node { is_first: boot.node == 1, ..Node::default() }).tick_ms(10_000);
    let round = |seed| {
        [
            run(|| on_turmoil::Servers, Simulator::Turmoil, seed),
            run(|| on_hosts::Servers, Simulator::Tokio, seed),
            run(nodes(), Simulator::EventLoop, seed),
        ]
    };
    let rounds: Vec<[Outcome; 3]> = (0..ROUNDS).map(round).collect();
    assert!(rounds.iter().flatten().all(|outcome| outcome.violations.is_empty()));
    let per_second = |amount: f64, outcome: &Outcome| amount * 1e6 / outcome.simulated_us as f64;
    let cost_ms = |outcome: &Outcome| per_second(outcome.processor_time.as_secs_f64() * 1e3, outcome);
    for (index, name) in ["turmoil", "Squall's hosts", "sans-IO nodes"].into_iter().enumerate() {
        let outcomes = || rounds.iter().map(|round| &round[index]);
        println!(
            "{name:<15} {:.0} operations and {:.2} ms of CPU time per simulated second: {:.1} times as fast as turmoil",
            median(outcomes().map(|outcome| per_second(outcome.operations.ok as f64, outcome))),
            median(outcomes().map(cost_ms)),
            median(rounds.iter().map(|round| cost_ms(&round[0]) / cost_ms(&round[index]))),
        );
    }
}
