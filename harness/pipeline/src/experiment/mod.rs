//! An experiment combines a system under test, its mode and size, a workload and a fault selection.
//!
//! An experiment is built from command-line flags, soak settings or a plan. It is validated on creation, so it can
//! always run. A seed or a plan determines everything else.

#[cfg(feature = "built-in")]
mod built_in;
mod config;
mod error;
mod left_out;
mod names;
#[cfg(feature = "built-in")]
mod scenarios;

mod breakpoints;
mod tested_system;
#[cfg(test)]
pub mod tests;
mod usage;
mod user_system;

use std::collections::BTreeSet;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use squall_engine::facts::Finding;
use squall_model::protocols::Mode;

use crate::clocks::{delegated_cpu_time, thread_cpu_time};
use crate::determinism::{ConfirmedRun, ObservedRun, Subject, conclude, confirm};
use squall_engine::trial::InvalidStep;
use squall_engine::trial::{RunOptions, Simulator, SnapshotUse, limits};

#[cfg(feature = "built-in")]
pub(crate) use built_in::cluster_and_workload;
pub use config::{ExperimentConfig, PlanText};
pub use error::ExperimentError;
pub use left_out::LeftOut;
use left_out::happens_in_real_time;
pub use names::{UnknownName, parse_mode, parse_simulator};
use squall_checker::Verdict;
use squall_engine::nemesis::{EndingEvent, PlannedFaultSpec};
use squall_engine::trial::{RunContext, RunResult, RunSettings, RunSpec, SeedSettings};
pub use tested_system::{Runner, TestedSystem};
pub use usage::Phase;
pub use user_system::TrialSubject;
#[cfg(feature = "built-in")]
pub use {
    built_in::{find_workload, parse_bug},
    scenarios::{SCENARIOS, Scenario, find_scenario},
};

/// The modes of the built-in cluster, with their names and descriptions.
pub const MODES: &[(Mode, &str, &str)] = &[
    (Mode::Single, "single", "one durable server"),
    (Mode::Paxos, "paxos", "one replicated state machine: Multi-Paxos over an odd number of replicas"),
    (Mode::PrimaryBackup, "primary-backup", "a view service (n1), a primary, a backup, and spares"),
    (
        Mode::Sharded,
        "sharded",
        "a controller and three replicated groups that share the keys, with transactions",
    ),
];

/// The note on a failure whose second run has not finished.
pub const UNCONFIRMED: &str =
    "the confirmation was cut short, so this failure has no trace and may not be reproducible; replay it";

/// The system, workload and settings: everything that determines a run except the seed.
#[derive(Clone, Debug)]
pub struct Experiment {
    system: TestedSystem,
    settings: SeedSettings,
    options: RunOptions,
    /// A fixed fault list that replaces the random faults in every run.
    faults: Option<Vec<PlannedFaultSpec>>,
    /// Whether the fixed faults are injected even if they violate the fault model.
    may_leave_model: bool,
    /// The phase to which the runs belong.
    phase: Phase,
    /// The number of runs of this experiment and its copies, and their CPU time.
    usage: Arc<Mutex<(u64, Duration)>>,
}

impl Experiment {
    /// Creates an experiment with random faults and the system's default options.
    fn new(system: TestedSystem, settings: SeedSettings) -> Self {
        Self {
            options: system.subject.options(),
            system,
            settings,
            faults: None,
            may_leave_model: false,
            phase: Phase::Seeds,
            usage: Arc::default(),
        }
    }

    /// Returns an experiment for running `plan`, with the same system and options as this one.
    ///
    /// # Errors
    ///
    /// Returns the first problem that prevents the plan from running.
    pub fn for_spec(&self, plan: &RunSpec) -> Result<Self, ExperimentError> {
        self.system.subject.runner().check(plan)?;
        let settings = SeedSettings { config: plan.config.clone(), ..self.settings.clone() };
        Ok(Self { settings, ..self.clone() })
    }

    /// Returns the system under test.
    pub fn system(&self) -> &TestedSystem {
        &self.system
    }

    /// Returns the run configuration. Some of its durations may vary by seed.
    pub fn settings(&self) -> &RunSettings {
        &self.settings.config
    }

