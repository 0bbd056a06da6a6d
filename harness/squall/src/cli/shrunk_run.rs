//! Shrinks a failing run and stores the result in the folder `shrunk/` of the original run.

use std::cell::RefCell;
use std::path::Path;
use std::time::Duration;

use crate::clocks::Stopwatch;
use crate::experiment::{ClusterPlan, Experiment};
use crate::results::ShrunkRun;
use crate::shrink::{RUNS_MAX, ShrinkOptions};
use crate::store::StoreError;

use super::console::{Console, print_error};
use super::progress::ProgressMeter;
use super::signals;

/// The flag that limits the time for automatic shrinking.
#[derive(clap::Args, Clone, Copy, Debug)]
pub(super) struct ShrinkFlag {
    /// The time limit for shrinking failures; 0s switches it off
    #[arg(long, value_name = "TIME", default_value = "20s", value_parser = super::flags::duration)]
    pub(super) shrink: Duration,
}

impl ShrunkRun {
    /// Shrinks a failing plan and stores the result below `folder`. Returns `None` if the plan does not fail, or `budget` is
    /// zero, or a signal ended the shrinking.
    pub(super) fn create(
        console: &Console,
        plan: &ClusterPlan,
        folder: &Path,
        jobs: usize,
        budget: Duration,
    ) -> Result<Option<Self>, StoreError> {
        if budget.is_zero() {
            return Ok(None);
        }
        let stopwatch = Stopwatch::start();
        let progress = RefCell::new(ProgressMeter::new(console, "smaller plans found", 0));
        let options = ShrinkOptions {
            jobs,
            runs_max: RUNS_MAX,
            should_stop: &|| stopwatch.wall() >= budget || signals::caught().is_some(),
            on_progress: &|size, runs| {
                progress.borrow_mut().step(|| format!("{size} after {runs} runs"));
            },
        };
        let experiment = Experiment::from_plan(plan).expect("the plan has been run");
        let shrunk = Self::new(&experiment, plan, folder, "", &options);
        progress.into_inner().finish();
        Ok(shrunk?.filter(|_| signals::caught().is_none()))
    }

    /// Does the same as [`Self::create`], but only prints an error, so that the verdict of the original run stays.
    pub(super) fn try_create(
        console: &Console,
        plan: &ClusterPlan,
        folder: &Path,
        jobs: usize,
        budget: Duration,
    ) -> Option<Self> {
        Self::create(console, plan, folder, jobs, budget).unwrap_or_else(|error| {
            print_error(&format!("cannot store the shrunk failure: {error}"));
            None
        })
    }

    /// Says if a limit ended the shrinking; in verbose output also prints the test, the faults and the history.
    pub(super) fn print(&self, console: &Console) {
        let runs = self.shrunk.runs;
        if !self.shrunk.is_minimal {
            console.say(format!(
                "  shrinking reached its limit after {runs} runs; `squall shrink` may find a smaller plan"
            ));
        }
        if !self.shrunk.is_own {
            console.detail(format!("  as a test: {}/replay.rs", self.folder.display()));
        }
        for fault in &self.shrunk.plan.faults {
            console.detail(format!("    {fault}"));
        }
        for line in self.shrunk.outcome.history_text().lines() {
            console.detail(format!("    {line}"));
        }
    }
}
