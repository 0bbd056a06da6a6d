//! Finds a linearizable prefix of a partition that ends shortly before its first violation.
//!
//! Linearizability is prefix-closed, so bisection applies. Each attempt costs as much as a check. The first attempts are
//! therefore just before the last return of a witness, where they usually succeed.

use super::partition::Partition;
use crate::history::Outline;
use crate::search::Decision;
use crate::sort::sorted_unique;
use crate::spec::MonitorVerdict;
use crate::verdict::{Bounds, Progress};

/// The maximum number of prefixes that the monitor, or the search, is asked about.
const ATTEMPTS_MAX: u32 = 12;
/// The maximum number of prefixes that the monitor may leave undecided. One can be due to the operations in flight.
const UNDECIDED_MAX: u32 = 3;
/// A monitor's prefix that lacks only this many returns is not worth a search.
const MISSING_RETURNS_MAX: usize = 32;

/// The state of a bisection over prefixes. The length of a prefix is the number of its return timestamps.
pub(super) struct Prefixes<'o> {
    outlines: &'o [Outline],
    /// The distinct timestamps at which completed operations return, in ascending order.
    returns: Vec<u64>,
    /// The length of the longest prefix that is known to be linearizable.
    legal: usize,
    /// The length of the longest prefix that may be linearizable.
    possible: usize,
    /// The linearization of the prefix of length `legal`.
    pub(super) order: Vec<u32>,
}

impl<'o> Prefixes<'o> {
    /// Starts with the empty prefix. `witness` has the operations of a violation, if one is known.
    pub(super) fn new(outlines: &'o [Outline], witness: &[u32]) -> Self {
        let completed = outlines.iter().filter(|operation| operation.ret().is_some());
        let returns = sorted_unique(completed.filter_map(|operation| operation.returned));
        let mut prefixes = Self { outlines, legal: 0, possible: returns.len(), returns, order: Vec::new() };
        prefixes.exclude(witness);
        prefixes
    }

    /// Excludes the prefixes in which all operations of `witness` have returned.
    fn exclude(&mut self, witness: &[u32]) {
        let Some(&end) = self.possible.checked_sub(1).and_then(|last| self.returns.get(last)) else { return };
        let returns = witness.iter().filter_map(|index| self.outlines[*index as usize].returned);
        // An operation that returns later is in flight, and its result is no part of the violation.
        if let Some(last) = returns.filter(|returned| *returned <= end).max() {
            self.possible = self.returns.partition_point(|returned| *returned < last);
        }
    }

    /// Returns the next length to try, up to `longest`. Its distance from there grows with the number of attempts.
    fn next_length(&self, longest: usize, attempt: u32) -> Option<usize> {
        let distance = 4usize.pow(attempt) / 4;
        (self.legal < longest)
            .then(|| longest.saturating_sub(distance).max(usize::midpoint(self.legal, longest + 1)))
    }

    /// Extends the linearizable prefix as far as the monitor decides. Returns false if the monitor has searched and given
    /// up. It would do so again, and the general search would get even less far.
    pub(super) fn ask_monitor(&mut self, partition: &dyn Partition, bounds: &Bounds<'_>) -> bool {
        let (mut longest, mut undecided) = (self.possible, 0);
        for attempt in 0..ATTEMPTS_MAX {
            let Some(length) = self.next_length(longest.min(self.possible), attempt) else { break };
            if undecided == UNDECIDED_MAX || (bounds.should_stop)() {
                break;
            }
            let progress = Progress::default();
            let bounds = Bounds { progress: Some(&progress), ..bounds.clone() };
            match partition.ask_monitor(self.returns[length - 1], &bounds) {
                Some(MonitorVerdict::Legal(order)) => (self.legal, self.order) = (length, order),
                Some(MonitorVerdict::Illegal(witness)) => {
                    self.possible = length;
                    self.exclude(&witness);
                    self.possible = self.possible.min(length - 1);
                }
                None if progress.steps() > 0 => return false,
                None => (longest, undecided) = (length - 1, undecided + 1),
            }
        }
        true
    }

    /// Extends the linearizable prefix by searching, unless it is long enough. All attempts share the steps of `bounds`.
    pub(super) fn search(&mut self, partition: &dyn Partition, bounds: &Bounds<'_>) {
        if self.legal > 0 && self.possible <= self.legal + MISSING_RETURNS_MAX {
            return;
        }
        let mut bounds = bounds.clone();
        for attempt in 0..ATTEMPTS_MAX {
            let Some(length) = self.next_length(self.possible, attempt) else { break };
            if bounds.steps_max == 0 || (bounds.should_stop)() {
                break;
            }
            let (decision, steps) = partition.search(self.returns[length - 1], &bounds);
            bounds.steps_max = bounds.steps_max.saturating_sub(steps + length as u64);
            match decision {
                Decision::Legal(order) => (self.legal, self.order) = (length, order),
                Decision::Illegal { .. } => self.possible = length - 1,
                Decision::Undecided(_) => break,
            }
        }
    }
}
