//! Decides a hard partition in stages.
//!
//! An indeterminate operation never returns, so the exact search must remember which ones it has spent, and each of
//! them doubles the positions for the rest of the history. Two approximations forget that. One removes orders, so its
//! linearizations are real. The other adds orders, so its refutations are real. The exact search comes last.

use super::{Decision, Limit, NumberedSearch, Techniques};
use crate::numbered::NumberedOperations;
use crate::verdict::Bounds;

/// The steps that the exact search gets before the first stage. They suffice for most partitions.
const STEPS_BEFORE_STAGES: u64 = 20_000;
/// A stage ends once it has spent the step limit divided by this value without getting further in the history.
const PATIENCE_SHARE: u64 = 8;

/// The stages. A request that times out mostly takes effect as soon as others do, or not at all.
const STAGES: [Timeouts; 4] = [
    Timeouts::Expiring { durations: 8 },
    Timeouts::Expiring { durations: 64 },
    Timeouts::Repeatable,
    Timeouts::Exact,
];

/// How a search treats indeterminate operations.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Timeouts {
    /// Each takes effect at most once, at any time after its invocation.
    #[default]
    Exact,
    /// Each takes effect within this multiple of the mean duration of the completed operations, or never.
    Expiring { durations: usize },
    /// An operation stays available after it has taken effect, wherever an immediate repetition would change nothing.
    /// That covers writes and compare-and-sets. It excludes appends, whose repetitions would reach ever new states.
    Repeatable,
}

/// A function that tries to refute the partition by the operations around a timestamp, and returns true on success.
pub(crate) type RefuteNear<'r> = &'r mut dyn FnMut(u64) -> bool;

impl NumberedSearch {
    /// Like [`Self::decide`], but calls `refute_near` wherever a stage gets stuck.
    pub(crate) fn decide_in_stages(
        &mut self,
        operations: &mut dyn NumberedOperations,
        bounds: &Bounds<'_>,
        refute_near: RefuteNear<'_>,
    ) -> Decision {
        let first = Bounds { steps_max: bounds.steps_max.min(STEPS_BEFORE_STAGES), ..bounds.clone() };
        match self.run(operations, &first, Techniques::ALL, usize::MAX) {
            Decision::Undecided(Limit::Steps(_)) if first.steps_max < bounds.steps_max => {}
            Decision::Undecided(Limit::OpenOperations(_)) if self.input.has_optional() => {}
            decision => return decision,
        }
        let (mut steps, mut tried_stamp, mut is_approximate) = (self.steps, None, true);
        let mut decision = Decision::Undecided(Limit::Steps(bounds.steps_max));
        for timeouts in STAGES {
            if !is_approximate && timeouts != Timeouts::Exact {
                continue;
            }
            let patience = (timeouts != Timeouts::Exact).then_some(bounds.steps_max / PATIENCE_SHARE);
            let left = Bounds { steps_max: bounds.steps_max.saturating_sub(steps), ..bounds.clone() };
            let found = self.run_stage(operations, &left, timeouts, patience);
            steps += self.steps;
            is_approximate = timeouts != Timeouts::Exact && self.input.has_optional();
            let is_stuck = matches!(found, Decision::Illegal { .. }) || self.has_stalled;
            if is_stuck && tried_stamp < Some(self.stuck_at) {
                tried_stamp = Some(self.stuck_at);
                if refute_near(self.stuck_at) {
                    decision = Decision::Illegal { longest: self.longest_so_far };
                    break;
                }
            }
            match found {
                _ if self.is_conclusive(timeouts, &found) => {
                    decision = found;
                    break;
                }
                Decision::Undecided(Limit::Steps(_)) if !self.has_stalled => break,
                _ => {}
            }
        }
        self.steps = steps;
        decision
    }

    /// Runs one search, which gives up after `patience` steps without progress.
    fn run_stage(
        &mut self,
        operations: &mut dyn NumberedOperations,
        bounds: &Bounds<'_>,
        timeouts: Timeouts,
        patience: Option<u64>,
    ) -> Decision {
        (self.timeouts, self.patience) = (timeouts, patience);
        let decision = self.run(operations, bounds, Techniques::ALL, usize::MAX);
        (self.timeouts, self.patience) = (Timeouts::Exact, None);
        decision
    }

    /// Returns true if the result of the last stage holds for the real history, so that no further stage is needed.
    fn is_conclusive(&self, timeouts: Timeouts, found: &Decision) -> bool {
        match (found, timeouts) {
            (Decision::Legal(order), Timeouts::Repeatable) => {
                let mut once = order.clone();
                once.sort_unstable();
                once.dedup();
                once.len() == order.len()
            }
            (Decision::Illegal { .. }, Timeouts::Expiring { .. }) => !self.input.has_optional(),
            (Decision::Undecided(limit), _) => !matches!(limit, Limit::Steps(_)),
            (Decision::Legal(_) | Decision::Illegal { .. }, _) => true,
        }
    }
}

#[cfg(test)]
mod tests;
