//! The calls that sleep. Runtimes sleep for microseconds again and again, and each sleep costs a stop, so short ones are made longer.

use crate::linux::calls::requests::Sleep;
use crate::linux::threads::scheduler::Scheduler;
use crate::linux::threads::thread::{Event, Handling, Thread};
use crate::linux::tracing::memory::TimeUnit;

use super::clock::Clock;

/// The shortest sleep, which is one step of the simulation.
pub(crate) const SLEEP_NS_MIN: u64 = 1_000_000;
/// The time for which the monitor thread of Go asks to sleep, and the time for which it does while it has nothing to do. At the
/// usual length, it would cause a third of all stops.
const MONITOR_NS: u64 = 20_000;
const NAP_NS: u64 = 10_000_000;

/// Lets a thread sleep for a time, or until a clock shows it.
pub(crate) fn handle(thread: &Thread, sleep: Sleep, clock: &Clock, scheduler: &Scheduler) -> Handling {
    let time_ns = thread.memory().read_time(sleep.time, TimeUnit::Nanoseconds)?;
    // The C library sleeps with `clock_nanosleep`.
    let is_monitor = thread.call.number() == libc::SYS_nanosleep && time_ns == MONITOR_NS;
    if is_monitor && !scheduler.threads().any(Thread::holds_processor) {
        return Ok(Event::Nap.until(clock.after_ns(NAP_NS)));
    }
    let end_ns = match sleep.until {
        Some(shown_by) => clock.page().since_start_ns(shown_by, time_ns),
        None => clock.after_ns(time_ns),
    };
    Ok(Event::Time.until(end_ns.max(clock.after_ns(SLEEP_NS_MIN))))
}
