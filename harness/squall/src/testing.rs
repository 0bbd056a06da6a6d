//! The builder for tests: runs a system under many seeds and panics at the first failure.
//!
//! The environment variables `SQUALL_SEED`, `SQUALL_SEEDS` and `SQUALL_RESULTS` override the seeds and the folder
//! for reports. With `SQUALL_REPLAY`, the path of a stored run, a trial runs only the plan of this run. With
//! `SQUALL_COMMAND`, such as `soak --budget 30m`, it executes a command of squall on the system. With `SQUALL_LOG`, such as
//! `debug`, it prints the log of its first seed or of the stored run.

use std::collections::BTreeSet;
use std::io::Write;
use std::num::NonZeroUsize;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use squall_checker::Verdict;
use squall_workloads::Workload;

use crate::cli::{self, Exit};
use crate::clocks::{Stopwatch, Timestamp};
use crate::determinism::{self, NotDeterministic};
use crate::experiment::{Experiment, ExperimentError, TrialSubject, parse_bug, with_json_steps};
use crate::nemesis::{Selection, SelectionError};
use crate::patched_tokio::PATCHED_VARIABLE;
use crate::replay::{self, Comparison};
use crate::results::{ShrunkRun, with_stored_run};
use crate::shrink::{PlanSize, RUNS_MAX, ShrinkOptions};
use crate::soak::{in_parallel, parse_seed, parse_seeds};
use crate::store::{Store, StoreError, StoredRun};
use crate::story::{log_text, tell};
use crate::trial::record::RunRecord;
use crate::trial::run_summary::{OwnSystem, RunSummary, offer_commands_by, shell_quote};
use crate::trial::{
    HOSTED_MODE, OWN_MODE, Outcome, Plan, PlanSettings, RunConfig, RunOptions, Simulator, SystemUnderTest,
};

/// The largest share of vacuous runs that [`Trial::assert_valid`] tolerates, in percent.
const VACUOUS_PERCENT_MAX: u64 = 5;

/// The number of seeds that a trial of a user's own system runs twice, to see that runs can be repeated.
const REPEATED_SEEDS: u64 = 2;

/// The default time for shrinking a failure.
const SHRINK_S: u64 = 20;

/// Begins a trial of a system under a workload.
///
/// `system` is the built-in cluster, such as [`paxos(3)`](crate::paxos), or a closure that returns a new instance
/// of your [`System`](crate::System) for each run. Without further settings a trial has 64 seeds, 10 clients and
/// the faults of [`all`](Trial::nemesis) for 10 simulated seconds.
///
/// ```
/// squall::trial(squall::paxos(3), squall::workloads::register(2))
///     .nemesis("partition,process")
///     .seeds(6..8)
///     .duration_ms(1_000)
///     .assert_valid();
/// ```
pub fn trial<S: SystemUnderTest<W>, W: Workload + Clone + Send>(system: S, workload: W) -> Trial<S, W> {
    let config = RunConfig {
        mode: system.mode(),
        workload: workload.name().into(),
        nemesis: "all".into(),
        nodes: system.nodes(),
        keys: workload.keys(),
        ..RunConfig::default()
    };
    let settings = PlanSettings { config, nemesis: Selection::All, steps_per_client: None, swarm: true };
    let repeated_seeds = if system.is_built_in() { 0 } else { REPEATED_SEEDS };
    let options = RunOptions { simulator: system.default_simulator(), ..RunOptions::default() };
    let (system, shrink_s) = (Arc::new(system), SHRINK_S);
    Trial {
        system,
        workload,
        settings,
        options,
        seeds: 0..64,
        repeated_seeds,
        shrink_s,
        results: None,
        mutants: Vec::new(),
    }
}

