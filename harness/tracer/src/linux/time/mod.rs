//! Simulated time: the clocks that a program reads, its sleeps and its timers.
//!
//! There are two timelines, both measured from the start of the run. *Tracer time* is what the simulator passes in each
//! time it runs the program. *Program time* is what the program's clocks report. It starts at tracer time and advances
//! slightly with each clock read and while threads are busy. Otherwise, a loop that polls the clock would never finish.
//!
//! A wait starts at program time and ends when tracer time reaches its deadline. A program that is more than 1 ms ahead
//! is not scheduled until tracer time catches up. The [`clock`] module tracks both.
//!
//! Most clock reads need no ptrace stop, because they use a shared [`page`]. Neither [`sleep`] nor [`timers`] reach the
//! kernel, which runs in real time. Computation takes no time, except in a [`calibration`] loop.

pub(crate) mod calibration;
pub(crate) mod clock;
pub(crate) mod page;
pub(crate) mod sleep;
pub(crate) mod timers;
