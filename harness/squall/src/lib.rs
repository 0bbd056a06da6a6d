//! Squall tests distributed systems by injecting faults in a deterministic simulation.
//!
//! The nodes of a system run in a simulated network. Clients issue concurrent operations while a *nemesis* injects
//! faults: partitions, crashes, delays, full disks and clock skew. A checker then decides whether the *history* of all
//! operations is linearizable. If it is not, Squall explains the violation using the few operations that prove it.
//!
//! A run depends only on its *seed*. The same seed produces the same run, event for event, so every failure can be
//! reproduced and debugged.
//!
//! # A first test
//!
//! Squall includes a replicated key-value store to experiment with. This test runs three replicas under partitions and
//! crashes, once per seed, and panics on the first history that is not linearizable:
//!
//! ```
//! squall::trial(squall::paxos(3), squall::workloads::append(3))
//!     .nemesis("partition,process")
//!     .seeds(6..8)
//!     .duration_ms(1_000)
//!     .assert_valid();
//! ```
//!
//! # Testing your own system
//!
//! Any software written for [tokio](https://docs.rs/tokio) can run in the simulation. On Linux, its files, sockets and
//! threads are simulated without code changes, including those of an embedded database. On other platforms, use the
//! sockets and files from [`squall::host`](host), or run `squall test`, which replaces tokio's. Each node is a host
//! with its own runtime, clock and disk, and is subject to every kind of fault. Software written for
//! [turmoil](https://docs.rs/turmoil) runs with `.simulator(Simulator::Turmoil)`. Two traits connect your code to
//! Squall:
//!
//! - [`System`] lists the nodes, runs the software of one node, and connects a client to a node.
//! - [`Client`](workloads::Client) executes one operation and returns its result.
//!
//! [`workloads::custom`] builds a workload from custom operations. With [`workloads::none`], a system needs no clients.
//!
//! This minimal example has a single node, and its clients access the data directly. See `examples/systems` for a guide
//! and examples with real servers.
//!
//! ```
//! use std::{cell::RefCell, collections::BTreeMap, rc::Rc, time::Duration};
//! use squall::prelude::*;
//!
//! type Data = Rc<RefCell<BTreeMap<String, Vec<i64>>>>;
//!
//! #[derive(Default)]
//! struct MyStore {
//!     data: Data,
//! }
//!
//! impl System for MyStore {
//!     type Client = Connection;
//!
//!     fn nodes(&self) -> Vec<NodeName> {
//!         NodeName::numbered(1)
//!     }
//!
//!     async fn serve(self: Rc<Self>, _: NodeContext) -> Result<(), Box<dyn std::error::Error>> {
//!         std::future::pending().await // the main loop of your server
//!     }
//!
//!     async fn connect(self: Rc<Self>, _: NodeName, _: ProcessId) -> Result<Connection, OpError> {
//!         Ok(Connection(self.data.clone()))
//!     }
//! }
//!
//! struct Connection(Data);
//!
//! impl Client<KvSpec> for Connection {
//!     async fn invoke(&mut self, op: KvOp) -> Result<KvRet, OpError> {
//!         tokio::time::sleep(Duration::from_millis(5)).await;
//!         let mut data = self.0.borrow_mut();
//!         match op {
//!             KvOp::Get { key } => Ok(KvRet::Value(data.get(&*key).map_or(Value::Nil, |list| Value::list(list.clone())))),
//!             KvOp::Append { key, value: Value::Int(element) } => {
//!                 data.entry(key.to_string()).or_default().push(element);
//!                 Ok(KvRet::Done)
//!             }
//!             _ => Err(OpError::Definite("not supported".into())),
//!         }
//!     }
//! }
//!
//! let outcome = squall::trial(MyStore::default, squall::workloads::append(1))
//!     .nemesis("none")
//!     .clients(2)
//!     .operations_per_client(2)
//!     .duration_ms(600)
//!     .run();
//! assert!(outcome.violations.is_empty());
//! assert!(outcome.history_text().contains("append k"));
//! ```
//!
//! # Sans-IO nodes
//!
//! Most consensus libraries are *sans-IO*: they have no tasks or sockets, and react to ticks, messages and requests.
//! Such a node implements a single trait, [`SansIoNode`]. It then runs in the same simulator as the built-in cluster,
//! several times faster than a server with sockets, and supports every fault: dropped and duplicated messages, pauses,
//! clock skew and loss of unsynced writes.
//!
//! ```
//! use std::collections::BTreeMap;
//! use squall::prelude::*;
//!
//! /// Node 1 has the data. The other nodes send clients to it.
//! struct Store {
//!     node: u64,
//!     data: BTreeMap<String, Value>,
//! }
//!
//! impl Store {
//!     fn new(boot: Boot<KvOp>) -> Self {
//!         let mut store = Store { node: boot.node, data: BTreeMap::new() };
//!         for operation in boot.records() {
//!             store.execute(&operation);
//!         }
//!         store
//!     }
//!
//!     fn execute(&mut self, operation: &KvOp) -> KvRet {
//!         operation.execute(self.data.entry(operation.key().to_string()).or_insert(Value::Nil))
//!     }
//! }
//!
//! impl SansIoNode for Store {
//!     type Spec = KvSpec;
//!     type Message = (); // These nodes do not talk to each other.
//!     type Record = KvOp;
//!
//!     fn tick(&mut self, _: &mut Io<Self>) {}
//!
//!     fn receive(&mut self, _: u64, _: (), _: &mut Io<Self>) {}
//!
//!     fn request(&mut self, id: RequestId, operation: KvOp, io: &mut Io<Self>) {
//!         if self.node != 1 {
//!             return io.redirect(id, Some(1));
//!         }
//!         let result = self.execute(&operation);
//!         io.write(operation);
//!         io.sync(); // Without this line, Squall finds appends that are lost in a crash.
//!         io.reply(id, Ok(result));
//!     }
//!
//!     fn is_leader(&self) -> bool {
//!         self.node == 1
//!     }
//! }
//!
//! squall::trial(squall::sans_io(3, Store::new), squall::workloads::append(3))
//!     .seeds(0..4)
//!     .duration_ms(4_000)
//!     .assert_valid();
//! ```
//!
//! `examples/systems/raft-rs` tests TiKV's Raft library this way.
//!
//! # When a test fails
//!
//! The panic message contains the violation, the path of an HTML report with all events of the run, and the command
//! that reproduces it: `SQUALL_REPLAY=results/… cargo test name_of_the_test -- --exact`. Squall also shrinks the
//! failure to a few operations and faults, and lists them.
//!
//! `SQUALL_SEED=0x2a cargo test` runs a single seed. `SQUALL_COMMAND` runs any `squall` subcommand except `explore`
//! against your test's system. The following command runs seeds on all cores for half an hour and groups the failures.
//! It can be interrupted and resumed:
//!
//! ```text
//! SQUALL_COMMAND='soak --budget 30m' cargo test name_of_the_test -- --exact
//! ```
//!
//! On Linux, time and random numbers come from the simulation, so `HashMap`, `rand`, `Instant` and `SystemTime` behave
//! the same in every run of a seed. If the message says *not deterministic*, your code has another source of
//! nondeterminism: a static variable, an unbiased `select!` or tokio's `watch` channel. Either `squall test` or
//! `RUSTFLAGS="--cfg tokio_unstable"` makes the last two deterministic. The failure is stored either way.
//!
//! # What is documented
//!
//! These pages cover what a test needs, and [`prelude`] imports most of it. Hidden items are internals of the `squall`
//! command. An item that was part of a released API and was hidden later keeps working, but gets no documentation or
//! new features. An item that has always been hidden is not part of the API and may change in any release. See
//! `docs/compatibility.md`.
//!
//! # Limits
//!
//! A run explores one ordering of events, not all of them. Running many seeds with many faults finds most bugs, but
//! does not prove their absence.