/// The settings of a trial, which [`trial`] creates.
///
/// [`assert_valid`](Self::assert_valid) runs all seeds; [`run`](Self::run) runs one and returns its outcome.
#[derive(Clone, Debug)]
pub struct Trial<S, W> {
    system: Arc<S>,
    workload: W,
    settings: PlanSettings,
    options: RunOptions,
    seeds: Range<u64>,
    repeated_seeds: u64,
    shrink_s: u64,
    results: Option<PathBuf>,
    mutants: Vec<String>,
}

impl<S: SystemUnderTest<W>, W: Workload + Clone + Send> Trial<S, W> {
    /// Selects the faults: `all`, `none`, or a list of families and faults such as `partition,crash`.
    ///
    /// `squall list nemeses` prints the names. `all` has every fault that the system must survive. Damage to synced data is
    /// among them only if your system [`survives`](Self::survives) it.
    ///
    /// # Panics
    ///
    /// If a name is unknown. Runs panic if none of the faults can happen to the system.
    #[must_use]
    pub fn nemesis(mut self, selection: &str) -> Self {
        self.settings.nemesis = selection.parse().unwrap_or_else(|error: SelectionError| panic!("{error}"));
        self.settings.config.nemesis = selection.into();
        self
    }

    /// Declares that your system survives damage to the disks of a minority of its servers, so that `all` and `disk` include
    /// these faults. `faults` lists some of `lying-sync`, `bit-flip` and `wipe`.
    ///
    /// A damaged server of a [`System`](crate::System) may repair its data from the others. It may also end, and then stays down.
    ///
    /// # Panics
    ///
    /// If a name is unknown, or if the system is the built-in cluster or has fewer than three servers.
    #[must_use]
    pub fn survives(mut self, faults: &str) -> Self {
        let config = &mut self.settings.config;
        config.survives = faults.parse().unwrap_or_else(|error: String| panic!("{error}"));
        config.check().unwrap_or_else(|error| panic!("{error}"));
        assert!(config.topology().minority() > 0, "only three servers or more can survive {faults}");
        self
    }

    /// Sets the seeds. Each seed gives one run, with its own operations, faults and delays.
    #[must_use]
    pub fn seeds(mut self, seeds: Range<u64>) -> Self {
        assert!(!seeds.is_empty(), "a trial needs at least one seed");
        self.seeds = seeds;
        self
    }

    /// Sets the only seed to run.
    #[must_use]
    pub fn seed(self, seed: u64) -> Self {
        self.seeds(seed..seed + 1)
    }

    /// Sets the number of seeds that run twice, to check that a failure could be repeated; 2 by default. Set 0 if your system
    /// cannot be deterministic.
    #[must_use]
    pub fn repeated_seeds(mut self, seeds: u64) -> Self {
        self.repeated_seeds = seeds;
        self
    }

    /// Sets the number of clients that work at the same time.
    #[must_use]
    pub fn clients(mut self, clients: u32) -> Self {
        assert!(clients > 0, "a trial needs clients");
        self.settings.config.clients = clients;
        self
    }

    /// Sets the time in which clients work and faults occur, in simulated milliseconds.
    #[must_use]
    pub fn duration_ms(mut self, duration_ms: u64) -> Self {
        assert!(duration_ms > 0, "a run needs time");
        self.settings.config.duration_ms = duration_ms;
        self
    }

    /// Sets the number of operations per client. By default a client works for the whole duration.
    #[must_use]
    pub fn operations_per_client(mut self, operations: u32) -> Self {
        self.settings.steps_per_client = Some(operations);
        self
    }

    /// Sets the time after which a client gives up on an operation, in simulated milliseconds.
    #[must_use]
    pub fn timeout_ms(mut self, timeout_ms: u64) -> Self {
        assert!(timeout_ms > 0, "an operation needs time");
        self.settings.config.timeout_ms = timeout_ms;
        self
    }

