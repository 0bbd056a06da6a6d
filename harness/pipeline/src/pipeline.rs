//! Runs a plan. A failure is rerun with full tracing, and then stored, shrunk and explained.
//!
//! Trials and all commands use this path, for every system. Nothing here prints; strings and errors are returned to the
//! caller.

use std::path::{Path, PathBuf};
use std::time::Duration;

use squall_checker::Verdict;

use crate::clocks::{Stopwatch, Timestamp};
use crate::determinism::{ConfirmedRun, Mismatch};
use crate::experiment::{Experiment, Phase, TestedSystem};
use crate::explanation::{PROOF_FILE, find_explanation, passing_plan};
use crate::report::{Shrinking, link_to_shrunk_run, run_page};
use crate::shrink::{
    Effort, PlanSize, RUNS_MAX, ShrinkLimit, ShrinkOptions, ShrunkPlan, regression, shrink_untested,
};
use crate::store::{RunFiles, RunPlace, Store, StoreError, spec_text};
use squall_engine::trial::Explanation;
use squall_engine::trial::record::{RunLine, RunRecord};
use squall_engine::trial::run_summary::{ResultSummary, pluralize};
use squall_engine::trial::{RunResult, RunSpec};

/// The minimum time and number of runs for explaining a failure, even if shrinking has exhausted its budget.
const EXPLAINING_MIN: Duration = Duration::from_secs(1);
const EXPLAINING_RUNS_MIN: u64 = 4;
/// The percentage of the budget that shrinking may use for programs. The rest is reserved for confirming and explaining
/// the result.
const PROGRAMS_SHRINKING_PERCENT: u64 = 60;
/// The percentage of the budget after which no more alternative continuations of a failing run are tried.
const CONTINUATIONS_PERCENT: u64 = 92;

/// The directory and the record of a stored run, or the reason why it could not be stored.
type Stored = Result<(PathBuf, RunRecord), StoreError>;

/// A plan and its result. A failure includes a full trace, unless the rerun did not fail in the same way.
#[derive(Debug)]
pub struct FinishedRun {
    pub system: TestedSystem,
    pub plan: RunSpec,
    pub outcome: RunResult,
    /// How the rerun differed from the first run, if it did.
    pub difference: Option<Box<Mismatch>>,
    began: Timestamp,
    pub elapsed_ms: u64,
}

/// The limits on shrinking, and callbacks for interruption and progress.
#[derive(Clone, Copy)]
pub struct ShrinkBudget<'a> {
    pub jobs: usize,
    /// The shrinking budget, or `None` for the default. Zero disables shrinking.
    pub limit: Option<ShrinkLimit>,
    /// A second limit, on the wall time.
    pub wall_max: Option<Duration>,
    pub is_interrupted: &'a (dyn Fn() -> bool + Sync),
    /// Called whenever the plan shrinks, with the new size, the run count and the percentage of the budget used.
    pub on_progress: &'a dyn Fn(PlanSize, u64, u64),
}

/// A run saved in the results directory, with its shrunk version.
#[derive(Debug)]
pub struct KeptRun {
    pub record: RunRecord,
    /// The shrunk run if there is one, or the reason why it could not be stored.
    pub shrunk: Result<Option<ShrunkRun>, StoreError>,
}

/// A stored shrunk failure, with its directory and record.
#[derive(Debug)]
pub struct ShrunkRun {
    pub shrunk: ShrunkPlan,
    pub directory: PathBuf,
    pub record: RunRecord,
    /// True if the directory contains a regression test that replays the plan.
    pub has_test: bool,
    /// False if the counterfactual runs on the shrunk plan were cut short.
    pub is_cause_tested: bool,
}

/// The extra artifacts stored with a shrunk run.
#[derive(Default)]
struct Diagnosis {
    explanation: Option<Explanation>,
    shrunk_from: Option<PlanSize>,
    rust_test: Option<String>,
    changed_plans: Vec<(String, String)>,
}

impl FinishedRun {
    /// Runs a plan, and reruns it if it fails or `is_repeated` is set.
    pub fn execute(experiment: &Experiment, plan: RunSpec, is_repeated: bool) -> Self {
        let (began, stopwatch) = (Timestamp::now(), Stopwatch::start());
        let run = experiment.execute_confirmed(&plan, is_repeated);
        Self { began, ..Self::new(experiment.system(), plan, run, stopwatch.wall_ms()) }
    }

