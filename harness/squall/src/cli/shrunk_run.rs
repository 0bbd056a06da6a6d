//! Shrinks failures with a progress bar, until a time limit or a signal, and prints the shrunk run.

use std::cell::RefCell;
use std::time::Duration;

use crate::pipeline::{ShrinkBudget, ShrunkRun};
use crate::store::StoreError;

use super::console::{Console, print_error};
use super::progress::ProgressMeter;
use super::signals;

/// The flag that limits the time for automatic shrinking.
#[derive(clap::Args, Clone, Copy, Debug)]
pub(super) struct ShrinkFlag {
    /// The time limit for shrinking (minimizing) failures; 0s switches it off
    #[arg(long, value_name = "TIME", default_value = "20s", value_parser = super::flags::duration)]
    pub(super) shrink: Duration,
}

/// Calls `work` with a budget for shrinking, and shows the progress.
pub(super) fn with_shrink_budget<T>(
    console: &Console,
    jobs: usize,
    time: Duration,
    work: impl FnOnce(ShrinkBudget<'_>) -> T,
) -> T {
    let progress = RefCell::new(None);
    let result = work(ShrinkBudget {
        jobs,
        time,
        is_interrupted: &|| signals::caught().is_some(),
        on_progress: &|size, runs| {
            let mut progress = progress.borrow_mut();
            let progress =
                progress.get_or_insert_with(|| ProgressMeter::new(console, "smaller plans found", 0));
            progress.step(|| format!("{size} after {runs} runs"));
        },
    });
    progress.into_inner().into_iter().for_each(ProgressMeter::finish);
    result
}

/// Prints why a shrunk run is not stored. The verdict of the original run stays.
pub(super) fn print_not_stored(error: &StoreError) {
    print_error(&format!("cannot store the shrunk failure: {error}"));
}

impl ShrunkRun {
    /// Says if a limit ended the shrinking; in verbose output also prints the test, the faults and the history.
    pub(super) fn print(&self, console: &Console) {
        let runs = self.shrunk.runs;
        if !self.shrunk.is_minimal {
            console.say(format!(
                "  shrinking reached its limit after {runs} runs; `squall shrink` may find a smaller plan"
            ));
        }
        if self.has_test {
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
