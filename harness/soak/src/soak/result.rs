//! The result of a soak, from which its summary, its pages and its exit code are derived.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use squall_checker::Verdict;
use squall_engine::facts::{Check, Remedy, TestTotals, name_tests};
use squall_engine::trial::OperationCounts;
use squall_pipeline::account::UnmetEntry;
use squall_pipeline::record::FaultCounts;

use super::assertions::UnmetAssertion;
use super::check_totals::CheckTotal;
use super::coverage::CoverageTable;
use super::distribution::Percentiles;
use super::failure_groups::{FailureExample, FailureGroup};
use super::gaps::{self, Gap};
use super::next_step::NextStep;
use super::observations::SuspicionGroup;
use super::recovery::RecoveryLine;
use super::shortfall::Shortfall;
use super::usage::CpuTime;
use super::verdict_counts::VerdictCounts;
use crate::code_coverage::CoverageSummary;

/// An entry for a failing seed in the soak summary.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FailureLine {
    /// The seed that failed.
    pub seed: u64,
    /// The name of the check that found the violation.
    pub check: String,
    /// The name of the anomaly, such as `stale-read`.
    pub kind: String,
    /// The description of the first violation, in one sentence.
    pub message: String,
    /// The run's results directory, or `None` if the run was not stored.
    pub results: Option<String>,
}

/// The results of all seeds that ran one combination of mode and workload.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct ConfigurationLine {
    /// The name of the cluster's mode.
    pub mode: String,
    /// The name of the workload.
    pub workload: String,
    /// The number of seeds with each verdict.
    pub verdicts: VerdictCounts,
    /// The number of operations by outcome, over all seeds.
    pub operations: OperationCounts,
    /// The median number of successful operations per seed.
    pub completed_operations_per_seed_median: u64,
    /// The simulated time of all runs, in milliseconds.
    pub simulated_ms: u64,
    /// The number of seeds that ran per minute of CPU time.
    pub seeds_per_cpu_minute: f64,
    /// The 95 % upper confidence bound on the probability that a seed fails. See
    /// [`VerdictCounts::failure_probability_max`].
    pub failure_probability_max: Option<f64>,
}

/// The summary of a soak: `summary.json`, and the last line of `squall soak --json`.
#[derive(Clone, Debug, Serialize)]
pub struct SoakResult {
    /// The schema version of `summary.json`.
    pub schema: u32,
    /// The worst verdict of the seeds and of the unmet entries. A few vacuous seeds are tolerated.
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
    /// The failures grouped by cause: the most harmful first, then the best-explained, then the most frequent.
    pub groups: Vec<FailureGroup>,
    /// Event coverage by fault family, with one table per mode.
    pub coverage: Vec<CoverageTable>,
    /// The notes common to all seeds, such as a program assertion that never held.
    #[serde(rename = "common_remarks", skip_serializing_if = "Vec::is_empty")]
    pub common_notes: Vec<String>,
    /// Those of the common notes that only count what the servers went through.
    #[serde(skip)]
    pub activity_notes: Vec<String>,
    /// In how many seeds each check has held, has failed, or was not performed.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub checks: Vec<CheckTotal>,
    /// What the seeds have judged of a project's existing tests.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tests: Option<TestTotals>,
    /// The features that no seed has tested.
    #[serde(skip)]
    pub(crate) gaps: Vec<Gap>,
    /// The observations that prove no violation, the most frequent first.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub suspicions: Vec<SuspicionGroup>,
    /// A table for the cluster file, with a log rule that all seeds have obeyed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub offered_rule: Option<String>,
    /// The CPU time of all work, including the runs that follow the first one of a seed.
    pub cpu_time: CpuTime,
    /// True if the time limit has left seeds that the same command goes on to run.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub can_resume: bool,
    /// The files of the programs that have changed while the soak ran.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub changed_files: BTreeSet<String>,
    /// The code of the servers that the seeds have run.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub code_coverage: Option<CoverageSummary>,
    /// The work that the soak has left undone.
    #[serde(rename = "incomplete", skip_serializing_if = "Shortfall::is_empty")]
    pub shortfall: Shortfall,
    /// What the soak has set out to test or to rule out, and has not.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub unmet: Vec<UnmetEntry>,
    /// An entry for each kind of the user's commands that has never succeeded.
    #[serde(skip)]
    pub(crate) failed_commands: Vec<UnmetEntry>,
    /// The assertions that no seed met.
    #[serde(skip)]
    pub(crate) unmet_assertions: BTreeSet<UnmetAssertion>,
    /// Advice on how to get past each failure group, by its title.
    #[serde(skip)]
    pub(crate) next_steps: BTreeMap<String, NextStep>,
    /// The names that each group's seeds had before and after their diagnosis, by the group's title.
    #[serde(skip)]
    pub(crate) observed_names: BTreeMap<String, BTreeSet<String>>,
    /// The stored failures of each group other than its example, by the group's title.
    #[serde(skip)]
    pub(crate) further_examples: BTreeMap<String, Vec<FailureExample>>,
    /// The numbers of the lines of `--known` that seeds have matched other than by the name of their group.
    #[serde(skip)]
    pub(crate) used_known_lines: BTreeSet<usize>,
    /// The lines of `--known` that no failure has matched, each as a sentence.
    #[serde(skip)]
    pub(crate) unmatched_known: Vec<String>,
    /// The time at which this result was computed, in UTC.
    #[serde(skip)]
    pub(crate) summarized_at: Option<String>,
    /// The additional fields of a guided soak.
    #[serde(flatten)]
    pub guided: Option<super::guided_tally::GuidedTotals>,
}

