//! Finds the earliest end among the intervals that start at or after a given time.

use crate::sort::SharedSort;

/// Interval start times in ascending order, each paired with the suffix minimum of the end times.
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

    /// Returns the earliest end of any interval that starts at or after `stamp`, or [`u64::MAX`] if there is none.
    pub(super) fn since(&self, stamp: u64) -> u64 {
        let from = self.0.partition_point(|(begin, _)| *begin < stamp);
        self.0.get(from).map_or(u64::MAX, |(_, end)| *end)
    }
}
