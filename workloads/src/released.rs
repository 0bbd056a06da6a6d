//! The names of released items that have another name or place today. Nothing in Squall uses them.
//!
//! A module `in_NAME` holds those of the module `NAME`, which exports them, hidden. The compiler warns of a deprecated type
//! alias, but cannot warn of a re-export.

#![expect(missing_docs, reason = "each item is documented under today's name")]

pub(crate) mod in_counter {
    pub use crate::AddOrRead as CounterStep;
}

pub(crate) mod in_root {
    #[deprecated(note = "renamed to `IssueContext`")]
    pub type Issuer<'a, R> = crate::IssueContext<'a, R>;
    #[deprecated(note = "renamed to `ScriptedStep`")]
    pub type Scripted<T> = crate::ScriptedStep<T>;
    #[deprecated(note = "renamed to `ScriptSize`")]
    pub type Shape = crate::ScriptSize;

    pub mod simulated {
        pub use crate::simulated_history::{OperationMix as Mix, PlantedViolation as Planted};
        #[deprecated(note = "renamed to `SimulatedHistory`")]
        pub type Simulated = crate::simulated_history::SimulatedHistory;
    }
}

pub(crate) mod in_set {
    pub use crate::AddOrRead as SetStep;
}

pub(crate) mod in_workload {
    #[deprecated(note = "renamed to `ScriptedStep`")]
    pub type Scripted<T> = crate::ScriptedStep<T>;
    #[deprecated(note = "renamed to `ScriptSize`")]
    pub type Shape = crate::ScriptSize;
    #[deprecated(note = "renamed to `IssueContext`")]
    pub type Issuer<'a, R> = crate::IssueContext<'a, R>;
}

#[doc(hidden)]
impl crate::planted_transactions::PlantedAnomaly {
    #[deprecated(note = "use `parse`")]
    pub fn named(name: &str) -> Option<Self> {
        Self::parse(name)
    }
}
