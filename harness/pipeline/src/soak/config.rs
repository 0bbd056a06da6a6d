//! The configuration of a soak, stored beside its results as `soak.json`.
//!
//! A soak is resumed if the text of this file is the same, and only results with the same configuration can be merged.
//! The number of threads and the time budget are not part of it, because no result depends on them.

use serde::{Deserialize, Serialize};

use crate::experiment::ExperimentConfig;

use super::seeds::Seeds;

/// Everything that decides the results of a soak.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SoakConfig {
    /// The version of the format of `soak.json`.
    pub schema: u32,
    /// The identity of the Squall build. Another build may give other results.
    pub build: String,
    /// The configuration of the experiment, as given on the command line.
    #[serde(rename = "wanted")]
    pub requested: ExperimentConfig,
    /// True if every seed is run twice and the digests are compared.
    pub check_determinism: bool,
    /// The tolerated share of vacuous seeds, in percent.
    pub vacuous_percent_max: f64,
    /// The seeds to run, and the share of this process.
    pub seeds: Seeds,
    /// True if the search is guided by coverage. The seeds then only count the runs.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub guided: bool,
}

impl SoakConfig {
    /// Formats the configuration as the text of `soak.json`.
    pub fn text(&self) -> String {
        serde_json::to_string_pretty(self).expect("a config is plain data") + "\n"
    }

    /// Names the first setting in which two soaks differ; `None` if their results can be merged.
    pub fn difference(&self, other: &Self) -> Option<&'static str> {
        let differences = [
            (self.schema != other.schema, "format"),
            (self.build != other.build, "build"),
            (self.guided != other.guided, "--guided"),
            (self.requested != other.requested, "mode, workload, faults or sizes"),
            (self.check_determinism != other.check_determinism, "--check-determinism"),
            (self.vacuous_percent_max.total_cmp(&other.vacuous_percent_max).is_ne(), "--vacuous-max"),
        ];
        differences.into_iter().find_map(|(differs, name)| differs.then_some(name))
    }
}
