//! The pipeline from a plan to a result: selects runs, shrinks, stores and explains failures, and writes reports.
//!
//! Trials and all commands use this pipeline. The crate never prints.
//!
//! This is an internal Squall crate. Depend on `squall`, which re-exports what users need.

#![expect(missing_docs, reason = "most public items serve only the other crates of Squall")]

pub mod account;
mod claims;
pub mod clocks;
pub mod determinism;
pub mod diagnosis;
pub mod experiment;
pub mod explanation;
#[cfg(feature = "built-in")]
pub mod explore;
#[cfg(feature = "programs")]
pub mod figures;
pub mod invocation;
mod migrate;
#[cfg(feature = "programs")]
pub mod model_program;
pub mod observed;
#[cfg(feature = "programs")]
pub mod programs;
pub mod record;
pub mod repetition;
pub mod replay;
pub mod report;
pub mod seed_text;
pub mod shrink;
pub mod store;
pub mod summary;
pub mod swarm;
pub mod vacuous_seeds;

pub mod workers;