    /// Sets the time in which operations must succeed again after faults have ended, in simulated milliseconds; 2,000 by
    /// default. Allow for several elections: the last fault of `all` takes the leader away for about half of this time.
    #[must_use]
    pub fn recovery_ms(mut self, recovery_ms: u64) -> Self {
        self.settings.config.recovery_ms = recovery_ms;
        self
    }

    /// Lists the bugs that you have planted in your own system with [`has_bug`](crate::has_bug). They are all off.
    ///
    /// `SQUALL_COMMAND=mutants` measures how soon the trial finds each of them.
    #[must_use]
    pub fn mutants(mut self, names: &[&str]) -> Self {
        self.mutants.extend(names.iter().map(ToString::to_string));
        self
    }

    /// Switches on a planted bug: one of your [`mutants`](Self::mutants), or one of the built-in cluster (`squall list bugs`).
    ///
    /// # Panics
    ///
    /// If the name is unknown.
    #[must_use]
    pub fn bug(mut self, name: &str) -> Self {
        if self.system.is_built_in() {
            parse_bug(name).unwrap_or_else(|error| panic!("{error}"));
        } else {
            let is_planted = self.mutants.iter().any(|mutant| mutant == name);
            assert!(is_planted, "{}", ExperimentError::BugNotPlanted { bug: name.into() });
        }
        self.settings.config.bugs.push(name.into());
        self
    }

    /// Selects the simulator.
    ///
    /// The built-in cluster and [driven nodes](crate::driven()) run under turmoil and in the event loop, which is many times
    /// faster and gives the same runs. A user's own system runs on Squall's hosts, [`Simulator::Tokio`]. If it uses the sockets of
    /// turmoil, select [`Simulator::Turmoil`], which has only partitions, delays and crashes.
    ///
    /// Runs panic if the system cannot run in the simulator.
    #[must_use]
    pub fn simulator(mut self, simulator: Simulator) -> Self {
        self.options.simulator = simulator;
        if self.system.mode() == HOSTED_MODE {
            let is_hosted = simulator == Simulator::Tokio;
            self.settings.config.mode = if is_hosted { HOSTED_MODE } else { OWN_MODE }.into();
        }
        self
    }

    /// Sets the time for shrinking a failure to a few operations and faults, in seconds; 20 by default. 0 switches it off.
    #[must_use]
    pub fn shrink_s(mut self, seconds: u64) -> Self {
        self.shrink_s = seconds;
        self
    }

    /// Sets the folder for the reports of failing runs; `results` by default.
    #[must_use]
    pub fn results(mut self, folder: impl Into<PathBuf>) -> Self {
        self.results = Some(folder.into());
        self
    }

    /// Returns the plan that a seed generates under these settings.
    ///
    /// # Panics
    ///
    /// If none of the selected faults can happen to the system in its simulator.
    pub fn plan(&self, seed: u64) -> Plan<W::Step> {
        let checked = self.settings.nemesis.check(&self.settings.config.topology());
        checked.unwrap_or_else(|error| panic!("{error}"));
        Plan::generate(&self.settings, &self.workload, seed)
    }

    /// Runs the first seed and returns the outcome, valid or not.
    pub fn run(&self) -> Outcome {
        self.system.run(&self.workload, &self.plan(self.seeds.start), self.options)
    }

