//! Signals between the threads of a program. The kernel delivers them; the tracer only ends the waits that they interrupt.
//!
//! Sending marks the threads that may be meant. A marked thread wakes if a signal is pending that it neither blocks nor ignores.

use libc::pid_t;

use crate::linux::calls::requests::{Receiver, Request, Signal};
use crate::linux::tracing::memory::TimeUnit;
use crate::linux::tracing::status::Status;

use super::blocking::Attempts;
use super::processes::Processes;
use super::scheduler::Scheduler;
use super::thread::{Event, State, Thread};

/// Marks the threads that may get a signal which is about to be sent. If the receiver is unknown, these are all. Returns true if
/// the signal may reach another program.
pub(crate) fn mark_receivers(
    scheduler: &mut Scheduler,
    processes: &Processes,
    sender: &Thread,
    signal: Signal,
) -> bool {
    // The signal 0 only asks whether the receiver exists.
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

/// Marks the threads of a process, to which a signal was sent.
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

/// Ends the wait of a thread that has a signal, and returns its index. Like the kernel, this prefers the first thread of a process.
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

/// Ends the wait of a thread if it has a signal. Returns true if it has.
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
        // The kernel knows whether a wait without a timeout is restarted after the handler.
        (Event::Wake { .. }, Request::Futex(_)) if wait.deadline_ns == u64::MAX => State::Ready(0),
        (Event::Wake { .. }, Request::Futex(_)) => State::failing(libc::EINTR),
        (Event::Time | Event::Nap, Request::Sleep(sleep)) => {
            let rest_ns = wait.deadline_ns.saturating_sub(attempts.clock().now_ns());
            let is_reported = sleep.rest.is_null()
                || thread.memory().write_time(sleep.rest, rest_ns, TimeUnit::Nanoseconds).is_ok();
            State::failing(if is_reported { libc::EINTR } else { libc::EFAULT })
        }
        (event, request) => unreachable!("a thread waits for {event:?} in {request:?}"),
    };
    true
}
