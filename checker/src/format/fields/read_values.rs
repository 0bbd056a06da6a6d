//! Handles a string that a successful read returns although it is no value of the data type.
//!
//! ```text
//! read -> :nil          absent, with `absent=:nil`
//! read -> :timeout      no result, with `indeterminate=:timeout`
//! read -> "5"           the number 5, with `strings=cells`
//! ```

use super::columns::Columns;
use super::words::ErrorKind;
use crate::format::catalog::Format;
use crate::format::functions::Signature;
use crate::format::keys::pair;
use crate::format::outcomes::OutcomeInterpretation;
use crate::format::raw::{Ending, RawOperation};
use crate::format::recording::Recording;
use crate::format::syntax::cell;
use crate::value::Value;

/// Applies the `--map` entries that give such strings a meaning.
pub(crate) fn interpret(recording: &mut Recording<'_>, given: &Columns) {
    let words = |meaning| -> Vec<Value> { given.outcomes(meaning).map(Value::text).collect() };
    let absent = words(OutcomeInterpretation::Absent);
    let indeterminate = words(OutcomeInterpretation::Indeterminate);
    // The readers of the other formats convert strings themselves.
    let has_numerals = given.strings_are_cells() == Some(true)
        && [Format::JEPSEN_EDN, Format::JEPSEN_LOG].contains(&recording.format());
    let has_word = |raw: &RawOperation| {
        let expected = raw.input.as_ref().and_then(pair).map(|(expected, _)| expected);
        raw.output.iter().chain(expected).any(|it| absent.contains(it) || indeterminate.contains(it))
    };
    let has_words =
        absent.len() + indeterminate.len() > 0 && recording.operations().any(|raw| has_word(&raw));
    if !has_words && !has_numerals {
        return;
    }
    // A string that is written is a value, even if an error has the same text.
    let [absent, indeterminate] = [absent, indeterminate].map(|mut words| {
        words.retain(|word| !recording.operations().any(|raw| writes(&raw, word)));
        words
    });
    recording.change_operations(&mut |raw| {
        let before = raw.clone();
        let is_read = raw.ending == Ending::Ok && Signature::from_name(&raw.function) == Signature::Query;
        if is_read && raw.output.as_ref().is_some_and(|output| indeterminate.contains(output)) {
            (raw.ending, raw.output) = (Ending::Info, Some(Value::Nil));
        }
        for value in [&mut raw.input, &mut raw.output].into_iter().flatten() {
            if is_read && absent.contains(value) {
                *value = Value::Nil;
            } else if let Some((expected, new)) = pair(value)
                && &*raw.function == "cas"
                && absent.contains(expected)
            {
                *value = Value::List([Value::Nil, new.clone()].into());
            }
            if has_numerals {
                *value = with_numbers(value);
            }
        }
        *raw != before
    });
}

/// Returns true if the operation stores `value`.
pub(crate) fn writes(raw: &RawOperation, value: &Value) -> bool {
    match (Signature::from_name(&raw.function), &raw.input) {
        (Signature::Query, _) | (_, None) => false,
        (Signature::Cas, Some(input)) => pair(input).is_some_and(|(_, new)| new == value),
        (_, Some(input)) => input == value,
    }
}

/// Returns the `--map` key for the likely meaning of a string that is read but never written, if its text suggests one.
pub(crate) fn likely_meaning(text: &str) -> Option<OutcomeInterpretation> {
    let word = text.trim_start_matches(':');
    match ErrorKind::from_text(word) {
        _ if cell::is_absent(word) => Some(OutcomeInterpretation::Absent),
        ErrorKind::Absent => Some(OutcomeInterpretation::Absent),
        // The other kinds rest on substrings, which ordinary text may contain. A keyword is no such text.
        _ if word == text => None,
        ErrorKind::HintsAtAbsence => Some(OutcomeInterpretation::Absent),
        ErrorKind::Transient | ErrorKind::SomeFailure => Some(OutcomeInterpretation::Indeterminate),
        _ => None,
    }
}

/// Replaces each string that spells an integer by that integer.
pub(crate) fn with_numbers(value: &Value) -> Value {
    match value {
        Value::Text(text) => {
            let number = text.parse().ok().filter(|number: &i64| number.to_string() == **text);
            number.map_or_else(|| value.clone(), Value::Int)
        }
        Value::List(items) => Value::List(items.iter().map(with_numbers).collect()),
        Value::Nil | Value::Int(_) | Value::Literal(_) => value.clone(),
    }
}
