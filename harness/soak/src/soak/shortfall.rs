//! The work that a soak has left undone: missing shards and seeds, and whatever its time limit cut short.
//!
//! None of this work counts as valid. The caller decides whether it fails the soak.

use serde::Serialize;
use squall_report::pluralize;

use super::config::SoakConfig;
use super::seeds::Shard;

/// The maximum number of shards that are checked.
const SHARDS_MAX: u64 = 1 << 16;
/// The maximum number of shards or seeds that a sentence lists.
const LISTED_MAX: usize = 10;

/// The `incomplete` object of a soak's summary. Empty fields are omitted.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Shortfall {
    /// True if the time limit stopped seeds, or kept them from starting.
    #[serde(rename = "timed_out", skip_serializing_if = "std::ops::Not::not")]
    pub has_timed_out: bool,
    /// The number of seeds of a bounded range that have no result.
    #[serde(skip_serializing_if = "is_zero")]
    pub missing_seeds: u64,
    /// The indexes of the shards that are absent from a merge, or did not finish.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub missing_shards: Vec<u64>,
    /// The seeds that were stopped before they had a verdict.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub stopped_seeds: Vec<u64>,
    /// The failing seeds whose confirmation was stopped.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub unconfirmed_seeds: Vec<u64>,
    /// A sentence about each of those that had failed only under breakpoints, and is therefore unknown.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub undecided_failures: Vec<String>,
    /// The failing seeds whose counterfactual runs were stopped.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub untested_seeds: Vec<u64>,
    /// The failing seeds whose shrinking the time limit prevented or shortened.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub unshrunk_seeds: Vec<u64>,
}

pub(super) fn is_zero(count: &u64) -> bool {
    *count == 0
}

impl Shortfall {
    /// Returns what is missing from a merge that has results for `found` of its seeds. `shards` lists the shards of its
    /// sources, each with whether it has finished. Only they can show that an unbounded range is complete, or a
    /// guided search, whose shards round their number of runs up.
    pub(super) fn of_merge(config: &SoakConfig, found: u64, shards: &[(Shard, bool)]) -> Self {
        let seeds = &config.seeds;
        let missing_seeds = if seeds.is_endless() { 0 } else { seeds.count().saturating_sub(found) };
        if missing_seeds == 0 && !seeds.is_endless() && !config.guided {
            return Self::default();
        }
        let count = shards.iter().map(|(shard, _)| shard.count).max().unwrap_or(1).max(1);
        // Shard 0/2 contains the shards 0/4 and 2/4.
        let is_covered = |index: u64| {
            shards.iter().any(|(shard, is_finished)| {
                *is_finished
                    && count.checked_rem(shard.count) == Some(0)
                    && index % shard.count == shard.index
            })
        };
        let missing_shards = (0..count.min(SHARDS_MAX)).filter(|index| !is_covered(*index)).collect();
        Self { missing_seeds, missing_shards, ..Self::default() }
    }

    /// Returns true if no work is left undone.
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// Returns true if requested seeds have no result.
    pub fn lacks_seeds(&self) -> bool {
        self.has_timed_out || self.missing_seeds > 0 || !self.missing_shards.is_empty()
    }

    /// Describes each kind of undone work.
    pub fn sentences(&self) -> Vec<String> {
        let mut sentences = Vec::new();
        if self.has_timed_out {
            sentences.push("--timeout ended the soak early".into());
        }
        if self.missing_seeds > 0 {
            sentences.push(format!("no result for {} of the range", pluralize(self.missing_seeds, "seed")));
        }
        if !self.missing_shards.is_empty() {
            let shards = listed(&self.missing_shards, u64::to_string);
            sentences.push(format!("missing or unfinished shards: {shards}"));
        }
        for (seeds, lack) in [
            (&self.stopped_seeds, "seeds stopped before their verdict"),
            (&self.unconfirmed_seeds, "failing seeds whose confirmation was cut short"),
            (&self.untested_seeds, "failing seeds whose counterfactual runs were cut short"),
            (&self.unshrunk_seeds, "failing seeds whose shrinking --timeout or --budget cut short"),
        ] {
            if !seeds.is_empty() {
                sentences.push(format!("{lack}: {}", listed(seeds, |seed| format!("{seed:#x}"))));
            }
        }
        sentences.extend(self.undecided_failures.iter().cloned());
        sentences
    }
}

fn listed(numbers: &[u64], text: fn(&u64) -> String) -> String {
    let first = numbers.iter().take(LISTED_MAX).map(text).collect::<Vec<_>>().join(", ");
    match numbers.len().saturating_sub(LISTED_MAX) {
        0 => first,
        more => format!("{first} and {more} more"),
    }
}
