//! The interface between a simulated node and its host, and the shared types used in plans and recorded runs.
//!
//! A [`Node`](node::Node) is a pure state machine. The engine and the model checker can host any such node, built-in or
//! user-defined, without system-specific code. This crate is `no_std`, so it gives nodes no access to clocks or
//! randomness.
//!
//! This crate is internal to Squall; depend on `squall` instead.

#![expect(missing_docs, reason = "most public items serve only the other crates of Squall")]
#![no_std]

extern crate alloc;
#[cfg(test)]
extern crate std;

#[macro_use]
mod names;

pub mod breach;
pub mod code_coverage;
pub mod digest;
pub mod encoding;
pub mod explored;
pub mod ids;
pub mod machine;
pub mod node;
pub mod protocols;
pub mod role;
pub mod running;
pub mod rust_symbols;
pub mod server_view;
pub mod sharding;
pub mod traceable;
pub mod vec_map;
