//! Runs a distributed system in a deterministic simulation, injects faults, and records what happens.
//!
//! This is the part of Squall that every run executes, compiled for speed. The crate `squall` builds on it: it chooses
//! runs, shrinks and stores failures, writes reports, and is the command.
//!
//! This is an internal crate of Squall. Depend on `squall`, which offers what users need of it.

pub mod built_in;
pub mod driven;
pub mod nemesis;
pub mod sim;
pub mod system;
pub mod trial;

#[doc(hidden)]
pub use built_in as node;
pub use rand;
