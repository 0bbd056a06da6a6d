//! Low-level kernel interfaces to a single traced thread, independent of simulated time and scheduling.
//!
//! The tracer uses [`ptrace`] to run a thread to its next stop and to access its registers. It accesses the thread's
//! [`memory`] through system calls, and its file descriptors through [`copies`]. The thread's [`status`] and
//! [`mappings`] come from `/proc`.
//!
//! A CPU-bound thread never stops by itself, so a [`ticker`] interrupts the tracer's wait. Stops are cheapest when
//! tracer and tracee share a [`cpu`] and the setting of its [`counter`].

pub(crate) mod copies;
pub(crate) mod counter;
pub(crate) mod cpu;
pub(crate) mod file_cache;
pub(crate) mod mappings;
pub(crate) mod memory;
pub(crate) mod ptrace;
pub(crate) mod roots;
pub(crate) mod signal_mask;
pub(crate) mod status;
pub(crate) mod ticker;