    /// Returns the mode of the built-in cluster whose fault model applies.
    pub fn mode(&self) -> Mode {
        self.settings.config.fault_model()
    }

    /// Returns the plan that a seed generates in this experiment.
    pub fn spec(&self, seed: u64) -> RunSpec {
        let (runner, before) = (self.system.subject.runner(), delegated_cpu_time());
        let mut plan = match &self.faults {
            Some(_) => runner.plan_for_fixed_faults(&self.settings, seed),
            None => runner.plan(&self.settings, seed),
        };
        self.system.count_calibration_since(before);
        plan.config.assumed_synced.clone_from(&self.system.assumed_synced);
        plan.config.known.clone_from(&self.system.known);
        if self.system.is_in_real_time {
            plan.faults.retain(|planned| {
                (planned.on.is_none() || EndingEvent::of(planned).is_some())
                    && happens_in_real_time(&planned.fault)
            });
            plan.minima
                .iter_mut()
                .for_each(|minima| minima.effective_faults *= u64::from(!plan.faults.is_empty()));
        }
        if let Some(faults) = &self.faults {
            plan.replace_faults(faults);
            plan.limits.may_leave |= self.may_leave_model;
        }
        plan
    }

    /// Returns what a seed's plan is meant to test. Call [`spec`](Self::spec) first, which accounts for calibration.
    #[cfg(feature = "programs")]
    pub fn purpose(&self, seed: u64) -> crate::swarm::purpose::SeedPurpose {
        match self.faults {
            Some(_) => Default::default(),
            None => self.system.subject.runner().purpose(&self.settings, seed),
        }
    }

    /// If a seed starts from an aged store, returns the number of seeds that a soak should start before it pays for the aging.
    #[cfg(feature = "programs")]
    pub fn seeds_before_aging(&self, seed: u64) -> Option<u64> {
        if self.faults.is_some() {
            return None;
        }
        let before = delegated_cpu_time();
        let count = self.system.subject.runner().seeds_before_aging(&self.settings, seed);
        self.system.count_calibration_since(before);
        count
    }

    /// Returns the options with which plans are run: the simulator, and how much is recorded.
    pub fn options(&self) -> RunOptions {
        self.options
    }

    /// Replaces the run options.
    #[must_use]
    pub fn with_options(self, options: RunOptions) -> Self {
        Self { options, ..self }
    }

    /// Replaces the simulator.
    #[must_use]
    pub fn with_simulator(mut self, simulator: Simulator) -> Self {
        self.options.simulator = simulator;
        self
    }

    /// Switches to the system's reference simulator, if it has one. For the built-in cluster, that is turmoil.
    #[must_use]
    pub fn in_reference_simulator(self) -> Self {
        let simulator = self.system.description().reference_simulator.unwrap_or(self.options.simulator);
        self.with_simulator(simulator)
    }

    /// Returns a copy whose runs belong to `phase`.
    pub fn in_phase(&self, phase: Phase) -> Self {
        Self { phase, ..self.clone() }
    }

    /// Returns the number of runs of this experiment and its copies, and their CPU time.
    pub(crate) fn usage(&self) -> (u64, Duration) {
        *self.usage.lock().expect("no panic while it is held")
    }

    /// Runs a plan with the options of this experiment.
    pub fn execute(&self, plan: &RunSpec) -> RunResult {
        self.execute_in(plan, &self.options.into())
    }

    /// Runs one seed of a batch. Servers may start from a boot snapshot, so the result must be
    /// confirmed by a run from boot.
    pub fn execute_seed(&self, plan: &RunSpec) -> RunResult {
        self.execute_in(plan, &RunContext { snapshots: SnapshotUse::Boot, ..self.options.into() })
    }

    /// Runs a variant of a failing plan. Servers resume from the last snapshot taken before the plans diverge.
    pub(crate) fn execute_variation(&self, plan: &RunSpec) -> RunResult {
        self.execute_within(plan, None)
    }

    /// Like [`execute_variation`](Self::execute_variation), but abandons programs after `stops_max` system calls.
    pub(crate) fn execute_within(&self, plan: &RunSpec, stops_max: Option<u64>) -> RunResult {
        self.execute_in(
            plan,
            &RunContext { snapshots: SnapshotUse::Checkpoints, stops_max, ..self.options.into() },
        )
    }

