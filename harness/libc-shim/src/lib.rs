//! Makes software deterministic by intercepting its libc calls for time and randomness.
//!
//! Such calls are everywhere: `HashMap` randomizes its hash keys, `rand` seeds itself, and HTTP servers send the date.
//! Two runs with the same seed then differ. With this crate linked in, a thread can join a simulated run. Its random
//! numbers then derive from the run's seed, and its clocks show simulated time. Other threads are unaffected.
//!
//! ```
//! use std::time::{Duration, SystemTime, UNIX_EPOCH};
//!
//! let run = |seed| {
//!     // A fresh thread for every run: see below.
//!     let thread = std::thread::spawn(move || {
//!         let _run = squall_libc_shim::Run::enter(seed);
//!         squall_libc_shim::set_time(Duration::from_mins(1), 0);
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
//! - **Give every run a fresh thread.** `HashMap` and `rand::rng()` seed themselves once per thread. On a reused
//!   thread, they continue from the previous run's state.
//! - **Call [`self_check`] before the first run.** The functions are replaced at link time. If that fails, runs
//!   silently become nondeterministic.
//! - Set the time at every simulation step. Between steps, each clock read advances the clocks by 50 ns, and a sleep
//!   advances them by its duration without blocking. A loop that waits for a deadline therefore terminates.
//!
//! In a *confined* run, files, sockets and threads are also simulated, and other system calls that reach the real
//! machine are detected. See `linux/confined/mod.rs`.
//!
//! # Limits
//!
//! [`COVERAGE`] describes what is and is not simulated on this platform.
//!
//! # How it works
//!
//! The crate interposes these libc functions: `getrandom`, `getentropy`, `clock_gettime`, `gettimeofday`, `time`,
//! `nanosleep`, `clock_nanosleep` and `syscall`. The linker prefers symbols in the executable over those in a shared
//! library.
//!
//! This crate is internal to Squall. Depend on `squall` instead, which exposes the user-facing parts.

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
    expect(dead_code, reason = "only the interposed functions read the clocks and generate random numbers")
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

pub use confinement::{ASSIGNMENT_VARIABLE, Caveat, LockWait, NodeExit, OWN_PROCESSES, Termination};
pub use confinement::{Confinement, Escape, Stall};
pub use not_simulated::NotSimulated;
pub use platform::COVERAGE;
pub use platform::confined::{
    Process, StaticVariables, can_write_working_directory, caveats, confine, escape, has_met_static_thread,
    heartbeat, hide_entries, interrupt_allocations, is_confined, lock_waits, notice_thread_locals, place,
    seed_hashers_at_startup, watch,
};
pub use simulated::EPOCH_S;

/// Checks that time and randomness are simulated in this program.
///
/// # Errors
///
/// Returns the reason if they are not simulated. Runs still work, but two runs with the same seed may differ.
pub fn self_check() -> Result<(), NotSimulated> {
    // Use a separate thread, so that the check does not consume random numbers from the caller's run.
    std::thread::spawn(|| {
        let _run = Run::enter(0);
        platform::self_check()
    })
    .join()
    .expect("the check does not panic")
}

/// A guard that keeps the current thread in a simulated run until it is dropped.
#[derive(Debug)]
#[must_use = "the thread leaves the run when this value is dropped"]
pub struct Run {
    /// The run belongs to one thread, so it is not `Send`.
    thread: PhantomData<*const ()>,
}

impl Run {
    /// Enters a new run on the current thread, with random numbers derived from `seed`.
    ///
    /// The clocks stay at the run's start time until [`set_time`] is called.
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

/// Sets the simulated clocks for the current thread's run. Does nothing outside a run.
///
/// `elapsed` is the simulated time since the start of the run. `Instant` is monotonic: if clock reads and sleeps have
/// advanced the clocks past `elapsed`, they hold until simulated time catches up. `SystemTime` also includes
/// `wall_offset_us`, the wall clock's skew in microseconds (positive if ahead).
///
/// Random numbers after this call depend only on the seed, `elapsed` and how many have been generated since the call.
/// Consuming extra numbers in one step therefore does not affect later steps.
pub fn set_time(elapsed: Duration, wall_offset_us: i64) {
    let elapsed_ns = u64::try_from(elapsed.as_nanos()).expect("a run lasts less than 584 years");
    simulated::set_time(elapsed_ns, wall_offset_us.saturating_mul(1_000));
}

/// Returns the elapsed simulated time last passed to [`set_time`], without advancing the clocks.
pub fn elapsed() -> Duration {
    Duration::from_nanos(simulated::elapsed_ns())
}

/// Returns the clock for the times of simulated files, which agrees with `SystemTime::now`.
pub fn file_clock() -> squall_host::disk::FileClock {
    let now_ns = || {
        if cfg!(target_os = "linux") {
            // An ordinary read would advance the simulated clock.
            return simulated::peek(simulated::Clock::Wall);
        }
        i64::try_from(std::time::UNIX_EPOCH.elapsed().unwrap_or_default().as_nanos()).unwrap_or(i64::MAX)
    };
    squall_host::disk::FileClock { start_ns: EPOCH_S.cast_signed() * 1_000_000_000, now_ns }
}
