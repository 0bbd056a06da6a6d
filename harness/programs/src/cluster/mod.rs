//! Parses and validates cluster files, which describe the servers under test.

pub(crate) mod cluster_file;
pub(crate) mod compose;
pub(crate) mod container;
mod description;
pub(crate) mod disk_keys;
pub(crate) mod leader;
pub(crate) mod lifecycle;
pub(crate) mod machine_keys;
pub(crate) mod maintenance;
pub(crate) mod members;
mod node_commands;
pub(crate) mod operator;
pub(crate) mod placeholders;
pub(crate) mod ports;
pub(crate) mod role;
mod role_tables;
mod rust_cluster;
pub(crate) mod rust_nodes;
mod test_directory;
