//! Everything that follows a failure, for every system and command: store and announce it, rerun it with tracing,
//! shrink it, test its suspected causes on the small plan, look for leads in the code, vary that plan to complete the
//! explanation, and try the assumed fsync that a soak would suggest.
//!
//! The stored failure is complete after every step, so a signal, a timeout or a full disk loses only the step in
//! progress. Nothing here prints.

mod assumed_syncs;
mod budget;
mod finished_run;
#[cfg(feature = "soaks")]
mod leads;

use std::cell::Cell;
use std::path::Path;
use std::time::Duration;

use squall_checker::Verdict;
use squall_engine::trial::{RunSpec, SnapshotUse};

use crate::clocks::Stopwatch;
use crate::determinism::has_simulated_time;
use crate::experiment::{Experiment, Phase};
use crate::explanation::{explain, suspected_names, test_causes};
use crate::replay::note_unfired_faults;
use crate::report::{Shrinking, link_to_shrunk_run};
use crate::shrink::{PlanSize, RUNS_MAX, ShrinkOptions, ShrunkPlan, regression, shrink_from};
use crate::store::{RunPlace, Store, StoreError};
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

/// The step that a diagnosis begins.
#[derive(Clone, Copy, Debug)]
pub enum Progress {
    /// The failure is stored, and is about to be rerun.
    Rerunning,
    /// The plan has this size, and is being shrunk further.
    Shrinking(PlanSize),
    TestingCauses,
    ComparingCoverage,
    Varying,
}

/// The limits of a diagnosis, and callbacks for interruption and progress.
#[derive(Clone, Copy)]
#[expect(missing_debug_implementations, reason = "holds callbacks")]
pub struct DiagnosisOptions<'a> {
    pub jobs: usize,
    /// The budget, or `None` for the default. Zero disables shrinking, but causes are still tested.
    pub limit: Option<ShrinkLimit>,
    /// A second limit, on the wall time.
    pub wall_max: Option<Duration>,
    /// Causes are not tested on a run with more ptrace stops. A time limit would make them depend on the machine.
    pub stops_max: u64,
    /// True if the original run's files must not be updated, because an earlier command has stored them.
    pub keeps_original: bool,
    /// True if the plan comes from a file, so that its faults are expected to fire.
    pub is_replay: bool,
    pub is_interrupted: &'a (dyn Fn() -> bool + Sync),
    pub on_progress: &'a dyn Fn(&FinishedRun, Progress),
}

