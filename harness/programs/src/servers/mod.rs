//! Runs a server as a simulated node, including its machine, processes and setup.

mod bind_copies;
pub(crate) mod class_archive;
mod container_start;
pub(crate) mod erased;
pub(crate) mod erlang;
pub(crate) mod exits;
pub(crate) mod helper_command;
pub(crate) mod machine;
mod optional;
mod post_start;
pub(crate) mod processes;
pub(crate) mod readiness;
mod restart_count;
pub(crate) mod rust_system;
pub(crate) mod server_node;
pub(crate) mod server_run;
pub(crate) mod setup;
pub(crate) mod shutdown;
pub(crate) mod site;
mod sites;
pub(crate) mod survivors;
