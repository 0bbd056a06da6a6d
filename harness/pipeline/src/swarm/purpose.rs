//! What a seed is meant to test, which its plan does not say.

use super::aging::LoadSummary;
use super::random_names::RandomNames;

/// The purpose of a seed's plan.
#[derive(Clone, Debug, Default)]
pub struct SeedPurpose {
    /// The load of the aged store, if the seed was due to start from it.
    pub load: Option<LoadSummary>,
    /// True if no seed with these settings starts from an aged store.
    pub never_ages: bool,
    /// The words of file names that calibration has shown to be random.
    pub random_names: RandomNames,
}