    /// Runs all seeds, on all cores, and checks that every run is valid.
    ///
    /// # Panics
    ///
    /// At the first run that is invalid or that the checker cannot decide. The message explains the violation and
    /// names the report and the command that repeats the run. Also panics if two runs of one seed differ, and if more than
    /// 5 % of the runs are vacuous: too little happened in them to show anything.
    #[track_caller]
    pub fn assert_valid(&self) {
        if !self.system.is_built_in() {
            // Some libraries draw random numbers once per process. They do so now, in this trial as in its replays.
            self.run();
            if let Err(reason) = squall_still::self_check() {
                let _ = writeln!(std::io::stderr(), "warning: two runs of one seed may differ: {reason}");
            }
        }
        if let Some(path) = std::env::var_os("SQUALL_REPLAY") {
            return self.replay(Path::new(&path));
        }
        if let Ok(command) = std::env::var("SQUALL_COMMAND") {
            return self.execute(&command);
        }
        let seeds = seeds_from_environment().unwrap_or_else(|| self.seeds.clone());
        self.print_log(&self.plan(seeds.start));
        let SeedFindings { failure, vacuous } = self.run_seeds(&seeds);
        if let Some((seed, outcome, again)) = failure {
            panic!("{}", self.report(&self.plan(seed), outcome, again));
        }
        let total = seeds.end - seeds.start;
        if vacuous.len() as u64 * 100 > total * VACUOUS_PERCENT_MAX {
            let plan = self.plan(*vacuous.first().expect("some are vacuous"));
            let outcome = self.system.run(&self.workload, &plan, self.options);
            let first = format!("{}{}", summary(&plan, &outcome), self.store(&plan, &outcome).0);
            panic!("vacuous: {} of {total} seeds showed too little; the first:\n{first}", vacuous.len());
        }
    }

    /// Runs a plan and prints its log, if `SQUALL_LOG` asks for it.
    fn print_log(&self, plan: &Plan<W::Step>) {
        if let Ok(level) = std::env::var("SQUALL_LOG") {
            let is_level = level.parse::<tracing::level_filters::LevelFilter>().is_ok();
            assert!(is_level, "SQUALL_LOG is not a level: {level:?}; use error, warn, info, debug or trace");
            let outcome = self.system.run(&self.workload, plan, self.options.traced());
            let _ = write!(std::io::stderr(), "{}", log_text(&plan.config, &outcome));
        }
    }

    /// Returns the experiment whose plans are those of this trial.
    fn experiment(&self, plan: &Plan<W::Step>) -> Experiment {
        if self.system.is_built_in() {
            let experiment = Experiment::from_plan(&with_json_steps(plan)).expect("the plan has been run");
            return experiment.with_options(self.options);
        }
        let subject = TrialSubject {
            system: Arc::clone(&self.system),
            workload: self.workload.clone(),
            bugs: self.mutants.clone(),
        };
        Experiment::own(Arc::new(subject), self.settings.clone(), self.options)
    }

    /// Executes a command of squall on the system of this trial, such as `soak --budget 30m`.
    fn execute(&self, command: &str) {
        offer_commands_by(OwnSystem::Test(test_command()));
        let is_first = self.experiment(&self.plan(self.seeds.start)).command();
        assert!(is_first, "SQUALL_COMMAND is for one trial at a time: select its test by name, with --exact");
        let words = std::iter::once("squall").chain(command.split_whitespace());
        let exit = cli::main(words.map(Into::into));
        assert!(exit == Exit::Valid, "squall {command}: {exit:?}");
    }

    /// Runs the seeds on all cores, up to the first failure.
    fn run_seeds(&self, seeds: &Range<u64>) -> SeedFindings {
        let (position, has_failed) = (AtomicU64::new(seeds.start), AtomicBool::new(false));
        // Seeds begin in order and are finished, so the first failure is the same for any number of threads.
        let next = || {
            let seed = position.fetch_add(1, Ordering::Relaxed);
            (seeds.contains(&seed) && !has_failed.load(Ordering::Relaxed)).then_some(seed)
        };
        let work = |seed: &u64| {
            let plan = self.plan(*seed);
            let outcome = self.system.run(&self.workload, &plan, self.options);
            let is_severe = outcome.verdict > Verdict::Vacuous;
            let is_repeated = is_severe || seed - seeds.start < self.repeated_seeds;
            let again = is_repeated.then(|| self.run_again(&plan, &outcome));
            let failure = again.filter(|again| is_severe || again.is_err());
            has_failed.fetch_or(failure.is_some(), Ordering::Relaxed);
            (outcome, failure)
        };
        let mut findings = SeedFindings { failure: None, vacuous: BTreeSet::new() };
        let done = in_parallel(threads(), &next, &work, &mut |seed, result| {
            let (outcome, failure) = result?;
            let is_first = findings.failure.as_ref().is_none_or(|(first, ..)| seed < *first);
            match failure {
                Some(again) if is_first => findings.failure = Some((seed, outcome, again)),
                None if outcome.verdict == Verdict::Vacuous => {
                    findings.vacuous.insert(seed);
                }
                _ => {}
            }
            Ok(())
        });
        done.unwrap_or_else(|message: String| panic!("{message}"));
        findings
    }