    /// Wraps a run that the caller has already executed.
    pub fn new(system: &TestedSystem, plan: RunSpec, run: ConfirmedRun, elapsed_ms: u64) -> Self {
        let (outcome, difference) = run;
        Self { system: system.clone(), plan, outcome, difference, began: Timestamp::now(), elapsed_ms }
    }

    /// Stores the run in the results directory, and shrinks it if it fails reproducibly.
    pub fn keep(&self, store: &Store, budget: ShrinkBudget<'_>) -> Result<KeptRun, StoreError> {
        // The run is stored first, so that nothing is lost if shrinking is killed.
        let (directory, record) = self.store(RunPlace::Results(store))?;
        let can_shrink = self.outcome.verdict() == Verdict::Invalid;
        let shrink = || ShrunkRun::new(&self.system, &self.plan, &record.run, &directory, budget);
        let shrunk = if can_shrink { shrink() } else { Ok(None) };
        Ok(KeptRun { record, shrunk })
    }

    /// Stores the run with its explanation.
    pub fn store(&self, place: RunPlace<'_>) -> Stored {
        let explanation = find_explanation(&self.plan.config, &self.outcome);
        self.store_explained(place, Diagnosis { explanation, ..Diagnosis::default() })
    }

    fn store_explained(&self, place: RunPlace<'_>, diagnosis: Diagnosis) -> Stored {
        let Self { system, plan, outcome, began, .. } = self;
        let Diagnosis { explanation, shrunk_from, rust_test, mut changed_plans } = diagnosis;
        changed_plans
            .extend(passing_plan(plan, outcome).map(|passing| (PROOF_FILE.into(), spec_text(&passing))));
        let line = self.line(String::new());
        let record = RunRecord::from_result(system.build(), began.text.clone(), line, &plan.config, outcome);
        let shrinking = shrunk_from.map_or(Shrinking::None, Shrinking::Result);
        let clients = u64::from(plan.config.clients);
        let history: String = outcome.lines.iter().map(|line| line.text_by_client(clients) + "\n").collect();
        let run = RunFiles {
            record: &RunRecord { story: explanation.clone(), ..record },
            plan: &spec_text(plan),
            outcome,
            history: &history,
            report: &|replay| run_page(plan, outcome, explanation.clone(), shrinking, replay),
            rust_test: rust_test.as_deref(),
            changed_plans: &changed_plans,
        };
        place.write(&began.stamp, &run, system.invocation())
    }

    /// Returns the run's one-line JSON record, including the replay command.
    pub fn line(&self, replay: String) -> RunLine {
        RunLine::from_result(&self.plan.config, self.plan.seed, &self.outcome, self.elapsed_ms, replay)
    }

    /// Summarizes the verdict and explanation in a few lines, preferring the shrunk run's shorter explanation.
    pub fn summary(&self, shrunk: Option<&ShrunkRun>) -> String {
        let (config, outcome) = (&self.plan.config, &self.outcome);
        let size = shrunk.map(ShrunkRun::size);
        let explanation =
            shrunk.and_then(|run| run.record.story.clone()).or_else(|| find_explanation(config, outcome));
        let (seed, shrunk, explanation) = (self.plan.seed, size.as_deref(), explanation.as_ref());
        ResultSummary { config, seed, outcome, results: None, shrunk, explanation }.to_string()
    }
}

impl KeptRun {
    /// Returns the shrunk run, if one is stored.
    pub fn shrunk(&self) -> Option<&ShrunkRun> {
        self.shrunk.as_ref().ok()?.as_ref()
    }

    /// Returns the directory to show the user: the shrunk run's, if there is one. Its report links to the original.
    pub fn shown_directory(&self) -> &str {
        let record = self.shrunk().map_or(&self.record, |shrunk| &shrunk.record);
        record.run.results.as_deref().expect("a stored record names its directory")
    }
}

