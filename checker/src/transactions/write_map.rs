//! A direct-mapped table keyed by `(key, value)` that falls back to hashing only on collisions.
//!
//! Value IDs are assigned chronologically, so consecutive lookups touch nearby slots. If values are globally unique,
//! each has one slot. If each key numbers its values independently, each value has one slot per key.

use super::history::TransactionHistory;
use crate::hash::HashMap;

/// A map from interned `(key, value)` pairs to `T`.
#[derive(Debug)]
pub(super) struct WriteMap<T> {
    /// The number of slots reserved for each value. Always a power of two.
    slots_per_value: usize,
    /// The key that occupies each slot, and its entry.
    slots: Vec<Option<(u32, T)>>,
    /// The overflow map for entries whose slot is occupied by another key.
    further: HashMap<(u32, u32), T>,
}

impl<T: Copy> WriteMap<T> {
    /// Creates an empty map sized for `history`, with no more slots than the history has steps or values.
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
