//! Words a violation that the caller's own search has found, without repeating that search.
//!
//! No reduction can remove an update of a custom model, so a counterexample would keep every update since the start. The
//! end of the longest legal order is therefore the explanation, and the caller already has it.

use serde::Deserialize;

use super::{BindingError, position};
use crate::format::{CallerFields, Recording, read_exact};
use crate::history::{OpId, op_id};
use crate::phrases::{brief, by_process};
use crate::render::{Lane, render};
use crate::sort::sorted_unique;
use crate::verdict::{LINEARIZABLE, LegalStep, Violation, ViolationKind};

/// The end of the longest legal order of a partition that has no linearization. An operation is its index in the request.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct DeadEnd {
    /// The number of operations in the order before the first of `steps`.
    hidden: usize,
    /// The description of the state before the first of `steps`.
    state: String,
    /// The last operations of the order, each with the state after it. Read-only ones may be left out.
    steps: Vec<DeadEndStep>,
    /// The operation that returns first among those that are not in the order.
    stuck: usize,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct DeadEndStep {
    operation: usize,
    state: String,
}

impl DeadEnd {
    /// Returns the violation, or `None` if `lane` does not know one of its operations.
    fn violation(&self, lane: &dyn Fn(usize) -> Option<Lane>) -> Option<Violation> {
        let stuck = lane(self.stuck)?;
        let by = |lane: &Lane| by_process(&lane.words, lane.process);
        let mut state = brief(&self.state);
        let mut steps = vec![match self.hidden {
            0 => format!("the initial state is {state}"),
            hidden => format!("after step {hidden} of the longest legal order, the state is {state}"),
        }];
        let mut longest_order = Vec::new();
        for DeadEndStep { operation, state: after } in &self.steps {
            let step = lane(*operation)?;
            let remark = if step.returned > stuck.returned { ", still in flight" } else { "" };
            state = brief(after);
            steps.push(format!("{}{remark}: the state is {state}", by(&step)));
            longest_order.push(LegalStep { operation: step.id, state: state.clone() });
        }
        steps.push(format!("{} is not legal: the state is {state}", by(&stuck)));
        let message = format!(
            "no order is possible: {} is not legal when the state is {state}, where the longest legal order ends",
            by(&stuck)
        );
        let operations: Vec<OpId> =
            sorted_unique(longest_order.iter().map(|step| step.operation).chain([stuck.id]));
        let violation = Violation::new(LINEARIZABLE, ViolationKind::NotLinearizable.name(), message);
        Some(Violation { operations, steps, longest_order, ..violation }.with_wrong_operation(Some(stuck.id)))
    }
}

/// Returns the text that explains each dead end.
///
/// # Errors
/// Returns an error if an operation is malformed, or a dead end refers to a different history.
pub fn explain(dead_ends: &[DeadEnd], operations: &[u8]) -> Result<Vec<String>, BindingError> {
    let (recording, fields) = read_exact(operations, &mut |_| {})?;
    let text = |violation| render(violation, |id| lane(&recording, &fields, id));
    Ok(violations(dead_ends, &recording, &fields)?.iter().map(text).collect())
}

/// Returns the violation of each dead end.
pub(super) fn violations(
    dead_ends: &[DeadEnd],
    recording: &Recording<'_>,
    fields: &[CallerFields],
) -> Result<Vec<Violation>, BindingError> {
    if dead_ends.is_empty() {
        return Ok(Vec::new());
    }
    let mut ids = vec![OpId(0); recording.len()];
    for id in (0..recording.len()).map(op_id) {
        ids[position(recording.line(id))] = id;
    }
    let lane = |position: usize| ids.get(position).map(|id| lane(recording, fields, *id));
    let violations: Option<_> = dead_ends.iter().map(|dead_end| dead_end.violation(&lane)).collect();
    violations.ok_or_else(BindingError::other_history)
}

fn lane(recording: &Recording<'_>, fields: &[CallerFields], id: OpId) -> Lane {
    let raw = recording.operation(id);
    let words = fields[position(raw.invocation.line())].description.as_deref().unwrap_or_default().to_owned();
    Lane { id, process: raw.process, words, invoked: raw.invoked, returned: raw.completed, failed: false }
}
