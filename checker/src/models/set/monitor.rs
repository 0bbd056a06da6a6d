//! Linearizes sets in which every element is added at most once, in time linear in the number of elements that were
//! read.
//!
//! Reads must be totally ordered by inclusion: each must be a superset of every smaller read.
//!
//! ```text
//! add 1 |-----------------------|
//! add 2 |-----------------------|
//! read -> [1] |---|     read -> [2] |---|       illegal: neither shows all elements of the other
//! ```
//!
//! This order splits the operations into alternating groups: the additions that a read is the first to observe, then
//! all reads that return that same set. The history is linearizable if and only if no operation returned before an
//! operation in an earlier group was invoked. Checking pairs suffices, because a cycle must lead back to an earlier
//! group and only a real-time edge can do so.

use super::refutation::SetRefutation;
use super::{Set, SetAction, SetOperation, SetRet};
use crate::hash::{HashMap, HashSet};
use crate::history::Completion;
use crate::models::narrow;
use crate::models::refutation::Linearize;
use crate::recheck::MonitorFailure;
use crate::sort::SharedSort;
use crate::value::Value;

/// Sentinel read index for an addition that no read observed.
const NEVER: u32 = u32::MAX;

/// A set history in which every element is added at most once and the reads are totally ordered by inclusion.
struct ReadChain<'h> {
    operations: &'h [&'h SetOperation],
    /// The additions that did not fail, each with the index in `reads` of the first read that observed it.
    additions: Vec<(u32, u32)>,
    /// The reads in order of increasing size, each with the indices in `additions` of its elements.
    reads: Vec<(u32, Vec<u32>)>,
}

impl Linearize for Set {
    type Refutation = SetRefutation;

    fn linearize(&self, operations: &[&SetOperation]) -> Result<Vec<u32>, MonitorFailure<SetRefutation>> {
        Ok(ReadChain::from_operations(operations)?.linearize()?)
    }
}

