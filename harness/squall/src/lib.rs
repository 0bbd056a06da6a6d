//! Squall tests distributed systems by injecting faults in a deterministic simulation.
//!
//! Each node of your system runs on a simulated host, with its own address, clock and disk. On Linux, ordinary tokio and
//! `std` code runs there unchanged. Time is simulated, and the same *seed* always produces the same run.
//!
//! This page builds up a test in four steps. Add Squall as a dev-dependency with `default-features = false`. If you
//! already have a turmoil, tokio or threaded test, and only want its history checked, add the [`Recorder`] of `squall-recorder` to it instead.
//!
//! # 1. Script a scenario
//!
//! A [`trial()`] runs a system once per seed. Its [scenario](Trial::scenario) is async code that uses the system, injects
//! [faults](scenario::Fault) and makes assertions. This one partitions a client from an echo server:
//!
//! ```
//! use squall::prelude::*;
//! use squall::{Nodes, scenario::AllClients};
//! use std::time::Duration;
//! use tokio::io::{AsyncReadExt, AsyncWriteExt};
//! use tokio::net::{TcpListener, TcpStream};
//!
//! async fn echo(_: NodeContext) -> Result<(), Box<dyn std::error::Error>> {
//!     let (mut stream, _) = TcpListener::bind("0.0.0.0:7000").await?.accept().await?;
//!     loop {
//!         let byte = stream.read_u8().await?;
//!         stream.write_u8(byte).await?;
//!     }
//! }
//!
//! let test = trial(|| Nodes::new().node("server", echo), workloads::none()).scenario(async |sim| {
//!     let mut stream = TcpStream::connect("server:7000").await?;
//!     sim.partition(AllClients, "server").await;
//!     stream.write_u8(7).await?;
//!     assert!(tokio::time::timeout(Duration::from_secs(1), stream.read_u8()).await.is_err());
//!     sim.heal().await;
//!     assert_eq!(stream.read_u8().await?, 7); // TCP has retransmitted the byte.
//!     Ok(())
//! });
//! # #[cfg(target_os = "linux")]
//! test.seeds(0..4).assert_valid();
//! ```
//!
//! # 2. Let Squall search
//!
//! Without a scenario, Squall generates the test. Clients issue concurrent operations from a [workload](workloads),
//! while a *nemesis* injects partitions, crashes, disk errors and clock skew. A checker then decides whether the
//! *history* of all operations is linearizable. Two traits connect your code: [`System`] starts the nodes, and
//! [`Client`](workloads::Client) performs one operation.
//!
//! This server keeps its data only in memory, so it survives a pause but not a crash:
//!
//! ```
//! use squall::checker::Verdict;
//! use squall::prelude::*;
//! use std::{collections::HashMap, error::Error, rc::Rc, time::Duration};
//! use tokio::io::{AsyncReadExt, AsyncWriteExt};
//! use tokio::net::{TcpListener, TcpStream};
//!
//! struct Store;
//! struct Session(NodeName);
//!
//! impl System for Store {
//!     type Client = Session;
//!
//!     fn nodes(&self) -> Vec<NodeName> {
//!         NodeName::numbered(1)
//!     }
//!
//!     async fn serve(self: Rc<Self>, _: NodeContext) -> Result<(), Box<dyn Error>> {
//!         let (listener, mut data) = (TcpListener::bind("0.0.0.0:7000").await?, HashMap::new());
//!         loop {
//!             let (mut stream, mut request) = (listener.accept().await?.0, Vec::new());
//!             let _ = stream.read_to_end(&mut request).await;
//!             let Ok(op) = serde_json::from_slice::<KvOp>(&request) else { continue };
//!             let result = op.execute(data.entry(op.key().clone()).or_insert(Value::Nil));
//!             let _ = stream.write_all(&serde_json::to_vec(&result)?).await;
//!         }
//!     }
//!
//!     async fn connect(self: Rc<Self>, node: NodeName, _: ProcessId) -> Result<Session, OpError> {
//!         Ok(Session(node))
//!     }
//! }
//!
//! impl Client<KvSpec> for Session {
//!     // An error from `?` means that the operation may or may not have taken effect.
//!     async fn invoke(&mut self, op: KvOp) -> Result<KvRet, OpError> {
//!         let (mut stream, mut response) = (TcpStream::connect((self.0.as_str(), 7000)).await?, Vec::new());
//!         stream.write_all(&serde_json::to_vec(&op)?).await?;
//!         stream.shutdown().await?;
//!         stream.read_to_end(&mut response).await?;
//!         Ok(serde_json::from_slice(&response)?)
//!     }
//! }
//!
//! let test = || trial(|| Store, workloads::append(2)).duration(Duration::from_secs(2)).seeds(0..2);
//! # if cfg!(target_os = "linux") {
//! test().nemesis("pause").assert_valid();
//! assert_eq!(test().nemesis("crash").run().verdict, Verdict::Invalid);
//! # }
//! ```
//!
//! A run explores one ordering of events. Many seeds find most bugs, but do not prove their absence.
//!
//! # 3. Read the failure
//!
//! [`assert_valid`](Trial::assert_valid) shrinks a failing run to a few operations and faults. It panics with an
//! explanation, the path of an HTML report, and the command that reproduces the run:
//!
//! ```text
//! SQUALL_REPLAY=results/latest/shrunk cargo test NAME -- --exact
//! ```
//!
//! If the message says *not deterministic*, your code depends on a static variable, an unbiased `select!` or tokio's
//! `watch` channel. Either `squall test` or `RUSTFLAGS="--cfg tokio_unstable"` makes the last two deterministic.
//!
//! # 4. Keep it as a regression test
//!
//! A later release may generate another run from the same seed. Copy the failure's `plan.json` into your project and pass
//! it to [`plan_file`](Trial::plan_file), or list its faults in [`plan_text`](Trial::plan_text).
//!
//! # Where to go next
//!
//! | To test | See |
//! |---|---|
//! | Your own operations | [`workloads::custom`] |
//! | Invariants inside the nodes | [`System::probe`] |
//! | Code with static variables | `Trial::as_processes`, with the `programs` feature |
//! | A state machine without I/O, such as a consensus library | [`mod@sans_io`] |
//! | Code that uses turmoil's sockets | [`Recorder`], [`Trial::simulator`] |
//! | On macOS or Windows | [`host`] |
//! | For half an hour on all cores | `SQUALL_COMMAND='soak --budget 30m'`, with the `cli` feature |

