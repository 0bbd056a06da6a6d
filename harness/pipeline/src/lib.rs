//! The way from a plan to a result: chooses runs, shrinks and stores failures, finds their stories, and writes reports.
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
#[doc(hidden)]
pub mod figures;
#[doc(hidden)]
pub mod guided;
#[doc(hidden)]
pub mod invocation;
#[doc(hidden)]
pub mod model_program;
#[doc(hidden)]
pub mod mutants;
#[doc(hidden)]
pub mod pipeline;
pub mod programs;
pub mod replay;
#[doc(hidden)]
pub mod report;
#[doc(hidden)]
pub mod shrink;
#[doc(hidden)]
pub mod soak;
#[doc(hidden)]
pub mod store;
#[doc(hidden)]
pub mod story;
