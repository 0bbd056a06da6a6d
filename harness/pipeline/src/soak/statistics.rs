//! Aggregates the runs of a soak: verdicts, rates, recovery times, and the confidence bound of a soak without failures.
//!
//! Everything is computed from the seed records, in any order and in bounded memory.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use squall_checker::Verdict;
use squall_model::protocols::Mode;

use crate::clocks::saturated;
use crate::code_coverage::CoverageSummary;
use crate::experiment::{ExperimentConfig, parse_mode};
use squall_engine::trial::OperationCounts;
use squall_engine::trial::RunSettings;
use squall_engine::trial::record::{FaultCounts, SCHEMA};
use squall_engine::trial::run_summary::pluralize;

use super::activity::ActivityTally;
use super::assertions::{AssertionTally, UnmetAssertion};
use super::campaign::ALL;
use super::config::SoakConfig;
use super::coverage::CoverageTable;
use super::distribution::{Distribution, Percentiles};
use super::failure_groups::{FailureGroup, FailureTally, StoredFailure};
use super::next_step::NextStep;
use super::recovery::{RecoveryLine, RecoveryTally};
use super::seed_line::{SeedLine, SeedRecord};
use super::shortfall::Shortfall;
use super::usage::CpuTime;

/// The maximum number of nondeterministic seeds listed in a summary.
const SEEDS_NAMED_MAX: usize = 100;

/// The number of runs with each verdict.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct VerdictCounts {
    /// The number of runs without a violation.
    pub valid: u64,
    /// The number of runs with a violation.
    pub invalid: u64,
    /// The number of runs that the checker could not decide within its limits.
    pub unknown: u64,
    /// The number of runs with too little activity for a meaningful check.
    pub vacuous: u64,
}

impl VerdictCounts {
    /// Counts a run with this verdict.
    pub fn add(&mut self, verdict: Verdict) {
        match verdict {
            Verdict::Valid => self.valid += 1,
            Verdict::Invalid => self.invalid += 1,
            Verdict::Unknown => self.unknown += 1,
            Verdict::Vacuous => self.vacuous += 1,
        }
    }

    /// Returns the total number of runs.
    pub fn all(&self) -> u64 {
        self.valid + self.invalid + self.unknown + self.vacuous
    }

    /// Returns the percentage of vacuous runs, or 100 if there are no runs.
    pub fn vacuous_percent(&self) -> f64 {
        if self.all() == 0 { 100.0 } else { 100.0 * float(self.vacuous) / float(self.all()) }
    }

    /// Returns the worst verdict. Vacuous runs count only if their percentage exceeds `vacuous_percent_max`. If most
    /// runs are valid, that allowance is rounded up to a whole number of runs.
    pub fn verdict(&self, vacuous_percent_max: f64) -> Verdict {
        if self.invalid > 0 {
            Verdict::Invalid
        } else if self.unknown > 0 {
            Verdict::Unknown
        } else if crate::vacuous_seeds::are_too_many(self.vacuous, self.all(), vacuous_percent_max) {
            Verdict::Vacuous
        } else {
            Verdict::Valid
        }
    }

    /// Returns the upper bound of the probability that a run fails, with 95 % confidence, or `None` if any run failed or
    /// is unknown.
    ///
    /// This is the rule of three: n valid runs bound the probability by 3/n (Hanley and Lippman-Hand, "If nothing goes
    /// wrong, is everything all right?", 1983). Vacuous runs do not count.
    pub fn failure_probability_max(&self) -> Option<f64> {
        /// With fewer seeds, the bound is too loose to be useful.
        const SEEDS_MIN: u64 = 20;
        let is_clean = self.valid >= SEEDS_MIN && self.invalid + self.unknown == 0;
        is_clean.then(|| 3.0 / float(self.valid))
    }
}

impl std::fmt::Display for VerdictCounts {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Self { valid, invalid, unknown, vacuous } = self;
        write!(f, "{valid} valid, {invalid} invalid, {unknown} unknown, {vacuous} vacuous")
    }
}

/// Adds `number` to `sum`, saturating because stored seed records may have been edited.
fn add(sum: &mut u64, number: u64) {
    *sum = sum.saturating_add(number);
}

/// Totals for one combination of mode and workload, or for the whole soak.
#[derive(Clone, Debug, Default)]
struct SeedTotals {
    verdicts: VerdictCounts,
    operations: OperationCounts,
    simulated_ms: u64,
    cpu_us: u64,
    completed: Distribution,
}

impl SeedTotals {
    fn add(&mut self, line: &SeedLine) {
        let operations = line.run.operations;
        self.verdicts.add(line.run.verdict);
        add(&mut self.operations.ok, operations.ok);
        add(&mut self.operations.fail, operations.fail);
        add(&mut self.operations.info, operations.info);
        add(&mut self.simulated_ms, line.run.simulated_ms);
        add(&mut self.cpu_us, line.cpu_us);
        self.completed.add(operations.ok);
    }