mod nodes;
pub mod prelude;
pub mod sans_io;
mod testing;

pub use nodes::Nodes;
#[doc(no_inline)]
pub use sans_io::{SansIoNode, sans_io};
pub use squall_checker as checker;
#[cfg(feature = "built-in")]
pub use squall_engine::built_in::{paxos, primary_backup, sharded, single};
pub use squall_engine::system::{NodeContext, NodeName, System};
pub use squall_engine::trial::{Outcome, Simulator, SystemUnderTest, has_bug};
pub use squall_explore::explore;
pub use squall_recorder as recorder;
pub use squall_recorder::Recorder;
pub use testing::{Trial, trial};

/// Model checking: explores every schedule of a small system, instead of one per seed.
pub mod explore {
    pub use squall_explore::{Object, OperationOf, OwnExploration, Protocol, ReplyOf};
    pub use squall_model::explored::Explored;
    pub use squall_model::node;
}

/// Simulated replacements for `tokio::fs` and `tokio::net`, with the same API. Tests on Linux do not need them.
///
/// On other platforms, import them in test builds, or run `squall test`, which substitutes them for tokio's.
pub mod host {
    pub use squall_host::{fs, net};
}

/// Unmodified servers and Maelstrom programs as the system of a [`trial()`].
#[cfg(feature = "programs")]
pub mod programs {
    pub use squall_pipeline::programs::{
        ClusterFile, ClusterFileError, MaelstromSystem, MaelstromTestSystem, ServerSystem,
    };
}

/// The function that the `replay.rs` of a stored failure calls.
#[cfg(feature = "built-in")]
pub mod replay {
    pub use squall_pipeline::replay::assert_valid;
}

/// The handles and faults of a [scripted scenario](Trial::scenario).
pub mod scenario {
    pub use squall_engine::trial::scenario::{
        AllClients, Fault, FaultHandle, HostGroup, Scenario, ScenarioClient, ScenarioError,
    };
}

/// The parts of an [`Outcome`], and the bound on the system of a [`Trial`].
pub mod trial {
    pub use squall_engine::facts::{ServerEvent, ServerEventKind, TraceEvent};
    #[doc(no_inline)]
    pub use squall_engine::trial::SystemUnderTest;
    pub use squall_engine::trial::{Actor, FaultEpisode, HistoryLine, OperationCounts, RunPhase};
}

/// The operations that clients issue.
pub mod workloads {
    pub use squall_workloads::decide::{Decide, Draw};
    pub use squall_workloads::workload::{FinalRound, RunRules};
    pub use squall_workloads::{
        BankWorkload, Client, ClientScript, CounterWorkload, CustomWorkload, Encoded, IssueContext, KeyValue,
        LogWorkload, MutexWorkload, NoWorkload, OpError, QueueWorkload, Registers, ScriptSize, ScriptedStep,
        SetWorkload, Transactions, Workload, append, bank, counter, custom, get_put, kv, log, multi, mutex,
        none, queue, register, set, swap, transactions,
    };
    #[cfg(feature = "formats")]
    pub use squall_workloads::{MaelstromTest, MaelstromWorkload};
}

/// Compiles and runs a `replay.rs` that release 0.1.3 has stored. It fails, because its plan has a planted bug.
///
/// ```test_harness,should_panic
#[doc = include_str!("../../../tests/released/afa88845/results/append/20270108T012043Z-paxos-0x4/shrunk/replay.rs")]
/// ```
#[cfg(all(doctest, feature = "built-in"))]
struct StoredReplayTest;
