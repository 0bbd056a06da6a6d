//! Simulated time: the clocks that a program reads, its sleeps and its timers.
//!
//! There are two times, both counted from the start of the run. The *tracer's time* is the one that the test passes to each run
//! of the program. The *program's time* is the one that its clocks show. It starts at the tracer's, and moves ahead by a little
//! with each reading of a clock and while threads are busy. Without that, a loop that waits for a time would never end.
//!
//! A wait begins at the program's time, and ends when the tracer's time has reached its deadline. A program that is more than a
//! millisecond ahead gets no further turn until the tracer has caught up. The [`clock`] keeps both times.
//!
//! Most readings cost no stop, because the program takes them from a shared [`page`]. A [`sleep`] and the [`timers`] never reach the
//! kernel, whose time is real.

pub(crate) mod clock;
pub(crate) mod page;
pub(crate) mod sleep;
pub(crate) mod timers;
