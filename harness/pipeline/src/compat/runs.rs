//! Backward-compatible functions that reproduce, describe and report an [`Outcome`].

use squall_engine::trial::{
    Explanation, Outcome, Plan, RunConfig, RunContext, RunOptions, RunSpec, SystemUnderTest,
};
use squall_workloads::Workload;

use super::determinism::{NotDeterministic, rerun_with};
use crate::explanation::{RunEvent, find_explanation, run_events, run_log};
use crate::report::{ReportData, Shrinking, run_data, run_page};

/// Reruns a plan with `options`, and returns the new outcome if it is identical to the first.
///
/// # Errors
///
/// Returns an error with the first diverging event if the two runs differ.
pub fn rerun<S: SystemUnderTest<W>, W: Workload>(
    system: &S,
    workload: &W,
    plan: &Plan<W::Step>,
    first: &Outcome,
    options: RunOptions,
) -> Result<Outcome, Box<NotDeterministic>> {
    let plan = plan.clone().into();
    rerun_with(
        &|context: &RunContext| system.run_spec(workload, &plan, context),
        &first.clone().into(),
        options,
    )
    .map(Into::into)
}

/// Returns the explanation of a run's first violation. Returns `None` if the run did not fail, or was not recorded.
pub fn tell(config: &RunConfig, outcome: &Outcome) -> Option<Explanation> {
    find_explanation(&config.settings(), &outcome.clone().into())
}

/// Returns all events of a run in chronological order. Messages are included only if the run was traced.
pub fn events(config: &RunConfig, outcome: &Outcome) -> Vec<RunEvent> {
    run_events(&config.settings(), &outcome.clone().into())
}

/// Formats a run's log: one line per event other than a message, prefixed with the simulated time.
pub fn log_text(config: &RunConfig, outcome: &Outcome) -> String {
    run_log(&config.settings(), &outcome.clone().into())
}

/// Returns the HTML report of a run. `replay` is the command that runs the plan again.
pub fn report_page<T>(
    plan: &Plan<T>,
    outcome: &Outcome,
    explanation: Option<Explanation>,
    shrinking: Shrinking,
    replay: &str,
) -> String {
    run_page(&without_steps(plan), &outcome.clone().into(), explanation, shrinking, replay, None)
}

/// Builds the report data for a run. `replay` is the command that replays the plan.
pub fn report_data<T>(plan: &Plan<T>, outcome: &Outcome, replay: &str) -> ReportData {
    run_data(&without_steps(plan), &outcome.clone().into(), replay).into()
}

/// Converts a legacy plan and drops its client steps, which reports do not show.
fn without_steps<T>(plan: &Plan<T>) -> RunSpec {
    RunSpec::from(plan.borrowed()).without_script().with_json_steps()
}