    /// Repeats a run with a full trace. The error is the difference from the first run.
    fn run_again(&self, plan: &Plan<W::Step>, first: &Outcome) -> SecondRun {
        determinism::rerun(&*self.system, &self.workload, plan, first, self.options.traced())
    }

    /// Stores a run that has failed, or that differs from the second run of its plan. Returns the message of the panic.
    fn report(&self, plan: &Plan<W::Step>, mut first: Outcome, second: SecondRun) -> String {
        let difference = match second {
            Ok(second) => {
                let (links, folder) = self.store(plan, &second);
                let shrunk = folder.and_then(|folder| self.shrink(plan, &folder).transpose());
                let (size, story, links) = match shrunk {
                    // The report of the shrunk run links to that of the original one.
                    Some(Ok(ShrunkRun { shrunk, record, .. })) => (
                        Some(PlanSize::from(&shrunk.plan).to_string()),
                        record.story.clone(),
                        links_of(&record),
                    ),
                    Some(Err(error)) => {
                        (None, None, format!("{links}\n  cannot store the shrunk run: {error}"))
                    }
                    None => (None, tell(&plan.config, &second), links),
                };
                let (shrunk, story) = (size.as_deref(), story.as_ref());
                return format!("{}{links}", RunSummary { shrunk, story, ..summary(plan, &second) });
            }
            Err(difference) => difference.to_string(),
        };
        first.remarks.push(difference.clone());
        let stored = format!("{}{}", summary(plan, &first), self.store(plan, &first).0);
        if first.verdict > Verdict::Vacuous {
            format!("{stored}\n{difference}")
        } else {
            format!("{difference}\n{stored}")
        }
    }

    /// Shrinks a failing plan and stores the result below the folder of the run. Returns nothing if the plan does not
    /// fail or there is no time.
    fn shrink(&self, plan: &Plan<W::Step>, folder: &Path) -> Result<Option<ShrunkRun>, StoreError> {
        let (stopwatch, limit) = (Stopwatch::start(), Duration::from_secs(self.shrink_s));
        if limit.is_zero() {
            return Ok(None);
        }
        let options = ShrinkOptions {
            jobs: threads(),
            runs_max: RUNS_MAX,
            should_stop: &|| stopwatch.wall() >= limit,
            on_progress: &|_, _| {},
        };
        let test = if self.system.is_built_in() { String::new() } else { test_command() };
        ShrunkRun::new(&self.experiment(plan), &with_json_steps(plan), folder, &test, &options)
    }

    /// Stores a run. Returns the lines that name its report and the command that repeats it, and its folder.
    fn store(&self, plan: &Plan<W::Step>, outcome: &Outcome) -> (String, Option<PathBuf>) {
        let from_environment = std::env::var_os("SQUALL_RESULTS").map(PathBuf::from);
        let root = self.results.clone().or(from_environment).unwrap_or_else(|| "results".into());
        let (began, is_built_in) = (Timestamp::now(), self.system.is_built_in());
        let stored = Store::open(&root).and_then(|store| {
            with_stored_run(plan, outcome, 0, &began, &|run| {
                let mut record = run.record.clone();
                record.run.replay = if is_built_in { String::new() } else { test_command() };
                store.write_run(&began.stamp, &StoredRun { record: &record, ..*run })
            })
        });
        match stored {
            Ok((folder, record)) => (links_of(&record), Some(folder)),
            Err(error) => (format!("\n  not stored: {error}"), None),
        }
    }

