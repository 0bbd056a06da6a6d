//! The Linux implementation of the tracer. Start with [`program`], which ties the other modules together.
//!
//! | module | responsibility |
//! |---|---|
//! | [`program`] | the public API, the scheduling loop and syscall dispatch |
//! | [`calls`] | the syscall table, argument decoding and the syscall log |
//! | [`threads`] | thread scheduling and blocking |
//! | [`time`] | clocks, sleeps and timers |
//! | [`descriptors`] | blocking on pipes and sockets; the standard streams |
//! | [`files`] | durability across power losses; file timestamps |
//! | [`network`] | routing of connections and datagrams |
//! | [`machine`] | sandbox namespaces and virtual hardware |
//! | [`snapshot`] | checkpoint and restore of all of the above |
//! | [`stacks`] | stack traces |
//! | [`code`] | breakpoints for code coverage and for stalls at functions |
//! | [`tracing`] | ptrace and other kernel interfaces to a tracee |
//! | [`arch`] | everything that differs between x86-64 and aarch64 |
//!
//! Assertions in these modules catch bugs in Squall. A traced program must never be able to trip one, so arithmetic on
//! syscall arguments wraps or saturates.

#![expect(
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    clippy::cast_possible_wrap,
    reason = "arguments and results of system calls have the width of a register"
)]

mod arch;
mod calls;
mod code;
mod descriptors;
mod files;
mod machine;
mod network;
mod program;
mod random;
mod snapshot;
mod stacks;
mod threads;
mod time;
mod tracing;
mod users;

pub use code::collector::CoverageCollector;
pub use machine::host_copy::{copy_bind_source, maps_all_users};
pub use machine::host_files::HostFiles;
pub use machine::layout::DATA_DIRECTORY;
pub use machine::sandbox::Sandbox;
pub use network::isolation::{gain_network_rights, isolate_network, settle as settle_network, widen};
pub use network::nic::NetworkInterface;
pub use network::routes::Routes;
pub use program::Program;
pub use snapshot::{MachineConfig, Snapshot};
pub use tracing::ptrace::take_cpu_time;
