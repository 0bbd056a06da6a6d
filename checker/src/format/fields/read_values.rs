//! Handles a string that a successful read returns although it is no value of the data type.
//!
//! ```text
//! read -> :nil          absent, with `absent=:nil`
//! read -> :timeout      no result, with `indeterminate=:timeout`
//! read -> "5"           the number 5, with `strings=cells`
//! ```
//!
//! These entries have the same effect in every format, so that a conversion keeps the verdict.

use super::columns::Columns;
use super::conventions::Evidence;
use super::texts::{as_cell, is_completed_read, keep_appended_digits};
use super::words::ErrorKind;
use crate::format::ambiguity::MapPairs;
use crate::format::catalog::Format;
use crate::format::functions::Signature;
use crate::format::keys::pair;
use crate::format::outcomes::OutcomeInterpretation;
use crate::format::raw::{Ending, RawOperation};
use crate::format::recording::Recording;
use crate::format::syntax::cell;
use crate::hash::{HashSet, IndexSet};
use crate::history::{OpId, op_id};
use crate::value::Value;

/// The maximum number of distinct words that are given a meaning together.
const WORDS_MAX: usize = 16;

/// Applies the `--map` entries that give such strings a meaning.
pub(crate) fn interpret(recording: &mut Recording<'_>, given: &Columns) {
    interpret_words(recording, given);
    if given.strings_are_cells() == Some(true) {
        parse_strings(recording);
    }
}

/// Parses string values like table cells, and the numerals in lists as numbers.
fn parse_strings(recording: &mut Recording<'_>) {
    // The readers of the other formats have parsed each field, but not the items of its lists.
    let has_raw_fields =
        [Format::JEPSEN_EDN, Format::JEPSEN_LOG, Format::COMPACT_TSV].contains(&recording.format());
    recording.expand_rows();
    recording.change_operations(&mut |raw| {
        let before = raw.clone();
        for value in [&mut raw.input, &mut raw.output].into_iter().flatten() {
            if has_raw_fields {
                *value = as_cell(value);
            }
            if matches!(value, Value::List(_)) {
                *value = with_numbers(value);
            }
        }
        *raw != before
    });
    keep_appended_digits(recording);
}

/// Replaces the words for absence by nil, and makes the reads that return a word for an error indeterminate.
fn interpret_words(recording: &mut Recording<'_>, given: &Columns) {
    let words = |meaning| -> Vec<Value> { given.outcomes(meaning).map(Value::text).collect() };
    let absent = words(OutcomeInterpretation::Absent);
    let indeterminate = words(OutcomeInterpretation::Indeterminate);
    let has_word = |raw: &RawOperation| {
        let expected = raw.input.as_ref().and_then(pair).map(|(expected, _)| expected);
        raw.output.iter().chain(expected).any(|it| absent.contains(it) || indeterminate.contains(it))
    };
    let has_words =
        absent.len() + indeterminate.len() > 0 && recording.operations().any(|raw| has_word(&raw));
    if !has_words {
        return;
    }
    // A string that is written is a value, even if an error has the same text.
    let [absent, indeterminate] = [absent, indeterminate].map(|mut words| {
        words.retain(|word| !recording.operations().any(|raw| written(&raw) == Some(word)));
        words
    });
    recording.expand_rows();
    recording.change_operations(&mut |raw| {
        let before = raw.clone();
        let is_read = is_completed_read(raw);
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
        }
        *raw != before
    });
}

/// Returns the value that an operation stores, if any.
fn written(raw: &RawOperation) -> Option<&Value> {
    match Signature::from_name(&raw.function) {
        Signature::Query => None,
        Signature::Cas => Some(pair(raw.input.as_ref()?)?.1),
        _ => raw.input.as_ref(),
    }
}

/// Returns the first read whose result a JSON reader would take for its outcome, as it takes `"timeout"`.
pub(crate) fn first_outcome_word(recording: &Recording<'_>) -> Option<OpId> {
    let mut evidence = Evidence::default();
    let mut first = None;
    for (index, raw) in recording.operations().enumerate() {
        if let (true, Some(Value::Text(text))) = (is_completed_read(&raw), &raw.output) {
            evidence.add_read(text);
        } else if let Some(input) = &raw.input
            && Signature::from_name(&raw.function) != Signature::Query
        {
            evidence.add_written(input);
        }
        first = first.or(evidence.has_outcome_words().then(|| op_id(index)));
    }
    // A later write of a keyword makes all of them values.
    if evidence.has_outcome_words() { first } else { None }
}

/// A result that may be no value: a numeral, a list with numerals, or a known word for absence or for an error.
pub(crate) struct AmbiguousResult {
    pub(crate) value: Value,
    /// The `--map` entry that gives the result its likely meaning.
    pub(crate) entry: (&'static str, String),
    /// That meaning, as the end of the sentence "it may …".
    pub(crate) meaning: &'static str,
}

impl AmbiguousResult {
    /// Returns the result of a successful read if its text suggests a meaning. Any other unwritten value is corrupt.
    pub(crate) fn of(raw: &RawOperation) -> Option<Self> {
        if !is_completed_read(raw) {
            return None;
        }
        let value = raw.output.as_ref()?;
        let (entry, meaning) = match value {
            _ if with_numbers(value) != *value => (("strings", "cells".to_owned()), "spell a number"),
            Value::Text(text) => match likely_meaning(text)? {
                it @ OutcomeInterpretation::Indeterminate => ((it.name(), text.to_string()), "be an error"),
                it => ((it.name(), text.to_string()), "mean absent"),
            },
            _ => return None,
        };
        // Some strings cannot be written in a flag.
        Columns::default().with(std::slice::from_ref(&entry))?;
        Some(Self { value: value.clone(), entry, meaning })
    }
}

/// Returns the values that operations store.
pub(crate) fn written_values(recording: &Recording<'_>) -> HashSet<Value> {
    recording.operations().filter_map(|raw| written(&raw).cloned()).collect()
}

/// Returns the `--map` entries for the ambiguous results of all reads, except for the values in `known`.
pub(crate) fn likely_meanings(recording: &Recording<'_>, known: &HashSet<Value>) -> MapPairs {
    let mut entries = IndexSet::default();
    for raw in recording.operations().filter(|raw| raw.output.as_ref().is_some_and(|it| !known.contains(it)))
    {
        entries.extend(AmbiguousResult::of(&raw).map(|result| result.entry));
        if entries.len() == WORDS_MAX {
            break;
        }
    }
    entries.into_iter().collect()
}

/// Returns the likely meaning of a string that is read but never written, if its text suggests one.
fn likely_meaning(text: &str) -> Option<OutcomeInterpretation> {
    let word = text.strip_prefix(':').filter(|word| !word.is_empty()).unwrap_or(text);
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
fn with_numbers(value: &Value) -> Value {
    match value {
        Value::Text(text) => {
            let number = text.parse().ok().filter(|number: &i64| number.to_string() == **text);
            number.map_or_else(|| value.clone(), Value::Int)
        }
        Value::List(items) => Value::List(items.iter().map(with_numbers).collect()),
        Value::Nil | Value::Int(_) | Value::Literal(_) => value.clone(),
    }
}
