//! Reads and validates cluster files and Compose projects, which describe the servers under test.
//!
//! This happens once per command, so the crate is built without optimization. Accessors that every step of a run calls
//! are marked `#[inline]`, which compiles them with their optimized callers.
//!
//! This crate is internal to Squall. Depend on `squall`, which re-exports its public API.

#[doc(hidden)]
pub mod client_protocol;
#[doc(hidden)]
pub mod cluster_file;
#[doc(hidden)]
pub mod compose;
#[doc(hidden)]
pub mod container;
mod description;
#[doc(hidden)]
pub mod disk_keys;
#[doc(hidden)]
pub mod edits;
mod inherited;
#[doc(hidden)]
pub mod inputs;
#[doc(hidden)]
pub mod leader;
#[doc(hidden)]
pub mod lifecycle;
#[doc(hidden)]
pub mod log_rules;
#[doc(hidden)]
pub mod machine_keys;
#[doc(hidden)]
pub mod maintenance;
#[doc(hidden)]
pub mod members;
mod misspelling;
mod node_commands;
#[doc(hidden)]
pub mod operator;
#[doc(hidden)]
pub mod outages;
#[doc(hidden)]
pub mod placeholders;
#[doc(hidden)]
pub mod ports;
#[doc(hidden)]
pub mod replicas;
#[doc(hidden)]
pub mod role;
mod role_tables;
mod rust_cluster;
#[doc(hidden)]
pub mod rust_nodes;
#[doc(hidden)]
pub mod search_path;
mod secrets;
#[doc(hidden)]
pub mod shutdown;
mod test_directory;
#[doc(hidden)]
pub mod test_suite;
