//! Wall clock and CPU time, used to name results and to report statistics.
//!
//! A run never reads these clocks: it sees only simulated time.

use std::cell::Cell;
use std::time::{Duration, Instant};

use cpu_time::{ProcessTime, ThreadTime};

/// Measures the wall time since its creation.
#[derive(Clone, Copy, Debug)]
pub struct Stopwatch {
    started: Instant,
}

impl Stopwatch {
    #[expect(clippy::disallowed_methods, reason = "wall time, shown to people and never given to a run")]
    pub fn start() -> Self {
        Self { started: Instant::now() }
    }

    /// Returns the wall time since the stopwatch was started.
    pub fn wall(&self) -> Duration {
        self.started.elapsed()
    }

    /// Returns the wall time since the stopwatch was started, in milliseconds.
    pub fn wall_ms(&self) -> u64 {
        saturated(self.wall().as_millis())
    }
}

/// Converts milliseconds or microseconds to `u64`, saturating at `u64::MAX`.
pub fn saturated(count: u128) -> u64 {
    u64::try_from(count).unwrap_or(u64::MAX)
}

/// Returns the CPU time of this process; zero if the system does not report it.
pub fn process_cpu_time() -> Duration {
    ProcessTime::try_now().map(|now| now.as_duration()).unwrap_or_default()
}

/// Measures the wall time since its creation, and the CPU time of this process and of all programs that it has run.
#[cfg(feature = "programs")]
#[derive(Clone, Copy, Debug)]
pub struct CommandClock {
    stopwatch: Stopwatch,
    cpu_before: Duration,
}

#[cfg(feature = "programs")]
impl CommandClock {
    pub fn start() -> Self {
        Self { stopwatch: Stopwatch::start(), cpu_before: Self::all_cpu_time() }
    }

    pub fn wall(&self) -> Duration {
        self.stopwatch.wall()
    }

    /// Returns the CPU time so far. A program counts once it has exited.
    pub fn cpu(&self) -> Duration {
        Self::all_cpu_time().saturating_sub(self.cpu_before)
    }

    fn all_cpu_time() -> Duration {
        process_cpu_time() + squall_tracer::traced_cpu_time() + Self::children_cpu_time().unwrap_or_default()
    }

    /// Returns the CPU time of the child processes that have been reaped, which only Linux reports in this way.
    fn children_cpu_time() -> Option<Duration> {
        /// The position of `cutime` and `cstime` after the command name, and their unit; see proc_pid_stat(5).
        const FIRST_FIELD: usize = 13;
        const TICK_MS: u64 = 10;
        let status = std::fs::read_to_string("/proc/self/stat").ok()?;
        let fields = status.rsplit_once(')')?.1.split_whitespace().skip(FIRST_FIELD).take(2);
        let ticks: Option<u64> = fields.map(|field| field.parse::<u64>().ok()).sum();
        Some(Duration::from_millis(ticks? * TICK_MS))
    }
}

thread_local! {
    /// The CPU time that other threads and child processes have used on behalf of this thread.
    static DELEGATED: Cell<Duration> = const { Cell::new(Duration::ZERO) };
}

/// Charges the current thread with the CPU time that a run spent in other threads or child processes.
pub(crate) fn charge_thread(time: Duration) {
    DELEGATED.set(DELEGATED.get() + time);
}

/// Returns the CPU time that the current thread's runs have spent in other threads or child processes.
pub(crate) fn delegated_cpu_time() -> Duration {
    DELEGATED.get()
}

/// Returns the CPU time of the current thread and of its runs; zero if the system does not report it.
pub fn thread_cpu_time() -> Duration {
    ThreadTime::try_now().map(|now| now.as_duration()).unwrap_or_default() + DELEGATED.get()
}

/// Returns the microseconds of CPU time that the current thread has used since `began`.
#[cfg(feature = "built-in")]
pub fn thread_cpu_us_since(began: Duration) -> u64 {
    saturated(thread_cpu_time().saturating_sub(began).as_micros())
}
