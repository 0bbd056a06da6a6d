//! Finds two reads whose difference the additions between them cannot explain, in O(n log n) time for any amounts.
//!
//! ```text
//! read -> 4 |---|   add 3 |---|   read -> 5 |---|       too low: at least 7
//! ```
//!
//! A sweep over the invocations of the reads tracks the highest lower bound that any finished read implies.

use std::collections::BTreeMap;

use super::monitor::NumberInterval;
use super::refutation::{CounterRefutation, SumAnomaly};
use crate::sort::sorted;

/// Returns the impossible pair of reads whose second read is invoked first.
pub(super) fn impossible_difference(
    additions: &[NumberInterval],
    reads: &[NumberInterval],
) -> Option<CounterRefutation> {
    let found =
        [(1, SumAnomaly::TooLow), (-1, SumAnomaly::TooHigh)].into_iter().filter_map(|(sign, anomaly)| {
            let (before, after) = too_low(additions, reads, sign)?;
            Some(CounterRefutation { before: Some(before), after, anomaly })
        });
    found.min_by_key(|refutation| refutation.after)
}

/// An event of the sweep. Invocations sort first, because operations that share a timestamp are concurrent.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum SweepEvent {
    ReadInvoked,
    ReadReturned,
    IncreaseReturned,
}

/// Returns the indices of two reads of which the second is too low, after multiplying all numbers by `sign`.
fn too_low(additions: &[NumberInterval], reads: &[NumberInterval], sign: i128) -> Option<(u32, u32)> {
    let number = |interval: &NumberInterval| sign * i128::from(interval.number);
    let decreases = || additions.iter().filter(|addition| number(addition) < 0);
    let begun = PrefixSums::new(decreases().map(|addition| (addition.invoked, number(addition))));
    let finished = PrefixSums::new(decreases().map(|addition| (addition.returned, number(addition))));
    let increases = additions.iter().enumerate().filter(|(_, addition)| number(addition) > 0);
    let mut events =
        Vec::from_iter(increases.map(|(at, it)| (it.returned, SweepEvent::IncreaseReturned, at)));
    for (at, read) in reads.iter().enumerate() {
        events.extend([
            (read.invoked, SweepEvent::ReadInvoked, at),
            (read.returned, SweepEvent::ReadReturned, at),
        ]);
    }
    let mut bounds = LowerBounds::default();
    for (_, event, at) in sorted(events) {
        match event {
            SweepEvent::IncreaseReturned => {
                bounds.raise_before(additions[at].invoked, number(&additions[at]))
            }
            SweepEvent::ReadReturned => {
                let read = &reads[at];
                bounds.push(read, number(read) - finished.sum_while(|stamp| stamp < read.invoked));
            }
            SweepEvent::ReadInvoked => {
                let read = &reads[at];
                let Some(((_, before), _)) = bounds.gaps.last_key_value() else { continue };
                if number(read) < bounds.highest + begun.sum_while(|stamp| stamp <= read.returned) {
                    return Some((*before, read.index));
                }
            }
        }
    }
    None
}

/// Running totals of amounts, by timestamp.
pub(super) struct PrefixSums(Vec<(u64, i128)>);

impl PrefixSums {
    pub(super) fn new(amounts: impl Iterator<Item = (u64, i128)>) -> Self {
        let mut sums = sorted(amounts);
        for at in 1..sums.len() {
            sums[at].1 += sums[at - 1].1;
        }
        Self(sums)
    }

    /// Returns the sum of the earliest amounts, for as long as their timestamps satisfy `includes`.
    pub(super) fn sum_while(&self, includes: impl Fn(u64) -> bool) -> i128 {
        self.0[..self.0.partition_point(|(stamp, _)| includes(*stamp))].last().map_or(0, |(_, sum)| *sum)
    }
}

/// The lower bounds that finished reads imply. An increase raises the bound of every read that returned before it was
/// invoked, so a read that falls below an earlier one never matters again, and the rest ascend.
#[derive(Default)]
struct LowerBounds {
    /// By return timestamp and index, how far each read's bound exceeds that of the previous one.
    gaps: BTreeMap<(u64, u32), i128>,
    /// The bound of the last read in `gaps`.
    highest: i128,
}

impl LowerBounds {
    fn push(&mut self, read: &NumberInterval, bound: i128) {
        if self.gaps.is_empty() || bound >= self.highest {
            self.gaps.insert((read.returned, read.index), bound - self.highest);
            self.highest = bound;
        }
    }

    /// Adds `amount` to the bounds of the reads that returned before `stamp`.
    fn raise_before(&mut self, stamp: u64, mut amount: i128) {
        if self.gaps.range(..(stamp, 0)).next().is_none() {
            return;
        }
        while let Some((&read, gap)) = self.gaps.range_mut((stamp, 0)..).next() {
            if *gap >= amount {
                *gap -= amount;
                return;
            }
            amount -= *gap;
            self.gaps.remove(&read);
        }
        self.highest += amount;
    }
}
