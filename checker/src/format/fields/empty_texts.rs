//! Handles a compare-and-set that expects the empty string when no operation in the file writes one.
//!
//! ```text
//! cas x "" oak      In one store this creates x, because Go has "" for an absent value. In another it always fails.
//! ```
//!
//! The models treat an empty string as absent if the history contains appends. The other interpretation is applied by
//! rewriting the operations.

use super::columns::{Columns, EMPTY};
use crate::format::ambiguity::{Ambiguity, Choice};
use crate::format::keys::pair;
use crate::format::raw::{Ending, RawOperation};
use crate::format::recording::Recording;
use crate::value::Value;

/// Returns the new value of a compare-and-set that expects the empty string.
fn new_after_empty(raw: &RawOperation) -> Option<Value> {
    let (expected, new) = raw.input.as_ref().and_then(pair)?;
    (&*raw.function == "cas" && *expected == Value::text("")).then(|| new.clone())
}

fn writes_empty(raw: &RawOperation) -> bool {
    let written = raw.input.as_ref().map(|input| pair(input).map_or(input, |(_, new)| new));
    matches!(&*raw.function, "write" | "put" | "w" | "cas") && written == Some(&Value::text(""))
}

/// Applies the `--map` setting for compare-and-sets that expect `""`, or records an ambiguity if it is unset.
pub(crate) fn interpret(recording: &mut Recording<'_>, given: &Columns) {
    if recording.operations().any(|raw| writes_empty(&raw)) {
        return;
    }
    let is_usually_absent = recording.operations().any(|raw| &*raw.function == "append");
    match given.empty_is_absent() {
        None => {
            let ambiguity = ambiguity(recording, is_usually_absent);
            recording.notes.ambiguities.extend(ambiguity);
        }
        Some(is_absent) if is_absent == is_usually_absent => {}
        Some(true) => recording.change_operations(&mut |raw| {
            let Some(new) = new_after_empty(raw) else { return false };
            if raw.output == raw.input {
                raw.output = Some(Value::Nil);
            }
            raw.input = Some(Value::List([Value::Nil, new].into()));
            true
        }),
        // The compare-and-set then mismatches in every state.
        Some(false) => recording
            .change_operations(&mut |raw| new_after_empty(raw).is_some() && raw.failure.take().is_some()),
    }
}

fn ambiguity(recording: &Recording<'_>, is_usually_absent: bool) -> Option<Ambiguity> {
    let swaps = || recording.operations().filter(|raw| new_after_empty(raw).is_some());
    let offset = swaps().next()?.invocation.offset;
    let meanings = if is_usually_absent { ["absent", "text"] } else { ["text", "absent"] };
    let choices = meanings.map(|meaning| Choice::new(vec![(EMPTY, meaning.to_owned())]));
    let question = "a cas expects the empty string, which may stand for an absent key".to_owned();
    let is_likely_absent = swaps().any(|raw| raw.ending == Ending::Ok);
    Some(Ambiguity {
        likely: usize::from(is_likely_absent != is_usually_absent),
        ..Ambiguity::new(offset, question, choices.into())
    })
}
