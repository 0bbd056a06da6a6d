//! Signal handling. The kernel delivers signals; the tracer only wakes the threads whose waits they interrupt.
//!
//! Sending a signal marks every possible recipient. A marked thread wakes if it has a pending signal that is neither
//! blocked nor ignored.

use libc::pid_t;

use crate::linux::calls::requests::{Receiver, Request, Signal};
use crate::linux::tracing::memory::TimeUnit;
use crate::linux::tracing::status::Status;

use super::blocking::Attempts;
use super::processes::Processes;
use super::scheduler::Scheduler;
use super::thread::{Event, State, Thread};

/// Marks the possible recipients of a signal that is about to be sent, or all threads if the target is unknown. Returns
/// true if the signal may reach another program.
pub(crate) fn mark_receivers(
    scheduler: &mut Scheduler,
    processes: &Processes,
    sender: &Thread,
    signal: Signal,
) -> bool {
    // Signal 0 only checks whether the target exists.
    if signal.number == 0 {
        return false;
    }
    let known = match signal.receiver {
        Receiver::Thread(own_id) => {
            mark(scheduler, |thread| thread.own_id == own_id);
            return scheduler.threads().chain([sender]).all(|thread| thread.own_id != own_id);
        }
        Receiver::Process(own_id) => processes.find(own_id),
        Receiver::Unknown => None,
    };
    mark(scheduler, |thread| known.is_none_or(|process| thread.process == process));
    known.is_none()
}

/// Marks all threads of `process` as possibly having a pending signal.
pub(crate) fn mark_process(scheduler: &mut Scheduler, process: pid_t) {
    mark(scheduler, |thread| thread.process == process);
}

pub(crate) fn mark_all(scheduler: &mut Scheduler) {
    mark(scheduler, |_| true);
}

fn mark(scheduler: &mut Scheduler, is_meant: impl Fn(&Thread) -> bool) {
    for thread in scheduler.threads_mut() {
        thread.may_have_signal |= is_meant(thread);
    }
}

/// Wakes a thread that has a pending signal and returns its index. Like the kernel, this prefers the thread group
/// leader.
pub(crate) fn wake_signalled(scheduler: &mut Scheduler, attempts: &mut Attempts<'_>) -> Option<usize> {
    loop {
        let marked = scheduler.threads_mut().enumerate().filter(|(_, thread)| thread.may_have_signal);
        let (index, thread) = marked.min_by_key(|(_, thread)| !thread.is_first())?;
        thread.may_have_signal = false;
        if interrupt(thread, attempts) {
            return Some(index);
        }
    }
}

/// Interrupts a thread's wait if it has a pending signal. Returns true if the thread was woken.
fn interrupt(thread: &mut Thread, attempts: &mut Attempts<'_>) -> bool {
    let wait = match &thread.state {
        State::Blocked(_) => return attempts.again(thread),
        State::Waiting(wait) if wait.event.is_interruptible() => wait,
        _ => return false,
    };
    if !Status::read(thread.id).has_signal() {
        return false;
    }
    thread.state = match (&wait.event, thread.call.request()) {
        // Let the kernel decide whether a wait without a timeout restarts after the handler.
        (Event::Wake { .. }, Request::Futex(_)) if wait.deadline_ns == u64::MAX => State::Ready(0),
        (Event::Wake { .. }, Request::Futex(_)) => State::failing(libc::EINTR),
        (Event::Time | Event::SysmonSleep, Request::Sleep(sleep)) => {
            let rest_ns = wait.deadline_ns.saturating_sub(attempts.clock().now_ns());
            let is_reported = sleep.rest.is_null()
                || thread.memory().write_time(sleep.rest, rest_ns, TimeUnit::Nanoseconds).is_ok();
            State::failing(if is_reported { libc::EINTR } else { libc::EFAULT })
        }
        (event, request) => unreachable!("a thread waits for {event:?} in {request:?}"),
    };
    true
}
