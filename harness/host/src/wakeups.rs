//! Tracks whether a host's runtime has work to do: expired timers or woken tasks.
//!
//! Most hosts are idle in most steps, and an idle step costs tokio more than a message does. Tokio does not expose its
//! next timer deadline, so a host normally runs in every step. The patched tokio that `squall test` builds reports
//! every deadline to [`report_deadline`], which allows idle hosts to be skipped. Tasks run at the same times in both
//! cases.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::time::Duration;

use tokio::runtime::Runtime;
use tokio::time::Instant;

/// The simulated duration of one step.
pub(crate) const STEP: Duration = Duration::from_millis(1);

thread_local! {
    /// The timer deadlines set by the running host, or `None` if no host is running.
    static REPORTED: RefCell<Option<Vec<Instant>>> = const { RefCell::new(None) };
}

/// Records a timer deadline for the running host.
#[expect(dead_code, reason = "only the patched tokio calls it")]
pub(crate) fn report_deadline(deadline: Instant) {
    // Timers may be set during thread teardown.
    let _ = REPORTED.try_with(|reported| reported.borrow_mut().as_mut().map(|all| all.push(deadline)));
}

/// Calls `act` without recording the timer deadlines that it sets.
pub(crate) fn unreported<R>(act: impl FnOnce() -> R) -> R {
    let reported = REPORTED.take();
    let result = act();
    REPORTED.set(reported);
    result
}

/// Returns the number of tasks woken since the runtime last ran, or `None` if tokio is not patched.
///
/// `squall test` replaces the body of this function.
fn woken_tasks(_runtime: &Runtime) -> Option<usize> {
    None
}

/// Tracks one runtime's timer deadlines.
#[derive(Debug)]
pub(crate) struct Wakeups {
    /// Future deadlines, including those of cancelled timers.
    deadlines: BTreeSet<Instant>,
    /// The current time on the runtime's clock.
    now: Instant,
    /// True if the runtime may have runnable tasks that are not tracked here, such as one woken by a timer at the end
    /// of a step.
    has_ready_tasks: bool,
}

impl Wakeups {
    /// Creates a tracker for a runtime that has not run yet and whose clock is at `now`.
    pub(crate) fn new(now: Instant) -> Self {
        Self { deadlines: BTreeSet::new(), now, has_ready_tasks: true }
    }

    /// Calls `act` on behalf of the runtime, and records the deadlines that it sets.
    pub(crate) fn record<R>(&mut self, act: impl FnOnce() -> R) -> R {
        REPORTED.set(Some(Vec::new()));
        let result = act();
        self.deadlines.extend(REPORTED.take().into_iter().flatten());
        result
    }

    /// Records that the runtime has run all its tasks through the millisecond before `now`.
    pub(crate) fn end_step(&mut self, now: Instant) {
        (self.now, self.has_ready_tasks) = (now, false);
        while let Some(deadline) = self.deadlines.first().copied().filter(|first| *first <= now) {
            self.deadlines.remove(&deadline);
            self.has_ready_tasks = deadline + STEP > now;
        }
    }

    /// Returns true if the runtime is guaranteed to be idle for `span` after its last step.
    pub(crate) fn is_idle_for(&self, span: Duration, runtime: &Runtime) -> bool {
        !self.has_ready_tasks
            && woken_tasks(runtime) == Some(0)
            && self.deadlines.first().is_none_or(|first| *first > self.now + span)
    }
}
