//! Seed bookkeeping for a soak: the range, each process's shard, and the finished seeds.
//!
//! A shard takes every n-th seed, so unbounded ranges can be sharded too. Finished seeds are stored as intervals.
//! Because seeds start almost in order, there are few intervals.

use std::collections::BTreeMap;
use std::ops::Range;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

/// One shard of a soak, written as `index/count`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Shard {
    /// The zero-based index of this shard.
    pub index: u64,
    /// The total number of shards.
    #[serde(rename = "of")]
    pub count: u64,
}

impl Shard {
    /// The single shard of an unsharded soak.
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

/// A seed range, and the shard of it that one process runs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Seeds {
    /// The seed range across all shards.
    pub range: Range<u64>,
    /// This process's shard: the seeds for which `seed % count == index`.
    pub shard: Shard,
}

impl Seeds {
    /// Creates an unsharded range.
    pub fn all(range: Range<u64>) -> Self {
        Self { range, shard: Shard::WHOLE }
    }

    /// Returns the shard's first seed, which may be past the end of the range.
    fn first(&self) -> Option<u64> {
        let Shard { index, count } = self.shard;
        self.range.start.checked_add((index + count - self.range.start % count) % count)
    }

    /// Returns the seed at `position` within the shard, or `None` if it is out of range.
    pub fn nth(&self, position: u64) -> Option<u64> {
        let seed = position.checked_mul(self.shard.count)?.checked_add(self.first()?)?;
        self.range.contains(&seed).then_some(seed)
    }

    /// Returns a seed's position within the shard, or `None` if the shard does not contain it.
    pub fn position(&self, seed: u64) -> Option<u64> {
        let position = seed.checked_sub(self.first()?)? / self.shard.count;
        (self.nth(position) == Some(seed)).then_some(position)
    }

    /// Returns the number of seeds in the shard.
    pub fn count(&self) -> u64 {
        let first = self.first().unwrap_or(u64::MAX);
        self.range.end.saturating_sub(first).div_ceil(self.shard.count)
    }

    /// Returns true if the range is unbounded, in which case the soak runs until its time budget is used up.
    pub fn is_endless(&self) -> bool {
        self.range.end == u64::MAX
    }
}

/// The set of finished seeds, identified by their position in the shard.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FinishedSeeds {
    /// Disjoint, non-adjacent intervals, mapping start (inclusive) to end (exclusive).
    intervals: BTreeMap<u64, u64>,
}

impl FinishedSeeds {
    /// Returns true if the seed at this position is finished.
    pub fn contains(&self, position: u64) -> bool {
        self.intervals.range(..=position).next_back().is_some_and(|(_, end)| position < *end)
    }

    /// Marks the seed at `position` as finished. Returns true if it was not already finished.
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
    fn shards_do_not_overlap_and_together_cover_the_range() {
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
    fn a_shard_is_written_as_index_and_count() {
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
