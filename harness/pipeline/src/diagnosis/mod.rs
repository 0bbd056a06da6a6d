//! Everything that follows a failure, for every system and command: store and announce it, rerun it with tracing,
//! shrink it, test its suspected causes on the small plan, and vary that plan to complete
//! the explanation. One budget covers all the runs.
//!
//! The stored failure is complete after every step, so a signal, a timeout or a full disk loses only the step in
//! progress. Nothing here prints.

mod budget;
mod finished_run;

use std::cell::Cell;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use squall_checker::Verdict;
use squall_engine::trial::{RunSpec, SnapshotUse};
use squall_files::results::{Store, StoreError};
use squall_report::{FAULTS_FEW, PlanSize, link_to_shrunk_run};

use crate::clocks::Stopwatch;
use crate::determinism::has_simulated_time;
use crate::experiment::{Experiment, Phase};
use crate::explanation::{CONFIRMATION_RUNS, LossScope, explain, suspected_names, test_causes};
use crate::replay::note_unfired_faults;
use crate::report::Shrinking;
use crate::shrink::{ShrinkOptions, ShrunkPlan, plan_size, regression, shrink_from};
use crate::store::RunPlace;
use budget::Budget;

pub use budget::{Effort, ShrinkLimit};
pub use finished_run::FinishedRun;

/// The percentage of the budget after which programs stop shrinking a small plan, and stop trying continuations.
const SHRINKING_PERCENT: u64 = 70;
const CONTINUATIONS_PERCENT: u64 = 92;
/// The time and runs that the variants of a plan get after the budget, unless the runs are slow.
const VARYING_MIN: Duration = Duration::from_secs(1);
const VARYING_RUNS_MIN: u64 = 4;
/// The note on a failure whose counterfactual runs were stopped.
const UNTESTED: &str =
    "the counterfactual runs were cut short, so no cause is confirmed; `squall shrink` repeats them";
/// The note on a failure whose counterfactual runs were not begun.
const UNAFFORDABLE: &str = "the budget left no room for counterfactual runs, so no cause is confirmed; `squall shrink` has a larger one";

/// The step that a diagnosis begins.
#[derive(Clone, Copy, Debug)]
pub enum Progress {
    /// The failure is stored, and is about to be rerun.
    Rerunning,
    /// The plan has this size, and is being shrunk further.
    Shrinking(PlanSize),
    TestingCauses,
    Varying,
}

/// The limits of a diagnosis, and callbacks for interruption and progress.
#[derive(Clone, Copy)]
#[expect(missing_debug_implementations, reason = "holds callbacks")]
pub struct DiagnosisOptions<'a> {
    pub jobs: usize,
    /// The budget, or `None` for the default. Zero disables shrinking and counterfactual runs.
    pub limit: Option<ShrinkLimit>,
    /// A second limit, on the wall time.
    pub wall_max: Option<Duration>,
    /// The part of the command's own budget that this diagnosis may use.
    pub share: Option<ShrinkLimit>,
    /// Causes are not tested on a run with more ptrace stops. A time limit would make them depend on the machine.
    pub stops_max: u64,
    /// True if the original run's files must not be updated, because an earlier command has stored them.
    pub keeps_original: bool,
    /// True if the plan comes from a file, so that its faults are expected to fire.
    pub is_replay: bool,
    /// Returns true if confirming a cause of this name could make the failure a known one. That decides an exit code,
    /// so such a cause is tested whatever the budget is.
    pub may_be_known: &'a dyn Fn(&str) -> bool,
    pub is_interrupted: &'a (dyn Fn() -> bool + Sync),
    pub on_progress: &'a dyn Fn(&FinishedRun, Progress),
}

impl DiagnosisOptions<'_> {
    pub fn new(jobs: usize, limit: Option<ShrinkLimit>) -> Self {
        Self {
            jobs,
            limit,
            wall_max: None,
            share: None,
            stops_max: u64::MAX,
            keeps_original: false,
            is_replay: false,
            may_be_known: &|_| false,
            is_interrupted: &|| false,
            on_progress: &|_, _| (),
        }
    }
}

/// A run, and what has been found out about it if it failed.
#[derive(Debug)]
pub struct Diagnosis {
    pub run: FinishedRun,
    pub shrunk: Option<FinishedRun>,
    /// The number of runs after which shrinking reached its limit, if it did.
    pub stopped_after: Option<u64>,
    /// Why the last step could not be stored.
    pub error: Option<StoreError>,
    pub effort: Effort,
}

