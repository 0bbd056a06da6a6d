//! Sharded mode: a controller assigns shards to groups, and transactions can span groups.
//!
//! Each group is replicated with Multi-Paxos, as in `paxos` mode. Every decision is a command in some group's log:
//! applying a configuration, receiving or handing off a shard, and each step of a transaction. This module knows
//! nothing about fault injection.

pub mod controller;
pub mod group;
mod group_leader;
pub mod host;
mod migration;
pub mod state;
#[cfg(test)]
mod tests;
pub mod transaction;
