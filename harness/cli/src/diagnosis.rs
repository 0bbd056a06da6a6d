//! The budget of a diagnosis on the command line, and the progress messages that name its steps.

use std::cell::Cell;
use std::mem::discriminant;
use std::time::Duration;

use squall_pipeline::clocks::Stopwatch;
use squall_pipeline::diagnosis::{DiagnosisOptions, FinishedRun, Progress, ShrinkLimit};
use squall_pipeline::shrink::Cause;

use super::console::Console;
use super::signals;
use super::status_line::Reporter;

/// The interval between progress lines within one step. Only programs are slow enough for a line at every step.
const INTERVAL: Duration = Duration::from_secs(10);

/// The flag that limits automatic shrinking.
#[derive(clap::Args, Clone, Copy, Debug)]
pub(super) struct ShrinkFlag {
    /// The budget for shrinking (minimizing) failures and testing their causes: wall-clock time such as 20s, CPU time
    /// such as 40s-cpu, or a run count such as 100runs. 0s disables both [default: 20s; for programs and servers,
    /// 40s-cpu, or more for long runs]
    #[arg(long, value_name = "LIMIT", overrides_with = "shrink")]
    pub(super) shrink: Option<ShrinkLimit>,
}

/// Calls `work` with options under which a diagnosis shows its progress and stops at a signal.
pub(super) fn with_progress<T>(
    console: &Console,
    jobs: usize,
    limit: Option<ShrinkLimit>,
    work: impl FnOnce(DiagnosisOptions<'_>) -> T,
) -> T {
    let (last_step, since_line) = (Cell::new(None), Cell::new(Stopwatch::start()));
    let status = console.status_line(Reporter::Diagnosis);
    work(DiagnosisOptions {
        is_interrupted: &|| signals::caught().is_some(),
        on_progress: &|run, progress| {
            if let Some(status) = &status {
                return status.show(&format!("seed {:#x} failed; {}", run.plan.seed, stage(progress)));
            }
            let step = Some(discriminant(&progress));
            if last_step.replace(step) != step && run.system.has_programs()
                || since_line.get().wall() >= INTERVAL
            {
                since_line.set(Stopwatch::start());
                print_progress(console, run, progress);
            }
        },
        ..DiagnosisOptions::new(jobs, limit)
    })
}

fn print_progress(console: &Console, run: &FinishedRun, progress: Progress) {
    let say = |text: &str| console.say(format!("diagnosing seed {:#x}: {text}", run.plan.seed));
    if matches!(progress, Progress::Rerunning) {
        let name = Cause::from_result(&run.outcome).map(|cause| cause.name()).unwrap_or_default();
        let place = run.results().map(|path| format!(", stored in {path}")).unwrap_or_default();
        say(&format!("found {name}{place}"));
    }
    say(&stage(progress));
}

fn stage(progress: Progress) -> String {
    match progress {
        Progress::Rerunning => "rerunning it with tracing".into(),
        Progress::Shrinking(size) => format!("shrinking {size}"),
        Progress::TestingCauses => "testing suspected causes (one change per counterfactual run)".into(),
        Progress::Varying => "varying the small plan".into(),
    }
}
