//! The visited set, which stores an 8-byte fingerprint per global state.
//!
//! The table uses open addressing, indexed by a fingerprint's high bits. Fingerprints are therefore nearly sorted, so
//! resizing takes one sequential pass over memory.

/// A set of fingerprints.
#[derive(Clone, Debug)]
pub(crate) struct Seen {
    /// The hash table slots. Zero marks an empty slot.
    places: Vec<u64>,
    len: usize,
}

impl Default for Seen {
    fn default() -> Self {
        Self { places: vec![0; 1 << 12], len: 0 }
    }
}

impl Seen {
    pub(crate) fn bytes(&self) -> usize {
        self.places.len() * 8
    }

    /// Returns the slot at which probing for a fingerprint starts.
    fn home(&self, fingerprint: u64) -> usize {
        let scaled = u128::from(fingerprint) * self.places.len() as u128;
        usize::try_from(scaled >> 64).expect("below the length of the table")
    }

    /// Prefetches the slots for several fingerprints, so that their cache misses overlap.
    pub(crate) fn prefetch(&self, fingerprints: impl Iterator<Item = u64>) {
        std::hint::black_box(
            fingerprints.fold(0, |all, fingerprint| all ^ self.places[self.home(fingerprint)]),
        );
    }

    /// Returns the slot that contains a fingerprint, or the empty slot where it belongs.
    fn find(&self, fingerprint: u64) -> usize {
        let mut index = self.home(fingerprint);
        while self.places[index] != 0 && self.places[index] != fingerprint {
            index = if index + 1 == self.places.len() { 0 } else { index + 1 };
        }
        index
    }

    pub(crate) fn contains(&self, fingerprint: u64) -> bool {
        self.places[self.find(fingerprint.max(1))] != 0
    }

    /// Adds a fingerprint. Returns false if it was already present.
    pub(crate) fn insert(&mut self, fingerprint: u64) -> bool {
        let fingerprint = fingerprint.max(1);
        let index = self.find(fingerprint);
        if self.places[index] != 0 {
            return false;
        }
        self.places[index] = fingerprint;
        self.len += 1;
        if self.len * 4 > self.places.len() * 3 {
            self.grow();
        }
        true
    }

    fn grow(&mut self) {
        let larger = vec![0; self.places.len() / 3 * 4];
        let old = std::mem::replace(&mut self.places, larger);
        for fingerprint in old.into_iter().filter(|fingerprint| *fingerprint != 0) {
            let index = self.find(fingerprint);
            self.places[index] = fingerprint;
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::interner::mix;

    #[test]
    fn a_table_holds_what_was_inserted_and_nothing_else() {
        let (mut seen, mut model) = (Seen::default(), BTreeSet::new());
        for step in 0..50_000_u64 {
            let fingerprint = mix(step % 30_000);
            assert_eq!(seen.insert(fingerprint), model.insert(fingerprint));
            assert_eq!(seen.contains(mix(step + 7)), model.contains(&mix(step + 7)));
        }
        assert!(seen.insert(0) && seen.contains(0) && !seen.insert(0));
        assert!(seen.insert(u64::MAX) && seen.contains(u64::MAX));
    }
}
