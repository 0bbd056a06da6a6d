//! Deterministic thread scheduling and blocking.
//!
//! Only one [`thread`] runs at a time. The others are stopped, usually at a system call, and queued in the
//! [`scheduler`]. A program is therefore idle exactly when no queued thread is runnable, and its behavior never depends
//! on races between CPUs.
//!
//! The [`runner`] advances the current thread from one ptrace stop to the next. Its time slice ends when it blocks, in
//! one of two ways:
//!
//! - It waits for a simulated event: a deadline, an fsync completion or a [`futex`] wake. The kernel never sees the
//!   syscall.
//! - Only the kernel knows when the syscall can complete. The thread is parked and retried after other [`progress`];
//!   see [`blocking`].
//!
//! [`signals`] interrupt both kinds of wait. [`stalls`] inject delays to expose races, and [`waits`] reports them.
//! [`processes`] tracks which process each thread belongs to, and [`spins`] detects spin loops.

pub(crate) mod blocking;
mod checkpoints;
pub(crate) mod futex;
mod host_speed;
pub(crate) mod processes;
pub(crate) mod progress;
pub(crate) mod runner;
pub(crate) mod saved;
pub(crate) mod scheduler;
pub(crate) mod signals;
pub(crate) mod spins;
pub(crate) mod stalls;
pub(crate) mod thread;
pub(crate) mod waits;
