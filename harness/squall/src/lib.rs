//! Squall tests distributed systems under faults, in a deterministic simulation.
//!
//! Several nodes of a system run in one simulated network. Clients issue concurrent operations while a *nemesis*
//! causes faults: partitions, crashes, delays, full disks, wrong clocks. At the end a checker decides whether the
//! *history* of all operations is linearizable. If it is not, Squall explains why with the few operations that
//! prove it.
//!
//! A run depends only on its *seed*. The same seed gives the same run, event for event, so that every failure can
//! be repeated and debugged.
//!
//! # A first test
//!
//! Squall contains a replicated key-value store to try things out. This test runs three replicas of it under
//! partitions and crashes, once for each seed, and panics at the first history that is not linearizable:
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
//! Any software that is written for [tokio](https://docs.rs/tokio) can run in the simulation. On Linux, its files, sockets and
//! threads are simulated as they are, also those of an embedded store. On other platforms it takes sockets and files from
//! [`squall::host`](host), or the command `squall test` replaces those of tokio. Each node is a host with a runtime, a
//! clock and a disk of its own, on which all kinds of faults act. Software for [turmoil](https://docs.rs/turmoil) runs with
//! `.simulator(Simulator::Turmoil)`. Two traits connect software with Squall:
//!
//! - [`System`] lists the nodes, runs the software of one node, and connects a client to a node.
//! - [`Client`](workloads::Client) executes one operation and returns its result.
//!
//! [`workloads::custom`] makes a workload of your own operations. With [`workloads::none`], a system needs no clients.
//!
//! The smallest example has a single node, and its clients access the data directly. `examples/systems` has a guide,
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
//! Most consensus libraries have no tasks and sockets: they are *driven* by ticks, messages and requests. Such a node
//! implements one trait, [`DrivenNode`]. It then runs in the simulated world of the built-in cluster, several times faster than a
//! server with sockets, and under every fault: lost and repeated messages, pauses, wrong clocks, disks that lose what was not
//! synced.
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
//! impl DrivenNode for Store {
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
//! squall::trial(squall::driven(3, Store::new), squall::workloads::append(3))
//!     .seeds(0..4)
//!     .duration_ms(4_000)
//!     .assert_valid();
//! ```
//!
//! `examples/systems/raft-rs` tests the Raft library of TiKV in this way.
//!
//! # When a test fails
//!
//! The message of the panic names the violation, an HTML report with all events of the run, and the command that
//! repeats the run: `SQUALL_REPLAY=results/… cargo test name_of_the_test -- --exact`. Squall also shrinks the failure to a few
//! operations and faults, and names them.
//!
//! `SQUALL_SEED=0x2a cargo test` runs a single seed. `SQUALL_COMMAND` gives your test the commands of squall, except `explore`.
//! This one runs seeds on all cores for half an hour, groups the failures, and can be interrupted and resumed:
//!
//! ```text
//! SQUALL_COMMAND='soak --budget 30m' cargo test name_of_the_test -- --exact
//! ```
//!
//! On Linux, software gets the time and random numbers of the run, so `HashMap`, `rand`, `Instant` and `SystemTime` are
//! the same in every run of a seed. If the message says *not deterministic*, your software decides something else outside
//! the simulation: by an unbiased `select!` or tokio's `watch` channel (`squall test` makes them repeatable, and so does
//! `RUSTFLAGS="--cfg tokio_unstable"`), or with a static variable. The failure is stored nevertheless.
//!
//! # What is documented
//!
//! These pages show what a test needs, and [`prelude`] imports most of it. Other public items are the internals of the
//! command. They are hidden, and keep working from release to release like all others.
//!
//! # Limits
//!
//! A run shows one order of events, not all possible ones. Many seeds under many faults find most bugs, but they do
//! not prove that there are none.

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
pub use squall_pipeline::{determinism, experiment, report, shrink, store, story};
pub use squall_pipeline::{explore, replay};
#[cfg(feature = "cli")]
#[doc(hidden)]
pub use squall_pipeline::{guided, mutants, soak};

pub use squall_checker as checker;
pub use squall_host as host;
pub use squall_workloads as workloads;

#[cfg(feature = "built-in")]
pub use squall_engine::built_in::{paxos, primary_backup, sharded, single};
pub use squall_engine::driven;
pub use squall_engine::driven::{DrivenNode, driven};
pub use squall_engine::system::{NodeContext, NodeName, System};
pub use squall_engine::trial::{Outcome, Plan, Simulator, SystemUnderTest, has_bug};
pub use squall_explore::explore;
pub use testing::{Trial, trial};

// These are the engine's modules `nemesis`, `sim` and `trial`, and `built_in` under its released name `node`.
#[doc(hidden)]
pub use compat::*;
#[cfg(feature = "built-in")]
#[doc(hidden)]
pub use squall_engine::built_in;
#[doc(hidden)]
pub use squall_engine::{rand, system};