    /// Runs a plan from boot, and reports the code of native servers that it reaches.
    pub fn execute_covered(&self, plan: &RunSpec) -> RunResult {
        self.execute_in(plan, &RunContext { reports_coverage: true, ..self.options.into() })
    }

    /// Runs a plan in the given context, which can override options or attach observers.
    pub fn execute_in(&self, plan: &RunSpec, context: &RunContext) -> RunResult {
        let began = thread_cpu_time();
        let context = RunContext { purpose: context.purpose.or(self.phase.purpose()), ..context.clone() };
        let runner = self.system.subject.runner();
        let mut outcome = runner.run(plan, &context);
        if context.snapshots != SnapshotUse::Checkpoints {
            let control = RunContext { purpose: Phase::Confirmation.purpose(), ..self.options.into() };
            breakpoints::rule_out(plan, &mut outcome, |plan| runner.run(plan, &control));
        }
        let time = thread_cpu_time().saturating_sub(began);
        let (mut usage, mut own) =
            (self.system.locked_usage(), self.usage.lock().expect("no panic while it is held"));
        *own = (own.0 + 1, own.1 + time);
        *usage.cpu.entry(self.phase).or_default() += time;
        usage.files_read.extend(outcome.files_read.iter().cloned());
        drop((usage, own));
        LeftOut::record(plan, self.system.is_in_real_time, &mut outcome);
        if !plan.config.assumed_synced.is_empty() {
            let paths = plan.config.assumed_synced.join(", ");
            outcome.findings.0.insert(
                0,
                Finding::note(format!("the verdict assumes that these paths are always synced: {paths}")),
            );
        }
        outcome
    }

    /// Runs a plan like [`execute`](Self::execute), and also records every message and event.
    pub fn execute_traced(&self, plan: &RunSpec) -> RunResult {
        self.execute_in(plan, &self.options.traced().into())
    }

    /// Runs a plan. If it will be repeated to check determinism, also records its programs' system calls and output.
    /// The seeds of a soak, which start from the boot snapshot, also measure code coverage.
    pub fn observe(&self, plan: &RunSpec, snapshots: SnapshotUse, is_repeated: bool) -> ObservedRun {
        let measures_coverage = snapshots == SnapshotUse::Boot && self.system.measures_coverage();
        let context = RunContext { snapshots, measures_coverage, ..self.options.into() };
        ObservedRun::new(&|context| self.execute_in(plan, context), context, is_repeated)
    }

    /// Reruns a plan in the system's reference simulator if it failed or `is_repeated` is set; see [`confirm`].
    pub fn run_again(&self, plan: &RunSpec, first: ObservedRun, is_repeated: bool) -> ConfirmedRun {
        let (verdict, again) = (first.outcome.verdict(), self.in_phase(Phase::Confirmation));
        // Such a run costs as much as dozens of others, and repeating it would give no verdict either.
        if verdict == Verdict::Unknown && first.outcome.has_too_many_messages {
            return (first.into_outcome(), None);
        }
        if first.outcome.needs_confirmation() && (is_repeated || verdict >= Verdict::Unknown) {
            return again.confirm_from_boot(plan, first);
        }
        // Breakpoints or a faulty snapshot could make every seed vacuous, so one such seed is enough to tell.
        let is_vacuity_tested = &self.system.is_vacuity_tested;
        if first.outcome.needs_confirmation()
            && verdict == Verdict::Vacuous
            && !is_vacuity_tested.load(Ordering::Relaxed)
        {
            let confirmed = again.confirm_from_boot(plan, first);
            is_vacuity_tested.fetch_or(confirmed.0.verdict() == Verdict::Vacuous, Ordering::Relaxed);
            return confirmed;
        }
        let reference = self.system.description().reference_simulator.filter(|_| verdict == Verdict::Invalid);
        let options = RunOptions { simulator: reference.unwrap_or(self.options.simulator), ..self.options };
        confirm(&|context| again.execute_in(plan, context), options, first, is_repeated)
    }

