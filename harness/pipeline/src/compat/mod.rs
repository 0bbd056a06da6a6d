//! Everything that only keeps the promises to earlier releases: their names, their functions, and their files.
//!
//! Released functions convert their arguments, and call those of today. No other code of this crate reads a fact from a sentence.

#[cfg(feature = "soaks")]
pub(crate) mod assertion_remarks;
pub(crate) mod experiment;
#[cfg(feature = "built-in")]
mod implied;
pub(crate) mod names;
#[cfg(feature = "soaks")]
pub(crate) mod old_recording;
#[cfg(feature = "programs")]
pub(crate) mod programs;
pub(crate) mod runs;
pub(crate) mod shrinking;
#[cfg(feature = "soaks")]
pub(crate) mod soaks;
pub(crate) mod stored;
