//! Reads and validates cluster files and Compose projects, which describe the servers under test.
//!
//! This happens once per command, so the crate is built without optimization. Accessors that every step of a run calls
//! are marked `#[inline]`, which compiles them with their optimized callers.
//!
//! This crate is internal to Squall. Depend on `squall`, which re-exports its public API.

#![expect(missing_docs, reason = "most public items serve only the other crates of Squall")]

pub mod client_protocol;
pub mod cluster_file;
pub mod compose;
pub mod container;
mod description;
pub mod disk_keys;
pub mod edits;
mod inherited;
pub mod inputs;
pub mod leader;
pub mod lifecycle;
pub mod log_rules;
pub mod machine_keys;
pub mod maintenance;
pub mod members;
mod misspelling;
mod node_commands;
pub mod operator;
pub mod outages;
pub mod placeholders;
pub mod ports;
pub mod replicas;
pub mod role;
mod role_tables;
mod rust_cluster;
pub mod rust_nodes;
pub mod search_path;
mod secrets;
pub mod shutdown;
mod test_directory;
pub mod test_suite;