impl<'h> ReadChain<'h> {
    fn from_operations(operations: &'h [&'h SetOperation]) -> Result<Self, MonitorFailure<SetRefutation>> {
        let mut known: HashMap<&Value, u32> = HashMap::default();
        let mut failed: HashMap<&Value, u32> = HashMap::default();
        let mut additions = Vec::new();
        for (index, operation) in (0u32..).zip(operations) {
            let SetAction::Add { element } = &operation.op.action else { continue };
            if operation.completion == Completion::Fail {
                failed.entry(element).or_insert(index);
            } else if known.insert(element, narrow(additions.len())).is_some() {
                return Err(MonitorFailure::Unclear);
            } else {
                additions.push((index, NEVER));
            }
        }
        let mut reads = Vec::new();
        let mut last_shown_by = vec![NEVER; additions.len()];
        for (read, operation) in (0u32..).zip(operations) {
            let SetAction::Read = operation.op.action else { continue };
            let Some(ret) = operation.ret() else { continue };
            let SetRet::Elements(elements) = ret else { return Err(MonitorFailure::Unclear) };
            let mut shown = Vec::with_capacity(elements.len());
            for (at, element) in (0u32..).zip(elements.iter()) {
                let Some(&addition) = known.get(element) else {
                    let failed = failed.get(element).copied();
                    return Err(SetRefutation::Phantom { read, at, failed }.into());
                };
                let add = additions[addition as usize].0;
                if std::mem::replace(&mut last_shown_by[addition as usize], read) == read {
                    return Err(SetRefutation::Duplicated { read, add }.into());
                }
                if operation.precedes(operations[add as usize]) {
                    return Err(SetRefutation::Premature { read, add }.into());
                }
                shown.push(addition);
            }
            reads.push((read, shown));
        }
        reads.sort_shared_by_key(|(read, shown)| (shown.len(), operations[*read as usize].returned, *read));
        let mut chain = Self { operations, additions, reads };
        chain.find_first_reads()?;
        Ok(chain)
    }

    /// Finds the first read that observed each addition. Fails if the reads are not totally ordered by inclusion.
    fn find_first_reads(&mut self) -> Result<(), SetRefutation> {
        let mut size = 0;
        for (rank, (_, shown)) in self.reads.iter().enumerate() {
            let known =
                shown.iter().filter(|addition| self.additions[**addition as usize].1 != NEVER).count();
            if known != size {
                // This read is at least as large as the previous one, yet misses one of its elements.
                let ((one, before), (other, shown)) = (&self.reads[rank - 1], &self.reads[rank]);
                let (only_one, only_other) = (self.only_in(before, shown), self.only_in(shown, before));
                return Err(SetRefutation::Forked { one: *one, only_one, other: *other, only_other });
            }
            size = shown.len();
            for addition in shown {
                let first = &mut self.additions[*addition as usize].1;
                *first = (*first).min(narrow(rank));
            }
        }
        Ok(())
    }

    /// Returns the first addition that is in `shown` but not in `other`. Panics if there is none.
    fn only_in(&self, shown: &[u32], other: &[u32]) -> u32 {
        let other: HashSet<u32> = other.iter().copied().collect();
        let addition = shown.iter().find(|addition| !other.contains(addition));
        self.additions[*addition.expect("the other read does not show all of them") as usize].0
    }

    fn linearize(&self) -> Result<Vec<u32>, SetRefutation> {
        let mut order: Vec<(u32, bool, u64, u32)> =
            Vec::with_capacity(self.additions.len() + self.reads.len());
        for (add, first) in &self.additions {
            let operation = self.operations[*add as usize];
            // An indeterminate addition that no read shows may be left out.
            if *first != NEVER || operation.ret().is_some() {
                order.push((*first, false, operation.invoked, *add));
            }
        }
        let mut version = 0;
        for (rank, (read, shown)) in self.reads.iter().enumerate() {
            if rank == 0 || shown.len() > self.reads[rank - 1].1.len() {
                version = narrow(rank);
            }
            order.push((version, true, self.operations[*read as usize].invoked, *read));
        }
        order.sort_shared();
        // The most recently invoked operation in any earlier group.
        let mut latest: Option<(u64, u32)> = None;
        for group in order.chunk_by(|one, other| (one.0, one.1) == (other.0, other.1)) {
            for (_, _, _, index) in group {
                let returned = self.operations[*index as usize].returned;
                if let Some((began, earlier)) = latest
                    && returned.is_some_and(|returned| returned < began)
                {
                    return Err(self.backwards(*index, earlier));
                }
            }
            latest = latest.max(group.last().map(|(_, _, invoked, index)| (*invoked, *index)));
        }
        Ok(order.into_iter().map(|(_, _, _, index)| index).collect())
    }

    /// Builds the refutation for the case where `ended` must be linearized after `began`, yet returned before `began`
    /// was invoked.
    fn backwards(&self, ended: u32, began: u32) -> SetRefutation {
        let rank_of = |read: u32| self.reads.iter().position(|(index, _)| *index == read);
        let shown_by = |add: u32| {
            let addition = self.additions.iter().find(|(index, _)| *index == add);
            self.reads.get(addition.map_or(NEVER, |(_, first)| *first) as usize).map(|(read, _)| *read)
        };
        match (rank_of(ended), rank_of(began)) {
            (None, Some(_)) => SetRefutation::Missing { add: ended, read: began, shown_by: shown_by(ended) },
            (None, None) => {
                let read = shown_by(began).expect("additions that no read shows are in the last group");
                SetRefutation::Overtaken { add: ended, later: began, read, shown_by: shown_by(ended) }
            }
            (Some(more), Some(less)) => {
                let add = self.only_in(&self.reads[more].1, &self.reads[less].1);
                SetRefutation::Gone { add, shows: ended, lacks: began }
            }
            (Some(_), None) => SetRefutation::Premature { read: ended, add: began },
        }
    }
}
