//! The platforms on which nothing is simulated.

use crate::NotSimulated;
pub(crate) use crate::unconfined as confined;

/// A text for people: what is simulated on this platform, and what is not.
pub const COVERAGE: &str = "Simulated: nothing. On this platform, clocks and random numbers are those of the operating \
    system, so two runs of one seed may differ.";

pub(crate) fn self_check() -> Result<(), NotSimulated> {
    Err(NotSimulated::Platform)
}
