//! Runs a distributed system in a deterministic simulation, injects faults, and records what happens.
//!
//! This crate contains the code that every run executes, and is optimized for speed. `squall-pipeline` builds on it to
//! choose runs, shrink and store failures, and write reports. Only the `built_in` module is specific to one system.
//!
//! This is an internal crate. Depend on `squall`, which re-exports the public API.

#![expect(missing_docs, reason = "most public items serve only the other crates of Squall")]

#[cfg(feature = "built-in")]
pub mod built_in;
pub mod facts;
mod migrate;
pub mod nemesis;
pub mod sans_io;
pub mod sim;
pub mod system;
pub mod systems;
pub mod trial;

pub use rand;
