//! Runs many seeds: soaks, guided searches and the search for planted bugs. Resumes, merges and uploads their results,
//! and writes their pages. The crate never prints.
//!
//! This crate is internal to Squall; depend on `squall` instead.

#![expect(missing_docs, reason = "most public items serve only the other crates of Squall")]

pub mod code_coverage;
pub mod guided;
mod migrate;
pub mod mutants;
pub mod pages;
pub mod soak;
pub mod store;
#[cfg(test)]
mod test_experiments;
