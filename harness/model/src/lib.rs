//! The interface between a simulated node and its host, and the shared types used in plans and recorded runs.
//!
//! A [`Node`](node::Node) is a pure state machine. The engine and the model checker can host any such node, built-in or
//! user-defined, without system-specific code. This crate is `no_std`, so it gives nodes no access to clocks or
//! randomness.
//!
//! This crate is internal to Squall; depend on `squall` instead.

#![no_std]

extern crate alloc;
#[cfg(test)]
extern crate std;

#[macro_use]
mod names;

#[doc(hidden)]
pub mod breach;
#[doc(hidden)]
pub mod code_coverage;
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
pub mod rust_symbols;
#[doc(hidden)]
pub mod server_view;
#[doc(hidden)]
pub mod sharding;
#[doc(hidden)]
pub mod traceable;
#[doc(hidden)]
pub mod vec_map;