impl DiagnosisOptions<'_> {
    pub fn new(jobs: usize, limit: Option<ShrinkLimit>) -> Self {
        Self {
            jobs,
            limit,
            wall_max: None,
            stops_max: u64::MAX,
            keeps_original: false,
            is_replay: false,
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
        let experiment = run.system.experiment_of(&run.plan).ok().filter(|_| can_continue);
        let mut diagnosis = Self { error, ..run.into() };
        if let Some(experiment) = experiment {
            let budget = Budget::start(
                experiment.in_phase(Phase::Shrinking),
                options.limit,
                options.wall_max,
                diagnosis.run.outcome.cpu_time,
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
            self.test_original(run, None)?;
            if !self.options.keeps_original
                && self.try_assumed_syncs(run)
                && let Some(directory) = run.directory.clone()
            {
                run.store(RunPlace::At(&directory))?;
            }
            return Ok(());
        };
        let small = shrunk.insert(self.store_shrunk(run, &plan, &directory)?);
        // By default, a small plan gets only a little more time.
        let is_enough =
            self.options.limit.is_none() && run.system.has_programs() && self.budget.has_small_plan();
        *stopped_after = (!plan.is_minimal && !is_enough).then_some(plan.runs);
        // Only the wall clock stops counterfactual runs. Other budgets give the same cause on every machine.
        if self.test_causes(small, &|| self.is_late()) {
            small.store(RunPlace::Shrunk(&directory))?;
        }
        self.test_original(run, Some(small))?;
        let has_leads = self.find_leads(small, &plan);
        let has_varied = self.vary(small, plan);
        let confirmed =
            run.explained.as_ref().filter(|_| run.outcome.proof.is_some() && small.outcome.proof.is_none());
        if let Some((explained, original)) = small.explained.as_mut().zip(confirmed) {
            explained.cite_original(original);
        }
        if self.try_assumed_syncs(small) || has_leads || has_varied || confirmed.is_some() {
            small.store(RunPlace::Shrunk(&directory))?;
        }
        Ok(())
    }

    fn is_late(&self) -> bool {
        self.budget.percent(|limit| matches!(limit, ShrinkLimit::Wall(_))) == 100
    }

    /// Adds the leads into the code to the small run. Returns true if there are any.
    #[cfg(feature = "soaks")]
    fn find_leads(&self, small: &mut FinishedRun, plan: &ShrunkPlan) -> bool {
        if !small.system.can_measure_coverage() {
            return false;
        }
        (self.options.on_progress)(small, Progress::ComparingCoverage);
        let should_stop = || self.is_late() || (self.options.is_interrupted)();
        small.outcome.leads = leads::find(plan, &self.budget.experiment, &should_stop);
        small.explained = explain(&small.plan.config, &small.outcome, None);
        !small.outcome.leads.is_empty()
    }

    #[cfg(not(feature = "soaks"))]
    fn find_leads(&self, _: &mut FinishedRun, _: &ShrunkPlan) -> bool {
        false
    }

    /// Records the assumed fsyncs that get past a failure. Returns true if there are any.
    fn try_assumed_syncs(&self, run: &mut FinishedRun) -> bool {
        if (self.options.is_interrupted)() || run.outcome.stops > self.options.stops_max {
            return false;
        }
        let patterns = assumed_syncs::find(run, &self.budget.experiment.in_phase(Phase::Counterfactual));
        let Some(explained) = &mut run.explained else { return false };
        explained.conclusion.assumed_syncs = patterns;
        !explained.conclusion.assumed_syncs.is_empty()
    }

    fn shrink(&self, run: &FinishedRun) -> Option<ShrunkPlan> {
        let (budget, DiagnosisOptions { jobs, is_interrupted, on_progress, .. }) =
            (&self.budget, self.options);
        if budget.limit.percent(Effort::default()) == 100
            || !has_simulated_time(&run.outcome)
            || is_interrupted()
        {
            return None;
        }
        on_progress(run, Progress::Shrinking(PlanSize::from(&run.plan)));
        let has_programs = run.system.has_programs();
        let share = || if has_programs && budget.has_small_plan() { SHRINKING_PERCENT } else { 100 };
        let options = ShrinkOptions {
            jobs,
            // The shrinker counts runs itself, as if it had one thread.
            runs_max: if let ShrinkLimit::Runs(runs) = budget.limit { runs } else { RUNS_MAX },
            should_stop: &|| {
                budget.percent(|limit| !matches!(limit, ShrinkLimit::Runs(_))) >= share()
                    || budget.is_polished()
                    || has_programs && !budget.has_room_for_a_run()
                    || is_interrupted()
            },
            on_progress: &|size, _| {
                budget.note_size(size);
                on_progress(run, Progress::Shrinking(size));
            },
        };
        shrink_from(&budget.experiment, &run.plan, Some(&run.outcome), &options)
            .filter(|_| !run.system.is_interrupted())
    }

    fn store_shrunk(
        &self,
        run: &mut FinishedRun,
        shrunk: &ShrunkPlan,
        directory: &Path,
    ) -> Result<FinishedRun, StoreError> {
        let elapsed_ms = crate::clocks::saturated(self.budget.effort().wall.as_millis());
        let mut small = FinishedRun::new(
            self.budget.experiment.system(),
            shrunk.plan.clone(),
            (shrunk.outcome.clone(), None),
            elapsed_ms,
        );
        small.shrinking = Shrinking::Result(PlanSize::from_run(&run.plan.config, &run.line()));
        small.rust_test = (!shrunk.is_own).then(|| regression::replay_test(&shrunk.plan, &shrunk.cause));
        small.store(RunPlace::Shrunk(directory))?;
        run.shrinking = Shrinking::Original;
        Store::change_report(directory, &link_to_shrunk_run)?;
        Ok(small)
    }

    /// Tests a run's suspects, and explains it again. Returns true if that has changed the run's files.
    fn test_causes(&self, run: &mut FinishedRun, is_late: &dyn Fn() -> bool) -> bool {
        let can_test = run.difference.is_none() && !run.outcome.uses_snapshots;
        if !can_test || suspected_names(&run.plan, &run.outcome).is_none() {
            return false;
        }
        let DiagnosisOptions { stops_max, is_interrupted, on_progress, .. } = self.options;
        if run.outcome.stops > stops_max {
            run.outcome.findings.add_notes([format!(
                "a soak skips counterfactual runs for a run of more than {stops_max} system calls; use \
                 `squall shrink` or `squall run` to find the cause"
            )]);
            return true;
        }
        on_progress(run, Progress::TestingCauses);
        let (experiment, is_cut_short) =
            (self.budget.experiment.in_phase(Phase::Counterfactual), Cell::new(false));
        test_causes(&run.plan, &mut run.outcome, &|plan| {
            let result = (!is_late() && !is_interrupted()).then(|| experiment.execute_variation(plan));
            is_cut_short.set(result.is_none() || is_interrupted());
            result.filter(|_| !is_cut_short.get())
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
            _ => self.test_causes(run, &|| false),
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
