//! Prepares the operations of a partition for the search: drops what it need not place, sorts the returns, and gives
//! each operation a slot for the time in which it is open.

use super::{NONE, SLOT_WORDS_MAX, Techniques, narrow};
use crate::history::Completion;
use crate::numbered::{Access, NumberedOperations};
use crate::sort::SharedSort;
use crate::spec::Effect;

/// Bounds how many operations are compared to find an interchangeable one, or the last possible helper of another.
const COMPARED_MAX: usize = 256;

/// An operation as the search sees it, before it has a place in the order.
#[derive(Clone, Copy, Debug)]
pub(super) struct SearchedOperation {
    /// The index of the operation in the slice that was given to the search.
    pub(super) index: u32,
    /// Position in a [`SlotSet`](super::slot_set::SlotSet), or [`NONE`] if it is invoked after the last return.
    pub(super) slot: u32,
    pub(super) invoked: u64,
    /// The stamp of the return; [`u64::MAX`] if the operation is optional.
    pub(super) returned: u64,
    pub(super) access: Access,
    /// Operations of the same class are interchangeable. [`NONE`] if it is interchangeable with no other.
    pub(super) class: u32,
    /// The number of operations up to the last one that can help this one to become legal.
    pub(super) helpers_end: u32,
}

impl SearchedOperation {
    /// Returns true for an indeterminate operation, which the search may leave out.
    pub(super) fn is_optional(&self) -> bool {
        self.returned == u64::MAX
    }
}

/// The operations of a partition as the search uses them.
#[derive(Debug, Default)]
pub(super) struct SearchInput {
    /// The operations that the search may place, in the order of their invocations.
    pub(super) operations: Vec<SearchedOperation>,
    /// Positions in `operations` of the required ones, in the order of their returns.
    pub(super) returns: Vec<u32>,
    /// By the number of returns passed: true if no required operation is open then.
    pub(super) cuts: Vec<bool>,
    pub(super) slots: usize,
    /// The first slot of an optional operation. Required operations have lower slots, so that they are tried first.
    pub(super) required_slots: usize,
    free: Vec<u32>,
}

impl SearchInput {
    /// Replaces the content by the operations of another partition.
    pub(super) fn prepare(&mut self, operations: &dyn NumberedOperations, techniques: Techniques) {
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
                access,
                class: NONE,
                helpers_end: 0,
            });
        }
        assert!(
            self.operations.is_sorted_by_key(|operation| operation.invoked),
            "in the order of invocations"
        );
        self.returns.sort_shared_by_key(|operation| self.operations[*operation as usize].returned);
        self.assign_slots();
        self.find_cuts();
        // With more open operations, the search gives up at once.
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

    /// Assigns slots along the returns. An operation reuses the slot of one that returned before it was invoked.
    /// Optional operations never return, so each has its own slot, after those of all required ones.
    fn assign_slots(&mut self) {
        self.free.clear();
        let (mut required, mut optional, mut next) = (0, 0, 0);
        for &returning in &self.returns {
            let stamp = self.operations[returning as usize].returned;
            while let Some(operation) = self.operations.get_mut(next).filter(|next| next.invoked <= stamp) {
                let counter = if operation.is_optional() { &mut optional } else { &mut required };
                let free = if operation.is_optional() { None } else { self.free.pop() };
                operation.slot = free.unwrap_or_else(|| {
                    *counter += 1;
                    *counter - 1
                });
                next += 1;
            }
            self.free.push(self.operations[returning as usize].slot);
        }
        let optional_slots = self.operations.iter_mut().filter(|operation| operation.is_optional());
        for operation in optional_slots.filter(|operation| operation.slot != NONE) {
            operation.slot += required;
        }
        self.required_slots = required as usize;
        self.slots = (required + optional) as usize;
    }

    /// Marks the returns after which every required operation that was invoked has returned.
    fn find_cuts(&mut self) {
        self.cuts.clear();
        self.cuts.resize(self.returns.len() + 1, false);
        let mut required = self.operations.iter().filter(|operation| !operation.is_optional()).peekable();
        let mut invoked = 0;
        for (passed, returning) in (1..).zip(&self.returns) {
            let stamp = self.operations[*returning as usize].returned;
            while required.next_if(|operation| operation.invoked <= stamp).is_some() {
                invoked += 1;
            }
            self.cuts[passed] = invoked == passed;
        }
    }

    /// Puts interchangeable operations that may be open at the same time into one class. It may miss some.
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

    /// Finds, for each required operation, the last one invoked before its return that can help it to become legal.
    fn find_helpers(&mut self, operations: &dyn NumberedOperations) {
        for &goal in &self.returns {
            let searched = self.operations[goal as usize];
            if searched.access == Access::Overwrite {
                continue;
            }
            let mut end = self.operations.partition_point(|other| other.invoked <= searched.returned);
            let stop = end.saturating_sub(COMPARED_MAX);
            while end > stop {
                let other = &self.operations[end - 1];
                let effect = || operations.possible_effect(other.index, searched.index);
                if end - 1 != goal as usize
                    && other.access != Access::ReadOnly
                    && effect() != Effect::Irrelevant
                {
                    break;
                }
                end -= 1;
            }
            self.operations[goal as usize].helpers_end = narrow(end);
        }
    }
}
