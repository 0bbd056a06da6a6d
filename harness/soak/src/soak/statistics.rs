//! Aggregates the runs of a soak: verdicts, rates, recovery times, and the confidence bound of a soak without failures.
//!
//! Everything is computed from the seed records, in any order and in bounded memory.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::time::Duration;

use squall_engine::trial::{OperationCounts, RunSettings};
use squall_files::results::Timestamp;
use squall_model::protocols::Mode;
use squall_pipeline::clocks::saturated;
use squall_pipeline::experiment::{ExperimentConfig, TestedSystem, parse_mode};
use squall_pipeline::record::{FaultCounts, SCHEMA};

use super::activity::ActivityTally;
use super::assertions::AssertionTally;
use super::campaign::ALL;
use super::check_totals::{CheckTally, CheckTotal};
use super::config::SoakConfig;
use super::coverage::CoverageTable;
use super::crash_point_reach::CrashPointReach;
use super::distribution::{Distribution, insert_bounded};
use super::failure_groups::StoredFailure;
use super::failure_tally::{FailureTally, TalliedGroup};
use super::gaps::{Gap, faults_of_further_seeds};
use super::known_causes::KnownCauses;
use super::observations::ObservationTally;
use super::recovery::RecoveryTally;
use super::result::{ConfigurationLine, SoakResult};
use super::seed_record::SeedRecord;
use super::shortfall::Shortfall;
use super::usage::CpuTime;
use super::verdict_counts::{VerdictCounts, float};
use super::workaround_trial::WorkaroundTrial;

/// The maximum number of nondeterministic seeds listed in a summary.
const SEEDS_NAMED_MAX: usize = 100;
/// A soak gives up after this many seeds if the system has started in none.
const FAILED_STARTS_MAX: u64 = 5;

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
    fn add(&mut self, record: &SeedRecord) {
        let operations = record.run.operations;
        self.verdicts.add(record.run.verdict);
        add(&mut self.operations.ok, operations.ok);
        add(&mut self.operations.fail, operations.fail);
        add(&mut self.operations.info, operations.info);
        add(&mut self.simulated_ms, record.run.simulated_ms);
        add(&mut self.cpu_us, record.cpu_us);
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
    checks: CheckTally,
    activity: ActivityTally,
    observations: ObservationTally,
    guided: super::guided_tally::GuidedTally,
    crash_points: CrashPointReach,
    known: KnownCauses,
    /// The number of failures that `known` does not cover, and of runs in which the system never started.
    new_failures: u64,
    never_started: u64,
    not_deterministic: Vec<u64>,
    outside_model: u64,
    elapsed_ms: u64,
    seed_first: Option<u64>,
    /// The notes common to all seeds, or `None` before the first seed is added.
    common_notes: Option<BTreeSet<String>>,
}

impl SoakTally {
    /// Creates an empty tally that sets the narrowly known failures apart.
    pub fn knowing(known: &KnownCauses) -> Self {
        Self { known: known.clone(), ..Self::default() }
    }

    /// Returns true if a seed has failed in a way that is not known.
    pub fn has_new_failure(&self) -> bool {
        self.new_failures > 0
    }

    /// Returns true if there are several seeds, and the system has started in none of them.
    pub fn never_starts(&self) -> bool {
        self.never_started >= FAILED_STARTS_MAX && self.all.operations.ok == 0 && self.all.verdicts.valid == 0
    }

    /// Adds the result of a seed to the totals.
    pub fn add_record(&mut self, record: &SeedRecord) {
        record.guided.iter().for_each(|fields| self.guided.add(record.run.seed, &fields.states));
        let run = &record.run;
        self.all.add(record);
        self.configurations.entry((run.mode.clone(), run.workload.clone())).or_default().add(record);
        self.outside_model += u64::from(record.outside_model);
        add(&mut self.elapsed_ms, run.elapsed_ms);
        self.seed_first = Some(self.seed_first.map_or(run.seed, |first| first.min(run.seed)));
        for (family, counts) in &record.families {
            let sum = self.families.entry(family.clone()).or_default();
            add(&mut sum.injected, counts.injected);
            add(&mut sum.effective, counts.effective);
        }
        if let Some((first, all)) = record.recovery_us {
            self.recovery_first_us.add(first);
            self.recovery_all_us.add(all);
        }
        self.recovery.add(&record.healings);
        if let Ok(mode) = parse_mode(&run.mode) {
            self.coverage.entry(mode).or_insert_with(|| CoverageTable::new(mode)).add(record.reached);
        }
        if record.differs.is_some() {
            self.add_not_deterministic(run.seed);
        }
        self.failures.add(record, &self.known);
        let is_new = self.known.is_new_failure(record);
        self.new_failures += u64::from(is_new);
        // Giving up after known failures would pass a soak that has tested nothing.
        self.never_started += u64::from(record.has_never_started() && (is_new || record.cause().is_none()));
        self.crash_points.add(&record.crash_points);
        if let Some(activity) = record.reached.servers {
            self.activity.add(activity);
        }
        self.assertions.add(&record.assertions);
        self.checks.add(&record.checks);
        self.observations.add(run, &record.observations);
        match &mut self.common_notes {
            Some(common) => common.retain(|note| record.notes.contains(note)),
            first => *first = Some(record.notes.iter().cloned().collect()),
        }
    }

