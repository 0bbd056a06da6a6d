//! The configuration of a soak, stored beside its results as `soak.json`.
//!
//! A soak is resumed only if this file's contents match, and only results with the same configuration can be merged.
//! The thread count and time budget are excluded, because they do not affect results.

use serde::{Deserialize, Serialize};
use squall_pipeline::experiment::ExperimentConfig;
use squall_pipeline::store::have_other_files;

use super::seeds::Seeds;

/// All settings that determine a soak's results.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SoakConfig {
    /// The schema version of `soak.json`.
    pub schema: u32,
    /// The Squall build id. A different build may produce different results.
    pub build: String,
    /// The configuration of the experiment, as given on the command line.
    #[serde(rename = "wanted")]
    pub requested: ExperimentConfig,
    /// True if every seed is run twice and the digests are compared.
    pub check_determinism: bool,
    /// The maximum tolerated percentage of vacuous seeds.
    pub vacuous_percent_max: f64,
    /// The seed range, and this process's shard of it.
    pub seeds: Seeds,
    /// True for a coverage-guided search. The seed range then only determines the number of runs.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub guided: bool,
}

impl SoakConfig {
    /// Formats the configuration as the text of `soak.json`.
    pub fn text(&self) -> String {
        serde_json::to_string_pretty(self).expect("a config is plain data") + "\n"
    }

    /// Returns the name of the first setting that differs between two soaks, or `None` if they can be merged.
    pub fn difference(&self, other: &Self) -> Option<&'static str> {
        let differences = [
            (self.schema != other.schema, "format"),
            (
                have_other_files(&self.build, &other.build),
                "build of the tested system (its programs, clients, templates or variables)",
            ),
            (self.build != other.build, "build"),
            (self.guided != other.guided, "--guided"),
            (self.requested != other.requested, "mode, workload, faults or sizes"),
            (self.check_determinism != other.check_determinism, "--check-determinism"),
            (self.vacuous_percent_max.total_cmp(&other.vacuous_percent_max).is_ne(), "--vacuous-max"),
        ];
        differences.into_iter().find_map(|(differs, name)| differs.then_some(name))
    }
}
