//! Finds the earliest end among the intervals that begin late enough.

use crate::sort::SharedSort;

/// Intervals in the order of their beginnings, each with the earliest end of it and all later ones.
pub(super) struct EarliestEnd(Vec<(u64, u64)>);

impl EarliestEnd {
    pub(super) fn new(mut intervals: Vec<(u64, u64)>) -> Self {
        intervals.sort_shared();
        let mut earliest = u64::MAX;
        for (_, end) in intervals.iter_mut().rev() {
            earliest = earliest.min(*end);
            *end = earliest;
        }
        Self(intervals)
    }

    /// Returns the earliest end of the intervals that begin at a stamp or later; [`u64::MAX`] if there are none.
    pub(super) fn since(&self, stamp: u64) -> u64 {
        let from = self.0.partition_point(|(begin, _)| *begin < stamp);
        self.0.get(from).map_or(u64::MAX, |(_, end)| *end)
    }
}
