//! A set of points that starts full and only shrinks, with fast queries for its neighbors of any point.

use std::ops::Range;

/// A tree of bit sets. A bit of the first level is a point, and any other says whether a word below it is nonzero.
pub(super) struct FreePoints(Vec<Vec<u64>>);

impl FreePoints {
    /// Creates the set `0..points`, which must not be empty.
    pub(super) fn new(points: u32) -> Self {
        let (mut levels, mut bits) = (Vec::new(), points as usize);
        while levels.is_empty() || bits > 1 {
            let mut words = vec![u64::MAX; bits.div_ceil(64)];
            let (last, unused) = (words.len() - 1, words.len() * 64 - bits);
            words[last] >>= unused;
            bits = words.len();
            levels.push(words);
        }
        Self(levels)
    }

    pub(super) fn remove(&mut self, points: Range<u32>) {
        let mut from = points.start;
        while let Some(point) = self.at_or_after(from).filter(|point| *point < points.end) {
            from = points.end.min((point | 63).saturating_add(1));
            let (mut mask, mut at) = (u64::MAX >> (64 - (from - point)) << (point % 64), point / 64);
            for words in &mut self.0 {
                words[at as usize] &= !mask;
                if words[at as usize] != 0 {
                    break;
                }
                (mask, at) = (1 << (at % 64), at / 64);
            }
        }
    }

    /// Returns the first point of the set that is not before `point`.
    pub(super) fn at_or_after(&self, mut point: u32) -> Option<u32> {
        for (level, words) in self.0.iter().enumerate() {
            let word = words.get(point as usize / 64)? >> (point % 64);
            if word != 0 {
                let descend = |at: u32, words: &Vec<u64>| at * 64 + words[at as usize].trailing_zeros();
                return Some(self.0[..level].iter().rfold(point + word.trailing_zeros(), descend));
            }
            point = point / 64 + 1;
        }
        None
    }

    /// Returns the last point of the set that is not after `point`, which must have been in the set.
    pub(super) fn at_or_before(&self, mut point: u32) -> Option<u32> {
        for (level, words) in self.0.iter().enumerate() {
            let word = words[point as usize / 64] << (63 - point % 64);
            if word != 0 {
                let descend = |at: u32, words: &Vec<u64>| at * 64 + words[at as usize].ilog2();
                return Some(self.0[..level].iter().rfold(point - word.leading_zeros(), descend));
            }
            point = (point / 64).checked_sub(1)?;
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::FreePoints;
    use crate::models::tests::Random;

    #[test]
    fn neighbors_are_those_of_an_ordered_set() {
        let random = &mut Random(1);
        for points in [1, 63, 64, 65, 4_096, 4_097, 20_000] {
            let (mut free, mut expected) = (FreePoints::new(points), BTreeSet::from_iter(0..points));
            let mut below = |bound: u32| u32::try_from(random.below(bound.into())).unwrap();
            for _ in 0..60 {
                let from = below(points);
                let until = points.min(from + below(points / 4 + 2));
                free.remove(from..until);
                expected.extract_if(from..until, |_| true).for_each(drop);
                for point in [from, below(points), points - 1] {
                    assert_eq!(free.at_or_after(point), expected.range(point..).next().copied());
                    assert_eq!(free.at_or_before(point), expected.range(..=point).next_back().copied());
                }
            }
        }
    }
}
