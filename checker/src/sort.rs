//! A stable sort that is compiled once for all types.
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
