//! Runs: their plans, phases, clients, histories and outcomes.

mod client_clock;
mod client_executor;
mod client_task;
mod config;
mod hosted_system;
mod judge;
mod operations;
mod options;
mod outcome;
mod phase;
pub mod plan;
mod planted_bug;
pub mod record;
mod recorder;
mod recovery;
mod released;
mod rules;
mod run;
pub mod run_summary;
mod running_cluster;
mod simulated_thread;
mod story;
mod system_under_test;
mod variations;

pub use config::{
    DRIVEN_MODE, HOSTED_MODE, InvalidPlan, MAELSTROM_MODE, OWN_MODE, RunConfig, SERVERS_MODE, limits,
};
pub(crate) use hosted_system::{ConnectClient, Service};
pub use options::{RunOptions, Simulator};
pub use outcome::{FaultRecord, OperationCounts, Outcome};
pub use phase::RunPhase;
pub use plan::{Minima, Plan, PlanSettings};
pub use planted_bug::{PlantedBug, has_bug};
pub use recorder::{Actor, HistoryLine};
pub(crate) use recorder::{OpOf, RetOf};
pub use recovery::{Recovery, recoveries};
#[doc(hidden)]
pub use rules::{Activity, TrialRules};
pub(crate) use run::run;
pub(crate) use running_cluster::RunningCluster;
pub(crate) use simulated_thread::SimulatedThread;
pub use story::{Story, StoryStep};
pub use system_under_test::SystemUnderTest;
pub use variations::{DifferentEvent, NearestRun, Need, RunDifference, Variations, Window};
