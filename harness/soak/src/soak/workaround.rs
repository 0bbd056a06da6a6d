//! The changes to a soak that may get past a group of failures.

use serde::{Deserialize, Serialize};
use squall_engine::nemesis::{FaultName, FaultSelection};
use squall_pipeline::experiment::ExperimentConfig;

/// A change to a soak. Faults have the names that a user writes in an exclusion.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Workaround {
    /// These patterns are passed to `--assume-synced`.
    AssumeSynced(Vec<String>),
    /// The cluster file gets `boot_faults = false`.
    SpareFirstBoot,
    /// The role's `exclude_faults` lists the fault.
    ExcludeFromRole { role: String, fault: String },
    /// `--nemesis` excludes the fault.
    Exclude(String),
}

/// A workaround with which some seeds, including failing ones of its group, have not failed in that way.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct TriedWorkaround {
    pub(super) workaround: Workaround,
    /// The number of those seeds.
    pub(super) seeds: u64,
}

impl TriedWorkaround {
    /// The name of the file in a failure's directory. It holds `null` if no workaround has helped.
    pub(super) const FILE: &str = "workaround.json";
}

/// Returns the flags of a soak that also excludes `fault`, or `None` if that is no fault's name.
pub(super) fn excluding(requested: &ExperimentConfig, fault: &str) -> Option<ExperimentConfig> {
    let nemesis = selection_without(requested, fault.parse().ok()?)?.to_string();
    Some(ExperimentConfig { nemesis: Some(nemesis), ..requested.clone() })
}

pub(super) fn selection_without(requested: &ExperimentConfig, name: FaultName) -> Option<FaultSelection> {
    Some(requested.nemesis.as_deref().unwrap_or("all").parse::<FaultSelection>().ok()?.without(name))
}
