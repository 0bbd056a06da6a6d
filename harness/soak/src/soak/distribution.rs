//! Computes the median, 95th percentile and maximum of a list or a bounded-size histogram.
//!
//! The histogram rounds numbers down to ten significant bits (a log-linear histogram, as in G. Tene's HdrHistogram).
//! Percentiles below 1,024 are exact, and larger ones are underestimated by at most 0.2 %.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// The number of significant bits that the histogram keeps.
const BITS: u32 = 10;

/// The median, 95th percentile and maximum of a sample.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Percentiles {
    /// The median.
    pub p50: u64,
    /// The 95th percentile.
    pub p95: u64,
    /// The maximum.
    pub max: u64,
}

impl Percentiles {
    /// Computes the exact percentiles of a list; zeros if it is empty.
    pub fn from_numbers(numbers: &[u64]) -> Self {
        let mut sorted = numbers.to_vec();
        sorted.sort_unstable();
        let at = |percent| {
            sorted.get(usize::try_from(rank(sorted.len() as u64, percent)).expect("an index")).copied()
        };
        Self { p50: at(50).unwrap_or(0), p95: at(95).unwrap_or(0), max: at(100).unwrap_or(0) }
    }

    /// Converts percentiles in microseconds to whole milliseconds.
    pub fn us_to_ms(self) -> Self {
        Self { p50: self.p50 / 1_000, p95: self.p95 / 1_000, max: self.max / 1_000 }
    }
}

/// Returns a percentile's zero-based index among `count` sorted values, using the nearest-rank method.
fn rank(count: u64, percent: u64) -> u64 {
    (count * percent).div_ceil(100).max(1) - 1
}

/// A bounded-memory histogram with nearly exact percentiles.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Distribution {
    counts: BTreeMap<u64, u64>,
    count: u64,
    max: u64,
}

impl Distribution {
    /// Adds a number to the histogram.
    pub fn add(&mut self, number: u64) {
        let surplus = (u64::BITS - number.leading_zeros()).saturating_sub(BITS);
        *self.counts.entry(number >> surplus << surplus).or_insert(0) += 1;
        self.count += 1;
        self.max = self.max.max(number);
    }

    /// Computes the percentiles of all added numbers; zeros if there are none.
    pub fn percentiles(&self) -> Percentiles {
        let at = |percent| {
            let mut below = 0;
            let reached = |(number, count): (&u64, &u64)| {
                below += count;
                (below > rank(self.count, percent)).then_some(*number)
            };
            self.counts.iter().find_map(reached).unwrap_or(0)
        };
        Percentiles { p50: at(50), p95: at(95), max: self.max }
    }
}

/// Inserts an item into a list sorted by seed, and keeps only the first `max` items.
pub(super) fn insert_bounded<T>(items: &mut Vec<T>, item: T, max: usize, seed: impl Fn(&T) -> u64) {
    let at = items.partition_point(|known| seed(known) < seed(&item));
    items.insert(at, item);
    items.truncate(max);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn percentiles_are_nearest_ranks() {
        assert_eq!(Percentiles::from_numbers(&[]), Percentiles { p50: 0, p95: 0, max: 0 });
        assert_eq!(Percentiles::from_numbers(&[7]), Percentiles { p50: 7, p95: 7, max: 7 });
        let hundred: Vec<u64> = (1..=100).rev().collect();
        assert_eq!(Percentiles::from_numbers(&hundred), Percentiles { p50: 50, p95: 95, max: 100 });
        assert_eq!(Percentiles::from_numbers(&[3, 1, 2]), Percentiles { p50: 2, p95: 3, max: 3 });
    }

    #[test]
    fn a_histogram_gives_nearly_the_same_percentiles_in_bounded_memory() {
        let mut small = Distribution::default();
        assert_eq!(small.percentiles(), Percentiles::default());
        let numbers: Vec<u64> = (0..1_000).map(|number| number * 7 % 1_000).collect();
        numbers.iter().for_each(|number| small.add(*number));
        assert_eq!(small.percentiles(), Percentiles::from_numbers(&numbers));

        let mut large = Distribution::default();
        let numbers: Vec<u64> = (0..200_000_u64).map(|number| number * number).collect();
        numbers.iter().for_each(|number| large.add(*number));
        let (exact, rounded) = (Percentiles::from_numbers(&numbers), large.percentiles());
        assert!(large.counts.len() < 20_000, "{}", large.counts.len());
        assert!(
            rounded.p50 <= exact.p50 && exact.p50 - rounded.p50 <= exact.p50 / 500,
            "{rounded:?}, {exact:?}"
        );
        assert!(
            rounded.p95 <= exact.p95 && exact.p95 - rounded.p95 <= exact.p95 / 500,
            "{rounded:?}, {exact:?}"
        );
        assert_eq!(rounded.max, exact.max);
    }
}
