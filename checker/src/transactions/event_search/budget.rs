//! Resource limits for the event search: steps, memory and cancellation.

use crate::verdict::StopSignal;

/// The number of work units (visited events, edges, literals or bitset words) per search step.
const WORK_PER_STEP: u64 = 32;

/// The work budget for one or more searches.
pub(super) struct Budget<'b> {
    work: u64,
    steps_max: u64,
    pub(super) bytes_max: usize,
    stop: &'b StopSignal<'b>,
}

impl<'b> Budget<'b> {
    pub(super) fn new(steps_max: u64, bytes_max: usize, stop: &'b StopSignal<'b>) -> Self {
        Self { work: 0, steps_max, bytes_max, stop }
    }

    /// Charges `work` units against the budget.
    pub(super) fn spend(&mut self, work: usize) {
        self.work += work as u64;
        self.stop.is_set_after(work);
    }

    /// Returns the number of search steps used so far.
    pub(super) fn steps(&self) -> u64 {
        self.work.div_ceil(WORK_PER_STEP)
    }

    /// Returns true if the step limit is exceeded or the search was cancelled.
    pub(super) fn is_spent(&self) -> bool {
        self.steps() > self.steps_max || self.stop.is_set()
    }
}
