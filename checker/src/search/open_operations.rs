//! Tracks, by slot, the operations in flight just before the next return. The search may linearize only these.
//!
//! The search moves forwards and backwards through the returns. The set at a given return is the same from either
//! direction.

use super::input::SearchInput;
use super::slot_set::SlotSet;
use super::{NONE, narrow};
use crate::numbered::Access;

/// The operations in flight just before the next return, whether or not they are linearized yet.
pub(super) struct OpenOperations<const N: usize> {
    /// The number of operations invoked before the next return.
    pub(super) invoked: usize,
    pub(super) slots: SlotSet<N>,
    pub(super) read_only: SlotSet<N>,
    pub(super) overwrites: SlotSet<N>,
    pub(super) optional: SlotSet<N>,
    /// The in-flight operation in each slot.
    operations: Vec<u32>,
    /// For each slot, the slots of interchangeable operations that return earlier.
    earlier: Vec<SlotSet<N>>,
}

impl<const N: usize> OpenOperations<N> {
    /// Creates the set of operations in flight just before the first return.
    pub(super) fn new(input: &SearchInput) -> Self {
        let mut open = Self {
            invoked: 0,
            slots: SlotSet::EMPTY,
            read_only: SlotSet::EMPTY,
            overwrites: SlotSet::EMPTY,
            optional: SlotSet::starting_at(input.required_slots),
            operations: vec![NONE; input.slots],
            earlier: vec![SlotSet::EMPTY; input.slots],
        };
        open.invoke_until_return(input, 0);
        open
    }

    /// Returns the in-flight operation in `slot`.
    pub(super) fn operation(&self, slot: u32) -> u32 {
        debug_assert!(self.slots.contains(slot), "the slot is empty");
        self.operations[slot as usize]
    }

    /// Returns the interchangeable operations that return before the one in `slot`.
    pub(super) fn earlier(&self, slot: u32) -> &SlotSet<N> {
        &self.earlier[slot as usize]
    }

    /// Advances past the return at index `passed`.
    pub(super) fn advance(&mut self, input: &SearchInput, passed: usize) {
        self.close(input, input.returns[passed]);
        self.invoke_until_return(input, passed + 1);
    }

    /// Rewinds to just before the return at index `passed`.
    pub(super) fn retreat(&mut self, input: &SearchInput, passed: usize) {
        let returning = input.returns[passed];
        let stamp = input.operations[returning as usize].returned;
        while self.invoked > 0 && input.operations[self.invoked - 1].invoked > stamp {
            self.invoked -= 1;
            if input.operations[self.invoked].slot != NONE {
                self.close(input, narrow(self.invoked));
            }
        }
        self.open(input, returning);
    }

    fn invoke_until_return(&mut self, input: &SearchInput, passed: usize) {
        let Some(returning) = input.returns.get(passed) else { return };
        let stamp = input.operations[*returning as usize].returned;
        while input.operations.get(self.invoked).is_some_and(|operation| operation.invoked <= stamp) {
            self.open(input, narrow(self.invoked));
            self.invoked += 1;
        }
    }

    fn open(&mut self, input: &SearchInput, operation: u32) {
        let opened = input.operations[operation as usize];
        let slot = opened.slot;
        debug_assert!(!self.slots.contains(slot), "the slot is taken");
        self.earlier[slot as usize] = SlotSet::EMPTY;
        if opened.class != NONE {
            for other_slot in self.slots.iter() {
                let other = self.operations[other_slot as usize];
                let twin = input.operations[other as usize];
                if twin.class != opened.class {
                    continue;
                }
                if (twin.returned, other) < (opened.returned, operation) {
                    self.earlier[slot as usize].insert(other_slot);
                } else {
                    self.earlier[other_slot as usize].insert(slot);
                }
            }
        }
        self.slots.insert(slot);
        self.operations[slot as usize] = operation;
        self.read_only.set(slot, opened.access == Access::ReadOnly);
        self.overwrites.set(slot, opened.access == Access::Overwrite);
    }

    fn close(&mut self, input: &SearchInput, operation: u32) {
        let closed = input.operations[operation as usize];
        debug_assert!(self.operations[closed.slot as usize] == operation, "the operation is not open");
        self.slots.remove(closed.slot);
        self.operations[closed.slot as usize] = NONE;
        if closed.class != NONE {
            for other in self.slots.iter() {
                self.earlier[other as usize].remove(closed.slot);
            }
        }
    }
}
