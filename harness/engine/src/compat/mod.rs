//! The released types and functions, as conversions around those that the engine runs.
//!
//! Released structs and enums are closed, so they hold newer facts in names and sentences. Only this module writes and reads those.
//! The other modules export its items under their released paths.

#[cfg(feature = "built-in")]
pub(crate) mod built_in;
pub(crate) mod commands;
pub(crate) mod faults;
pub(crate) mod machines;
pub(crate) mod nemesis;
pub(crate) mod outcome;
pub mod plan;
#[cfg(feature = "built-in")]
pub(crate) mod planted_bug;
pub mod runs;
pub mod sentences;