    /// Confirms a run that used snapshots or breakpoints by rerunning it from boot, without either. If the two differ,
    /// the run from boot is authoritative.
    fn confirm_from_boot(&self, plan: &RunSpec, mut resumed: ObservedRun) -> ConfirmedRun {
        let run = &|context: &RunContext| self.execute_in(plan, context);
        let booted = resumed.repeat(run, self.options);
        if booted.is_same_run(&resumed) {
            return conclude(run, self.options, resumed, booted);
        }
        if !booted.is_comparable(&resumed) {
            // A failure still counts even if it may not be reproducible.
            if resumed.outcome.verdict() == Verdict::Invalid && booted.outcome.verdict() != Verdict::Invalid {
                if resumed.outcome.has_breakpoints {
                    let context = RunContext { snapshots: SnapshotUse::Boot, ..self.options.into() };
                    let (mut outcome, difference) =
                        self.run_again(plan, ObservedRun::new(run, context, false), false);
                    self.keep_unrepeated(plan, &resumed.outcome, &mut outcome);
                    return (outcome, difference);
                }
                let note = "this run used a snapshot and could not be reproduced from boot";
                resumed.outcome.findings.add_notes([note.into()]);
                return (resumed.outcome, None);
            }
            return self.run_again(plan, booted, false);
        }
        let mut mismatch = Box::new(resumed.mismatch(&booted));
        let first = resumed.into_outcome();
        // The servers may be nondeterministic even without snapshots.
        let again = booted.repeat(run, self.options);
        if !again.is_same_run(&booted) {
            let (outcome, difference) = conclude(run, self.options, booted, again);
            return (outcome, difference.or(Some(mismatch)));
        }
        let mut outcome = again.outcome;
        self.keep_unrepeated(plan, &first, &mut outcome);
        // Sites lose their breakpoints once they are reached, so the run cannot be repeated to blame one of the two. If
        // snapshots are at fault, a later seed shows it.
        if first.has_breakpoints {
            self.system.subject.runner().give_up_coverage();
            return (outcome, None);
        }
        self.give_up_snapshots(plan);
        outcome.activity.get_or_insert_default().differs_from_snapshot = true;
        mismatch.subject = Subject::Snapshot;
        // The fault is Squall's, so the servers do not count as nondeterministic.
        outcome.findings.add_notes([mismatch.to_string()]);
        (outcome, None)
    }

    /// Makes a passing rerun unknown if the first run had a violation, unless breakpoints are shown to cause that.
    fn keep_unrepeated(&self, plan: &RunSpec, first: &RunResult, rerun: &mut RunResult) {
        let Some(violation) = first.first_violation() else { return };
        if rerun.verdict() >= Verdict::Unknown
            || first.has_breakpoints && self.execute_covered(plan).verdict() == Verdict::Invalid
        {
            return;
        }
        let words = format!(
            "the first run failed, but its rerun from boot differed and passed; check whether the programs read files that \
             change. The failure was: {}",
            violation.message
        );
        rerun.findings.0.insert(0, Finding::Undecided { words });
    }

    /// Disables snapshots for all later runs, because `plan` behaved differently when resumed from a snapshot.
    pub(crate) fn give_up_snapshots(&self, plan: &RunSpec) {
        let reason = format!("seed {} ran differently from a snapshot than from boot", plan.seed);
        self.system.subject.runner().give_up_snapshots(&reason);
    }
}

/// Checks that every script step has a unique id and a bounded pause. With a duplicate id, two operations would write
/// the same element and cause a false positive.
fn check_steps(plan: &RunSpec) -> Result<(), ExperimentError> {
    /// Ids from this value upward are reserved for operations outside the script.
    const ID_MAX: u32 = 1 << 30;
    let mut seen = BTreeSet::new();
    for (client, script) in plan.script.iter().enumerate() {
        for (step, scripted) in script.steps.iter().enumerate() {
            let problem = if scripted.id >= ID_MAX {
                format!("id {} is too large; use one below {ID_MAX}", scripted.id)
            } else if !seen.insert(scripted.id) {
                format!("id {} is used by an earlier step; give each step a unique id", scripted.id)
            } else if u64::from(scripted.pause_ms) > limits::DURATION_MS_MAX {
                format!("pause_ms is {}; it must be at most {}", scripted.pause_ms, limits::DURATION_MS_MAX)
            } else {
                continue;
            };
            return Err(InvalidStep { client, step, problem }.into());
        }
    }
    Ok(())
}
