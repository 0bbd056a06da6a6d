//! The tracer on Linux. Start reading at [`program`], which joins the other modules.
//!
//! | module | subject |
//! |---|---|
//! | [`program`] | the public type, the loop of turns, and the choice of the part that handles a call |
//! | [`calls`] | the table of system calls, their arguments by name, and their record |
//! | [`threads`] | whose turn it is, and how a thread waits |
//! | [`time`] | clocks, sleeps and timers |
//! | [`descriptors`] | waiting for pipes and sockets; the standard streams |
//! | [`files`] | what a power loss leaves of files, and their times |
//! | [`network`] | where connections and datagrams lead |
//! | [`machine`] | the namespaces in which a program starts, and the resources that it sees |
//! | [`snapshot`] | all of that as plain data, from which it is made again |
//! | [`stacks`] | the functions in which a thread is |
//! | [`tracing`] | the kernel's interfaces to a traced thread |
//!
//! An assertion in these modules guards against a bug of Squall. Nothing that a program does may make one fail, so arithmetic on
//! its arguments wraps or saturates.

#![expect(
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    clippy::cast_possible_wrap,
    reason = "arguments and results of system calls have the width of a register"
)]

mod calls;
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

pub use files::synced_files::SyncedFiles;
pub use machine::host_files::HostFiles;
pub use machine::layout::DATA_DIRECTORY;
pub use machine::sealed::SealedMachine;
pub use network::card::NetworkCard;
pub use network::isolation::{gain_network_rights, isolate_network, settle as settle_network, widen};
pub use network::routes::Routes;
pub use program::Program;
pub use snapshot::{Equipment, Snapshot};
pub use tracing::ptrace::take_processor_time;
