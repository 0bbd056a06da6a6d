//! Prepares a partition for the search: drops irrelevant operations, sorts the returns, and assigns each operation a
//! bit set slot for as long as it is in flight.

use super::{NONE, SLOT_WORDS_MAX, Techniques, Timeouts, narrow};
use crate::history::Completion;
use crate::numbered::{Access, NumberedOperations};
use crate::sort::SharedSort;
use crate::spec::Effect;

/// The maximum number of operations scanned to find an interchangeable operation, or the last one that could enable
/// another.
const COMPARED_MAX: usize = 256;

/// The search's precomputed data for one operation.
#[derive(Clone, Copy, Debug)]
pub(super) struct SearchedOperation {
    /// The operation's index in the input slice.
    pub(super) index: u32,
    /// The operation's bit in a [`SlotSet`](super::slot_set::SlotSet), or [`NONE`] if it is invoked after the last
    /// return.
    pub(super) slot: u32,
    pub(super) invoked: u64,
    /// The return timestamp. For an indeterminate operation, it is [`u64::MAX`] or the time of its expiry.
    pub(super) returned: u64,
    /// True for an indeterminate operation, which the search may leave out.
    pub(super) is_optional: bool,
    pub(super) access: Access,
    /// The equivalence class of interchangeable operations, or [`NONE`] if the operation is unique.
    pub(super) class: u32,
    /// One past the index of the last operation that could make this one legal.
    pub(super) helpers_end: u32,
    /// The same for the operations whose effect is [`Effect::Replaces`].
    pub(super) replacers_end: u32,
    /// The first completed read-only operation from this one on, or [`NONE`].
    pub(super) next_read: u32,
}

/// A partition's operations, preprocessed for the search.
#[derive(Debug, Default)]
pub(super) struct SearchInput {
    /// The operations that the search may linearize, in invocation order.
    pub(super) operations: Vec<SearchedOperation>,
    /// The indices in `operations` of the completed and the expiring operations, in return order.
    pub(super) returns: Vec<u32>,
    /// `cuts[i]` is true if no operation of `returns` is in flight after `i` returns.
    pub(super) cuts: Vec<bool>,
    pub(super) slots: usize,
    /// The first slot for indeterminate operations. Completed operations get lower slots, so they are tried first.
    pub(super) required_slots: usize,
    /// The unused slots for completed operations, and those for indeterminate ones.
    free: [Vec<u32>; 2],
}

impl SearchInput {
    /// Reinitializes the input with another partition's operations.
    pub(super) fn prepare(
        &mut self,
        operations: &dyn NumberedOperations,
        techniques: Techniques,
        timeouts: Timeouts,
    ) {
        self.operations.clear();
        self.returns.clear();
        let unobserved = if techniques.omission { operations.unobserved() } else { Vec::new() };
        assert!(
            unobserved.is_empty() || narrow(unobserved.len()) == operations.count(),
            "one entry per operation"
        );
        for index in 0..operations.count() {
            let (operation, access) = (operations.outline(index), operations.access(index));
            let returned = match &operation.completion {
                Completion::Fail => continue,
                Completion::Info
                    if access == Access::ReadOnly || unobserved.get(index as usize) == Some(&true) =>
                {
                    continue;
                }
                Completion::Info => u64::MAX,
                Completion::Ok(_) => operation.returned.expect("a completed operation has a return"),
            };
            if returned != u64::MAX {
                self.returns.push(narrow(self.operations.len()));
            }
            self.operations.push(SearchedOperation {
                index,
                slot: NONE,
                invoked: operation.invoked,
                returned,
                is_optional: returned == u64::MAX,
                access,
                class: NONE,
                helpers_end: 0,
                replacers_end: 0,
                next_read: NONE,
            });
        }
        assert!(
            self.operations.is_sorted_by_key(|operation| operation.invoked),
            "in the order of invocations"
        );
        self.returns.sort_shared_by_key(|operation| self.operations[*operation as usize].returned);
        if let Timeouts::Expiring { durations } = timeouts {
            self.add_expiries(durations);
        }
        self.assign_slots();
        self.find_cuts();
        // With more concurrent operations than this, the search gives up immediately.
        if self.slots > SLOT_WORDS_MAX * 64 {
            return;
        }
        if techniques.symmetry {
            self.find_classes(operations);
        }
        if techniques.look_ahead {
            self.find_helpers(operations);
        }
    }

    /// Returns the first completed read-only operation that is not among the first `invoked` operations.
    pub(super) fn next_read(&self, invoked: usize) -> Option<&SearchedOperation> {
        self.operations.get(self.operations.get(invoked)?.next_read as usize)
    }

    /// Returns true if the search has to consider an indeterminate operation.
    pub(super) fn has_optional(&self) -> bool {
        self.operations.iter().any(|operation| operation.is_optional)
    }

