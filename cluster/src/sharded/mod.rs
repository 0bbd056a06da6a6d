//! The mode sharded: a controller assigns shards to groups, and transactions span groups.
//!
//! Each group is replicated by Multi-Paxos, as in the mode paxos. Everything that decides is a command in the log of
//! some group: a new configuration, a shard that arrives or leaves, each step of a transaction. This module does not
//! know about faults.

pub mod controller;
pub mod group;
mod group_leader;
pub mod host;
mod migration;
pub mod state;
#[cfg(test)]
mod tests;
pub mod transaction;

#[doc(hidden)]
pub use crate::released::in_sharded::*;