impl ShrunkRun {
    /// Shrinks and explains a failing plan, and stores the result in the original run's directory. Returns `None` if
    /// the plan does not fail or is scripted, the budget is zero, or the caller interrupts.
    pub fn new(
        system: &TestedSystem,
        plan: &RunSpec,
        original: &RunLine,
        directory: &Path,
        budget: ShrinkBudget<'_>,
    ) -> Result<Option<Self>, StoreError> {
        let ShrinkBudget { jobs, limit, wall_max, is_interrupted, on_progress } = budget;
        let limit = limit.unwrap_or_else(|| ShrinkLimit::usual(system));
        if limit.percent(Effort::default()) == 100 || plan.config.rules.scripted {
            return Ok(None);
        }
        let experiment =
            system.experiment_of(plan).expect("the plan has been run").in_phase(Phase::Shrinking);
        let (system, stopwatch, before) = (experiment.system(), Stopwatch::start(), system.usage());
        let effort = || Effort::since(system, before, stopwatch);
        let wall_percent = || wall_max.map_or(0, |time| ShrinkLimit::Wall(time).percent(effort()));
        let percent = || limit.percent(effort()).max(wall_percent());
        let on_progress = &|size, runs| on_progress(size, runs, percent());
        let share = if system.has_programs() { PROGRAMS_SHRINKING_PERCENT } else { 100 };
        // The shrinker counts runs itself, as if it had one thread.
        let runs = if let ShrinkLimit::Runs(runs) = limit { Some(runs) } else { None };
        let should_stop =
            &|| (if runs.is_some() { wall_percent() } else { percent() }) >= share || is_interrupted();
        let options = ShrinkOptions { jobs, runs_max: runs.unwrap_or(RUNS_MAX), should_stop, on_progress };
        let Some(mut shrunk) = shrink_untested(&experiment, plan, &options) else { return Ok(None) };
        // Only the wall clock stops counterfactual runs. Other budgets give the same cause on every machine.
        let is_late = || wall_percent() == 100 || matches!(limit, ShrinkLimit::Wall(_)) && percent() == 100;
        let is_cause_tested =
            experiment.prove_until(&shrunk.plan, &mut shrunk.outcome, &|| is_late() || is_interrupted());
        let shrinking = effort();
        shrunk.outcome.futures =
            shrunk.try_continuations(&experiment, &|| percent() >= CONTINUATIONS_PERCENT || is_interrupted());
        let should_stop = || {
            let Effort { wall, runs: all, .. } = effort();
            let has_had_enough =
                wall >= shrinking.wall + EXPLAINING_MIN && all >= shrinking.runs + EXPLAINING_RUNS_MIN;
            // Runs of programs are too slow to be allowed to exceed a time limit.
            let is_strict = system.has_programs() && runs.is_none() || wall_percent() == 100;
            percent() == 100 && (has_had_enough || is_strict) || is_interrupted()
        };
        let (explanation, changed) = shrunk.explain(&experiment, &should_stop).unzip();
        // An interrupted run does not fail, which would pass for a condition that the failure needs.
        if system.is_interrupted() {
            return Ok(None);
        }
        let has_test = system.description().is_in_squall;
        let diagnosis = Diagnosis {
            explanation,
            shrunk_from: Some(PlanSize::from_run(&plan.config, original)),
            rust_test: has_test.then(|| regression::replay_test(&shrunk.plan, &shrunk.cause)),
            changed_plans: changed
                .into_iter()
                .flatten()
                .map(|(name, plan)| (name, spec_text(&plan)))
                .collect(),
        };
        let result = (shrunk.outcome.clone(), None);
        let run = FinishedRun::new(system, shrunk.plan.clone(), result, stopwatch.wall_ms());
        let (shrunk_directory, record) = run.store_explained(RunPlace::Shrunk(directory), diagnosis)?;
        Store::change_report(directory, &link_to_shrunk_run)?;
        let run = Self { shrunk, directory: shrunk_directory, record, has_test, is_cause_tested };
        Ok(Some(run).filter(|_| !is_interrupted()))
    }

    /// Describes the size of the shrunk run, counted as in the report, including how many operations come from the
    /// plan.
    pub fn size(&self) -> String {
        let size = PlanSize::from_run(&self.shrunk.plan.config, &self.record.run);
        let planned = PlanSize::from(&self.shrunk.plan).operations;
        size.with_operations(&format!("{} ({planned} planned)", pluralize(size.operations, "operation")))
    }
}

impl std::fmt::Debug for ShrinkBudget<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("ShrinkBudget")
            .field("jobs", &self.jobs)
            .field("limit", &self.limit)
            .finish_non_exhaustive()
    }
}
