//! The reasons for which the runtime of a host must run: timers that are due, and tasks that were woken.
//!
//! Most hosts have nothing to do in most steps, and such a step costs tokio more than a message does. Tokio does not say when
//! its next timer is due, so a host normally runs in every step. The copy of tokio that `squall test` makes reports every
//! deadline to [`report_deadline`], and there idle hosts are skipped. Tasks run at the same times in both cases.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::time::Duration;

use tokio::runtime::Runtime;
use tokio::time::Instant;

/// The simulated time of one step.
pub(crate) const STEP: Duration = Duration::from_millis(1);

thread_local! {
    /// The deadlines that the running host has set. `None` while no host runs.
    static REPORTED: RefCell<Option<Vec<Instant>>> = const { RefCell::new(None) };
}

/// Records the deadline of a timer of the running host.
#[expect(dead_code, reason = "only the patched tokio calls it")]
pub(crate) fn report_deadline(deadline: Instant) {
    // Timers may be set while the thread ends.
    let _ = REPORTED.try_with(|reported| reported.borrow_mut().as_mut().map(|all| all.push(deadline)));
}

/// Calls `act`, and ignores the deadlines that it sets.
pub(crate) fn unreported<R>(act: impl FnOnce() -> R) -> R {
    let reported = REPORTED.take();
    let result = act();
    REPORTED.set(reported);
    result
}

/// Returns the number of tasks that were woken while a runtime did not run, if tokio reports its deadlines.
///
/// `squall test` replaces the body of this function.
fn woken_tasks(_runtime: &Runtime) -> Option<usize> {
    None
}

/// The timers of one runtime.
#[derive(Debug)]
pub(crate) struct Wakeups {
    /// The deadlines that have not come yet, also those of timers that were cancelled.
    deadlines: BTreeSet<Instant>,
    /// The time on the clock of the runtime.
    now: Instant,
    /// True if tasks may be ready that only the runtime knows of. A timer that fires at the end of a step leaves such a task.
    has_ready_tasks: bool,
}

impl Wakeups {
    /// Returns the timers of a runtime that has not run yet. Its clock shows `now`.
    pub(crate) fn new(now: Instant) -> Self {
        Self { deadlines: BTreeSet::new(), now, has_ready_tasks: true }
    }

    /// Calls `act` on behalf of the runtime, and keeps the deadlines that it sets.
    pub(crate) fn record<R>(&mut self, act: impl FnOnce() -> R) -> R {
        REPORTED.set(Some(Vec::new()));
        let result = act();
        self.deadlines.extend(REPORTED.take().into_iter().flatten());
        result
    }

    /// Notes that the runtime has run all its tasks up to the last millisecond before `now`.
    pub(crate) fn end_step(&mut self, now: Instant) {
        (self.now, self.has_ready_tasks) = (now, false);
        while let Some(deadline) = self.deadlines.first().copied().filter(|first| *first <= now) {
            self.deadlines.remove(&deadline);
            self.has_ready_tasks = deadline + STEP > now;
        }
    }

    /// Returns true if the runtime certainly has nothing to do for this time after its last step.
    pub(crate) fn is_idle_for(&self, span: Duration, runtime: &Runtime) -> bool {
        !self.has_ready_tasks
            && woken_tasks(runtime) == Some(0)
            && self.deadlines.first().is_none_or(|first| *first > self.now + span)
    }
}