impl From<FinishedRun> for Diagnosis {
    fn from(run: FinishedRun) -> Self {
        Self { run, shrunk: None, stopped_after: None, error: None, effort: Effort::default() }
    }
}

impl Diagnosis {
    /// Runs and stores a plan, and takes a failure through all steps. With `is_repeated`, any run is repeated.
    pub fn of_plan(
        experiment: &Experiment,
        plan: RunSpec,
        is_repeated: bool,
        place: RunPlace<'_>,
        options: DiagnosisOptions<'_>,
    ) -> Self {
        let (system, stopwatch) = (experiment.system(), Stopwatch::start());
        let first = experiment.observe(&plan, SnapshotUse::None, is_repeated);
        let mut unconfirmed = None;
        if first.outcome.verdict() == Verdict::Invalid && has_simulated_time(&first.outcome) {
            let run = unconfirmed.insert(FinishedRun::unconfirmed(system, &plan, &first.outcome));
            // The next step tries again, and reports the error.
            let _ = run.store(place);
            (options.on_progress)(run, Progress::Rerunning);
        }
        let confirmed = experiment.run_again(&plan, first, is_repeated);
        if let Some(run) = unconfirmed.take_if(|_| system.is_interrupted()) {
            return run.into();
        }
        let mut run = FinishedRun::new(system, plan, confirmed, stopwatch.wall_ms());
        if options.is_replay {
            note_unfired_faults(&run.plan, None, &mut run.outcome);
        }
        run.directory = unconfirmed.and_then(|run| run.directory);
        Self::of_run(run, Some(place), options)
    }

    /// Takes a run that has been rerun through the remaining steps. It is first stored in `place`, if there is one.
    /// A run without a directory is not shrunk.
    pub fn of_run(mut run: FinishedRun, place: Option<RunPlace<'_>>, options: DiagnosisOptions<'_>) -> Self {
        let error = place.and_then(|place| run.store(place).err());
        let can_continue =
            error.is_none() && run.outcome.verdict() == Verdict::Invalid && !run.plan.config.rules.scripted;
        let experiment = if can_continue { run.system.experiment_of(&run.plan).ok() } else { None };
        let mut diagnosis = Self { error, ..run.into() };
        if let Some(experiment) = experiment {
            let budget = Budget::start(
                experiment.in_phase(Phase::Shrinking),
                &options,
                diagnosis.run.outcome.cpu_time,
                diagnosis.run.has_suspects(LossScope::Implicated),
            );
            let steps = Steps { budget, options };
            diagnosis.error = steps.take_all(&mut diagnosis).err();
            diagnosis.effort = steps.budget.effort();
        }
        diagnosis
    }

    /// Returns the run to show the user: the shrunk one, if there is one. Its report links to the original.
    pub fn shown(&self) -> &FinishedRun {
        self.shrunk.as_ref().unwrap_or(&self.run)
    }
}

/// Which of a failure's runs has its causes tested.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Attempt {
    /// The smallest one.
    First(LossScope),
    /// The original run, after the small plan has confirmed nothing.
    Second,
}

/// Returns the losses to test. A plan with few faults probably needs each of them, so its losses need no other reason.
fn scope_for(run: &FinishedRun) -> LossScope {
    if run.outcome.faults_injected() <= FAULTS_FEW { LossScope::All } else { LossScope::Implicated }
}

/// The steps after the rerun.
struct Steps<'a> {
    budget: Budget,
    options: DiagnosisOptions<'a>,
}

