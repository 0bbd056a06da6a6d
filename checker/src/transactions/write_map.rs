//! A map from a key and a value to something about their write, which rarely needs a hash.
//!
//! Values are numbered in the order of time, so the writes that are looked up one after the other have slots close together. If
//! values are unique in the whole history, each has one slot. If every key counts its own, each value has a slot for every key.

use super::history::TransactionHistory;
use crate::hash::HashMap;

/// An entry for some pairs of a key and a value.
#[derive(Debug)]
pub(super) struct WriteMap<T> {
    /// A power of two.
    slots_per_value: usize,
    /// The key that took each slot, and its entry.
    slots: Vec<Option<(u32, T)>>,
    /// The entries whose slot another key has taken, by key and value.
    further: HashMap<(u32, u32), T>,
}

impl<T: Copy> WriteMap<T> {
    /// Returns an empty map for the keys and values of a history. It has no more slots than that has steps or values.
    pub(super) fn new(history: &TransactionHistory) -> Self {
        let keys_per_value = history.steps.len() / 2 / history.values.len().max(1);
        let slots_per_value = keys_per_value.min(history.keys.len()).next_power_of_two();
        let slots = vec![None; history.values.len() * slots_per_value];
        Self { slots_per_value, slots, further: HashMap::default() }
    }

    #[inline]
    fn slot(&self, key: u32, value: u32) -> usize {
        value as usize * self.slots_per_value + (key as usize & (self.slots_per_value - 1))
    }

    #[inline]
    pub(super) fn get(&self, key: u32, value: u32) -> Option<&T> {
        let (owner, entry) = self.slots[self.slot(key, value)].as_ref()?;
        if *owner == key { Some(entry) } else { self.further.get(&(key, value)) }
    }

    #[inline]
    pub(super) fn get_or_insert(&mut self, key: u32, value: u32, new: T) -> &mut T {
        let slot = self.slot(key, value);
        match self.slots[slot].get_or_insert((key, new)) {
            (owner, entry) if *owner == key => entry,
            _ => self.further.entry((key, value)).or_insert(new),
        }
    }
}
