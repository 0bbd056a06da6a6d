//! Explains a failed assertion in a scripted scenario by listing what led up to it. It names no cause.

use super::cause::Cause;
use super::record::{Ending, RecordedRun};
use super::step::{Step, in_order};

/// The maximum number of faults, of operations and of lost writes that are listed. The latest ones are kept.
const LISTED_MAX: usize = 4;

/// Returns the explanation without its headline.
pub(super) fn explain_scenario(run: &RecordedRun<'_>) -> Cause {
    let losses = run.outcome.node_events.iter().filter(|event| event.what.is_loss());
    let mut steps: Vec<_> = losses.rev().take(LISTED_MAX).map(|loss| Step::event(run, loss)).collect();
    for operation in run.operations.iter().rev().take(LISTED_MAX) {
        let result = match operation.ending {
            Ending::Answered => operation.result.as_deref().unwrap_or("done"),
            Ending::Failed => "failed",
            Ending::Unknown => "indeterminate",
        };
        let node = run.outcome.lines[operation.invocation].node.as_deref().unwrap_or("a server");
        let text = format!("client {} calls {} on {node}: {result}", operation.client, operation.call);
        steps.push(Step::begins(operation).worded(text));
    }
    steps.extend(run.faults(0, u64::MAX).rev().take(LISTED_MAX).map(|fault| Step::fault(run, fault)));
    steps.reverse();
    Cause { steps: in_order(steps), ..Cause::default() }
}
