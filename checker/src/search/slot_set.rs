//! Sets of slots, as bit masks whose width is known at compile time.

use super::narrow;

/// A bit set of slots. Each in-flight operation in a search occupies one slot.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct SlotSet<const N: usize>([u64; N]);

impl<const N: usize> SlotSet<N> {
    pub(super) const EMPTY: Self = Self([0; N]);

    /// Returns the set of all slots with index `first` or higher.
    pub(super) fn starting_at(first: usize) -> Self {
        let mut set = Self::EMPTY;
        for (word, bits) in set.0.iter_mut().enumerate() {
            *bits = match first.saturating_sub(word * 64) {
                0 => u64::MAX,
                below @ 1..64 => u64::MAX << below,
                _ => 0,
            };
        }
        set
    }

    pub(super) fn contains(&self, slot: u32) -> bool {
        self.0[slot as usize / 64] >> (slot % 64) & 1 == 1
    }

    pub(super) fn insert(&mut self, slot: u32) {
        self.0[slot as usize / 64] |= 1 << (slot % 64);
    }

    pub(super) fn remove(&mut self, slot: u32) {
        self.0[slot as usize / 64] &= !(1 << (slot % 64));
    }

    /// Inserts `slot` if `member` is true, and removes it otherwise.
    pub(super) fn set(&mut self, slot: u32, member: bool) {
        if member {
            self.insert(slot);
        } else {
            self.remove(slot);
        }
    }

    pub(super) fn difference(mut self, other: &Self) -> Self {
        self.0.iter_mut().zip(other.0).for_each(|(word, other)| *word &= !other);
        self
    }

    pub(super) fn intersection(mut self, other: &Self) -> Self {
        self.0.iter_mut().zip(other.0).for_each(|(word, other)| *word &= other);
        self
    }

    pub(super) fn union(mut self, other: &Self) -> Self {
        self.0.iter_mut().zip(other.0).for_each(|(word, other)| *word |= other);
        self
    }

    pub(super) fn len(&self) -> u32 {
        self.0.iter().map(|word| word.count_ones()).sum()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.iter().all(|word| *word == 0)
    }

    pub(super) fn is_superset(&self, other: &Self) -> bool {
        self.0.iter().zip(other.0).all(|(word, other)| other & !word == 0)
    }

    pub(super) fn first(&self) -> Option<u32> {
        let word = self.0.iter().position(|word| *word != 0)?;
        Some(narrow(word * 64) + self.0[word].trailing_zeros())
    }

    /// Iterates over the slots in ascending order.
    pub(super) fn iter(self) -> impl Iterator<Item = u32> {
        let (mut left, mut word) = (self.0, 0);
        std::iter::from_fn(move || {
            while *left.get(word)? == 0 {
                word += 1;
            }
            let bit = left[word].trailing_zeros();
            left[word] &= left[word] - 1;
            Some(narrow(word * 64) + bit)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_set_spans_several_words() {
        let mut set = SlotSet::<3>::EMPTY;
        assert!(set.is_empty() && set.first().is_none());
        for slot in [0, 63, 64, 130, 191] {
            set.insert(slot);
        }
        assert_eq!(set.iter().collect::<Vec<_>>(), [0, 63, 64, 130, 191]);
        for first in [0, 1, 63, 64, 65, 128, 191, 192] {
            let expected: Vec<u32> = (0..192).filter(|slot| *slot >= first).collect();
            assert_eq!(SlotSet::<3>::starting_at(first as usize).iter().collect::<Vec<_>>(), expected);
        }
        let late = set.intersection(&SlotSet::starting_at(64));
        assert_eq!(late.iter().collect::<Vec<_>>(), [64, 130, 191]);
        assert!(set.is_superset(&late) && !late.is_superset(&set) && late.is_superset(&SlotSet::EMPTY));
        assert_eq!(set.difference(&late).union(&late), set);
        set.set(0, false);
        set.set(1, true);
        assert!(!set.contains(0) && set.contains(1) && set.first() == Some(1));
    }
}
