//! The time that a soak has used, which is stored as `usage.json` so that resuming and merging keep it.
//!
//! The file has one entry per original soak. A merge unites the entries, so a soak that is merged twice counts once.

use std::collections::BTreeMap;
use std::path::Path;

use serde::{Deserialize, Serialize};
use squall_files::results::StoreError;
use squall_pipeline::experiment::Phase;

use super::seeds::Shard;
use crate::store::{USAGE, read_json, write_json};

/// The CPU time of Squall and of the programs under test.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct CpuTime {
    pub total_ms: u64,
    /// The part of the total that the runs of each phase used.
    pub phases_ms: BTreeMap<Phase, u64>,
}

impl CpuTime {
    /// Adds `other`, saturating because stored files may have been edited.
    pub(super) fn add(&mut self, other: &Self) {
        self.total_ms = self.total_ms.saturating_add(other.total_ms);
        for (phase, time_ms) in &other.phases_ms {
            let sum = self.phases_ms.entry(*phase).or_default();
            *sum = sum.saturating_add(*time_ms);
        }
    }

    /// Raises the total to `seeds_ms`, the sum of the seeds' own records. Those are all that earlier releases stored, and
    /// they are more recent than `usage.json` after a SIGKILL.
    pub(crate) fn covering(mut self, seeds_ms: u64) -> Self {
        let lacking_ms = seeds_ms.saturating_sub(self.total_ms);
        if lacking_ms > 0 {
            self.add(&Self { total_ms: lacking_ms, phases_ms: [(Phase::Seeds, lacking_ms)].into() });
        }
        self
    }

    /// Formats the share of each phase that used any time, and of all other work, such as setup and reports.
    pub fn shares(&self) -> String {
        let in_runs = self.phases_ms.values().fold(0_u64, |sum, time_ms| sum.saturating_add(*time_ms));
        let all_ms = u128::from(self.total_ms.max(in_runs));
        let phases = self.phases_ms.iter().map(|(phase, time_ms)| (phase.name(), *time_ms));
        let parts = phases.chain([("other work", self.total_ms.saturating_sub(in_runs))]);
        let share =
            |(name, time_ms)| format!("{name} {} %", (100 * u128::from(time_ms) + all_ms / 2) / all_ms);
        let shares: Vec<_> = parts.filter(|(_, time_ms)| *time_ms > 0).map(share).collect();
        if shares.is_empty() { "none".into() } else { shares.join(", ") }
    }
}

/// The time that one original soak has used, over all the processes that worked on it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct ShardUsage {
    pub(super) shard: Shard,
    /// True if it has run all the seeds that its range and its budget asked for.
    pub(super) is_finished: bool,
    pub(super) elapsed_ms: u64,
    pub(super) cpu_time: CpuTime,
}

/// The contents of `usage.json`.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct SoakUsage {
    /// The original soaks, by their random ids.
    pub(super) soaks: BTreeMap<String, ShardUsage>,
}

impl SoakUsage {
    /// Reads a soak's file. Earlier releases wrote none.
    pub(super) fn read(soak: &Path) -> Result<Option<Self>, StoreError> {
        read_json(soak, USAGE)
    }

    pub(super) fn write(&self, soak: &Path) -> Result<(), StoreError> {
        write_json(soak, USAGE, self)
    }

    /// Adds the entries of `other`. Of two entries for one soak, the later one is kept.
    pub(super) fn unite(&mut self, other: Self) {
        for (id, usage) in other.soaks {
            if self.soaks.get(&id).is_none_or(|known| known.elapsed_ms < usage.elapsed_ms) {
                self.soaks.insert(id, usage);
            }
        }
    }
}
