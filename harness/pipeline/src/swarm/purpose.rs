//! What a seed is meant to test, which its plan does not say.

use super::aging::LoadSummary;

/// The purpose of a seed's plan.
#[derive(Clone, Debug, Default)]
#[cfg_attr(
    all(feature = "programs", not(feature = "soaks")),
    expect(dead_code, reason = "only soaks read it")
)]
pub struct SeedPurpose {
    /// The load of the aged store, if the seed was due to start from it.
    pub(crate) load: Option<LoadSummary>,
    /// True if no seed with these settings starts from an aged store.
    pub(crate) never_ages: bool,
}
