//! Backward compatibility with the names, functions and file formats of earlier releases.
//!
//! The legacy functions convert their arguments and delegate to the current API. No other code in this crate parses
//! structured data out of messages.

#[cfg(feature = "soaks")]
mod assertion_notes;
pub(crate) mod determinism;
pub(crate) mod experiment;
#[cfg(feature = "soaks")]
pub(crate) mod guided;
#[cfg(feature = "built-in")]
mod implied;
#[cfg(feature = "soaks")]
pub(crate) mod merging;
pub(crate) mod names;
#[cfg(feature = "soaks")]
pub(crate) mod old_recording;
#[cfg(feature = "programs")]
pub(crate) mod programs;
pub(crate) mod report_data;
pub(crate) mod runs;
#[cfg(feature = "soaks")]
pub(crate) mod seed_lines;
pub(crate) mod shrinking;
#[cfg(feature = "soaks")]
pub(crate) mod soak_summary;
#[cfg(feature = "soaks")]
pub(crate) mod soaks;
pub(crate) mod stored;
#[cfg(all(test, feature = "soaks"))]
mod stored_data_tests;
