//! Aliases for released items that have been renamed or moved. Squall itself does not use them.
//!
//! Each module `in_NAME` holds the aliases that the module `NAME` re-exports as hidden items. The compiler can warn
//! about a deprecated type alias, but not about a re-export.

#![expect(missing_docs, reason = "each item is documented under today's name")]

pub(crate) mod in_determinism {
    pub use crate::determinism::rerun as again;
}

#[cfg(feature = "soaks")]
pub(crate) mod in_guided {
    #[deprecated(note = "renamed to `GuidedSearch`")]
    pub type Guided = crate::guided::GuidedSearch;
    #[deprecated(note = "renamed to `GuidedRun`")]
    pub type Lesson = crate::guided::GuidedRun;
}

pub(crate) mod in_replay {
    #[deprecated(note = "renamed to `StoredPlan`")]
    pub type Stored = crate::replay::StoredPlan;
}

pub(crate) mod in_report_data {
    #[deprecated(note = "renamed to `OperationCounts`")]
    pub type OutcomeCounts = squall_engine::trial::OperationCounts;
    #[deprecated(note = "renamed to `PhaseSpan`")]
    pub type Phase = crate::report::data::PhaseSpan;
    #[deprecated(note = "renamed to `NodeMark`")]
    pub type NodeEvent = crate::report::data::NodeMark;
}

pub(crate) mod in_shrink {
    #[deprecated(note = "renamed to `PlanSize`")]
    pub type Size = crate::shrink::PlanSize;
}

#[cfg(feature = "soaks")]
pub(crate) mod in_soak {
    pub use crate::experiment::{
        ClusterWorkload, Experiment, ExperimentError, MODES, PlanText, SCENARIOS, Scenario, UnknownName,
        create_workload as workload_of, find_scenario as scenario_of, parse_bug as bug_of,
        parse_mode as mode_of, parse_simulator as simulator_of,
    };
    pub use crate::mutants::Find;
    pub use crate::mutants::{
        Baseline, BaselineError, BaselineLine, BugResult, Control, Hunt, HuntResult, MutantSettings, QUICK,
        hunts_of,
    };
    pub use crate::soak::{ReachedEvents as Reached, merged_config as united_charter};
    #[deprecated(note = "renamed to `SoakConfig`")]
    pub type Charter = crate::soak::SoakConfig;
    #[deprecated(note = "renamed to `ExperimentConfig`")]
    pub type Wanted = crate::experiment::ExperimentConfig;
    #[deprecated(note = "renamed to `FailureExample`")]
    pub type Example = crate::soak::FailureExample;
    #[deprecated(note = "renamed to `MutantResults`")]
    pub type Mutants = crate::mutants::MutantResults;
    #[deprecated(note = "renamed to `ShrunkFind`")]
    pub type Shrinkage = crate::mutants::ShrunkFind;
    #[deprecated(note = "renamed to `FailureQuota`")]
    pub type Quota = crate::soak::FailureQuota;
    #[deprecated(note = "renamed to `FinishedSeeds`")]
    pub type Done = crate::soak::FinishedSeeds;
    #[deprecated(note = "renamed to `SimulatorsDiffer`")]
    pub type RunsDiffer = crate::soak::SimulatorsDiffer;
    #[deprecated(note = "renamed to `SimulatorSpeed`")]
    pub type Speed = crate::soak::SimulatorSpeed;
    #[deprecated(note = "renamed to `SoakSummary`")]
    pub type Summary = crate::soak::SoakSummary;
    #[deprecated(note = "renamed to `SoakTally`")]
    pub type Tally = crate::soak::SoakTally;
    #[deprecated(note = "renamed to `WorkloadConstructor`")]
    pub type MakeWorkload = squall_engine::built_in::WorkloadConstructor;
}

pub(crate) mod in_store {
    #[cfg(feature = "formats")]
    pub use crate::report::history_page;
    pub use crate::report::{report_data, report_page};
    #[cfg(feature = "soaks")]
    pub use crate::store::{
        MergedDirectory as MergedFolder, RemoteError as DepotError, SoakDirectory as SoakFolder,
    };
    pub use squall_engine::trial::record::{FaultCounts, RunLine, SCHEMA, ViolationLine};
    #[cfg(feature = "soaks")]
    #[deprecated(note = "renamed to `RemoteStore`")]
    pub type Depot = crate::store::RemoteStore;
    #[cfg(feature = "soaks")]
    #[deprecated(note = "renamed to `SoakUpload`")]
    pub type SoakCopy = crate::store::SoakUpload;
    #[cfg(feature = "soaks")]
    #[deprecated(note = "renamed to `DownloadedSoaks`")]
    pub type Fetched = crate::store::DownloadedSoaks;
    #[cfg(feature = "soaks")]
    #[deprecated(note = "renamed to `MergedDirectory`")]
    pub type MergedSoak = crate::store::MergedDirectory;
}