    /// Converts a total into a rate per CPU second.
    fn per_second(&self, amount: u64) -> f64 {
        if self.cpu_us == 0 { 0.0 } else { float(amount) * 1e6 / float(self.cpu_us) }
    }
}

/// Accumulates a soak's totals from its seed records.
#[derive(Clone, Debug, Default)]
pub struct SoakTally {
    all: SeedTotals,
    /// Totals for the finished seeds, keyed by cluster mode and workload.
    configurations: BTreeMap<(String, String), SeedTotals>,
    families: BTreeMap<String, FaultCounts>,
    recovery_first_us: Distribution,
    recovery_all_us: Distribution,
    recovery: RecoveryTally,
    coverage: BTreeMap<Mode, CoverageTable>,
    failures: FailureTally,
    assertions: AssertionTally,
    activity: ActivityTally,
    not_deterministic: Vec<u64>,
    outside_model: u64,
    elapsed_ms: u64,
    seed_first: Option<u64>,
    /// The notes common to all seeds, or `None` before the first seed is added.
    common_notes: Option<BTreeSet<String>>,
}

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

/// A [`SoakSummary`], plus the fields that this released type cannot gain. It serializes as `summary.json`.
#[doc(hidden)]
#[derive(Clone, Debug, Serialize)]
pub struct SoakResult {
    #[serde(flatten)]
    pub summary: SoakSummary,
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
    /// True if the soak fails because seeds are missing.
    #[serde(skip)]
    pub fails_as_incomplete: bool,
    /// The assertions that no seed met.
    #[serde(skip)]
    pub(crate) unmet_assertions: BTreeSet<UnmetAssertion>,
    /// True if the soak fails because of unmet assertions.
    #[serde(skip)]
    pub fails_for_assertions: bool,
    /// Advice on how to get past each failure group, by its title.
    #[serde(skip)]
    pub(crate) next_steps: BTreeMap<String, NextStep>,
}

impl SoakResult {
    /// The prefix of the note that says why [`require_assertions`](Self::require_assertions) failed the soak.
    pub(crate) const ASSERTIONS_REQUIRED: &str = "--require-assertions fails this soak: ";

    /// Returns a result that has nothing but its summary.
    pub(crate) fn new(summary: SoakSummary) -> Self {
        Self {
            cpu_time: CpuTime::default().covering(summary.cpu_ms),
            summary,
            can_resume: false,
            changed_files: BTreeSet::new(),
            code_coverage: None,
            shortfall: Shortfall::default(),
            fails_as_incomplete: false,
            unmet_assertions: BTreeSet::new(),
            fails_for_assertions: false,
            next_steps: BTreeMap::new(),
        }
    }

    /// Returns the failure groups in the order to show them, with known causes last, and the advice for each.
    pub fn shown_groups(&self) -> impl Iterator<Item = (&FailureGroup, Option<&NextStep>)> {
        let mut groups: Vec<_> = self.summary.groups.iter().collect();
        groups.sort_by_key(|group| group.is_known);
        groups.into_iter().map(|group| (group, self.next_steps.get(&group.title())))
    }

    /// Makes the verdict at least unknown if requested seeds have no result.
    pub fn require_complete(&mut self) {
        if self.shortfall.lacks_seeds() {
            self.fails_as_incomplete = true;
            self.summary.verdict = self.summary.verdict.max(Verdict::Unknown);
            self.summary.failure_probability_max = None;
        }
    }

    /// Marks the soak as invalid if any assertion was not met by any seed.
    pub fn require_assertions(&mut self) {
        if self.unmet_assertions.is_empty() {
            return;
        }
        self.fails_for_assertions = true;
        self.summary.verdict = Verdict::Invalid;
        self.summary.failure_probability_max = None;
        let count = pluralize(self.unmet_assertions.len() as u64, "assertion");
        self.summary.common_remarks.push(format!("{}no seed met {count}", Self::ASSERTIONS_REQUIRED));
    }
}

