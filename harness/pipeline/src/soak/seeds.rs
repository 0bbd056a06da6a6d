//! The seeds of a soak: a range, the share of one process, and the seeds that are already finished.
//!
//! A share is every n-th seed, so that endless ranges can be shared too. Finished seeds are stored as intervals; because
//! seeds start in order, there are hardly more intervals than threads.

use std::collections::BTreeMap;
use std::ops::Range;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

/// One of several shares of a soak, written `index/count`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Shard {
    /// The number of this share, from 0.
    pub index: u64,
    /// The number of shares into which the soak is divided.
    #[serde(rename = "of")]
    pub count: u64,
}

impl Shard {
    /// The only share of a soak that is not divided.
    pub const WHOLE: Self = Self { index: 0, count: 1 };
}

impl FromStr for Shard {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let expected = || "expected a shard such as 0/16, or a number of shards such as 16".to_owned();
        let (index, count) = text.split_once('/').ok_or_else(expected)?;
        let number = |text: &str| text.trim().parse::<u64>().map_err(|_| expected());
        let (index, count) = (number(index)?, number(count)?);
        if index < count {
            return Ok(Self { index, count });
        }
        Err(format!("shard {index} of {count} does not exist; shards are numbered from 0"))
    }
}

/// A range of seeds, and the share of it that one process runs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Seeds {
    /// The seeds of all shares together.
    pub range: Range<u64>,
    /// The share of this process: the seeds that leave the remainder `index` when divided by `count`.
    pub shard: Shard,
}

impl Seeds {
    /// Creates a range that is not divided into shares.
    pub fn all(range: Range<u64>) -> Self {
        Self { range, shard: Shard::WHOLE }
    }

    /// Returns the first seed of the share. It may lie beyond the range.
    fn first(&self) -> Option<u64> {
        let Shard { index, count } = self.shard;
        self.range.start.checked_add((index + count - self.range.start % count) % count)
    }

    /// Returns the seed at a position within the share, or `None` if the share has fewer seeds.
    pub fn nth(&self, position: u64) -> Option<u64> {
        let seed = position.checked_mul(self.shard.count)?.checked_add(self.first()?)?;
        self.range.contains(&seed).then_some(seed)
    }

    /// Returns the position of a seed within the share, or `None` if the seed is not part of it.
    pub fn position(&self, seed: u64) -> Option<u64> {
        let position = seed.checked_sub(self.first()?)? / self.shard.count;
        (self.nth(position) == Some(seed)).then_some(position)
    }

    /// Returns the number of seeds in the share.
    pub fn count(&self) -> u64 {
        let first = self.first().unwrap_or(u64::MAX);
        self.range.end.saturating_sub(first).div_ceil(self.shard.count)
    }

    /// Returns true if the range has no end. The soak then ends by its time budget.
    pub fn is_endless(&self) -> bool {
        self.range.end == u64::MAX
    }
}

/// The finished seeds of a share, by position.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FinishedSeeds {
    /// Intervals that do not touch each other: start (included) to end (excluded).
    intervals: BTreeMap<u64, u64>,
}

impl FinishedSeeds {
    /// Returns true if the seed at this position is finished.
    pub fn contains(&self, position: u64) -> bool {
        self.intervals.range(..=position).next_back().is_some_and(|(_, end)| position < *end)
    }

    /// Marks a position as finished. Returns true if it was not finished before.
    pub fn insert(&mut self, position: u64) -> bool {
        assert!(position < u64::MAX, "positions are below the number of seeds");
        if self.contains(position) {
            return false;
        }
        let before = self.intervals.range(..position).next_back().filter(|(_, end)| **end == position);
        let start = before.map_or(position, |(start, _)| *start);
        let end = self.intervals.remove(&(position + 1)).unwrap_or(position + 1);
        self.intervals.insert(start, end);
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn listed(seeds: &Seeds) -> Vec<u64> {
        (0..).map_while(|position| seeds.nth(position)).collect()
    }

    #[test]
    fn shares_do_not_overlap_and_together_cover_the_range() {
        for (range, count) in [(0..10, 3), (7..8, 2), (5..29, 7), (3..4, 16)] {
            let mut all = Vec::new();
            for index in 0..count {
                let seeds = Seeds { range: range.clone(), shard: Shard { index, count } };
                let mine = listed(&seeds);
                assert_eq!(mine.len() as u64, seeds.count());
                for (position, seed) in mine.iter().enumerate() {
                    assert_eq!(seeds.position(*seed), Some(position as u64));
                }
                all.extend(mine);
            }
            all.sort_unstable();
            assert_eq!(all, range.clone().collect::<Vec<_>>());
        }
        let seeds = Seeds { range: 0..10, shard: Shard { index: 1, count: 3 } };
        assert_eq!((seeds.position(5), seeds.position(13), seeds.position(0)), (None, None, None));
    }

    #[test]
    fn a_share_is_written_as_index_and_count() {
        assert_eq!("3/16".parse(), Ok(Shard { index: 3, count: 16 }));
        for wrong in ["16/16", "1", "a/b", "-1/2", "0/0"] {
            assert!(wrong.parse::<Shard>().is_err(), "{wrong}");
        }
    }

    #[test]
    fn finished_seeds_without_gaps_are_one_interval() {
        let mut finished = FinishedSeeds::default();
        for position in [3, 0, 1, 5, 2, 4] {
            assert!(!finished.contains(position) && finished.insert(position) && finished.contains(position));
        }
        assert!(!finished.insert(2) && !finished.contains(6));
        assert_eq!(finished.intervals, BTreeMap::from([(0, 6)]));
    }
}
