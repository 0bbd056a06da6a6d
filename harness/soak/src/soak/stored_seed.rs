//! The line format of `seeds.jsonl`, and its conversions.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use squall_engine::facts::CheckResults;
use squall_engine::trial::Recovery;
use squall_pipeline::record::{FaultCounts, RunLine};

use super::assertions::SeedAssertions;
use super::crash_point_reach::CrashPointReach;
use super::failure_details::FailureDetails;
use super::observations::SeedObservations;
use super::reached_events::ReachedEvents;
use super::seed_record::{GuidedFields, SeedRecord};
use crate::migrate::assertion_notes::take_assertions;
use crate::migrate::seeds::checks_of_activity;

/// The fields that every release has stored for a seed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct SeedLine {
    /// The summary of the run, as `squall run --json` prints it.
    #[serde(flatten)]
    run: RunLine,
    /// The CPU time of the run, in microseconds.
    cpu_us: u64,
    /// The number of faults in the run by family.
    families: BTreeMap<String, FaultCounts>,
    /// Two recovery times, in microseconds since all faults ended: until the first operation succeeded, and until all
    /// required operations had succeeded.
    recovery_us: Option<(u64, u64)>,
    /// The recovery after each group of overlapping faults, including those during the chaos phase.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    healings: Vec<Recovery>,
    /// The protocol events that occurred, grouped by the fault family that was active at the time.
    #[serde(default, skip_serializing_if = "ReachedEvents::is_empty")]
    reached: ReachedEvents,
    /// True if an injected fault was outside the mode's fault model.
    outside_model: bool,
    /// The reasons for an unknown or vacuous verdict, and the limits that were reached.
    remarks: Vec<String>,
    /// The cause identified by the failure explanation, or `None` if there is no explanation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    story_name: Option<String>,
    /// The difference between two runs of the plan; absent if they were equal or the plan ran once.
    differs: Option<String>,
}

impl From<SeedRecord> for SeedLine {
    fn from(record: SeedRecord) -> Self {
        Self {
            run: record.run,
            cpu_us: record.cpu_us,
            families: record.families,
            recovery_us: record.recovery_us,
            healings: record.healings,
            reached: record.reached,
            outside_model: record.outside_model,
            differs: record.differs,
            remarks: record.notes,
            story_name: record.cause_name,
        }
    }
}

/// A line of `seeds.jsonl`.
#[derive(Serialize, Deserialize)]
pub(crate) struct StoredSeed {
    #[serde(flatten)]
    line: SeedLine,
    /// Absent in lines stored by releases up to c160ee2.
    assertions: Option<SeedAssertions>,
    /// Absent in lines stored by releases up to afb5f028.
    checks: Option<CheckResults>,
    #[serde(skip_serializing_if = "Option::is_none")]
    observed_name: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    details: Option<FailureDetails>,
    #[serde(default, skip_serializing_if = "CrashPointReach::is_empty")]
    crash_points: CrashPointReach,
    #[serde(flatten)]
    observations: SeedObservations,
    #[serde(flatten)]
    guided: Option<GuidedFields>,
}

impl Serialize for SeedRecord {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        StoredSeed::from(self.clone()).serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for SeedRecord {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        StoredSeed::deserialize(deserializer).map(Self::from)
    }
}

impl From<SeedRecord> for StoredSeed {
    fn from(record: SeedRecord) -> Self {
        Self {
            assertions: Some(record.assertions.clone()),
            checks: Some(record.checks.clone()),
            observed_name: record.observed_name.clone(),
            details: record.details.clone(),
            crash_points: record.crash_points.clone(),
            observations: record.observations.clone(),
            guided: record.guided.clone(),
            line: record.into(),
        }
    }
}

impl From<StoredSeed> for SeedRecord {
    fn from(
        StoredSeed {
            mut line,
            assertions,
            checks,
            observed_name,
            details,
            crash_points,
            observations,
            guided,
        }: StoredSeed,
    ) -> Self {
        let assertions = take_assertions(&mut line.remarks, assertions);
        Self {
            checks: checks.unwrap_or_else(|| checks_of_activity(line.reached.servers)),
            guided,
            run: line.run,
            cpu_us: line.cpu_us,
            families: line.families,
            recovery_us: line.recovery_us,
            healings: line.healings,
            reached: line.reached,
            outside_model: line.outside_model,
            differs: line.differs,
            notes: line.remarks,
            cause_name: line.story_name,
            observed_name,
            details,
            crash_points,
            observations,
            assertions,
        }
    }
}