    /// Lets each indeterminate operation return after `durations` times the mean duration of the completed ones.
    /// Durations are measured in returns, because timestamps have no unit.
    fn add_expiries(&mut self, durations: usize) {
        let stamps: Vec<u64> = self.returns.iter().map(|at| self.operations[*at as usize].returned).collect();
        let returns_before = |stamp: u64| stamps.partition_point(|returned| *returned < stamp);
        let started = self.returns.iter().map(|at| returns_before(self.operations[*at as usize].invoked));
        let total: usize = (1..).zip(started).map(|(ended, started)| ended - started).sum();
        let lifetime = durations * total.div_ceil(stamps.len().max(1));
        for (at, operation) in (0u32..).zip(&mut self.operations) {
            if operation.is_optional
                && let Some(expiry) = stamps.get(returns_before(operation.invoked) + lifetime)
            {
                operation.returned = *expiry;
                self.returns.push(at);
            }
        }
        self.returns.sort_shared_by_key(|operation| self.operations[*operation as usize].returned);
    }

    /// Assigns slots by sweeping over the returns. An operation reuses the slot of one that returned before its
    /// invocation. Indeterminate operations get slots above those of the completed operations.
    fn assign_slots(&mut self) {
        self.free.iter_mut().for_each(Vec::clear);
        let (mut required, mut optional, mut next) = (0, 0, 0);
        for &returning in &self.returns {
            let stamp = self.operations[returning as usize].returned;
            while let Some(operation) = self.operations.get_mut(next).filter(|next| next.invoked <= stamp) {
                let counter = if operation.is_optional { &mut optional } else { &mut required };
                operation.slot = self.free[usize::from(operation.is_optional)].pop().unwrap_or_else(|| {
                    *counter += 1;
                    *counter - 1
                });
                next += 1;
            }
            let returned = &self.operations[returning as usize];
            self.free[usize::from(returned.is_optional)].push(returned.slot);
        }
        let optional_slots = self.operations.iter_mut().filter(|operation| operation.is_optional);
        for operation in optional_slots.filter(|operation| operation.slot != NONE) {
            operation.slot += required;
        }
        self.required_slots = required as usize;
        self.slots = (required + optional) as usize;
    }

    /// Marks the quiescent points: returns after which no required operation is in flight.
    fn find_cuts(&mut self) {
        self.cuts.clear();
        self.cuts.resize(self.returns.len() + 1, false);
        let mut required =
            self.operations.iter().filter(|operation| operation.returned != u64::MAX).peekable();
        let mut invoked = 0;
        for (passed, returning) in (1..).zip(&self.returns) {
            let stamp = self.operations[*returning as usize].returned;
            while required.next_if(|operation| operation.invoked <= stamp).is_some() {
                invoked += 1;
            }
            self.cuts[passed] = invoked == passed;
        }
    }

    /// Groups concurrent, interchangeable operations into equivalence classes. This is best-effort and may miss some.
    fn find_classes(&mut self, operations: &dyn NumberedOperations) {
        let (mut classes, mut next) = (0, 0);
        let mut open: Vec<u32> = Vec::new();
        for &returning in &self.returns {
            let stamp = self.operations[returning as usize].returned;
            while let Some(operation) = self.operations.get(next).filter(|next| next.invoked <= stamp) {
                if operation.access != Access::ReadOnly {
                    let is_interchangeable = |other: &&u32| {
                        let other = &self.operations[**other as usize];
                        operations.is_interchangeable(other.index, operation.index)
                    };
                    if let Some(other) = open.iter().rev().take(COMPARED_MAX).find(is_interchangeable) {
                        let class = &mut self.operations[*other as usize].class;
                        if *class == NONE {
                            (*class, classes) = (classes, classes + 1);
                        }
                        self.operations[next].class = *class;
                    }
                    open.push(narrow(next));
                }
                next += 1;
            }
            if let Some(at) = open.iter().position(|open| *open == returning) {
                open.remove(at);
            }
        }
    }

    /// For each required operation, finds the last operations invoked before its return that could make it legal.
    fn find_helpers(&mut self, operations: &dyn NumberedOperations) {
        let mut next_read = NONE;
        for (at, operation) in self.operations.iter_mut().enumerate().rev() {
            if operation.access == Access::ReadOnly {
                next_read = narrow(at);
            }
            operation.next_read = next_read;
        }
        for &goal in &self.returns {
            let searched = self.operations[goal as usize];
            if searched.access == Access::Overwrite || searched.is_optional {
                continue;
            }
            let mut end = self.operations.partition_point(|other| other.invoked <= searched.returned);
            // The search looks at a goal only while it is in flight, or is the next read.
            let earlier = self.operations[..goal as usize].iter().rev().take_while(|it| it.next_read == goal);
            let stop = end.saturating_sub(COMPARED_MAX).max(goal as usize - earlier.count());
            let mut ends = [0; 2];
            for (needed, found) in [Effect::Extends, Effect::Replaces].into_iter().zip(&mut ends) {
                let helps = |other: &SearchedOperation| {
                    other.access != Access::ReadOnly
                        && other.index != searched.index
                        && operations.possible_effect(other.index, searched.index) >= needed
                };
                while end > stop && !helps(&self.operations[end - 1]) {
                    end -= 1;
                }
                *found = narrow(end);
            }
            let goal = &mut self.operations[goal as usize];
            [goal.helpers_end, goal.replacers_end] = ends;
        }
    }
}
