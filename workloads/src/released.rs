//! Backward-compatible aliases for public items that were renamed or moved. Squall itself does not use them.
//!
//! Each `in_NAME` module holds the aliases that module `NAME` re-exports with `#[doc(hidden)]`. The compiler warns
//! about deprecated type aliases, but cannot warn about re-exports.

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
