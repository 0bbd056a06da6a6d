//! Sleep syscalls. Language runtimes repeatedly sleep for microseconds and each sleep costs a ptrace stop, so short
//! sleeps are rounded up.

use crate::linux::calls::requests::Sleep;
use crate::linux::threads::scheduler::Scheduler;
use crate::linux::threads::thread::{Event, Handling, Thread};
use crate::linux::tracing::memory::TimeUnit;

use super::clock::Clock;

/// The minimum sleep duration, which is one simulation step.
pub(crate) const SLEEP_NS_MIN: u64 = 1_000_000;
/// The sleep that Go's sysmon thread requests, and the longer sleep that it gets while idle. Otherwise it would cause a
/// third of all stops.
const SYSMON_REQUEST_NS: u64 = 20_000;
const SYSMON_SLEEP_NS: u64 = 10_000_000;

/// Handles a relative or absolute sleep.
pub(crate) fn handle(thread: &Thread, sleep: Sleep, clock: &Clock, scheduler: &Scheduler) -> Handling {
    let time_ns = thread.memory().read_time(sleep.time, TimeUnit::Nanoseconds)?;
    // libc uses `clock_nanosleep`, so a raw `nanosleep` identifies Go.
    let is_monitor = thread.call.number() == libc::SYS_nanosleep && time_ns == SYSMON_REQUEST_NS;
    if is_monitor && !scheduler.threads().any(Thread::holds_cpu) {
        return Ok(Event::SysmonSleep.until(clock.after_ns(SYSMON_SLEEP_NS)));
    }
    let end_ns = match sleep.until {
        Some(shown_by) => clock.page().since_start_ns(shown_by, time_ns),
        None => clock.after_ns(time_ns),
    };
    Ok(Event::Time.until(end_ns.max(clock.after_ns(SLEEP_NS_MIN))))
}
