//! Runs: their plans, phases, clients, histories and results.

mod built_in_settings;
mod call_record;
mod caller_runtime;
mod client_clock;
mod client_executor;
mod client_task;
mod config;
mod connector;
mod context;
mod counterfactual;
mod crash_point_kinds;
mod flattened;
pub(crate) mod history_outline;
mod hosted_system;
mod judge;
mod keys_at_risk;
mod latest_outcomes;
mod operations;
mod options;
mod outcome;
pub mod own_process;
mod phase;
pub mod plan;
mod planted_bug;
mod read_targets;
mod recorder;
mod recovery;
mod result;
mod rules;
mod run;
mod running_cluster;
pub mod scenario;
mod settings;
mod setup;
mod shell_quote;
mod simulated_thread;
mod spec;
mod spec_file;
mod system_rules;
mod system_under_test;
mod write_progress;

pub use config::{InvalidPlan, limits};
pub(crate) use hosted_system::{ConnectClient, Service};
pub use options::{RunOptions, Simulator};
pub use outcome::Outcome;
pub use phase::RunPhase;
pub use plan::Minima;
pub use planted_bug::has_bug;
pub use recorder::{Actor, HistoryLine};
pub use recorder::{OpOf, RetOf};
pub use recovery::Recovery;
pub use result::OperationCounts;
pub(crate) use run::run;
pub(crate) use running_cluster::RunningCluster;
pub use shell_quote::shell_quote;
pub(crate) use simulated_thread::SimulatedThread;
pub use system_under_test::{RunnableSystem, SystemUnderTest};
pub use {
    crate::systems::SystemMode,
    call_record::{CallLog, CallRecord, PlacedCall, RecordedCall},
    caller_runtime::outside_runtime,
    config::whole_millis,
    context::{Debugger, DebuggerStop, RunContext, SnapshotUse},
    counterfactual::{Comparison, Counterfactual, Retiming},
    crash_point_kinds::CrashPointKinds,
    result::ServerActivity,
    result::{BranchResults, CodeLead, FaultEpisode, RunResult},
    rules::{Activity, ExternalSetup, FinalHealth, TrialRules},
    run::ONE_THREAD,
    settings::{EnabledBug, RunSettings},
    spec::{InvalidStep, OpenSizes, RunSpec, SCHEMA_LATEST, SeedSettings},
    squall_model::machine::RuntimeOptions,
    system_rules::{
        BootRules, CheckRules, ClientRules, FinalOutage, MachineRules, SystemRules, ToleratedOutages,
    },
};
