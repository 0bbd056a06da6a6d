//! Assembles the files of a run for the store: its record, its plan and its report. Shrinks failures and stores the result.

use std::path::{Path, PathBuf};
use std::time::Duration;

use serde::Serialize;

use crate::clocks::{Stopwatch, Timestamp};
use crate::experiment::{ClusterPlan, Experiment};
use crate::report::{Shrinking, link_to_shrunk_run, report_page};
use crate::shrink::{PlanSize, ShrinkOptions, Shrunk, regression, shrink};
use crate::store::{Store, StoreError, StoredRun, build_id, plan_text};
use crate::story::tell;
use crate::trial::record::{RunLine, RunRecord};
use crate::trial::{Outcome, Plan, Story};

/// The time for finding what a failure needs, even if shrinking has used up its own.
const EXPLAINING_MIN: Duration = Duration::from_secs(1);

/// The folder and the record of a stored run, or the reason why it could not be stored.
type Stored = Result<(PathBuf, RunRecord), StoreError>;

/// Stores a run in a new folder, which is named after the workload, `began`, the mode and the seed.
pub(crate) fn store_run<T: Serialize>(
    store: &Store,
    plan: &Plan<T>,
    outcome: &Outcome,
    elapsed_ms: u64,
    began: &Timestamp,
) -> Stored {
    with_stored_run(plan, outcome, elapsed_ms, began, &|run| store.write_run(&began.stamp, run))
}

/// Assembles the files of a run and passes them to `write`, whose result it returns.
pub(crate) fn with_stored_run<T: Serialize>(
    plan: &Plan<T>,
    outcome: &Outcome,
    elapsed_ms: u64,
    began: &Timestamp,
    write: &dyn Fn(&StoredRun<'_>) -> Stored,
) -> Stored {
    with_stored_story(plan, outcome, (tell(&plan.config, outcome), Shrinking::None), elapsed_ms, began, write)
}

/// Does the same as [`with_stored_run`] for a run whose story is known, and its relation to shrinking.
fn with_stored_story<T: Serialize>(
    plan: &Plan<T>,
    outcome: &Outcome,
    (story, shrinking): (Option<Story>, Shrinking),
    elapsed_ms: u64,
    began: &Timestamp,
    write: &dyn Fn(&StoredRun<'_>) -> Stored,
) -> Stored {
    let line = RunLine::new(&plan.config, plan.seed, outcome, elapsed_ms, String::new());
    let mut record =
        RunRecord::new(build_id().into(), began.text.clone(), line, plan.config.clone(), outcome);
    let report = |replay: &str| report_page(plan, outcome, story.clone(), shrinking, replay);
    record.story.clone_from(&story);
    let plan = &plan_text(plan);
    write(&StoredRun { record: &record, plan, outcome, report: &report, rust_test: None, changed_plans: &[] })
}

/// A shrunk failure that is stored, with its folder and record.
#[derive(Debug)]
pub(crate) struct ShrunkRun {
    pub(crate) shrunk: Shrunk,
    pub(crate) folder: PathBuf,
    pub(crate) record: RunRecord,
}

impl ShrunkRun {
    /// Shrinks a failing plan and stores the result in the folder `shrunk/` of the original run. Returns `None` if the plan does
    /// not fail. `test` is the command of the test that repeats runs of the system, or empty for the built-in cluster.
    pub(crate) fn new(
        experiment: &Experiment,
        plan: &ClusterPlan,
        folder: &Path,
        test: &str,
        options: &ShrinkOptions<'_>,
    ) -> Result<Option<Self>, StoreError> {
        let (began, stopwatch) = (Timestamp::now(), Stopwatch::start());
        let Some(shrunk) = shrink(experiment, plan, options) else { return Ok(None) };
        // A test from the plan alone knows only the built-in cluster.
        let rust_test = (!experiment.is_own()).then(|| regression::rust_test(&shrunk.plan, &shrunk.cause));
        let explaining = Stopwatch::start();
        let should_stop = || (options.should_stop)() && explaining.wall() >= EXPLAINING_MIN;
        let (story, changed) = shrunk.explain(experiment, &should_stop).unzip();
        let changed: Vec<(String, String)> =
            changed.into_iter().flatten().map(|(name, plan)| (name, plan_text(&plan))).collect();
        let story = (story, Shrinking::Result(PlanSize::from(plan)));
        let (plan, outcome, elapsed_ms) = (&shrunk.plan, &shrunk.outcome, stopwatch.wall_ms());
        let stored = with_stored_story(plan, outcome, story, elapsed_ms, &began, &|run| {
            let mut record = run.record.clone();
            test.clone_into(&mut record.run.replay);
            Store::write_shrunk(
                folder,
                &StoredRun {
                    record: &record,
                    rust_test: rust_test.as_deref(),
                    changed_plans: &changed,
                    ..*run
                },
            )
        });
        let (shrunk_folder, record) = stored?;
        Store::change_report(folder, &link_to_shrunk_run)?;
        Ok(Some(Self { shrunk, folder: shrunk_folder, record }))
    }
}