    /// Reads from a stored failure's directory whether its cause is confirmed, and which faults it needs.
    pub fn read_evidence(&mut self, failure: &StoredFailure) {
        self.failures.read_evidence(failure);
    }

    /// Returns the workarounds to try for each group. The summary suggests one only after its trial has run, and the
    /// evidence has been read again.
    pub fn workaround_trials(
        &self,
        system: &TestedSystem,
        config: &SoakConfig,
        stored: &[StoredFailure],
    ) -> Vec<WorkaroundTrial> {
        let (groups, seeds) = (self.failures.groups(stored), self.all.verdicts.all());
        groups.into_iter().filter_map(|group| self.failures.trial((system, config), seeds, group)).collect()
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
    pub fn cpu_ms(&self) -> u64 {
        self.all.cpu_us / 1_000
    }

    /// Returns the summed wall time of all runs, which can exceed the soak's duration when runs are parallel.
    pub fn elapsed(&self) -> Duration {
        Duration::from_millis(self.elapsed_ms)
    }

    /// Returns the summary of all seeds so far. `elapsed` is the wall time of the soak, `stored` holds the failures that are
    /// stored in full, and `results` is the directory of the soak.
    pub fn result(
        &self,
        config: &SoakConfig,
        elapsed: Duration,
        stored: &[StoredFailure],
        results: &Path,
    ) -> SoakResult {
        let (all, requested) = (&self.all, &config.requested);
        let verdicts = all.verdicts;
        let groups = self.failures.groups(stored);
        let next_step = |one: &TalliedGroup| {
            Some((one.group.title(), self.failures.next_step(config, &self.known, one)?))
        };
        // No flag gets past a system that never starts.
        let next_steps = groups.iter().filter(|_| !self.never_starts()).filter_map(next_step).collect();
        let observed_names = groups.iter().map(|one| (one.group.title(), one.names.clone())).collect();
        let further_examples = groups
            .iter()
            .map(|one| (one.group.title(), one.stored.iter().skip(1).cloned().collect()))
            .collect();
        SoakResult {
            schema: SCHEMA,
            verdict: verdicts.verdict(config.vacuous_percent_max),
            mode: self.only_name(|(mode, _)| mode),
            workload: self.only_name(|(_, workload)| workload),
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
            groups: groups.into_iter().map(|one| one.group).collect(),
            coverage: self.coverage.values().cloned().collect(),
            common_notes: [self.warnings(), self.activity_notes()].concat(),
            activity_notes: self.activity_notes(),
            checks: self.checks.totals(),
            tests: self.observations.tests(),
            gaps: self.gaps(requested),
            suspicions: self.observations.groups(),
            offered_rule: self.observations.offered_rule(),
            cpu_time: CpuTime::default().covering(self.cpu_ms()),
            can_resume: false,
            changed_files: BTreeSet::new(),
            code_coverage: None,
            shortfall: Shortfall::default(),
            unmet: Vec::new(),
            unmet_assertions: self.assertions.unmet(),
            failed_commands: self.activity.failed_commands(),
            next_steps,
            observed_names,
            further_examples,
            used_known_lines: self.failures.used_known_lines.clone(),
            unmatched_known: Vec::new(),
            guided: config.guided.then(|| self.guided.totals(verdicts.all())),
            summarized_at: Some(Timestamp::now().text),
        }
    }

    /// Returns the mode or the workload that all seeds have, or else `all`.
    fn only_name(&self, name: fn(&(String, String)) -> &String) -> String {
        let mut names: Vec<&String> = self.configurations.keys().map(name).collect();
        names.sort();
        names.dedup();
        if let [name] = names[..] { name.clone() } else { ALL.to_owned() }
    }

    /// Returns the notes that all seeds have, and the problems of the soak as a whole.
    fn warnings(&self) -> Vec<String> {
        let of_seeds = self.common_notes.iter().flatten().cloned();
        of_seeds
            .chain(self.assertions.unmet().iter().map(ToString::to_string))
            .chain(self.activity.snapshot_warning())
            .collect()
    }

    /// Returns the notes that count what the servers went through.
    fn activity_notes(&self) -> Vec<String> {
        let verdicts = self.all.verdicts;
        let mut notes = Vec::new();
        if verdicts.unknown < verdicts.all() {
            notes.extend(self.activity.note());
        }
        notes.extend(self.crash_points.notes());
        notes
    }

    /// Returns what no seed has tested. That is everything if no seed has a verdict, which needs no list.
    fn gaps(&self, requested: &ExperimentConfig) -> Vec<Gap> {
        if self.all.verdicts.unknown == self.all.verdicts.all() || self.never_starts() {
            return Vec::new();
        }
        let can_age =
            self.configurations.keys().any(|(_, workload)| squall_pipeline::programs::can_age(workload));
        let of_checks = self.checks.totals().iter().filter_map(CheckTotal::gap).collect();
        let faults = faults_of_further_seeds(requested);
        [of_checks, self.activity.gaps(&faults), self.crash_points.gaps(&faults, can_age)].concat()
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

fn tenths(number: f64) -> f64 {
    (number * 10.0).round() / 10.0
}

#[cfg(test)]
mod tests {
    use squall_checker::Verdict;

    use super::*;
    use crate::test_experiments::experiment;

    use squall_pipeline::record::RunLine;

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