impl SoakTally {
    /// Adds the result of a seed to the totals.
    #[doc(hidden)]
    pub fn add_record(&mut self, SeedRecord { line, assertions }: &SeedRecord) {
        let run = &line.run;
        self.all.add(line);
        self.configurations.entry((run.mode.clone(), run.workload.clone())).or_default().add(line);
        self.outside_model += u64::from(line.outside_model);
        add(&mut self.elapsed_ms, run.elapsed_ms);
        self.seed_first = Some(self.seed_first.map_or(run.seed, |first| first.min(run.seed)));
        for (family, counts) in &line.families {
            let sum = self.families.entry(family.clone()).or_default();
            add(&mut sum.injected, counts.injected);
            add(&mut sum.effective, counts.effective);
        }
        if let Some((first, all)) = line.recovery_us {
            self.recovery_first_us.add(first);
            self.recovery_all_us.add(all);
        }
        self.recovery.add(&line.healings);
        if let Ok(mode) = parse_mode(&run.mode) {
            self.coverage.entry(mode).or_insert_with(|| CoverageTable::new(mode)).add(line.reached);
        }
        if line.differs.is_some() {
            self.add_not_deterministic(run.seed);
        }
        self.failures.add(line);
        if let Some(activity) = line.reached.servers {
            self.activity.add(activity);
        }
        self.assertions.add(assertions);
        match &mut self.common_notes {
            Some(common) => common.retain(|note| line.remarks.contains(note)),
            first => *first = Some(line.remarks.iter().cloned().collect()),
        }
    }

    /// Reads from a stored failure's directory whether its cause is confirmed, and which faults it needs.
    #[doc(hidden)]
    pub fn read_evidence(&mut self, failure: &StoredFailure) {
        self.failures.read_evidence(failure);
    }

    /// Returns the unshrunk failures in rounds of at most one per group, the best examples first.
    #[doc(hidden)]
    pub fn shrinking_rounds<'a>(&self, stored: &'a [StoredFailure]) -> Vec<Vec<&'a StoredFailure>> {
        self.failures.shrinking_rounds(stored)
    }

    /// Records a seed whose plan produced two different runs.
    pub fn add_not_deterministic(&mut self, seed: u64) {
        insert_bounded(&mut self.not_deterministic, seed, SEEDS_NAMED_MAX, |seed| *seed);
    }

    /// Returns the number of seeds with each verdict.
    pub fn verdicts(&self) -> VerdictCounts {
        self.all.verdicts
    }

    /// Returns the simulated time of all runs, in milliseconds.
    pub fn simulated_ms(&self) -> u64 {
        self.all.simulated_ms
    }

    /// Returns the CPU time of the first run of each seed, in milliseconds.
    #[doc(hidden)]
    pub fn cpu_ms(&self) -> u64 {
        self.all.cpu_us / 1_000
    }

    /// Returns the summed wall time of all runs, which can exceed the soak's duration when runs are parallel.
    pub fn elapsed(&self) -> Duration {
        Duration::from_millis(self.elapsed_ms)
    }

    /// Returns the [summary](Self::summary) together with the assertions that no seed has met.
    #[doc(hidden)]
    pub fn result(
        &self,
        config: &SoakConfig,
        elapsed: Duration,
        stored: &[StoredFailure],
        results: &Path,
    ) -> SoakResult {
        let summary = self.summary(config, elapsed, stored, results);
        let next_step =
            |group: &FailureGroup| Some((group.title(), self.failures.next_step(config, group, stored)?));
        let next_steps = summary.groups.iter().filter_map(next_step).collect();
        SoakResult { next_steps, unmet_assertions: self.assertions.unmet(), ..SoakResult::new(summary) }
    }

    /// Returns the summary of all seeds so far. `elapsed` is the wall time of the soak, `stored` holds the failures that are
    /// stored in full, and `results` is the directory of the soak.
    pub fn summary(
        &self,
        config: &SoakConfig,
        elapsed: Duration,
        stored: &[StoredFailure],
        results: &Path,
    ) -> SoakSummary {
        let (all, requested) = (&self.all, &config.requested);
        let verdicts = all.verdicts;
        let one = |name: fn(&(String, String)) -> &String| {
            let mut names: Vec<&String> = self.configurations.keys().map(name).collect();
            names.sort();
            names.dedup();
            if let [name] = names[..] { name.clone() } else { ALL.to_owned() }
        };
        SoakSummary {
            schema: SCHEMA,
            verdict: verdicts.verdict(config.vacuous_percent_max),
            mode: one(|(mode, _)| mode),
            workload: one(|(_, workload)| workload),
            nemesis: requested_faults(requested),
            bugs: requested.bugs.clone(),
            build: config.build.clone(),
            seed_first: self.seed_first.unwrap_or(0),
            seeds: verdicts.all(),
            verdicts,
            vacuous_percent: tenths(verdicts.vacuous_percent()),
            outside_model: self.outside_model,
            not_deterministic: self.not_deterministic.clone(),
            operations: all.operations,
            faults: self.families.clone(),
            simulated_ms: all.simulated_ms,
            elapsed_ms: saturated(elapsed.as_millis()),
            cpu_ms: self.cpu_ms(),
            simulated_seconds_per_cpu_second: tenths(all.per_second(all.simulated_ms) / 1e3),
            operations_per_cpu_minute: tenths(60.0 * all.per_second(all.operations.ok)),
            seeds_per_cpu_minute: tenths(60.0 * all.per_second(verdicts.all())),
            completed_operations_per_seed_median: all.completed.percentiles().p50,
            recovery_first_ms: self.recovery_first_us.percentiles().us_to_ms(),
            recovery_all_ms: self.recovery_all_us.percentiles().us_to_ms(),
            recovery: self.recovery.lines(),
            failure_probability_max: verdicts.failure_probability_max(),
            failures: self.failures.first().to_vec(),
            results: results.display().to_string(),
            configurations: self.configurations.iter().map(configuration_line).collect(),
            groups: self.failures.groups(stored),
            coverage: self.coverage.values().cloned().collect(),
            common_remarks: self
                .common_notes
                .iter()
                .flatten()
                .cloned()
                .chain(self.assertions.unmet().iter().map(ToString::to_string))
                .chain(self.activity.snapshot_warning())
                .chain(self.activity.note().filter(|_| verdicts.unknown < verdicts.all()))
                .collect(),
        }
    }
}

