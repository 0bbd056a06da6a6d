//! The stable summary of a soak, its conversions, and the functions that format it.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::time::Duration;

use serde::Serialize;
use squall_checker::Verdict;
use squall_engine::trial::OperationCounts;
use squall_engine::trial::record::FaultCounts;

use super::assertion_notes::parse_unmet;
use crate::invocation::Invocation;
use crate::report::soak::{annotations_for, index_for, junit_for, step_summary_for};
use crate::soak::{
    ConfigurationLine, CoverageTable, CpuTime, FailureGroup, FailureLine, Percentiles, RecoveryLine,
    Shortfall, SoakConfig, SoakResult, SoakTally, StoredFailure, VerdictCounts,
};

/// The summary of a soak: `summary.json`, and the last line of `squall soak --json`.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct SoakSummary {
    /// The schema version of `summary.json`.
    pub schema: u32,
    /// The worst verdict, ignoring vacuous seeds up to the tolerated percentage.
    pub verdict: Verdict,
    /// The name of the cluster's mode, or `all` for several.
    pub mode: String,
    /// The name of the workload, or `all` for several.
    pub workload: String,
    /// The selection of faults, as requested.
    pub nemesis: String,
    /// The names of the enabled planted bugs.
    pub bugs: Vec<String>,
    /// The id of the Squall build that ran the soak.
    pub build: String,
    /// The smallest seed that was run.
    pub seed_first: u64,
    /// The number of seeds that were run.
    pub seeds: u64,
    /// The number of seeds with each verdict.
    pub verdicts: VerdictCounts,
    /// The percentage of vacuous seeds.
    pub vacuous_percent: f64,
    /// The number of seeds with a fault outside the mode's fault model.
    pub outside_model: u64,
    /// The smallest seeds that were found to be nondeterministic.
    pub not_deterministic: Vec<u64>,
    /// The number of operations by outcome, over all seeds.
    pub operations: OperationCounts,
    /// The number of faults by family, over all seeds.
    pub faults: BTreeMap<String, FaultCounts>,
    /// The simulated time of all runs, in milliseconds.
    pub simulated_ms: u64,
    /// The wall time of the soak, in milliseconds.
    pub elapsed_ms: u64,
    /// The CPU time of the first run of each seed, in milliseconds.
    pub cpu_ms: u64,
    /// The simulated time of all runs divided by their CPU time.
    pub simulated_seconds_per_cpu_second: f64,
    /// The number of successful operations per minute of CPU time.
    pub operations_per_cpu_minute: f64,
    /// The number of seeds that ran per minute of CPU time.
    pub seeds_per_cpu_minute: f64,
    /// The median number of successful operations per seed.
    pub completed_operations_per_seed_median: u64,
    /// The time from the end of all faults to the first successful operation, in milliseconds.
    pub recovery_first_ms: Percentiles,
    /// The time from the end of all faults until every required operation has succeeded, in milliseconds.
    pub recovery_all_ms: Percentiles,
    /// Recovery times after each group of faults, by fault family.
    pub recovery: BTreeMap<String, RecoveryLine>,
    /// The 95 % upper confidence bound on the probability that a seed fails. See
    /// [`VerdictCounts::failure_probability_max`].
    pub failure_probability_max: Option<f64>,
    /// The lowest-numbered failing seeds, with their violations.
    pub failures: Vec<FailureLine>,
    /// The soak's results directory.
    pub results: String,
    /// The results by mode and workload.
    pub configurations: Vec<ConfigurationLine>,
    /// The failures grouped by cause: the best-explained first, then the most frequent.
    pub groups: Vec<FailureGroup>,
    /// Event coverage by fault family, with one table per mode.
    pub coverage: Vec<CoverageTable>,
    /// The notes common to all seeds, such as a program assertion that never held.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub common_remarks: Vec<String>,
}

impl SoakSummary {
    /// Marks the soak as invalid if any assertion was not met by any seed.
    pub fn require_assertions(&mut self) {
        let mut result = self.result();
        result.require_assertions();
        *self = result.into();
    }

    /// Returns true if [`require_assertions`](Self::require_assertions) has failed the soak.
    pub fn fails_for_assertions(&self) -> bool {
        self.common_remarks.iter().any(|note| note.starts_with(SoakResult::ASSERTIONS_REQUIRED))
    }

