//! Makes software reproducible that asks the operating system for the time or for random numbers.
//!
//! Real software does so everywhere: `HashMap` draws the keys of its order, `rand` its seed, an HTTP server writes the
//! date. Two runs of one seed then differ. With this crate in the program, a thread can belong to a simulated run. Its
//! random numbers then follow from the seed of the run, and its clocks show the simulated time. All other threads get
//! what the operating system says.
//!
//! ```
//! use std::time::{Duration, SystemTime, UNIX_EPOCH};
//!
//! let run = |seed| {
//!     // A fresh thread for every run: see below.
//!     let thread = std::thread::spawn(move || {
//!         let _run = squall_libc_shim::Run::enter(seed);
//!         squall_libc_shim::set_time(Duration::from_secs(60), 0);
//!         (rand::random::<u64>(), SystemTime::now())
//!     });
//!     thread.join().unwrap()
//! };
//! # if squall_libc_shim::self_check().is_err() { return }
//! assert_eq!(run(7), run(7));
//! assert_ne!(run(7).0, run(8).0);
//! assert_eq!(run(7).1.duration_since(UNIX_EPOCH).unwrap().as_secs(), squall_libc_shim::EPOCH_S + 60);
//! ```
//!
//! # Rules
//!
//! - **Give every run a fresh thread.** `HashMap` and `rand::rng()` ask for random numbers once per thread and keep
//!   them. On a thread that has been used before, they continue where the previous run ended.
//! - **Call [`self_check`] before the first run.** The functions are replaced when the program is linked. If that did
//!   not happen, runs are not reproducible, and nothing else says so.
//! - Set the time at every simulated step. Between two steps, each reading moves the clocks by 50 ns, and a sleep moves
//!   them by its length without waiting. A loop that waits for a time therefore ends.
//!
//! In a *confined* run, the nodes also have simulated files, sockets and threads, and other calls that reach the real machine are
//! noticed. `linux/confined/mod.rs` says how.
//!
//! # Limits
//!
//! [`COVERAGE`] says what is simulated on this platform, and what is not.
//!
//! # How it works
//!
//! The crate defines functions of the C library under their own names: `getrandom`, `getentropy`, `clock_gettime`,
//! `gettimeofday`, `time`, `nanosleep`, `clock_nanosleep` and `syscall`. The linker prefers the definitions of the program
//! to those of a shared library.
//!
//! This is an internal crate of Squall. Depend on `squall`, which offers what users need of it.

mod confinement;
mod not_simulated;

#[cfg_attr(
    not(all(
        target_os = "linux",
        target_pointer_width = "64",
        any(target_arch = "x86_64", target_arch = "aarch64"),
        target_env = "gnu",
        not(target_feature = "crt-static")
    )),
    expect(dead_code, reason = "only the replaced functions read the clocks and draw numbers")
)]
mod simulated;

#[cfg(all(
    target_os = "linux",
    target_pointer_width = "64",
    any(target_arch = "x86_64", target_arch = "aarch64")
))]
#[path = "linux/mod.rs"]
mod platform;

#[cfg(not(all(
    target_os = "linux",
    target_pointer_width = "64",
    any(target_arch = "x86_64", target_arch = "aarch64")
)))]
#[path = "other_platforms.rs"]
mod platform;

#[cfg(not(all(
    target_os = "linux",
    target_pointer_width = "64",
    any(target_arch = "x86_64", target_arch = "aarch64"),
    target_env = "gnu",
    not(target_feature = "crt-static")
)))]
mod unconfined;

use std::marker::PhantomData;
use std::time::Duration;

pub use confinement::{Confinement, Escape, Stall};
#[doc(hidden)]
pub use confinement::{LockWait, NodeExit, OWN_PROCESSES, Termination};
pub use not_simulated::NotSimulated;
pub use platform::COVERAGE;
#[doc(hidden)]
pub use platform::confined::{
    Process, StaticVariables, beat, confine, escape, has_met_static_thread, interrupt_allocations,
    is_confined, lock_waits, notice_thread_locals, place, watch,
};
pub use simulated::EPOCH_S;

/// Checks that time and randomness are simulated in this program.
///
/// # Errors
///
/// The reason why they are not. Runs then still work, but two runs of one seed may differ.
pub fn self_check() -> Result<(), NotSimulated> {
    // A thread of its own, so that the check takes no random numbers from a run of the caller.
    std::thread::spawn(|| {
        let _run = Run::enter(0);
        platform::self_check()
    })
    .join()
    .expect("the check does not panic")
}

/// A simulated run, to which the current thread belongs until this value is dropped.
#[derive(Debug)]
#[must_use = "the thread leaves the run when this value is dropped"]
pub struct Run {
    /// The run belongs to one thread, so it is not `Send`.
    thread: PhantomData<*const ()>,
}

impl Run {
    /// Lets the current thread belong to a new run, whose random numbers follow from `seed`.
    ///
    /// The clocks stand at the start of the run until [`set_time`].
    ///
    /// # Panics
    ///
    /// If the thread already belongs to a run.
    pub fn enter(seed: u64) -> Self {
        assert!(!simulated::is_in_run(), "a thread belongs to one run at a time");
        simulated::enter(seed);
        Self { thread: PhantomData }
    }
}

impl Drop for Run {
    fn drop(&mut self) {
        simulated::leave();
    }
}

/// Sets the clocks of the run to which the current thread belongs. Does nothing on other threads.
///
/// `elapsed` is the simulated time since the start of the run. `Instant` never goes back: if readings and sleeps have
/// moved the clocks further than this, they stand until the simulated time has caught up. `SystemTime` shows in addition
/// `wall_offset_us`, the microseconds by which the wall clock is ahead (or behind, if negative).
///
/// The random numbers after this call depend only on the seed, on `elapsed` and on how many have been drawn since. A step
/// that draws more of them than before leaves those of later steps as they were.
pub fn set_time(elapsed: Duration, wall_offset_us: i64) {
    let elapsed_ns = u64::try_from(elapsed.as_nanos()).expect("a run lasts less than 584 years");
    simulated::set_time(elapsed_ns, wall_offset_us.saturating_mul(1_000));
}

/// Returns the time since the start of the current thread's run, as [`set_time`] has set it. This does not move the clocks.
pub fn elapsed() -> Duration {
    Duration::from_nanos(simulated::elapsed_ns())
}
