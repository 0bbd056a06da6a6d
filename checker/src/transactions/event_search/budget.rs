//! The bounds of a search: its steps, its memory, and the signal to stop.

use crate::verdict::StopSignal;

/// The number of visited events, edges, literals or words that count as one step.
const WORK_PER_STEP: u64 = 32;

/// The work that one or several searches may still do.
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

    /// Counts work that was done.
    pub(super) fn spend(&mut self, work: usize) {
        self.work += work as u64;
        self.stop.is_set_after(work);
    }

    /// Returns the number of steps so far.
    pub(super) fn steps(&self) -> u64 {
        self.work.div_ceil(WORK_PER_STEP)
    }

    /// Returns true if the search must end without an answer.
    pub(super) fn is_spent(&self) -> bool {
        self.steps() > self.steps_max || self.stop.is_set()
    }
}
