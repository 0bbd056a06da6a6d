//! The kernel's interfaces to a traced thread. Nothing here knows of simulated time or of the other threads.
//!
//! The tracer is the debugger of a program. With [`ptrace`] it lets a thread run to its next stop, and reads and sets its
//! registers there. It reaches the thread's [`memory`] by a system call, and its descriptors through [`copies`] of its own. `/proc`
//! shows the rest: the [`status`] of a thread and its [`mappings`].
//!
//! A thread that computes never stops, so a [`ticker`] interrupts the wait for it. A stop is cheapest if both sides share a
//! [`processor`].

pub(crate) mod copies;
pub(crate) mod mappings;
pub(crate) mod memory;
pub(crate) mod processor;
pub(crate) mod ptrace;
pub(crate) mod status;
pub(crate) mod ticker;
