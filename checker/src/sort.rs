//! Stable sorts that are compiled once for all types.
//!
//! The standard library's sorts are monomorphized for each item type and closure, and would make up a sixth of this
//! crate's code. Use them only where profiling shows that sorting matters.

use std::cmp::Ordering;

/// Stable slice sorts that share one compiled implementation.
pub trait SharedSort<T> {
    /// Sorts the items by a key. Items with equal keys keep their order.
    fn sort_shared_by_key<K: Ord>(&mut self, key: impl Fn(&T) -> K);

    /// Sorts the items in ascending order.
    fn sort_shared(&mut self)
    where
        T: Ord;
}

impl<T> SharedSort<T> for [T] {
    fn sort_shared_by_key<K: Ord>(&mut self, key: impl Fn(&T) -> K) {
        let order = sorted_indices(self.len(), &|one, other| key(&self[one]).cmp(&key(&self[other])));
        permute(order, &mut |one, other| self.swap(one, other));
    }

    fn sort_shared(&mut self)
    where
        T: Ord,
    {
        let order = sorted_indices(self.len(), &|one, other| self[one].cmp(&self[other]));
        permute(order, &mut |one, other| self.swap(one, other));
    }
}

/// Returns the items in ascending order.
pub(crate) fn sorted<T: Ord>(items: impl IntoIterator<Item = T>) -> Vec<T> {
    let mut items: Vec<T> = items.into_iter().collect();
    items.sort_shared();
    items
}

/// Returns the distinct items in ascending order.
pub(crate) fn sorted_unique<T: Ord>(items: impl IntoIterator<Item = T>) -> Vec<T> {
    let mut items = sorted(items);
    items.dedup();
    items
}

/// Returns the indices of `keys` in ascending order of their keys. Equal keys keep their order.
///
/// This is a bucket sort, which takes linear time if the keys are spread evenly, as timestamps are.
pub(crate) fn order_by_key(keys: impl Iterator<Item = u64>) -> Vec<u32> {
    bucket_sort(&keys.collect::<Vec<_>>())
}

#[inline(never)]
fn bucket_sort(keys: &[u64]) -> Vec<u32> {
    /// The maximum number of buckets per key. The stamps of a history's insertions then often get a bucket each.
    const BUCKETS_PER_KEY: u64 = 4;
    /// Keys from this one on stand for "never" or "arbitrarily late", and share one bucket.
    const LATE: u64 = u64::MAX - 1;
    let count = u32::try_from(keys.len()).expect("the caller bounds the number of keys");
    let mut order: Vec<u32> = (0..count).collect();
    if keys.is_sorted() {
        return order;
    }
    let least = keys.iter().copied().min().unwrap_or(0);
    let range = keys.iter().filter(|key| **key < LATE).max().map_or(0, |greatest| greatest - least);
    let shift = u64::BITS - (range / (BUCKETS_PER_KEY * u64::from(count))).leading_zeros();
    let late = (range >> shift) + 1;
    let bucket = |key: u64| {
        let bucket = if key < LATE { (key - least) >> shift } else { late };
        usize::try_from(bucket).expect("there are few buckets per key")
    };
    let mut ends = vec![0u32; bucket(LATE) + 1];
    keys.iter().for_each(|key| ends[bucket(*key)] += 1);
    let mut total = 0;
    for end in &mut ends {
        total += std::mem::replace(end, total);
    }
    for (index, key) in (0..).zip(keys) {
        let end = &mut ends[bucket(*key)];
        order[*end as usize] = index;
        *end += 1;
    }
    // Without a shift, only the last bucket holds different keys.
    let first = if shift == 0 { ends.len() - 1 } else { 0 };
    let mut start = first.checked_sub(1).map_or(0, |before| ends[before] as usize);
    for end in ends[first..].iter().map(|end| *end as usize) {
        if end > start + 1 {
            order[start..end].sort_by_key(|index| keys[*index as usize]);
        }
        start = end;
    }
    order
}

/// Returns the indices `0..count`, sorted by `compare`.
#[inline(never)]
pub(crate) fn sorted_indices(count: usize, compare: &dyn Fn(usize, usize) -> Ordering) -> Vec<usize> {
    let mut indices: Vec<usize> = (0..count).collect();
    indices.sort_by(|one, other| compare(*one, *other));
    indices
}

/// Reorders items using `swap`, so that the item at index `order[i]` ends up at index `i`.
#[inline(never)]
pub(crate) fn permute(mut order: Vec<usize>, swap: &mut dyn FnMut(usize, usize)) {
    for start in 0..order.len() {
        // The first item travels around its cycle, and each swap puts one other item in its final position.
        let mut place = start;
        loop {
            let source = std::mem::replace(&mut order[place], place);
            if source == start {
                break;
            }
            swap(place, source);
            place = source;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_of_any_spread_are_ordered_as_by_the_standard_library() {
        let spreads = [0, 1, 2, 7, 1 << 40, u64::MAX - 2, u64::MAX - 1, u64::MAX];
        for digits in 0..8_usize.pow(4) {
            let keys = [0, 3, 6, 9].map(|at| spreads[digits >> at & 7]);
            let mut expected = [0, 1, 2, 3];
            expected.sort_by_key(|index| keys[*index as usize]);
            assert_eq!(order_by_key(keys.into_iter()), expected, "{keys:?}");
        }
    }

    #[test]
    fn all_short_lists_are_sorted_as_by_the_standard_library() {
        for length in 0..=6 {
            for digits in 0..5_u32.pow(length) {
                let mut items: Vec<_> = (0..length).map(|at| (digits / 5_u32.pow(at) % 5, at)).collect();
                let mut expected = items.clone();
                expected.sort_unstable();
                assert_eq!(sorted(items.clone()), expected);
                items.sort_shared_by_key(|(digit, _)| *digit);
                assert_eq!(items, expected, "equal keys keep their order");
            }
        }
    }
}
