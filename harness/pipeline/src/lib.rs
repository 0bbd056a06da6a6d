//! The pipeline from a plan to a result: selects runs, shrinks, stores and explains failures, and writes reports.
//!
//! Trials and all commands use this pipeline. The crate never prints.
//!
//! This is an internal Squall crate. Depend on `squall`, which re-exports what users need.

mod claims;
#[doc(hidden)]
pub mod clocks;
#[cfg(feature = "soaks")]
#[doc(hidden)]
pub mod code_coverage;
#[doc(hidden)]
pub mod determinism;
#[doc(hidden)]
pub mod diagnosis;
#[doc(hidden)]
pub mod experiment;
#[doc(hidden)]
pub mod explanation;
pub mod explore;
#[cfg(feature = "programs")]
#[doc(hidden)]
pub mod figures;
#[cfg(feature = "soaks")]
#[doc(hidden)]
pub mod guided;
#[doc(hidden)]
pub mod invocation;
#[cfg(feature = "soaks")]
mod migrate;
#[cfg(feature = "programs")]
#[doc(hidden)]
pub mod model_program;
#[cfg(feature = "soaks")]
#[doc(hidden)]
pub mod mutants;
#[doc(hidden)]
pub mod observed;
#[cfg(feature = "programs")]
pub mod programs;
#[doc(hidden)]
pub mod repetition;
pub mod replay;
#[doc(hidden)]
pub mod report;
#[doc(hidden)]
pub mod seed_text;
#[doc(hidden)]
pub mod shrink;
#[cfg(feature = "soaks")]
#[doc(hidden)]
pub mod soak;
#[doc(hidden)]
pub mod store;
#[doc(hidden)]
pub mod swarm;
#[doc(hidden)]
pub mod vacuous_seeds;

#[doc(hidden)]
pub mod workers;
