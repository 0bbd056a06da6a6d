//! The way from a plan to a result: chooses runs, shrinks and stores failures, finds their explanations, and writes reports.
//!
//! Trials and all commands go this way. Nothing here prints.
//!
//! This is an internal crate of Squall. Depend on `squall`, which offers what users need of it.

#[doc(hidden)]
pub mod clocks;
mod compat;
#[doc(hidden)]
pub mod determinism;
#[doc(hidden)]
pub mod experiment;
pub mod explore;
#[cfg(feature = "programs")]
#[doc(hidden)]
pub mod figures;
#[cfg(feature = "soaks")]
#[doc(hidden)]
pub mod guided;
#[doc(hidden)]
pub mod invocation;
#[cfg(feature = "programs")]
#[doc(hidden)]
pub mod model_program;
#[cfg(feature = "soaks")]
#[doc(hidden)]
pub mod mutants;
#[doc(hidden)]
pub mod pipeline;
#[cfg(feature = "programs")]
pub mod programs;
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
pub mod story;
#[doc(hidden)]
pub mod thin_seeds;

#[doc(hidden)]
pub mod workers;