impl SoakResult {
    /// Appends flags that `soak.json` does not record, each with a leading space, to the suggested commands.
    pub fn keep_flags(&mut self, flags: &str) {
        self.next_steps.values_mut().for_each(|next| next.words += flags);
    }

    /// Returns the failure groups in the order to show them, with known causes last, and the advice for each.
    pub fn shown_groups(&self) -> impl Iterator<Item = (&FailureGroup, Option<&NextStep>)> {
        let mut groups: Vec<_> = self.groups.iter().collect();
        groups.sort_by_key(|group| group.is_known);
        groups.into_iter().map(|group| (group, self.next_steps.get(&group.title())))
    }

    /// Returns one sentence for each remedy, which says what no seed has tested.
    pub fn not_tested(&self) -> Vec<String> {
        let has_new_failure = self.has_new_failure();
        let mut by_reason: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
        for total in &self.checks {
            if let (Check::Test(name), Some(omission)) = (&total.check, total.never_performed())
                && !(has_new_failure && omission.remedy == Remedy::FixFailure)
            {
                by_reason.entry(&omission.reason).or_default().push(name);
            }
        }
        let of_tests = |(reason, names): (&str, Vec<&str>)| {
            format!("under faults: {} ({reason})", name_tests(names.into_iter()))
        };
        // An unmet entry has a line of its own.
        let is_unmet = |total: &CheckTotal| {
            self.unmet.iter().any(|entry| entry.name == format!("tests {}", total.check))
        };
        let listed: Vec<Gap> =
            self.checks.iter().filter(|total| is_unmet(total)).filter_map(CheckTotal::gap).collect();
        let gaps: Vec<Gap> = self.gaps.iter().filter(|gap| !listed.contains(gap)).cloned().collect();
        let others = gaps::sentences(&gaps, has_new_failure);
        by_reason.into_iter().map(of_tests).chain(others).collect()
    }

    /// Returns the end of the headline of a valid soak that has judged none of a project's tests under faults.
    pub fn caveat(&self) -> String {
        match self.tests.as_ref().and_then(TestTotals::caveat) {
            Some(caveat) if self.verdict == Verdict::Valid => format!("; {caveat}"),
            _ => String::new(),
        }
    }
}