impl Steps<'_> {
    fn take_all(
        &self,
        Diagnosis { run, shrunk, stopped_after, .. }: &mut Diagnosis,
    ) -> Result<(), StoreError> {
        let Some((directory, plan)) =
            run.directory.clone().and_then(|directory| Some((directory, self.shrink(run)?)))
        else {
            return self.test_original(run, None);
        };
        // By default, a small plan gets only a little more time.
        let is_enough =
            self.options.limit.is_none() && run.system.has_programs() && self.budget.has_small_plan();
        *stopped_after = (!plan.is_minimal && !is_enough).then_some(plan.runs);
        let Some(small) = self.store_shrunk(run, &plan, &directory)? else {
            return self.test_original(run, None);
        };
        let small = shrunk.insert(small);
        let scope = if plan.is_minimal { LossScope::All } else { scope_for(small) };
        if self.test_causes(small, Attempt::First(scope), &|| self.is_late()) {
            small.store(RunPlace::Shrunk(&directory))?;
        }
        self.test_original(run, Some(small))?;
        let has_varied = self.vary(small, plan);
        let confirmed = if run.outcome.proof.is_some() && small.outcome.proof.is_none() {
            run.explained.as_ref()
        } else {
            None
        };
        if let Some((explained, original)) = small.explained.as_mut().zip(confirmed) {
            explained.cite_original(original);
        }
        if has_varied || confirmed.is_some() {
            small.store(RunPlace::Shrunk(&directory))?;
        }
        Ok(())
    }

    /// Returns true if a run's causes are tested outside the budget, because they decide whether its failure is known.
    fn must_test(&self, run: &FinishedRun) -> bool {
        suspected_names(&run.plan, &run.outcome)
            .iter()
            .flatten()
            .any(|name| (self.options.may_be_known)(name))
    }

    fn is_late(&self) -> bool {
        self.budget.percent(|limit| matches!(limit, ShrinkLimit::Wall(_))) == 100
    }

    fn shrink(&self, run: &FinishedRun) -> Option<ShrunkPlan> {
        let (budget, DiagnosisOptions { jobs, is_interrupted, on_progress, .. }) =
            (&self.budget, self.options);
        let has_suspects = run.has_suspects(LossScope::All) && !self.must_test(run);
        let runs_max = budget.shrinking_runs(has_suspects);
        if budget.limit.is_zero() || runs_max == 0 || !has_simulated_time(&run.outcome) || is_interrupted() {
            return None;
        }
        let size = plan_size(&run.plan);
        on_progress(run, Progress::Shrinking(size));
        budget.note_size(size);
        let has_programs = run.system.has_programs();
        let share = || if has_programs && budget.has_small_plan() { SHRINKING_PERCENT } else { 100 };
        let will_test = AtomicBool::new(has_suspects && run.has_suspects(scope_for(run)));
        let options = ShrinkOptions {
            jobs,
            // The shrinker counts runs itself, as if it had one thread.
            runs_max,
            should_stop: &|| {
                budget.percent(|limit| !matches!(limit, ShrinkLimit::Runs(_))) >= share()
                    || budget.is_polished()
                    || will_test.load(Ordering::Relaxed) && budget.is_due_to_causes()
                    || has_programs && !budget.has_room_for_a_run()
                    || is_interrupted()
            },
            on_progress: &|size, _| {
                budget.note_size(size);
                will_test.fetch_or(has_suspects && size.faults <= FAULTS_FEW as u64, Ordering::Relaxed);
                on_progress(run, Progress::Shrinking(size));
            },
        };
        let shrunk = shrink_from(&budget.experiment, &run.plan, Some(&run.outcome), &options)?;
        if has_programs {
            budget.recount(shrunk.runs);
        }
        (!run.system.is_interrupted()).then_some(shrunk)
    }

    /// Stores the result of shrinking below the original run. Returns `None` if the budget ended before any progress.
    fn store_shrunk(
        &self,
        run: &mut FinishedRun,
        shrunk: &ShrunkPlan,
        directory: &Path,
    ) -> Result<Option<FinishedRun>, StoreError> {
        let elapsed_ms = crate::clocks::saturated(self.budget.effort().wall.as_millis());
        let mut small = FinishedRun::new(
            self.budget.experiment.system(),
            shrunk.plan.clone(),
            (shrunk.outcome.clone(), None),
            elapsed_ms,
        );
        if small.is_smaller_than(run) {
            small.shrinking = Shrinking::Result(run.size());
        } else if !shrunk.is_minimal {
            return Ok(None);
        }
        small.rust_test = (!shrunk.is_own).then(|| regression::replay_test(&shrunk.plan, &shrunk.cause));
        small.store(RunPlace::Shrunk(directory))?;
        run.shrinking = Shrinking::Original;
        Store::change_report(directory, &link_to_shrunk_run)?;
        Ok(Some(small))
    }

    /// Tests a run's suspects, and explains it again. Returns true if that has changed the run's files.
    fn test_causes(&self, run: &mut FinishedRun, attempt: Attempt, is_late: &dyn Fn() -> bool) -> bool {
        let (budget, DiagnosisOptions { stops_max, is_interrupted, on_progress, .. }) =
            (&self.budget, self.options);
        let is_required = self.must_test(run);
        let own_cost = run.outcome.cpu_time;
        let (scope, cost) = match attempt {
            _ if is_required => (LossScope::All, own_cost),
            // The candidates of the shrinker resume from snapshots, as counterfactual runs do.
            Attempt::First(scope) => (scope, budget.average_cost().unwrap_or(own_cost).min(own_cost)),
            Attempt::Second => (LossScope::Implicated, own_cost),
        };
        if !run.has_suspects(scope) || budget.limit.is_zero() && !is_required {
            return false;
        }
        if run.outcome.stops > stops_max {
            run.outcome.findings.add_notes([format!(
                "a soak skips counterfactual runs for a run of more than {stops_max} system calls; use \
                 `squall shrink` or `squall run` to find the cause"
            )]);
            return true;
        }
        if !is_required && !budget.has_room_for(CONFIRMATION_RUNS, cost) {
            let is_shown = attempt != Attempt::Second;
            run.outcome.findings.add_notes(is_shown.then(|| UNAFFORDABLE.into()));
            return is_shown;
        }
        on_progress(run, Progress::TestingCauses);
        let (experiment, is_cut_short) =
            (budget.experiment.in_phase(Phase::Counterfactual), Cell::new(false));
        test_causes(&run.plan, &mut run.outcome, scope, &|plan| {
            let may_run = is_required || budget.has_room_for(1, cost);
            let result =
                (may_run && !is_late() && !is_interrupted()).then(|| experiment.execute_variation(plan));
            is_cut_short.set(result.is_none() || is_interrupted());
            if is_cut_short.get() { None } else { result }
        });
        run.outcome.findings.add_notes(is_cut_short.get().then(|| UNTESTED.into()));
        run.explained = explain(&run.plan.config, &run.outcome, None);
        run.outcome.proof.is_some() || run.outcome.fails_without_loss || is_cut_short.get()
    }

    /// Gives the original run the name of the cause that its `small` plan has confirmed. The small plan may also have
    /// run into another bug, so otherwise the original's suspects are tested.
    fn test_original(&self, run: &mut FinishedRun, small: Option<&FinishedRun>) -> Result<(), StoreError> {
        let suspected = suspected_names(&run.plan, &run.outcome).unwrap_or_default();
        let confirmed = small.filter(|small| small.outcome.proof.is_some()).and_then(FinishedRun::cause_name);
        let has_changed = match (confirmed, &mut run.explained) {
            (Some(name), Some(own)) if name == own.explanation.name => false,
            (Some(name), Some(own)) if suspected.contains(&name) => {
                own.explanation.name = name;
                true
            }
            _ => {
                let attempt = if small.is_some() { Attempt::Second } else { Attempt::First(scope_for(run)) };
                self.test_causes(run, attempt, &|| false)
            }
        };
        match run.directory.clone().filter(|_| has_changed && !self.options.keeps_original) {
            Some(directory) => run.store(RunPlace::At(&directory)),
            None => Ok(()),
        }
    }

    /// Spends the rest of the budget on variants of the small plan. Returns true if that has changed the run's files.
    fn vary(&self, small: &mut FinishedRun, plan: ShrunkPlan) -> bool {
        let (budget, before) = (&self.budget, self.budget.effort());
        let is_strict = small.system.has_programs() && !matches!(budget.limit, ShrinkLimit::Runs(_));
        let is_beyond = |percent| budget.percent(|_| true) >= percent || budget.is_polished();
        let should_stop = || {
            let Effort { wall, runs, .. } = budget.effort();
            let has_had_enough = wall >= before.wall + VARYING_MIN && runs >= before.runs + VARYING_RUNS_MIN;
            is_beyond(100) && (is_strict || has_had_enough) || (self.options.is_interrupted)()
        };
        if should_stop() {
            return false;
        }
        (self.options.on_progress)(small, Progress::Varying);
        let mut plan = ShrunkPlan { outcome: small.outcome.clone(), ..plan };
        plan.outcome.futures =
            plan.try_continuations(&budget.experiment, &|| is_beyond(CONTINUATIONS_PERCENT) || should_stop());
        // An interrupted run does not fail, which would pass for a condition that the failure needs.
        let varied =
            plan.explain(&budget.experiment, &should_stop).filter(|_| !small.system.is_interrupted());
        let Some((explained, variants)) = varied else { return false };
        (small.outcome, small.explained, small.variants) = (plan.outcome, Some(explained), variants);
        true
    }
}
