//! Re-exports the engine's modules under their released paths, with aliases for renamed items. Squall itself does not
//! use them.

#![expect(missing_docs, reason = "each item is documented under today's name")]

#[doc(hidden)]
pub use crate::{SansIoNode as DrivenNode, explanation as story, sans_io as driven};

pub mod nemesis {
    pub use squall_engine::nemesis::*;
    #[deprecated(note = "renamed to `ParsedPlan`")]
    pub type Written = crate::nemesis::ParsedPlan;
    #[deprecated(note = "renamed to `FiredTrigger`")]
    pub type Sprung = crate::nemesis::FiredTrigger;

    pub mod fault {
        pub use crate::nemesis::Fault;
        pub use crate::nemesis::{
            ClientSide, ClusterChange, DiskLoss, Family, FaultId, Links, PlannedFault, Target,
        };
    }

    pub mod read {
        pub use squall_engine::nemesis::read::*;
        #[deprecated(note = "renamed to `ParsedPlan`")]
        pub type Written = crate::nemesis::ParsedPlan;
    }

    pub mod surface {
        pub use squall_engine::nemesis::DiskFault;
        pub use squall_engine::nemesis::surface::*;
    }

    pub mod trigger {
        pub use squall_engine::nemesis::trigger::*;
        #[deprecated(note = "renamed to `FiredTrigger`")]
        pub type Sprung = crate::nemesis::FiredTrigger;
    }

    pub mod validate {
        pub use crate::nemesis::validate::{MESSAGE_KINDS_MAX as KINDS_MAX, REPETITIONS_MAX as STEPS_MAX};
        pub use squall_engine::nemesis::validate::*;
    }
}

#[cfg(feature = "built-in")]
pub mod node {
    pub use crate::built_in::{AfterReply as Next, RequestMapping as Served};
    pub use squall_engine::built_in::*;
    #[deprecated(note = "renamed to `BuiltInCluster`")]
    pub type BuiltIn = crate::built_in::BuiltInCluster;
    #[deprecated(note = "renamed to `ClientContext`")]
    pub type Seat = crate::built_in::ClientContext;
}

pub mod sim {
    pub use squall_engine::sim::*;
    #[deprecated(note = "renamed to `CoverageCell`")]
    pub type Cell = crate::sim::CoverageCell;
}

pub mod trial {
    pub use crate::trial::{InvalidPlan as Unfit, RunPhase as Phase, SystemUnderTest as Subject};
    pub use crate::{Trial, trial};
    pub use squall_engine::trial::*;
    pub use squall_pipeline::seed_text::parse_seed;
    #[deprecated(note = "renamed to `RunOptions`")]
    pub type Manner = crate::trial::RunOptions;
    #[deprecated(note = "renamed to `RunConfig`")]
    pub type Config = crate::trial::RunConfig;
    #[deprecated(note = "renamed to `PlanSettings`")]
    pub type Request = crate::trial::PlanSettings;

    pub mod failure {
        pub use crate::trial::run_summary::{
            pluralize as counted, replay_command, shell_quote as shell_word,
        };
        #[deprecated(note = "renamed to `RunSummary`")]
        pub type Account<'a> = crate::trial::run_summary::RunSummary<'a>;
    }

    pub mod plan {
        pub use crate::trial::InvalidPlan as Unfit;
        pub use squall_engine::trial::plan::*;
        #[deprecated(note = "renamed to `RunConfig`")]
        pub type Config = crate::trial::RunConfig;
        #[deprecated(note = "renamed to `PlanSettings`")]
        pub type Request = crate::trial::PlanSettings;
    }
}
