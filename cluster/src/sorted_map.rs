//! A map for keys that mostly arrive in ascending order, such as the slots of a log.
//!
//! The map is a sorted deque. Appending the largest key and removing the smallest take constant time, and lookup is a
//! binary search. Inserting in the middle shifts the entries on the shorter side.

use alloc::collections::VecDeque;
use core::cmp::Ordering;
use core::ops::{Bound, RangeBounds};

/// How many trailing entries a lookup scans before it falls back to binary search.
const RECENT_ENTRIES: usize = 6;

/// A map from keys to values, stored as a sorted deque.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct SortedMap<K, V>(VecDeque<(K, V)>);

impl<K, V> Default for SortedMap<K, V> {
    fn default() -> Self {
        Self(VecDeque::new())
    }
}

impl<K: Ord + Copy, V> SortedMap<K, V> {
    /// Returns the index of a key, or the index at which to insert it. Most lookups are for recent keys, so the last
    /// few entries are scanned first, which avoids cache misses on the rest.
    fn place(&self, key: &K) -> Result<usize, usize> {
        let mut end = self.0.len();
        for _ in 0..RECENT_ENTRIES.min(end) {
            match self.0[end - 1].0.cmp(key) {
                Ordering::Less => return Err(end),
                Ordering::Equal => return Ok(end - 1),
                Ordering::Greater => end -= 1,
            }
        }
        self.0.binary_search_by(|(known, _)| known.cmp(key))
    }

    pub(crate) fn len(&self) -> usize {
        self.0.len()
    }

    pub(crate) fn contains_key(&self, key: &K) -> bool {
        self.place(key).is_ok()
    }

    pub(crate) fn get(&self, key: &K) -> Option<&V> {
        let place = self.place(key).ok()?;
        Some(&self.0[place].1)
    }

    pub(crate) fn get_mut(&mut self, key: &K) -> Option<&mut V> {
        let place = self.place(key).ok()?;
        Some(&mut self.0[place].1)
    }

    /// Sets the value of a key and returns the previous value.
    pub(crate) fn insert(&mut self, key: K, value: V) -> Option<V> {
        match self.place(&key) {
            Ok(place) => Some(core::mem::replace(&mut self.0[place].1, value)),
            Err(place) => {
                self.0.insert(place, (key, value));
                None
            }
        }
    }

    /// Returns the value for `key`, inserting the result of `value()` if the key is absent.
    pub(crate) fn or_insert_with(&mut self, key: K, value: impl FnOnce() -> V) -> &mut V {
        let place = self.place(&key).unwrap_or_else(|place| {
            self.0.insert(place, (key, value()));
            place
        });
        &mut self.0[place].1
    }

    pub(crate) fn remove(&mut self, key: &K) -> Option<V> {
        let place = self.place(key).ok()?;
        self.0.remove(place).map(|(_, value)| value)
    }

    pub(crate) fn pop_first(&mut self) -> Option<(K, V)> {
        self.0.pop_front()
    }

    /// Removes every key up to and including `last`.
    pub(crate) fn forget_up_to(&mut self, last: &K) {
        let kept = self.0.partition_point(|(key, _)| key <= last);
        self.0.drain(..kept);
    }

    pub(crate) fn retain(&mut self, mut holds: impl FnMut(&K, &V) -> bool) {
        self.0.retain(|(key, value)| holds(key, value));
    }

    pub(crate) fn clear(&mut self) {
        self.0.clear();
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn values_mut(&mut self) -> impl Iterator<Item = &mut V> {
        self.0.iter_mut().map(|(_, value)| value)
    }

    /// Iterates over keys and values in ascending order of keys.
    pub(crate) fn iter(&self) -> impl DoubleEndedIterator<Item = (&K, &V)> {
        self.0.iter().map(|(key, value)| (key, value))
    }

    /// Iterates over the keys in `range` and their values.
    pub(crate) fn range(&self, range: impl RangeBounds<K>) -> impl Iterator<Item = (&K, &V)> {
        let from_start: (Bound<&K>, Bound<&K>) = (range.start_bound(), Bound::Unbounded);
        let to_end: (Bound<&K>, Bound<&K>) = (Bound::Unbounded, range.end_bound());
        let start = self.0.partition_point(|(key, _)| !RangeBounds::<K>::contains(&from_start, key));
        let end = start.max(self.0.partition_point(|(key, _)| RangeBounds::<K>::contains(&to_end, key)));
        self.0.range(start..end).map(|(key, value)| (key, value))
    }
}

impl<K: Ord + Copy, V: Default> SortedMap<K, V> {
    /// Returns the value for `key`, inserting the default value if the key is absent.
    pub(crate) fn or_default(&mut self, key: K) -> &mut V {
        self.or_insert_with(key, V::default)
    }
}

#[cfg(test)]
mod tests {
    use alloc::collections::BTreeMap;
    use alloc::vec::Vec;

    use super::*;

    /// A random sequence of calls produces the same results as it does on a `BTreeMap`.
    #[test]
    fn a_sorted_map_behaves_like_a_btree_map() {
        let mut map = SortedMap::default();
        let mut model = BTreeMap::new();
        let mut state = 7_u64;
        let mut draw = |below: u64| {
            state = crate::digest::mix(state.wrapping_add(0x9e37_79b9_7f4a_7c15));
            state % below
        };
        for step in 0..20_000_u64 {
            // Keys fall in a sliding window, like log slots.
            let key = step / 40 + draw(30);
            match draw(9) {
                0 | 1 => assert_eq!(map.insert(key, step), model.insert(key, step)),
                2 => assert_eq!(map.remove(&key), model.remove(&key)),
                3 => assert_eq!(map.or_insert_with(key, || step), model.entry(key).or_insert(step)),
                4 => *map.or_default(key) = *model.entry(key).and_modify(|value| *value += 1).or_insert(1),
                5 => assert_eq!(map.pop_first(), model.pop_first()),
                6 if draw(20) == 0 => {
                    map.forget_up_to(&key);
                    model = model.split_off(&(key + 1));
                }
                7 if draw(20) == 0 => {
                    map.retain(|key, _| key % 3 != 0);
                    model.retain(|key, _| key % 3 != 0);
                }
                _ => {
                    let to = key + draw(9);
                    assert!(map.range(key..=to).eq(model.range(key..=to)));
                    assert!(map.range(key..).eq(model.range(key..)) && map.range(..to).eq(model.range(..to)));
                }
            }
            assert_eq!((map.get(&key), map.len()), (model.get(&key), model.len()));
            assert_eq!(map.get_mut(&key), model.get_mut(&key));
            assert_eq!(map.contains_key(&key), model.contains_key(&key));
        }
        assert!(map.iter().rev().eq(model.iter().rev()));
        map.clear();
        assert_eq!(map.iter().collect::<Vec<_>>(), []);
    }
}
