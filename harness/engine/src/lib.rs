//! Runs a distributed system in a deterministic simulation, injects faults, and records what happens.
//!
//! This is the part of Squall that every run executes, compiled for speed. The crate `squall-pipeline` builds on it:
//! it chooses runs, shrinks and stores failures, and writes reports. Only the module `built_in` knows a particular system.
//!
//! This is an internal crate of Squall. Depend on `squall`, which offers what users need of it.

#[cfg(feature = "built-in")]
pub mod built_in;
#[doc(hidden)]
pub mod compat;
pub mod driven;
#[doc(hidden)]
pub mod facts;
pub mod nemesis;
pub mod sim;
pub mod system;
pub mod trial;

#[cfg(feature = "built-in")]
#[doc(hidden)]
pub use built_in as node;
pub use rand;
