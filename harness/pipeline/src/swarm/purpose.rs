//! What a seed is meant to test, which its plan does not say.

use super::aging::LoadSummary;

/// The purpose of a seed's plan.
#[derive(Clone, Debug, Default)]
pub struct SeedPurpose {
    /// The load of the aged store, if the seed was due to start from it.
    pub load: Option<LoadSummary>,
    /// True if no seed with these settings starts from an aged store.
    pub never_ages: bool,
}
