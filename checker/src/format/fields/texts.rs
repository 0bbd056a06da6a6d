//! Distinguishes strings from numbers where the file does not: in untyped table cells, and in JSON that mixes the two.

use crate::format::ambiguity::{Ambiguity, Choice};
use crate::format::functions::Signature;
use crate::format::raw::{Ending, RawOperation};
use crate::format::recording::Recording;
use crate::format::syntax::cell;
use crate::hash::HashSet;
use crate::value::Value;

/// Converts numbers to strings if a table appends digits: after `append 4` and `append 7`, the read value `47` is a
/// string.
pub(crate) fn keep_appended_digits(recording: &mut Recording<'_>) {
    let appends = recording.table().is_some_and(|table| table.function_names().contains("append"));
    let reads = || recording.operations().filter(|raw| is_completed_read(raw));
    if !appends
        || reads().any(|raw| matches!(raw.output, Some(Value::List(_))))
        || reads().all(|raw| raw.output == Some(Value::Nil))
    {
        return;
    }
    recording.change_operations(&mut |raw| {
        for value in [&mut raw.input, &mut raw.output].into_iter().flatten() {
            *value = match &*value {
                Value::List(swap) => Value::List(swap.iter().map(as_text).collect()),
                other => as_text(other),
            };
        }
        true
    });
}

fn as_text(value: &Value) -> Value {
    match value {
        Value::Int(_) | Value::Literal(_) => Value::text(value.to_string()),
        Value::Nil | Value::Text(_) | Value::List(_) => value.clone(),
    }
}

/// Parses a string like a table cell. Returns any other value unchanged.
pub(crate) fn as_cell(value: &Value) -> Value {
    match value {
        Value::Text(text) => cell::parse(text.as_ref().into()).to_value().unwrap_or_default(),
        other => other.clone(),
    }
}

/// Returns true for a successful operation that only returns a value.
pub(crate) fn is_completed_read(raw: &RawOperation) -> bool {
    raw.ending == Ending::Ok && Signature::from_name(&raw.function) == Signature::Query
}

/// Returns an ambiguity if a value is written only as a number but read as a string, as with Redis, or vice versa.
pub(crate) fn string_ambiguity(recording: &Recording<'_>) -> Option<Ambiguity> {
    let has_twin = |value: &Value| {
        matches!(value, Value::Text(_)) && !matches!(as_cell(value), Value::Text(_) | Value::Nil)
    };
    if !recording.operations().any(|raw| [&raw.input, &raw.output].into_iter().flatten().any(has_twin)) {
        return None;
    }
    let writes = recording.operations().filter(|raw| Signature::from_name(&raw.function) != Signature::Query);
    let mut written: HashSet<Value> = HashSet::default();
    for input in writes.filter_map(|raw| raw.input.clone()) {
        written.extend(input.as_list().and_then(<[Value]>::last).cloned());
        written.insert(input);
    }
    let cells: HashSet<Value> = written.iter().map(as_cell).collect();
    let (offset, value) = recording.operations().filter(|raw| is_completed_read(raw)).find_map(|raw| {
        let value = raw.output.clone().filter(|value| as_cell(value) != Value::Nil)?;
        (!written.contains(&value) && cells.contains(&as_cell(&value)))
            .then_some((raw.invocation.offset, value))
    })?;
    let question = format!("the read returns {value}, which was written with another type");
    let choices = ["text", "cells"].map(|way| Choice::new(vec![("strings", way.to_owned())]));
    Some(Ambiguity { likely: 1, ..Ambiguity::new(offset, question, choices.into()) })
}
