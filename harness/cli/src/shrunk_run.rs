//! Shrinks failures until the budget runs out or a signal arrives, with a progress bar, and prints the shrunk run.

use std::cell::RefCell;

use squall_pipeline::pipeline::{ShrinkBudget, ShrunkRun};
use squall_pipeline::shrink::ShrinkLimit;
use squall_pipeline::store::StoreError;

use super::console::{Console, print_error};
use super::progress::ProgressMeter;
use super::signals;

/// The flag that limits automatic shrinking.
#[derive(clap::Args, Clone, Copy, Debug)]
pub(super) struct ShrinkFlag {
    /// The budget for shrinking (minimizing) failures: wall-clock time such as 20s, CPU time such as 40s-cpu, or a run
    /// count such as 100runs. Use 0s to disable shrinking [default: 20s; for programs, 40s-cpu]
    #[arg(long, value_name = "LIMIT")]
    pub(super) shrink: Option<ShrinkLimit>,
}

/// Calls `work` with a budget for shrinking, and shows the progress.
pub(super) fn with_shrink_budget<T>(
    console: &Console,
    jobs: usize,
    limit: Option<ShrinkLimit>,
    work: impl FnOnce(ShrinkBudget<'_>) -> T,
) -> T {
    let progress = RefCell::new(None);
    let result = work(ShrinkBudget {
        jobs,
        limit,
        wall_max: None,
        is_interrupted: &|| signals::caught().is_some(),
        on_progress: &|size, runs, percent| {
            let mut progress = progress.borrow_mut();
            let progress =
                progress.get_or_insert_with(|| ProgressMeter::new(console, "% of the shrinking budget", 100));
            progress.advance_to(percent, || format!("{size} after {runs} runs"));
        },
    });
    progress.into_inner().into_iter().for_each(ProgressMeter::finish);
    result
}

/// Prints why a shrunk run could not be stored. This does not affect the original run's verdict.
pub(super) fn print_not_stored(error: &StoreError) {
    print_error(&format!("cannot store the shrunk failure: {error}"));
}

/// Reports whether shrinking ran out of budget. In verbose mode, also prints the test path, faults and history.
pub(super) fn print_shrunk_run(console: &Console, run: &ShrunkRun) {
    let runs = run.shrunk.runs;
    if !run.shrunk.is_minimal {
        console.say(format!(
            "  shrinking reached its limit after {runs} runs; `squall shrink` may find a smaller plan"
        ));
    }
    if !run.is_cause_tested {
        console
            .say("  the counterfactual runs of the shrunk plan were cut short; `squall shrink` repeats them");
    }
    if run.has_test {
        console.detail(format!("  as a test: {}/replay.rs", run.directory.display()));
    }
    for fault in &run.shrunk.plan.faults {
        console.detail(format!("    {}", run.shrunk.plan.config.names.in_fault(&fault.to_string())));
    }
    for line in &run.shrunk.outcome.lines {
        console.detail(format!("    {}", line.text_by_client(run.shrunk.plan.config.clients.into())));
    }
}
