//! The test builder, which runs a system with many seeds and panics on the first failure.
//!
//! Environment variables change what a trial does:
//! - `SQUALL_SEED` and `SQUALL_SEEDS` override the seeds, and `SQUALL_RESULTS` overrides the results directory.
//! - `SQUALL_REPLAY`, set to the path of a stored run, replays only that run.
//! - `SQUALL_COMMAND`, such as `soak --budget 30m`, runs a `squall` subcommand against the system.
//! - `SQUALL_LOG`, such as `debug`, prints the log of the first seed or of the replayed run.

mod assert_valid;
pub(crate) mod environment;
mod new_process;
mod plans;
#[cfg(feature = "programs")]
mod processes;
mod progress;
mod time_limits;

use std::ops::Range;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use squall_checker::Verdict;
use squall_engine::trial::scenario::run_supervised;
use squall_workloads::Workload;

use squall_engine::facts::GapCause;
use squall_engine::nemesis::{FaultSelection, SelectionError};
use squall_engine::systems;
use squall_engine::trial::own_process::Assignment;
use squall_engine::trial::{
    EnabledBug, OpenSizes, RunContext, RunResult, RunSettings, RunSpec, SeedSettings,
};
use squall_engine::trial::{Outcome, outside_runtime};
use squall_engine::trial::{RunOptions, Simulator, SystemUnderTest, TrialRules};
use squall_pipeline::experiment::{Experiment, ExperimentError, LeftOut, TestedSystem, TrialSubject};
use squall_pipeline::invocation::Invocation;

use plans::PinnedPlan;

/// The default seeds.
const SEEDS: Range<u64> = 0..64;

/// The number of seeds that a trial runs twice to check for determinism.
const REPEATED_SEEDS: u64 = 2;

/// The default time limit for shrinking a failure.
const SHRINK_LIMIT: Duration = Duration::from_secs(20);

/// The default CPU time limit for checking one history from a user's system, in seconds.
const CHECK_S: u64 = 20;

/// Creates a trial that tests a system with a workload.
///
/// `system` is the built-in cluster, such as `paxos(3)`, or a closure that returns a new instance of
/// your [`System`](crate::System) for each run. By default, a trial runs 64 seeds with 10 clients and
/// [`all`](Trial::nemesis) faults for 10 simulated seconds.
///
/// ```
/// squall::trial(squall::paxos(3), squall::workloads::register(2))
///     .nemesis("partition,process")
///     .seeds(6..8)
///     .duration(std::time::Duration::from_secs(1))
///     .assert_valid();
/// ```
pub fn trial<S: SystemUnderTest<W>, W: Workload + Clone + Send>(system: S, workload: W) -> Trial<S, W> {
    squall_libc_shim::seed_hashers_at_startup::<S>();
    if let Some(assignment) = Assignment::of_this_process() {
        assignment.prepare_trial();
    }
    let config = RunSettings {
        mode: system.mode().into(),
        nemesis: "all".into(),
        nodes: system.nodes(),
        // A plan has at least one key, even if its workload uses none.
        keys: workload.keys().max(1),
        // A plan needs at least one client, even if that client never runs.
        clients: if workload.run_rules().has_no_clients { 1 } else { RunSettings::default().clients },
        ..RunSettings::default().with_workload(workload.choice())
    };
    let settings = SeedSettings {
        config,
        nemesis: FaultSelection::ALL,
        steps_per_client: None,
        swarm: true,
        open: OpenSizes::default(),
    };
    let options = RunOptions { simulator: system.default_simulator(), ..RunOptions::default() };
    let mut rules = TrialRules::default();
    rules.check_max = Some(Duration::from_secs(CHECK_S));
    Trial {
        system: Arc::new(system),
        workload,
        settings,
        options,
        rules,
        seeds: SEEDS,
        has_simulator: false,
        repeated_seeds: REPEATED_SEEDS,
        shrink_limit: SHRINK_LIMIT,
        pinned: None,
        results: None,
        mutants: Vec::new(),
        allowed_suspicions: Vec::new(),
    }
}

/// A builder for a simulation test, created by [`trial`].
///
/// [`assert_valid`](Self::assert_valid) runs all seeds; [`run`](Self::run) runs one and returns its outcome.
#[derive(Clone, Debug)]
pub struct Trial<S, W> {
    system: Arc<S>,
    workload: W,
    settings: SeedSettings,
    options: RunOptions,
    rules: TrialRules,
    seeds: Range<u64>,
    /// True if the test selected a simulator explicitly.
    has_simulator: bool,
    repeated_seeds: u64,
    shrink_limit: Duration,
    pinned: Option<PinnedPlan>,
    results: Option<PathBuf>,
    mutants: Vec<String>,
    allowed_suspicions: Vec<String>,
}

