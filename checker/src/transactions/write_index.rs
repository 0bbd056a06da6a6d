//! An index that maps each key and value to the transaction step that wrote it.
//!
//! Values are usually unique per key, so one write explains each read. The index also tracks values that were written
//! more than once. An aborted write counts only if no other transaction wrote the same value, unless
//! [`WriteIndex::counting_aborted`] is called.

use std::ops::Range;

use super::history::{StepEffect, TransactionHistory};
use super::write_map::WriteMap;
use crate::hash::HashMap;

/// The result of looking up which step wrote a value to a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ValueWriter {
    /// Exactly one step of a committed or indeterminate transaction wrote the value.
    Step(u32),
    /// The writer is ambiguous: several non-aborted steps wrote the value, or one did and it is also the initial value.
    Several,
    /// Only aborted transactions wrote the value. Holds the first such step.
    Aborted(u32),
    /// No transaction wrote the value.
    Missing,
}

/// An index from keys and values to the steps that wrote them.
#[derive(Debug)]
pub(super) struct WriteIndex {
    /// The transaction that owns each step.
    transactions: Vec<u32>,
    /// For each written value, the last step that wrote it in a committed or indeterminate transaction.
    valid: WriteMap<u32>,
    /// For each written value, the first step that wrote it in an aborted transaction, and the number of such steps.
    aborted: HashMap<u64, (u32, u32)>,
    /// The number of non-aborted writes of each value that was written more than once. An initial value counts as one
    /// write.
    repeats: HashMap<u64, u32>,
}

/// Packs a key and a value into one map key.
fn entry(key: u32, value: u32) -> u64 {
    (u64::from(key) << 32) | u64::from(value)
}

/// Unpacks a map key into its key and its value.
fn halves(entry: u64) -> (u32, u32) {
    let half = |bits: u64| u32::try_from(bits).expect("half of 64 bits");
    (half(entry >> 32), half(entry & u64::from(u32::MAX)))
}

impl WriteIndex {
    pub(super) fn new(history: &TransactionHistory) -> Self {
        let mut transactions = vec![0; history.steps.len()];
        let mut index = Self {
            transactions: Vec::new(),
            valid: WriteMap::new(history),
            aborted: HashMap::default(),
            repeats: HashMap::default(),
        };
        for id in 0..history.count() {
            let aborted = history.is_aborted(id);
            for at in history.step_range(id) {
                transactions[at] = id;
                let step = history.steps[at];
                let StepEffect::Write(value) = history.effect(step) else { continue };
                let (entry, at) =
                    (entry(step.key, value), u32::try_from(at).expect("steps fit into 32 bits"));
                if aborted {
                    index.aborted.entry(entry).or_insert((at, 0)).1 += 1;
                } else if index.insert_valid(step.key, value, at)
                    || history.initial_state(step.key) == [value]
                {
                    *index.repeats.entry(entry).or_insert(1) += 1;
                }
            }
        }
        index.transactions = transactions;
        index
    }

    /// Counts aborted writes among the repeats of a value, because read uncommitted lets a read observe them.
    pub(super) fn counting_aborted(mut self) -> Self {
        let repeats: Vec<(u64, u32)> = self.aborted_repeats().collect();
        self.repeats.extend(repeats);
        self
    }

    /// Returns true if an aborted transaction wrote a value that another step wrote too.
    pub(super) fn has_aborted_repeats(&self) -> bool {
        self.aborted_repeats().next().is_some()
    }

    /// Iterates over the repeated values that have an aborted write, each with the number of all its writes.
    fn aborted_repeats(&self) -> impl Iterator<Item = (u64, u32)> + '_ {
        self.aborted.iter().filter_map(|(entry, (_, aborted))| {
            let (key, value) = halves(*entry);
            let valid = self.valid.get(key, value).map_or(0, |_| self.occurrences_max(key, value));
            (aborted + valid > 1).then_some((*entry, aborted + valid))
        })
    }

    /// Records a committed or indeterminate write. Returns true if the same value was already written to the key.
    fn insert_valid(&mut self, key: u32, value: u32, step: u32) -> bool {
        std::mem::replace(self.valid.get_or_insert(key, value, step), step) != step
    }

    /// Returns the step that wrote a value to a key, or the reason why there is no such step.
    pub(super) fn writer(&self, key: u32, value: u32) -> ValueWriter {
        let entry = entry(key, value);
        match self.valid.get(key, value).copied() {
            _ if self.repeats.contains_key(&entry) => ValueWriter::Several,
            Some(step) => ValueWriter::Step(step),
            None => {
                self.aborted.get(&entry).map_or(ValueWriter::Missing, |(step, _)| ValueWriter::Aborted(*step))
            }
        }
    }

    /// Returns the first aborted transaction that wrote a value to a key, even if others wrote it too.
    pub(super) fn aborted_writer(&self, key: u32, value: u32) -> Option<u32> {
        self.aborted.get(&entry(key, value)).map(|(step, _)| self.transaction(*step))
    }

    /// Returns how many times an element may appear in a list: the number of its appends, but at least one.
    pub(super) fn occurrences_max(&self, key: u32, element: u32) -> u32 {
        self.repeats.get(&entry(key, element)).copied().unwrap_or(1)
    }

    /// Iterates over the `(key, value)` pairs that were written more than once, in arbitrary order.
    pub(super) fn repeated(&self) -> impl Iterator<Item = (u32, u32)> + '_ {
        self.repeats.keys().copied().map(halves)
    }

    /// Returns the transaction that a step belongs to.
    pub(super) fn transaction(&self, step: u32) -> u32 {
        self.transactions[step as usize]
    }
}

impl TransactionHistory {
    /// Returns true if a transaction writes to any key.
    pub(super) fn writes_any(&self, id: u32) -> bool {
        self.steps(id).iter().any(|step| matches!(self.effect(*step), StepEffect::Write(_)))
    }

    /// Returns the steps in which a transaction writes to a key, in order.
    pub(super) fn write_steps(&self, id: u32, key: u32) -> impl DoubleEndedIterator<Item = u32> + '_ {
        self.write_steps_within(id, key, 0..u32::MAX)
    }

    /// Iterates in order over a transaction's write steps on `key`, restricted to the given range.
    pub(super) fn write_steps_within(
        &self,
        id: u32,
        key: u32,
        within: Range<u32>,
    ) -> impl DoubleEndedIterator<Item = u32> + '_ {
        let writes = |at: &usize| matches!(self.effect(self.steps[*at]), StepEffect::Write(_));
        self.steps_on(id, key, within.start as usize..within.end as usize)
            .filter(writes)
            .map(|at| u32::try_from(at).expect("steps fit into 32 bits"))
    }

    /// Returns the value that a step writes.
    pub(super) fn written_value(&self, step: u32) -> u32 {
        match self.effect(self.steps[step as usize]) {
            StepEffect::Write(value) => value,
            StepEffect::Read(_) | StepEffect::UnknownRead => unreachable!("the step writes"),
        }
    }
}
