//! Explains a failed assertion in a scripted scenario by listing what led up to it. It names no cause.

use squall_checker::SharedSort;
use squall_engine::trial::{Explanation, ExplanationStep};

use super::cause::Cause;
use super::events::shown_detail;
use super::fault_in_words;
use super::record::{Ending, RecordedRun};

/// The maximum number of faults, of operations and of lost writes that are listed. The latest ones are kept.
const LISTED_MAX: usize = 4;

/// Returns the explanation without its headline.
pub(super) fn explain_scenario(run: &RecordedRun<'_>) -> Explanation {
    let (nodes, mut steps) = (&run.outcome.nodes, Vec::new());
    let losses = run.outcome.node_events.iter().filter(|event| event.what.is_loss());
    for loss in losses.rev().take(LISTED_MAX) {
        let text = format!("{} loses {}", nodes[loss.server], shown_detail(loss));
        steps.push(ExplanationStep { at_us: loss.time_us, text });
    }
    for operation in run.operations.iter().rev().take(LISTED_MAX) {
        let result = match operation.ending {
            Ending::Answered => operation.result.as_deref().unwrap_or("done"),
            Ending::Failed => "failed",
            Ending::Unknown => "indeterminate",
        };
        let node = run.outcome.lines[operation.invocation].node.as_deref().unwrap_or("a server");
        let text = format!("client {} calls {} on {node}: {result}", operation.client, operation.call);
        steps.push(ExplanationStep { at_us: operation.invoked_us, text });
    }
    for fault in run.outcome.faults.iter().rev().take(LISTED_MAX) {
        steps.push(ExplanationStep { at_us: fault.start_us, text: fault_in_words(fault, nodes) });
    }
    // Within one millisecond, a fault comes before the operations and losses.
    steps.reverse();
    steps.sort_shared_by_key(|step| step.at_us);
    Cause::default().into_explanation(nodes, steps)
}