impl<S: SystemUnderTest<W>, W: Workload + Clone + Send> Trial<S, W> {
    /// Selects the faults: `all`, `none`, or a list of families and faults such as `partition,crash`. A name that
    /// starts with `-` is excluded, as in `all,-power-loss`.
    ///
    /// `squall list faults` prints the names. `all` includes every fault that the system must survive. It includes
    /// corruption of synced data only if you declare that your system [`survives`](Self::survives) it.
    ///
    /// # Panics
    ///
    /// Panics if a name is unknown. Running the trial panics if none of the faults applies to the system, and warns of
    /// each name that does not.
    #[must_use]
    pub fn nemesis(mut self, selection: &str) -> Self {
        self.settings.nemesis = selection.parse().unwrap_or_else(|error: SelectionError| panic!("{error}"));
        self.settings.config.nemesis = selection.into();
        self
    }

    /// Declares that your system survives disk corruption on a minority of its servers, so that `all` and `disk`
    /// include these faults. `faults` lists any of `lying-sync`, `bit-flip` and `wipe`.
    ///
    /// A corrupted server in a [`System`](crate::System) may repair its data from its peers. It may also exit, in which
    /// case it stays down.
    ///
    /// # Panics
    ///
    /// Panics if a fault name is unknown, or if the system is the built-in cluster or has fewer than three servers.
    #[must_use]
    pub fn survives(mut self, faults: &str) -> Self {
        let config = &mut self.settings.config;
        config.survives = faults.parse().unwrap_or_else(|error: String| panic!("{error}"));
        config.check().unwrap_or_else(|error| panic!("{error}"));
        assert!(config.topology().minority() > 0, "only three servers or more can survive {faults}");
        self
    }

    /// Sets the seeds. Each seed produces one run, with its own operations, faults and delays.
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

    /// Sets how many seeds run twice to check for determinism; 2 by default. A failing run is also repeated in a new
    /// process, which executes the test again up to this trial. Use 0 if your system cannot be deterministic.
    #[must_use]
    pub fn repeated_seeds(mut self, seeds: u64) -> Self {
        self.repeated_seeds = seeds;
        self
    }

    /// Sets the number of concurrent clients.
    #[must_use]
    pub fn clients(mut self, clients: u32) -> Self {
        assert!(clients > 0, "a trial needs clients, unless its workload is workloads::none()");
        self.settings.config.clients = clients;
        self
    }

    /// Sets the number of operations per client. By default, clients issue operations for the whole duration.
    #[must_use]
    pub fn operations_per_client(mut self, operations: u32) -> Self {
        self.settings.steps_per_client = Some(operations);
        self
    }

    /// Allows nodes to use one kind of resource outside the simulation, which would otherwise make the verdict unknown.
    /// Faults do not affect that resource.
    ///
    /// | `name` | allows |
    /// |---|---|
    /// | a path, such as `logs` | a real file, or a real directory with everything in it |
    /// | `thread` | threads outside the simulated scheduler, such as those spawned by the system's constructor |
    /// | `thread-local` | thread-local variables in your crate, if `probe` and `settled` do not read them |
    /// | `socket` | real sockets that were opened earlier, or whose type is not simulated |
    /// | `process` | spawning processes and writing to pipes |
    /// | `system-calls` | io_uring, timerfd and inotify; and running without seccomp |
    #[must_use]
    pub fn allow_escape(mut self, name: impl AsRef<std::path::Path>) -> Self {
        let name = name.as_ref().to_string_lossy();
        assert!(!name.is_empty(), "the name passed to allow_escape must not be empty");
        self.rules.allowed_escapes.push(name.into());
        self
    }

    /// Allows the panics whose message contains `text`, for a node that catches them or lets a task die. A panic that
    /// ends `serve` is still a failure. An empty `text` allows every message.
    ///
    /// # Panics
    ///
    /// Panics after `.as_processes()`, because the processes run the test only up to that call.
    #[must_use]
    #[track_caller]
    pub fn allow_panic(mut self, text: &str) -> Self {
        assert!(!self.settings.config.rules.rust_nodes, "call .allow_panic(…) before .as_processes()");
        self.rules.allowed_panics.push(text.into());
        self
    }

    /// Lets a trial of servers pass although it raises suspicions of this kind, such as `two-leaders`.
    #[must_use]
    pub fn allow_suspicion(mut self, kind: &str) -> Self {
        self.allowed_suspicions.push(kind.into());
        self
    }

    /// Makes a power loss preserve only what POSIX guarantees, rather than everything that ext4 does. A new or renamed
    /// file then needs an fsync of its directory.
    #[must_use]
    pub fn strict_disks(mut self) -> Self {
        self.settings.config.rules.strict_disks = true;
        self
    }

    /// Declares the bugs that you have planted in your system with [`has_bug`](crate::has_bug). All are disabled by
    /// default.
    ///
    /// `SQUALL_COMMAND=mutants` measures how quickly the trial finds each of them.
    #[must_use]
    pub fn mutants(mut self, names: &[&str]) -> Self {
        self.mutants.extend(names.iter().map(ToString::to_string));
        self
    }

