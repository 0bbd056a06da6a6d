//! Interprets line order in files that have neither invocations nor timestamps.
//!
//! Most recorders write a line when an operation completes. Some list operations in start order, so a read may appear
//! long before the write it observed. A violation must hold under both interpretations.

use super::columns::{Columns, LINES};
use crate::format::ambiguity::{Ambiguity, Choice, Strictness};
use crate::format::raw::RawOperation;
use crate::format::recording::Recording;
use crate::hash::HashMap;
use crate::sort::SharedSort;

/// Applies the `--map` setting for line order (start or completion order), or records an ambiguity if it is unset.
pub(crate) fn interpret(recording: &mut Recording<'_>, given: &Columns) {
    match given.lines_are_beginnings() {
        Some(true) => begin_at_lines(recording),
        Some(false) => {}
        None => {
            let offset = recording.operations().map(|raw| raw.invocation.offset).min().unwrap_or(0);
            let question = "the lines may be in the order in which operations ended, or began".to_owned();
            let begun =
                Choice { pairs: vec![(LINES, "begun".into())], strictness: Strictness::OnlyIfInvalid };
            let choices = vec![Choice::new(vec![(LINES, "ended".into())]), begun];
            recording.notes.ambiguities.push(Ambiguity::new(offset, question, choices));
        }
    }
}

/// Makes each operation span from its own line to its process's next line.
fn begin_at_lines(recording: &mut Recording<'_>) {
    let mut all: Vec<RawOperation> = recording.operations().map(std::borrow::Cow::into_owned).collect();
    all.sort_shared_by_key(|raw| raw.invocation.offset);
    let (end, mut next) = (2 * all.len() as u64, HashMap::default());
    for (position, raw) in all.iter_mut().enumerate().rev() {
        raw.invoked = 2 * position as u64;
        raw.completed = Some(next.insert(raw.process, raw.invoked).unwrap_or(end) - 1);
    }
    let mut reordered =
        Recording::from_operations(recording.source, recording.format(), all, recording.fault_events());
    reordered.notes = std::mem::take(&mut recording.notes);
    reordered.notes.lines_are_beginnings = true;
    *recording = reordered;
}
