//! Suggests fixes for a recording that parses but that no model can check.

use std::sync::Arc;

use super::JudgeError;
use crate::format::{
    Ending, Format, FormatError, MapPairs, RawOperation, Recording, Rejection, Signature, known_name, pair,
};
use crate::model::{JudgeOptions, UsedFunctions};
use crate::registry::{is_known_function, nearest_function};
use crate::value::Value;

/// The functions that `--map` can map a name to: first those that take a value, then those that do not.
const FUNCTIONS: [&[&str]; 2] = [
    &["write", "enqueue", "add", "append", "push", "cas"],
    &["read", "dequeue", "pop", "delete", "increment", "decrement", "acquire", "release"],
];
/// Substrings of an operation name that suggest a function, in addition to its canonical name and synonyms.
const HINTS: [(&str, &str); 8] = [
    ("get", "read"),
    ("select", "read"),
    ("query", "read"),
    ("put", "write"),
    ("update", "write"),
    ("upsert", "write"),
    ("swap", "cas"),
    ("incr", "increment"),
];

/// The phrase that introduces a `--map strings=cells` suggestion.
const AS_CELLS: &str = "to read strings as numbers and lists";

/// Attaches candidate fixes to a model error, or returns the error unchanged if `--map` cannot help.
pub(super) fn rejection(
    recording: &Recording<'_>,
    options: &JudgeOptions,
    error: JudgeError,
) -> Result<Rejection, JudgeError> {
    if let Some(rejection) = recording.unknown_field_rejection() {
        return Ok(rejection);
    }
    let JudgeError::Format(error) = error else { return Err(error) };
    let strings = (recording.format() == Format::JSON_TABLE).then(|| vec![("strings", "cells".to_owned())]);
    let used = UsedFunctions::new(recording);
    let all_known = used.functions.keys().all(|name| is_known_function(name));
    if options.model.is_none() && used.detect_model().is_none() {
        return Ok(used
            .undetected()
            .with_remedies("to give it its likely meaning", meanings(&used))
            .with_remedies(AS_CELLS, strings.filter(|_| all_known)));
    }
    let result =
        function_with_result(recording, &error).map(|name| vec![("ignore", format!("result-of-{name}"))]);
    Ok(Rejection::from(error)
        .with_remedies(AS_CELLS, strings)
        .with_remedies("to check without such results", result))
}

/// Returns the function of the operation that completes on the error's line, if it modifies state and has a result.
fn function_with_result(recording: &Recording<'_>, error: &FormatError) -> Option<Arc<str>> {
    let has_result = |raw: &RawOperation| {
        let changes = !matches!(Signature::from_name(&raw.function), Signature::Query | Signature::Other);
        changes && raw.ending == Ending::Ok && raw.output != Some(Value::Nil) && raw.output != raw.input
    };
    let is_there = |raw: &RawOperation| raw.completion.is_some_and(|place| place.line() == error.line);
    recording.operations().find(|raw| is_there(raw) && has_result(raw)).map(|raw| Arc::clone(&raw.function))
}

/// Returns candidate mappings for the first unknown operation name, based on the name or, failing that, on its values.
fn meanings(used: &UsedFunctions<'_, '_>) -> Vec<MapPairs> {
    let unknown = used.functions.iter().filter(|(name, _)| !is_known_function(name));
    let Some((name, _)) = unknown.min_by_key(|(_, id)| **id) else { return Vec::new() };
    let can_be_given = |function: &&str| FUNCTIONS.concat().contains(function);
    let words = name.split(|c: char| !c.is_alphanumeric()).map(|word| known_name(word).into_owned());
    let words: Vec<String> = words.collect();
    let named =
        FUNCTIONS.concat().into_iter().filter(|it| name.contains(it) || words.iter().any(|word| word == it));
    let hinted = HINTS.into_iter().filter(|(part, _)| name.contains(part)).map(|(_, function)| function);
    let mut functions: Vec<&str> =
        nearest_function(name).filter(can_be_given).into_iter().chain(named).chain(hinted).collect();
    if functions.is_empty() {
        let inputs =
            || used.recording.operations().filter(|raw| raw.function == *name).map(|raw| raw.input.clone());
        let takes_value = inputs().all(|input| input != Some(Value::Nil) && input != Some(Value::text("")));
        let takes_pair = used.recording.notes.expecting.contains(name)
            || inputs().all(|input| input.as_ref().and_then(pair).is_some());
        functions.extend(takes_pair.then_some("cas"));
        functions.extend((takes_value && is_appended(used.recording, name)).then_some("append"));
        // A file uses only one name for reads.
        functions.extend((!takes_value && used.functions.contains_key("read")).then_some("delete"));
        functions.extend(FUNCTIONS[usize::from(!takes_value)]);
        // A table may have one column for the argument and the result.
        functions.extend(FUNCTIONS[1].iter().take(3).filter(|_| takes_value));
    }
    functions.into_iter().map(|function| vec![(function, name.to_string())]).collect()
}

/// Returns true if `function` looks like an append: many of its strings appear in other operations, right after another
/// recorded string.
fn is_appended(recording: &Recording<'_>, function: &str) -> bool {
    /// The number of leading operations to sample.
    const OPERATIONS_MAX: usize = 256;
    let (mut own, mut others) = (Vec::new(), Vec::new());
    for raw in recording.operations().take(OPERATIONS_MAX) {
        let text = [&raw.input, &raw.output].into_iter().find_map(|value| match value {
            Some(Value::Text(text)) if !text.is_empty() => Some(Arc::clone(text)),
            _ => None,
        });
        if *raw.function == *function { own.extend(text) } else { others.extend(text) }
    }
    // Reading "11" does not indicate an append if "11" itself was written.
    others.retain(|other| !own.contains(other));
    let is_behind_another = |text: &&Arc<str>| {
        let mut heads = others.iter().filter_map(|other| other.strip_suffix(&***text));
        heads.any(|head| own.iter().chain(&others).any(|earlier| head.ends_with(&**earlier)))
    };
    own.iter().filter(is_behind_another).count() * 8 > own.len()
}