    /// Enables a planted bug: one of your [`mutants`](Self::mutants), or a bug in the built-in cluster
    /// (`squall list bugs`).
    ///
    /// # Panics
    ///
    /// Panics if `name` is unknown.
    #[must_use]
    pub fn bug(mut self, name: &str) -> Self {
        if self.system.is_built_in() {
            #[cfg(feature = "built-in")]
            squall_pipeline::experiment::parse_bug(name).unwrap_or_else(|error| panic!("{error}"));
        } else {
            let is_planted = self.mutants.iter().any(|mutant| mutant == name);
            assert!(is_planted, "{}", ExperimentError::BugNotPlanted { bug: name.into() });
        }
        self.settings.config.bugs.push(EnabledBug::everywhere(name));
        self
    }

    /// Selects the simulator.
    ///
    /// The built-in cluster and [sans-IO nodes](crate::sans_io()) run in the event loop or under turmoil, which produces
    /// the same runs more slowly. Other systems run on Squall's simulated hosts, [`Simulator::Tokio`]. A system that
    /// uses turmoil's sockets runs under [`Simulator::Turmoil`], which supports only partitions, delays and crashes.
    ///
    /// Running the trial panics if the system does not support the simulator.
    #[must_use]
    pub fn simulator(mut self, simulator: Simulator) -> Self {
        (self.options.simulator, self.has_simulator) = (simulator, true);
        if self.system.mode() == systems::HOSTED.name {
            let is_hosted = simulator == systems::HOSTED.simulator;
            self.settings.config.mode =
                if is_hosted { systems::HOSTED.mode() } else { systems::TURMOIL.mode() };
        }
        self
    }

    /// Sets the directory for the reports of failing runs; `results` by default. If Squall creates it, git ignores it.
    #[must_use]
    pub fn results(mut self, directory: impl Into<PathBuf>) -> Self {
        self.results = Some(directory.into());
        self
    }

    /// Runs the first seed and returns the outcome, valid or not.
    pub fn run(&self) -> Outcome {
        assert!(
            Assignment::of_this_process().is_none(),
            "call .as_processes() before any trial of the test calls .run()"
        );
        let outcome = outside_runtime(|| self.run_once(&self.spec(self.seeds.start), &self.options.into()));
        self.adapted_to(&outcome).map_or_else(|| outcome.into(), |trial| trial.run())
    }

    fn run_once(&self, plan: &RunSpec<W::Step>, context: &RunContext) -> RunResult {
        let mut outcome = run_supervised(
            &self.system,
            &self.workload,
            plan,
            RunContext { rules: self.rules.clone(), ..context.clone() },
        );
        assert!(
            outcome.verdict() > Verdict::Vacuous
                || self.rules.scenario.iter().all(|scenario| scenario.has_started()),
            "a custom SystemUnderTest cannot run a scenario; implement System instead"
        );
        LeftOut::record(plan, false, &mut outcome);
        outcome
    }

    /// Returns an adjusted trial if a run showed that the system needs turmoil, or needs all nodes on a single thread.
    fn adapted_to(&self, outcome: &RunResult) -> Option<Self> {
        let needs_turmoil = outcome.findings.has_gap_of(GapCause::NeedsTurmoil) && !self.has_simulator;
        let needs_one_thread =
            outcome.findings.has_gap_of(GapCause::ThreadLocal) && !self.rules.has_one_thread;
        (needs_turmoil || needs_one_thread).then(|| {
            let Self { system, workload, settings, seeds, results, mutants, .. } = self;
            let (system, workload, settings) = (Arc::clone(system), workload.clone(), settings.clone());
            let (seeds, results, mutants) = (seeds.clone(), results.clone(), mutants.clone());
            let mut rules = self.rules.clone();
            rules.has_one_thread |= needs_one_thread;
            let trial = Self {
                system,
                workload,
                settings,
                seeds,
                results,
                mutants,
                allowed_suspicions: self.allowed_suspicions.clone(),
                rules,
                pinned: self.pinned.clone(),
                ..*self
            };
            if needs_turmoil { trial.simulator(Simulator::Turmoil) } else { trial }
        })
    }

    /// Wraps the system and workload for use by the pipeline and the CLI.
    fn tested_system(&self) -> TestedSystem {
        // The CLI can look up the built-in cluster and its workloads by name, so it does not need this test.
        #[cfg(feature = "built-in")]
        if self.system.is_built_in()
            && self.rules.scenario.is_none()
            && squall_pipeline::experiment::find_workload(self.workload.name(), 1).is_ok()
        {
            return TestedSystem::built_in();
        }
        let (system, workload, bugs) =
            (Arc::clone(&self.system), self.workload.clone(), self.mutants.clone());
        let subject = Arc::new(TrialSubject { system, workload, bugs, rules: self.rules.clone() });
        let experiment = Experiment::of_runner(subject, self.settings.clone(), self.options);
        let invocation =
            Invocation::by_test(environment::test_command(false)).with_cli(environment::test_command(true));
        experiment.system().clone().named(invocation, &[])
    }
}
