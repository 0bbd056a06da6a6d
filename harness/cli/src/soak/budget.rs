//! The time within which a soak searches and diagnoses.
//!
//! The search may use all of it while nothing fails. Failures are diagnosed once a third is left. Shortly after the end,
//! work in progress is stopped, unless the soak's verdict depends on it: the first seed, or the first failures.

use std::collections::BTreeSet;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use squall_pipeline::clocks::CommandClock;
use squall_pipeline::diagnosis::ShrinkLimit;

use crate::flags;

/// The budget divided by this number is the time that is left when failures are diagnosed.
const DIAGNOSIS_PARTS: u32 = 3;
/// The same for the time that the search and the diagnoses leave to the trials of workarounds, and its maximum.
const WORKAROUNDS: (u32, Duration) = (15, Duration::from_secs(40));
/// The same for the time that the last seeds get after the budget, and its minimum. Storing needs about as much again.
const GRACE: (u32, Duration) = (20, Duration::from_millis(500));

/// The value of `--budget`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Budget {
    Wall(Duration),
    /// The CPU time of Squall and of all programs that it has run.
    Cpu(Duration),
}

impl Budget {
    pub(crate) fn parse(text: &str) -> Result<Self, String> {
        match text.strip_suffix("-cpu") {
            Some(time) => flags::duration(time).map(Self::Cpu),
            None => flags::duration(text).map(Self::Wall),
        }
    }

    fn time(self) -> Duration {
        let (Self::Wall(time) | Self::Cpu(time)) = self;
        time
    }
}

/// The progress of a soak, as far as its budget depends on it.
#[derive(Debug, Default)]
struct Progress {
    /// The time that earlier processes have used.
    earlier: Duration,
    has_begun: bool,
    has_result: bool,
    /// True if a failure has decided the exit code.
    has_failed: bool,
    /// The seeds that have failed once, and may yet turn out to pass or to be known.
    open_failures: BTreeSet<u64>,
    /// True once work has been stopped, which cannot be undone.
    is_over: bool,
}

impl Progress {
    fn may_begin_seed(&mut self, budget: Duration, used: Duration) -> bool {
        let is_first = !std::mem::replace(&mut self.has_begun, true) && !budget.is_zero();
        is_first || !self.left_before_workarounds(budget, used).is_zero()
    }

    fn left_before_workarounds(&self, budget: Duration, used: Duration) -> Duration {
        let has_failures = self.has_failed || !self.open_failures.is_empty();
        let reserve = if has_failures { WORKAROUNDS.1.min(budget / WORKAROUNDS.0) } else { Duration::ZERO };
        budget.saturating_sub(used).saturating_sub(reserve)
    }

    fn must_stop(&mut self, budget: Duration, used: Duration) -> bool {
        let has_verdict = self.has_failed || self.has_result && self.open_failures.is_empty();
        self.is_over |= has_verdict && used >= budget.saturating_add(GRACE.1.max(budget / GRACE.0));
        self.is_over
    }
}

/// Measures a soak against its budget. All threads share it.
#[derive(Debug)]
pub(super) struct BudgetMeter {
    budget: Budget,
    clock: CommandClock,
    progress: Mutex<Progress>,
}

impl BudgetMeter {
    pub(super) fn new(budget: Budget, clock: CommandClock) -> Self {
        Self { budget, clock, progress: Mutex::default() }
    }

    fn progress(&self) -> MutexGuard<'_, Progress> {
        self.progress.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn used(&self) -> Duration {
        let own = match self.budget {
            Budget::Wall(_) => self.clock.wall(),
            Budget::Cpu(_) => self.clock.cpu(),
        };
        self.progress().earlier.saturating_add(own)
    }

    /// Records the wall time and the CPU time of all processes so far, and whether they have finished a seed.
    pub(super) fn resume(&self, (wall, cpu): (Duration, Duration), has_result: bool) {
        let all = if matches!(self.budget, Budget::Wall(_)) { wall } else { cpu };
        let earlier = all.saturating_sub(self.used());
        *self.progress() = Progress { earlier, has_begun: has_result, has_result, ..Progress::default() };
    }

    /// Records the first run of a failure.
    pub(super) fn note_open_failure(&self, seed: u64) {
        self.progress().open_failures.insert(seed);
    }

    /// Records that a seed's result is final.
    pub(super) fn note_result(&self, seed: u64) {
        let mut progress = self.progress();
        progress.open_failures.remove(&seed);
        progress.has_result = true;
    }

    /// Records a failure that decides the exit code.
    pub(super) fn note_failure(&self) {
        self.progress().has_failed = true;
    }

    /// Returns true if another seed may begin. The first always may, because a soak without one has tested nothing.
    pub(super) fn may_begin_seed(&self) -> bool {
        let used = self.used();
        self.progress().may_begin_seed(self.budget.time(), used)
    }

    /// Returns true if only the share of the diagnoses is left.
    pub(super) fn is_near(&self) -> bool {
        self.budget.time().saturating_sub(self.used()) < self.budget.time() / DIAGNOSIS_PARTS
    }

    pub(super) fn is_spent(&self) -> bool {
        self.used() >= self.budget.time()
    }

    /// Returns one of `parts` equal parts of the time that is left for diagnoses.
    pub(super) fn share(&self, parts: u32) -> ShrinkLimit {
        let used = self.used();
        let time = self.progress().left_before_workarounds(self.budget.time(), used) / parts;
        match self.budget {
            Budget::Wall(_) => ShrinkLimit::Wall(time),
            Budget::Cpu(_) => ShrinkLimit::Cpu(time),
        }
    }

    /// Returns true if all work in progress must stop.
    pub(super) fn must_stop(&self) -> bool {
        let used = self.used();
        self.progress().must_stop(self.budget.time(), used)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const BUDGET: Duration = Duration::from_secs(150);

    #[test]
    fn the_search_leaves_time_only_after_a_failure() {
        let (mut progress, at) = (Progress::default(), Duration::from_secs);
        assert!(progress.may_begin_seed(BUDGET, at(900)), "the first seed");
        assert!(progress.may_begin_seed(BUDGET, at(149)) && !progress.may_begin_seed(BUDGET, at(150)));
        progress.has_failed = true;
        assert!(progress.may_begin_seed(BUDGET, at(139)) && !progress.may_begin_seed(BUDGET, at(140)));
    }

    #[test]
    fn work_is_stopped_after_the_budget_unless_the_verdict_depends_on_it() {
        let stops = |has_result, open: &[u64], has_failed, used_s| {
            let open_failures = open.iter().copied().collect();
            Progress { has_result, has_failed, open_failures, ..Progress::default() }
                .must_stop(BUDGET, Duration::from_secs(used_s))
        };
        assert!(!stops(true, &[], false, 157) && stops(true, &[], false, 158));
        assert!(!stops(false, &[], false, 900) && !stops(true, &[7], false, 900));
        assert!(stops(true, &[7], true, 158));
    }
}
