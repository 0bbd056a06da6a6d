//! Value interning: stores each distinct value once, and assigns it an id and a fingerprint.
//!
//! The fingerprint depends only on the content, not on the order of discovery. Two values with the same fingerprint are
//! treated as equal. With a million values, the probability of a collision is 1 in 40 million.

use std::hash::{BuildHasher, Hash};

use foldhash::quality::FixedState;
use rustc_hash::FxHashMap;

/// Mixes the bits of a 64-bit word with the SplitMix64 finalizer.
pub(crate) fn mix(word: u64) -> u64 {
    squall_model::digest::mix(word.wrapping_add(0x9e37_79b9_7f4a_7c15))
}

/// A set of distinct values with consecutive ids starting at 0.
#[derive(Debug)]
pub(crate) struct Interner<T> {
    numbers: FxHashMap<u64, u32>,
    items: Vec<T>,
    fingerprints: Vec<u64>,
}

impl<T: Hash + Eq> Interner<T> {
    pub(crate) fn new() -> Self {
        Self { numbers: FxHashMap::default(), items: Vec::new(), fingerprints: Vec::new() }
    }

    /// Interns a value and returns its id. `place` is a namespace: equal values in different namespaces get different
    /// ids.
    pub(crate) fn insert(&mut self, place: u64, item: T) -> u32 {
        let fingerprint = mix(FixedState::with_seed(place).hash_one(&item));
        if let Some(number) = self.numbers.get(&fingerprint) {
            debug_assert!(self.items[*number as usize] == item, "two values share a fingerprint");
            return *number;
        }
        let number = u32::try_from(self.items.len()).expect("fewer than four thousand million values");
        self.numbers.insert(fingerprint, number);
        self.items.push(item);
        self.fingerprints.push(fingerprint);
        number
    }

    pub(crate) fn len(&self) -> usize {
        self.items.len()
    }

    pub(crate) fn fingerprint(&self, number: u32) -> u64 {
        self.fingerprints[number as usize]
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &T> {
        self.items.iter()
    }
}

impl<T> std::ops::Index<u32> for Interner<T> {
    type Output = T;

    fn index(&self, number: u32) -> &T {
        &self.items[number as usize]
    }
}
