//! What a seed is meant to test, which its plan does not say.

use super::aging::LoadSummary;
use super::faults::Class;
use super::outline::Activity;

/// The purpose of a seed's plan.
#[doc(hidden)]
#[derive(Clone, Debug, Default)]
#[cfg_attr(
    all(feature = "programs", not(feature = "soaks")),
    expect(dead_code, reason = "only soaks read it")
)]
pub struct SeedPurpose {
    /// The cell of a visit.
    pub(crate) cell: Option<Cell>,
    /// The load of the aged store, if the seed was due to start from it.
    pub(crate) load: Option<LoadSummary>,
    /// True if no seed with these settings starts from an aged store.
    pub(crate) never_ages: bool,
}

/// An activity, and the class of faults with which seeds visit its steps.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Cell {
    pub(super) activity: Activity,
    pub(super) class: Class,
}
