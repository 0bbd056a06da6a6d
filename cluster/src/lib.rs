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
#[doc(hidden)]
pub mod client;
#[doc(hidden)]
pub mod configuration;
#[doc(hidden)]
pub mod digest;
#[doc(hidden)]
pub mod encoding;
#[doc(hidden)]
pub mod event;
pub mod explored;
#[doc(hidden)]
pub mod ids;
#[doc(hidden)]
pub mod invariants;
#[doc(hidden)]
pub mod key_value;
#[doc(hidden)]
pub mod message;
pub mod node;
#[doc(hidden)]
pub mod paxos;
#[doc(hidden)]
pub mod primary_backup;
mod released;
#[doc(hidden)]
pub mod replica;
mod replies;
#[doc(hidden)]
pub mod role;
#[doc(hidden)]
pub mod server_view;
#[doc(hidden)]
pub mod session;
#[doc(hidden)]
pub mod sharded;
#[doc(hidden)]
pub mod single;
#[doc(hidden)]
pub mod situation;
mod sorted_map;
#[doc(hidden)]
pub mod vec_map;
#[doc(hidden)]
pub mod view;

#[doc(hidden)]
pub use crate::released::in_root::*;
