//! The contract between a simulated node and its host, and the words that plans and records use.
//!
//! A [`Node`](node::Node) is a pure state machine. The engine and the model checker host every such node, whether it is a server
//! of the built-in cluster or a user's. Neither needs the code of a particular system for that. This crate is `no_std`, so a node
//! cannot reach a clock or a random number through it.
//!
//! This is an internal crate of Squall. Depend on `squall`, which offers what users need of it.

#![no_std]

extern crate alloc;
#[cfg(test)]
extern crate std;

#[macro_use]
mod names;

#[doc(hidden)]
pub mod breach;
#[doc(hidden)]
pub mod digest;
#[doc(hidden)]
pub mod encoding;
pub mod explored;
#[doc(hidden)]
pub mod ids;
#[doc(hidden)]
pub mod machine;
pub mod node;
#[doc(hidden)]
pub mod protocols;
#[doc(hidden)]
pub mod role;
#[doc(hidden)]
pub mod running;
#[doc(hidden)]
pub mod server_view;
#[doc(hidden)]
pub mod sharding;
#[doc(hidden)]
pub mod vec_map;
