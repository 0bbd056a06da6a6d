//! The threads of a program: whose turn it is, and how the others wait.
//!
//! One [`thread`] runs at a time. All others are stopped, mostly at a system call, and the [`scheduler`] holds them in a queue. So
//! a program is quiet exactly when no thread in that queue can go on, and what it does depends on no race between CPUs.
//!
//! The [`runner`] lets the thread that has its turn go from stop to stop. The turn ends when the thread waits, in one of two ways:
//!
//! - The tracer simulates the event: a time, the end of a sync, or the waking of a [`futex`]. The kernel never sees the call.
//! - Only the kernel knows when the call can finish. It is parked, and attempted again after some [`progress`]: see [`blocking`].
//!
//! [`signals`] end both kinds of waits. [`stalls`] add waits that the program has not asked for, in order to open races, and
//! [`waits`] reports them. [`processes`] knows to which process a thread belongs. A thread that waits in a loop is found by
//! [`spins`].

pub(crate) mod blocking;
mod checkpoints;
pub(crate) mod futex;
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
