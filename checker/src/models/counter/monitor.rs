//! The counter monitor: detects out-of-bounds reads, and linearizes histories in which all additions are equal.
//!
//! A read returns at least the sum of the additions that completed before it began, and at most the sum of those that
//! began before it completed. The bounds are reversed for negative amounts.
//!
//! If all additions have the same amount, a read of `n` times that amount follows exactly `n` additions. The monitor
//! then places additions greedily: among those invoked before the next remaining read returns, it picks the one that
//! returned first. This fails only if a pair of reads proves that no linearization exists:
//!
//! ```text
//! read -> 2 |---|   add 1 |---|   read -> 2 |---|       too low: at least 3
//! ```

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use super::differences::{PrefixSums, impossible_difference};
use super::refutation::{CounterRefutation, SumAnomaly};
use super::{Counter, CounterAction, CounterOperation, CounterRet};
use crate::history::Completion;
use crate::models::refutation::Linearize;
use crate::recheck::MonitorFailure;
use crate::sort::{SharedSort, sorted};

/// The amount added or the sum read by an operation, with the operation's time interval and index.
#[derive(Clone, Copy)]
pub(super) struct NumberInterval {
    pub(super) number: i64,
    pub(super) invoked: u64,
    /// The return timestamp; [`u64::MAX`] if the operation is indeterminate.
    pub(super) returned: u64,
    pub(super) index: u32,
}

/// The additions that may have taken effect, and the reads that returned.
struct AdditionsAndReads {
    additions: Vec<NumberInterval>,
    reads: Vec<NumberInterval>,
}

impl Linearize for Counter {
    type Refutation = CounterRefutation;

    fn linearize(
        &self,
        operations: &[&CounterOperation],
    ) -> Result<Vec<u32>, MonitorFailure<CounterRefutation>> {
        let mut history = AdditionsAndReads { additions: Vec::new(), reads: Vec::new() };
        for (index, operation) in (0u32..).zip(operations) {
            let (invoked, returned) = (operation.invoked, operation.returned.unwrap_or(u64::MAX));
            let interval = |number| NumberInterval { number, invoked, returned, index };
            match (&operation.op.action, &operation.completion) {
                (_, Completion::Fail) | (CounterAction::Read, Completion::Info) => {}
                (CounterAction::Add { amount }, Completion::Info | Completion::Ok(CounterRet::Done)) => {
                    history.additions.push(interval(*amount));
                }
                (CounterAction::Read, Completion::Ok(CounterRet::Sum(sum))) => {
                    history.reads.push(interval(*sum))
                }
                _ => return Err(MonitorFailure::Unclear),
            }
        }
        if let Some(refutation) = history.read_out_of_bounds() {
            return Err(refutation.into());
        }
        let unit = history.additions.first().map_or(1, |addition| addition.number);
        let is_uniform = unit != 0 && history.additions.iter().all(|addition| addition.number == unit);
        match if is_uniform { history.linearize(unit) } else { Err(MonitorFailure::Unclear) } {
            Err(MonitorFailure::Unclear) => Err(impossible_difference(&history.additions, &history.reads)
                .map_or(MonitorFailure::Unclear, MonitorFailure::Refuted)),
            decided => decided,
        }
    }
}

impl AdditionsAndReads {
    /// Returns a refutation for the first read outside the bounds set by earlier and concurrent additions, if any.
    fn read_out_of_bounds(&self) -> Option<CounterRefutation> {
        // Prefix sums of the positive or the negative amounts, by timestamp.
        let sums = |stamp: fn(&NumberInterval) -> u64, is_positive: bool| {
            let additions = self.additions.iter().filter(|addition| (addition.number > 0) == is_positive);
            PrefixSums::new(additions.map(|addition| (stamp(addition), i128::from(addition.number))))
        };
        let [returned_up, returned_down] =
            [true, false].map(|is_positive| sums(|it| it.returned, is_positive));
        let [invoked_up, invoked_down] = [true, false].map(|is_positive| sums(|it| it.invoked, is_positive));
        let refute = |read: &NumberInterval| {
            let before = |sums: &PrefixSums| sums.sum_while(|stamp| stamp < read.invoked);
            let until = |sums: &PrefixSums| sums.sum_while(|stamp| stamp <= read.returned);
            let least = before(&returned_up) + until(&invoked_down);
            let greatest = until(&invoked_up) + before(&returned_down);
            let anomaly = match i128::from(read.number) {
                sum if sum < least => SumAnomaly::TooLow,
                sum if sum > greatest => SumAnomaly::TooHigh,
                _ => return None,
            };
            Some((read.returned, CounterRefutation { before: None, after: read.index, anomaly }))
        };
        let refutations = self.reads.iter().filter_map(refute);
        refutations.min_by_key(|(returned, _)| *returned).map(|(_, refutation)| refutation)
    }

    /// Linearizes the operations on a counter if every addition adds the number `unit`.
    fn linearize(&self, unit: i64) -> Result<Vec<u32>, MonitorFailure<CounterRefutation>> {
        // Each read, keyed by the number of additions that precede it.
        let mut reads: Vec<(i128, u64, u64, u32)> = Vec::with_capacity(self.reads.len());
        for read in &self.reads {
            let (sum, unit) = (i128::from(read.number), i128::from(unit));
            if sum % unit != 0 {
                let anomaly = SumAnomaly::NoMultiple;
                return Err(CounterRefutation { before: None, after: read.index, anomaly }.into());
            }
            reads.push((sum / unit, read.invoked, read.returned, read.index));
        }
        reads.sort_shared();
        // Suffix minima of the reads' return times.
        let mut deadlines: Vec<u64> = reads.iter().map(|read| read.2).collect();
        for at in (1..deadlines.len()).rev() {
            deadlines[at - 1] = deadlines[at - 1].min(deadlines[at]);
        }
        let additions = self.additions.iter();
        let additions =
            sorted(additions.map(|addition| (addition.invoked, addition.returned, addition.index)));
        let mut additions = additions.into_iter().peekable();
        let mut pending = BinaryHeap::new();
        let mut order = Vec::with_capacity(self.additions.len() + reads.len());
        // The latest invocation of the placed reads.
        let mut latest = 0;
        let check =
            |latest: u64, returned: u64| (returned >= latest).then_some(()).ok_or(MonitorFailure::Unclear);
        let mut next = 0;
        for count in 0i128.. {
            while let Some((_, invoked, returned, index)) = reads.get(next).filter(|read| read.0 <= count) {
                check(latest, *returned)?;
                latest = latest.max(*invoked);
                order.push(*index);
                next += 1;
            }
            let deadline = deadlines.get(next).copied().unwrap_or(u64::MAX);
            while let Some((_, returned, index)) = additions.next_if(|addition| addition.0 <= deadline) {
                pending.push(Reverse((returned, index)));
            }
            match pending.pop() {
                // The remaining additions are indeterminate, and no read needs them.
                None | Some(Reverse((u64::MAX, _))) if next == reads.len() => break,
                // The next read to return would have been out of its bounds.
                None => return Err(MonitorFailure::Unclear),
                Some(Reverse((returned, index))) => {
                    check(latest, returned)?;
                    order.push(index);
                }
            }
        }
        Ok(order)
    }
}
