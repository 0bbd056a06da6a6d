//! Detects verdicts that depend on a counter's initial value. A counter starts at zero unless the user says otherwise,
//! but its first observed total may suggest a different start.

use super::check_one_interpretation;
use crate::format::{FormatError, InvalidOperation, Recording};
use crate::history::OpId;
use crate::model::JudgeOptions;
use crate::models::counter::recorded::shown_starts;
use crate::transactions::ConsistencyLevel;
use crate::value::Value;
use crate::verdict::{Bounds, Verdict};

/// Returns an error if a history is invalid when the counter starts at zero, but valid with the inferred initial value.
pub(super) fn ambiguity(
    recording: &Recording<'_>,
    options: &JudgeOptions,
    level: ConsistencyLevel,
    bounds: &Bounds<'_>,
) -> Option<FormatError> {
    if options.initial.is_some() || recording.initial().is_some() {
        return None;
    }
    let start = shown_starts(recording).into_iter().find(|start| {
        let options = JudgeOptions { initial: Some(Value::Int(*start).into()), ..options.clone() };
        check_one_interpretation(recording, &options, level, bounds)
            .is_ok_and(|it| it.outcome.verdict == Verdict::Valid)
    })?;
    let message = format!(
        "the counter may have started at {start}, and the verdict depends on it; with --initial={start} the history is valid; \
         with --initial=0 the history is invalid"
    );
    Some(recording.invalid(OpId(0), &InvalidOperation::completion(message)))
}
