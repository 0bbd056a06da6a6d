//! Stores each different value once, and gives it a number and a fingerprint.
//!
//! The fingerprint depends only on the content, so it is the same whatever the order of discovery. Two values with one
//! fingerprint would be taken for one: with a million values this has a chance of 1 in 40 million.

use std::hash::{BuildHasher, Hash};

use foldhash::quality::FixedState;
use rustc_hash::FxHashMap;

/// Spreads the bits of a word over the whole word (the finalizer of SplitMix64).
pub(crate) fn mix(word: u64) -> u64 {
    squall_model::digest::mix(word.wrapping_add(0x9e37_79b9_7f4a_7c15))
}

/// Values with numbers from 0.
#[derive(Debug)]
pub(crate) struct Interner<T> {
    numbers: FxHashMap<u64, u32>,
    items: Vec<T>,
    prints: Vec<u64>,
}

impl<T: Hash + Eq> Interner<T> {
    pub(crate) fn new() -> Self {
        Self { numbers: FxHashMap::default(), items: Vec::new(), prints: Vec::new() }
    }

    /// Returns the number of a value. `place` separates values that are equal but stand in different places.
    pub(crate) fn insert(&mut self, place: u64, item: T) -> u32 {
        let print = mix(FixedState::with_seed(place).hash_one(&item));
        if let Some(number) = self.numbers.get(&print) {
            debug_assert!(self.items[*number as usize] == item, "two values share a fingerprint");
            return *number;
        }
        let number = u32::try_from(self.items.len()).expect("fewer than four thousand million values");
        self.numbers.insert(print, number);
        self.items.push(item);
        self.prints.push(print);
        number
    }

    pub(crate) fn len(&self) -> usize {
        self.items.len()
    }

    pub(crate) fn print(&self, number: u32) -> u64 {
        self.prints[number as usize]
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