    /// Runs a stored plan instead of the seeds, and compares the run with the stored one.
    fn replay(&self, path: &Path) {
        let stored = replay::read_steps(path, &self.workload);
        let (plan, record) = stored.unwrap_or_else(|error| panic!("SQUALL_REPLAY: {error}"));
        let (stored, own) = (&plan.config, &self.settings.config);
        assert!(
            (&stored.mode, &stored.workload) == (&own.mode, &own.workload)
                && self.system.can_have(stored.nodes),
            "SQUALL_REPLAY: {} is not a run of this test",
            path.display()
        );
        self.print_log(&plan);
        let outcome = self.system.run(&self.workload, &plan, self.options);
        let summary = summary(&plan, &outcome);
        let comparison = match replay::compare(record.as_ref(), &outcome) {
            Comparison::NotDeterministic(difference) => panic!("{summary}\n{difference}"),
            Comparison::OtherBuild(difference) => difference,
            Comparison::Same => format!("same run as stored: digest {}", outcome.digest),
            Comparison::NothingStored => format!("digest {}", outcome.digest),
        };
        assert!(outcome.verdict == Verdict::Valid, "{summary}\n  {comparison}");
        // Unlike the text of `eprintln!`, this is shown although the test passes.
        let _ = writeln!(std::io::stderr(), "{summary}\n  {comparison}");
    }
}

/// Returns the last lines of a message: the report of a stored run, and the command that repeats it.
fn links_of(record: &RunRecord) -> String {
    let folder = record.run.results.as_deref().unwrap_or_default();
    format!("\n  report:    {folder}/report.html\n  replay:    {}", record.run.replay)
}

/// The findings in the runs of several seeds.
struct SeedFindings {
    /// The first seed that failed, with its two runs.
    failure: Option<(u64, Outcome, SecondRun)>,
    /// The seeds whose runs showed too little.
    vacuous: BTreeSet<u64>,
}

/// The second run of a plan, or its difference from the first one.
type SecondRun = Result<Outcome, Box<NotDeterministic>>;

/// Returns the number of threads that this machine can run at the same time.
fn threads() -> usize {
    std::thread::available_parallelism().map_or(1, NonZeroUsize::get)
}

/// Returns the summary of a run in a few lines.
fn summary<'a, T>(plan: &'a Plan<T>, outcome: &'a Outcome) -> RunSummary<'a> {
    RunSummary { config: &plan.config, seed: plan.seed, outcome, results: None, shrunk: None, story: None }
}

/// Returns the command that runs the current test again; outside of tests, the command that runs this program.
fn test_command() -> String {
    let program = if std::env::var_os(PATCHED_VARIABLE).is_some() { "squall" } else { "cargo" };
    match std::thread::current().name() {
        // Each test has a thread with its name.
        Some(name) if name != "main" => format!("{program} test {} -- --exact", shell_quote(name)),
        _ => std::env::args().map(|word| shell_quote(&word)).collect::<Vec<_>>().join(" "),
    }
}

/// Returns the seeds in `SQUALL_SEED` or `SQUALL_SEEDS`, if one of them is set.
fn seeds_from_environment() -> Option<Range<u64>> {
    if let Ok(seed) = std::env::var("SQUALL_SEED") {
        let seed = parse_seed(&seed).unwrap_or_else(|| panic!("SQUALL_SEED is not a seed: {seed:?}"));
        return Some(seed..seed + 1);
    }
    let seeds = std::env::var("SQUALL_SEEDS").ok()?;
    Some(
        parse_seeds(&seeds)
            .unwrap_or_else(|| panic!("SQUALL_SEEDS is not a range of seeds such as 0..100: {seeds:?}")),
    )
}
