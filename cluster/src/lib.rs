//! The system under test: a replicated key-value store, written as pure, deterministic state machines.
//!
//! The crate is `no_std`, so a node cannot name a clock, a hash map, a thread, a file or a socket. Time and randomness
//! are inputs, and the compiler enforces it. The store must be correct, and it must be easy to break on purpose: each
//! [`bugs::Bug`] switches on one mistake at the line where a programmer would make it.
#![no_std]
#![forbid(unsafe_code)]

extern crate alloc;
#[cfg(test)]
extern crate std;

#[macro_use]
mod names;

pub mod bugs;
mod bytes;
pub mod client;
pub mod configuration;
pub mod digest;
pub mod encoding;
pub mod event;
pub mod explored;
pub mod ids;
pub mod invariants;
pub mod key_value;
pub mod message;
pub mod node;
pub mod paxos;
pub mod primary_backup;
pub mod replica;
mod replies;
pub mod role;
pub mod server_view;
pub mod session;
pub mod sharded;
pub mod single;
pub mod situation;
mod sorted_map;
pub mod vec_map;
pub mod view;