mod compat;
pub mod prelude;
#[doc(hidden)]
pub mod testing;

#[cfg(feature = "cli")]
#[doc(hidden)]
pub use squall_cli as cli;
#[cfg(feature = "programs")]
pub use squall_pipeline::programs;
#[doc(hidden)]
pub use squall_pipeline::{determinism, experiment, explanation, report, shrink, store};
pub use squall_pipeline::{explore, replay};
#[cfg(feature = "cli")]
#[doc(hidden)]
pub use squall_pipeline::{guided, mutants, soak};

pub use squall_checker as checker;
pub use squall_host as host;
pub use squall_workloads as workloads;

#[cfg(feature = "built-in")]
pub use squall_engine::built_in::{paxos, primary_backup, sharded, single};
pub use squall_engine::sans_io;
pub use squall_engine::sans_io::{SansIoNode, sans_io};
pub use squall_engine::system::{NodeContext, NodeName, System};
pub use squall_engine::trial::{Outcome, Plan, Simulator, SystemUnderTest, has_bug};
pub use squall_explore::explore;
pub use testing::{Trial, trial};

// Re-exports the engine's `nemesis`, `sim` and `trial` modules, and `built_in` under its released name `node`.
#[doc(hidden)]
pub use compat::*;
#[cfg(feature = "built-in")]
#[doc(hidden)]
pub use squall_engine::built_in;
#[doc(hidden)]
pub use squall_engine::{rand, system};
