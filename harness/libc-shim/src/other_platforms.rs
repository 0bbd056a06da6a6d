//! The fallback for unsupported platforms, where nothing is simulated.

use crate::NotSimulated;
pub(crate) use crate::unconfined as confined;

/// A human-readable summary of what is and is not simulated on this platform.
pub const COVERAGE: &str = "Simulated: nothing. On this platform, clocks and random numbers come from the operating system, so \
 two runs with the same seed may differ.";

pub(crate) fn self_check() -> Result<(), NotSimulated> {
    Err(NotSimulated::Platform)
}