    pub(crate) fn result(&self) -> SoakResult {
        let summary = self.clone();
        SoakResult {
            schema: summary.schema,
            verdict: summary.verdict,
            mode: summary.mode,
            workload: summary.workload,
            nemesis: summary.nemesis,
            bugs: summary.bugs,
            build: summary.build,
            seed_first: summary.seed_first,
            seeds: summary.seeds,
            verdicts: summary.verdicts,
            vacuous_percent: summary.vacuous_percent,
            outside_model: summary.outside_model,
            not_deterministic: summary.not_deterministic,
            operations: summary.operations,
            faults: summary.faults,
            simulated_ms: summary.simulated_ms,
            elapsed_ms: summary.elapsed_ms,
            cpu_ms: summary.cpu_ms,
            simulated_seconds_per_cpu_second: summary.simulated_seconds_per_cpu_second,
            operations_per_cpu_minute: summary.operations_per_cpu_minute,
            seeds_per_cpu_minute: summary.seeds_per_cpu_minute,
            completed_operations_per_seed_median: summary.completed_operations_per_seed_median,
            recovery_first_ms: summary.recovery_first_ms,
            recovery_all_ms: summary.recovery_all_ms,
            recovery: summary.recovery,
            failure_probability_max: summary.failure_probability_max,
            failures: summary.failures,
            results: summary.results,
            configurations: summary.configurations,
            groups: summary.groups,
            coverage: summary.coverage,
            common_notes: summary.common_remarks,
            cpu_time: CpuTime::default().covering(self.cpu_ms),
            activity_notes: Vec::new(),
            unmatched_known: Vec::new(),
            summarized_at: None,
            checks: Vec::new(),
            tests: None,
            gaps: Vec::new(),
            suspicions: Vec::new(),
            offered_rule: None,
            can_resume: false,
            changed_files: BTreeSet::new(),
            code_coverage: None,
            shortfall: Shortfall::default(),
            skipped_seeds: 0,
            fails_as_incomplete: false,
            unmet_assertions: self.common_remarks.iter().filter_map(|note| parse_unmet(note)).collect(),
            fails_for_assertions: self.fails_for_assertions(),
            next_steps: BTreeMap::new(),
            observed_names: BTreeMap::new(),
            further_examples: BTreeMap::new(),
            used_known_lines: BTreeSet::new(),
        }
    }
}

impl From<SoakResult> for SoakSummary {
    fn from(result: SoakResult) -> Self {
        Self {
            schema: result.schema,
            verdict: result.verdict,
            mode: result.mode,
            workload: result.workload,
            nemesis: result.nemesis,
            bugs: result.bugs,
            build: result.build,
            seed_first: result.seed_first,
            seeds: result.seeds,
            verdicts: result.verdicts,
            vacuous_percent: result.vacuous_percent,
            outside_model: result.outside_model,
            not_deterministic: result.not_deterministic,
            operations: result.operations,
            faults: result.faults,
            simulated_ms: result.simulated_ms,
            elapsed_ms: result.elapsed_ms,
            cpu_ms: result.cpu_ms,
            simulated_seconds_per_cpu_second: result.simulated_seconds_per_cpu_second,
            operations_per_cpu_minute: result.operations_per_cpu_minute,
            seeds_per_cpu_minute: result.seeds_per_cpu_minute,
            completed_operations_per_seed_median: result.completed_operations_per_seed_median,
            recovery_first_ms: result.recovery_first_ms,
            recovery_all_ms: result.recovery_all_ms,
            recovery: result.recovery,
            failure_probability_max: result.failure_probability_max,
            failures: result.failures,
            results: result.results,
            configurations: result.configurations,
            groups: result.groups,
            coverage: result.coverage,
            common_remarks: result.common_notes,
        }
    }
}

impl SoakTally {
    /// Returns the summary of all seeds so far. `elapsed` is the wall time of the soak, `stored` holds the failures that are
    /// stored in full, and `results` is the directory of the soak.
    pub fn summary(
        &self,
        config: &SoakConfig,
        elapsed: Duration,
        stored: &[StoredFailure],
        results: &Path,
    ) -> SoakSummary {
        self.result(config, elapsed, stored, results).into()
    }
}

/// Returns one workflow command per cause of failure. GitHub shows them as annotations.
pub fn annotations(summary: &SoakSummary) -> String {
    annotations_for(&Invocation::default(), &summary.result())
}

/// Formats the soak summary as Markdown for the GitHub workflow run page.
pub fn step_summary(summary: &SoakSummary) -> String {
    step_summary_for(&Invocation::default(), &summary.result())
}

/// Returns the text of `junit.xml`, which test reporters read.
pub fn junit(summary: &SoakSummary) -> String {
    junit_for(&Invocation::default(), &summary.result())
}

/// Returns the HTML page of a soak, `index.html`.
pub fn index(summary: &SoakSummary) -> String {
    index_for(&Invocation::default(), &summary.result())
}