fn configuration_line(((mode, workload), counts): (&(String, String), &SeedTotals)) -> ConfigurationLine {
    ConfigurationLine {
        mode: mode.clone(),
        workload: workload.clone(),
        verdicts: counts.verdicts,
        operations: counts.operations,
        completed_operations_per_seed_median: counts.completed.percentiles().p50,
        simulated_ms: counts.simulated_ms,
        seeds_per_cpu_minute: tenths(60.0 * counts.per_second(counts.verdicts.all())),
        failure_probability_max: counts.verdicts.failure_probability_max(),
    }
}

/// Returns the name of the requested scenario, or else the selection of random faults.
fn requested_faults(requested: &ExperimentConfig) -> String {
    let scenario = requested.scenario.as_ref().map(|name| format!("scenario {name}"));
    scenario.or_else(|| requested.nemesis.clone()).unwrap_or_else(|| RunSettings::default().nemesis)
}

/// Inserts an item into a list sorted by seed, and keeps only the first `max` items.
pub(super) fn insert_bounded<T>(items: &mut Vec<T>, item: T, max: usize, seed: impl Fn(&T) -> u64) {
    let at = items.partition_point(|known| seed(known) < seed(&item));
    items.insert(at, item);
    items.truncate(max);
}

#[expect(clippy::cast_precision_loss, reason = "rates for people")]
fn float(number: u64) -> f64 {
    number as f64
}

fn tenths(number: f64) -> f64 {
    (number * 10.0).round() / 10.0
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::experiment::tests::experiment;

    use squall_engine::trial::record::RunLine;

    #[test]
    fn a_tolerated_share_of_vacuous_seeds_leaves_a_soak_valid() {
        use Verdict::{Invalid, Unknown, Vacuous, Valid};
        let counts = |valid, invalid, unknown, vacuous| VerdictCounts { valid, invalid, unknown, vacuous };
        assert_eq!(counts(95, 0, 0, 5).verdict(5.0), Valid);
        assert_eq!(counts(94, 0, 0, 6).verdict(5.0), Vacuous);
        assert_eq!(counts(99, 0, 1, 0).verdict(5.0), Unknown);
        assert_eq!(counts(98, 1, 1, 0).verdict(5.0), Invalid);
        assert_eq!(counts(0, 0, 0, 0).verdict(5.0), Vacuous, "a soak without seeds is vacuous");
        assert_eq!(counts(300, 0, 0, 9).failure_probability_max(), Some(0.01));
        assert_eq!(counts(300, 0, 1, 0).failure_probability_max(), None);
        assert_eq!(counts(0, 0, 0, 9).failure_probability_max(), None);
    }

    #[test]
    fn only_notes_of_every_seed_are_common() {
        let experiment = experiment("--nodes 3 --clients 3 --duration 300ms");
        let outcome = experiment.execute(&experiment.spec(0));
        let mut tally = SoakTally::default();
        for notes in [["one", "both"], ["both", "other"]] {
            let mut outcome = outcome.clone();
            outcome.findings.0.clear();
            outcome.findings.add_notes(notes.map(String::from));
            let run = RunLine::from_result(experiment.settings(), 0, &outcome, 1, String::new());
            tally.add_record(&SeedRecord::new(run, &outcome, 1));
        }
        assert_eq!(tally.common_notes, Some(BTreeSet::from(["both".into()])));
    }

    #[test]
    fn the_smallest_seeds_are_kept_in_any_order_of_arrival() {
        let mut seeds = Vec::new();
        for seed in [9, 3, 7, 1, 8] {
            insert_bounded(&mut seeds, seed, 3, |seed| *seed);
        }
        assert_eq!(seeds, [1, 3, 7]);
    }
}
