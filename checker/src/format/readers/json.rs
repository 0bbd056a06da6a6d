//! Reads JSON histories: Jepsen-style events, table rows as objects, and Porcupine operations and events. The variant
//! is detected from the first objects, and all variants share the same field mapping.

use std::ops::Range;
use std::sync::Arc;

use super::enum_layout::{EnumLayout, INPUT_NAMES};
use super::json_objects::{Arrangement, JsonObjects, wrapper_fields};
use super::json_records::{Dialect, JsonRecords};
use super::porcupine_events::{JoinedEvents, is_event};
use crate::format::ambiguity::Rejection;
use crate::format::catalog::Format;
use crate::format::error::{FormatError, shortened};
use crate::format::fields::columns::Columns;
use crate::format::fields::names::{Part, Role, normalized};
use crate::format::fields::record::{Field, Record, Records, Scope};
use crate::format::fields::records::RecordFile;
use crate::format::fields::survey::Survey;
use crate::format::keys::pair;
use crate::format::recording::Recording;
use crate::format::source::Source;
use crate::format::surroundings::Surroundings;
use crate::format::syntax::cell;
use crate::format::syntax::datum::Datum;
use crate::hash::IndexMap;
use crate::value::Value;

/// The field names recognized for an operation's nested input and output objects.
const NESTED: [(Scope, &[&str]); 2] =
    [(Scope::Input, &INPUT_NAMES), (Scope::Output, &["output", "response", "result", "reply", "out"])];
/// The maximum number of objects and bytes scanned for nested inputs and outputs.
const SEARCHED_MAX: (usize, usize) = (50, 1 << 16);
/// The maximum number of objects scanned for serialized Rust `Result` values.
const RESULTS_SEARCHED_MAX: usize = 1_000;

/// Returns true if the input starts with a JSON object, possibly inside an array.
pub(crate) fn recognizes(text: &str) -> bool {
    let inside = text.trim_start_matches(|c: char| c.is_whitespace() || c == '[');
    inside.strip_prefix('{').is_some_and(|object| object.trim_start().starts_with('"'))
}

/// Returns the records of a JSON source without flattening or converting any fields.
fn plain_records<'a>(source: Source<'a>, arrangement: &Arrangement) -> JsonRecords<'a> {
    JsonRecords::new(source, JsonObjects::new(source, arrangement, 0..source.text.len()), Dialect::default())
}

/// Detects the layout of the JSON records. Also returns the wrapper object's field names, if there is a wrapper.
fn arrangement(source: Source<'_>, given: &Columns) -> Result<(Arrangement, Vec<String>), FormatError> {
    let plain = (Arrangement::from_text(source.text), Vec::new());
    let Some(fields) = wrapper_fields(source.text) else { return Ok(plain) };
    let has_records = |range: &Range<usize>| {
        let mut first = Record::default();
        let is_read = plain_records(source, &Arrangement::Array(range.clone())).next(&mut first) == Ok(true);
        is_read
            && first
                .fields
                .iter()
                .filter(|field| given.role(Scope::Top, &field.name).part().is_some())
                .count()
                > 2
    };
    let (arrays, others): (Vec<_>, Vec<_>) = fields.into_iter().partition(|(_, range)| has_records(range));
    match arrays.as_slice() {
        [] => Ok(plain),
        [(_, range)] => Ok((
            Arrangement::Array(range.clone()),
            others.iter().map(|(name, _)| shortened(name, 40)).collect(),
        )),
        [(one, _), (other, range), ..] => {
            let message = format!("both {one:?} and {other:?} hold operations; keep one array of them");
            Err(source.error(range.start, message))
        }
    }
}

/// Returns whether `field` is a nested input object or a nested output object. Returns `None` for plain values,
/// including other objects.
fn inner_scope(field: &Field<'_>, given: &Columns) -> Option<Scope> {
    let scope = match given.role(Scope::Top, &field.name) {
        Role::Holds { part: Part::Value, rank: 0, .. } => Scope::Input,
        Role::Holds { part: Part::Output, rank: 0, .. } => Scope::Output,
        Role::Holds { rank: 0, .. } => return None,
        _ => NESTED.iter().find(|(_, names)| names.contains(&normalized(&field.name).as_str()))?.0,
    };
    let Datum::Map(Value::List(entries)) = &field.datum else { return None };
    let is_known = |entry: &Value| match pair(entry) {
        // A transfer has `from` and `to` in its value.
        Some((Value::Text(name), _)) => given
            .role(scope, name)
            .part()
            .is_some_and(|part| !matches!(part, Part::Expected | Part::New) && normalized(name) != "amount"),
        _ => false,
    };
    entries.iter().any(is_known).then_some(scope)
}

/// Returns the fields that hold nested input and output objects, and whether the records are Porcupine events.
fn nested_fields(mut records: JsonRecords<'_>, given: &Columns) -> (Vec<(String, Scope)>, bool) {
    let (mut record, mut scopes, mut has_map_values) = (Record::default(), IndexMap::default(), false);
    for _ in 0..SEARCHED_MAX.0 {
        if record.offset > SEARCHED_MAX.1 || records.next(&mut record) != Ok(true) {
            break;
        }
        // If there is a value field, a request field is only descriptive.
        let has_value = record.fields.iter().any(|field| normalized(&field.name) == "value");
        for field in &record.fields {
            if normalized(&field.name) == "value" && is_event(&record) {
                return (vec![(field.name.to_string(), Scope::Input)], true);
            }
            let scope = inner_scope(field, given).filter(|scope| !has_value || *scope == Scope::Output);
            let is_value =
                || scope.is_none() && given.role(Scope::Top, &field.name).part() == Some(Part::Value);
            has_map_values |= matches!(field.datum, Datum::Map(_)) && is_value();
            let known = scopes.entry(field.name.to_string()).or_insert(None);
            *known = known.or(scope);
        }
    }
    let has_input = scopes.values().any(|scope| *scope == Some(Scope::Input));
    // If there is a nested input, treat the output as nested even if the first outputs are empty or have no known
    // field.
    let is_output = |name: &str| {
        let is_given = matches!(given.role(Scope::Top, name), Role::Holds { rank: 0, .. } | Role::Harmless);
        has_input && !is_given && NESTED[1].1.contains(&normalized(name).as_str())
    };
    let nested = scopes.into_iter().filter_map(|(name, scope)| {
        let scope = scope.or(is_output(&name).then_some(Scope::Output))?;
        Some((name, scope))
    });
    // If written values are objects, so are the values that reads return.
    (nested.filter(|_| has_input || !has_map_values).collect(), false)
}

/// Returns true if every field of the first record is a string, even the start time. Such a file was exported from an
/// untyped table.
fn has_only_strings(mut records: JsonRecords<'_>, given: &Columns) -> bool {
    let mut first = Record::default();
    let is_start = |field: &Field<'_>| {
        given.role(Scope::Top, &field.name).part() == Some(Part::Start)
            && field.datum.word().and_then(cell::number).is_some()
    };
    records.next(&mut first) == Ok(true)
        && first.fields.iter().all(|field| field.datum.word().is_some() || field.datum.is_nil())
        && first.fields.iter().any(is_start)
}

/// Returns true if each output is a Rust `Result`, which serde writes as `{"Ok": value}` or `{"Err": error}`. Go's
/// `{"Ok": true}` looks the same, so at least one output must hold something other than a flag.
fn has_rust_results(mut records: JsonRecords<'_>, nested: &[(String, Scope)]) -> bool {
    let (mut record, mut has_value) = (Record::default(), false);
    let is_output = |field: &&Field<'_>| {
        nested.iter().any(|(name, scope)| *name == field.name && *scope == Scope::Output)
    };
    for _ in 0..RESULTS_SEARCHED_MAX {
        if records.next(&mut record) != Ok(true) {
            break;
        }
        for output in record.fields.iter().filter(is_output) {
            let Datum::Map(Value::List(entries)) = &output.datum else { continue };
            match (entries.len(), entries.first().and_then(pair)) {
                (1, Some((Value::Text(name), content))) if matches!(&**name, "Ok" | "Err") => {
                    has_value |= &**name == "Ok" && ![true, false].map(Value::boolean).contains(content);
                }
                _ => return false,
            }
        }
    }
    has_value
}

/// Reads a JSON history. `format` sets the format that the recording reports; if `None`, it is inferred from the
/// fields.
pub(crate) fn read<'a>(
    source: Source<'a>,
    format: Option<Format>,
    given: &Columns,
) -> Result<Recording<'a>, Rejection> {
    let (arrangement, beside) = arrangement(source, given)?;
    let objects = JsonObjects::new(source, &arrangement, 0..source.text.len());
    let enums = EnumLayout::detect(objects, given, source.keeps_fields).map(Arc::new);
    let (nested, has_events) = match enums {
        Some(_) => (Vec::new(), false),
        None => nested_fields(plain_records(source, &arrangement), given),
    };
    let format = format.unwrap_or_else(|| {
        let survey = Survey::new(&mut plain_records(source, &arrangement), given);
        match () {
            () if nested.iter().any(|(_, scope)| *scope == Scope::Input) => Format::PORCUPINE,
            () if survey.has_intervals() || !(survey.has_name("type") || survey.is_empty()) => {
                Format::JSON_TABLE
            }
            () => Format::JSON_LINES,
        }
    });
    let is_table = format == Format::JSON_TABLE && !nested.iter().any(|(_, scope)| *scope == Scope::Input);
    let has_cells = given
        .strings_are_cells()
        .unwrap_or_else(|| is_table && has_only_strings(plain_records(source, &arrangement), given));
    let has_rust_results =
        !nested.is_empty() && has_rust_results(plain_records(source, &arrangement), &nested);
    let dialect = Dialect { nested, has_cells, has_rust_results, enums };
    let open = |part: Range<usize>| -> Box<dyn Records<'a> + 'a> {
        let records = JsonRecords::new(source, JsonObjects::new(source, &arrangement, part), dialect.clone());
        if has_events { Box::new(JoinedEvents::new(source, records)) } else { Box::new(records) }
    };
    let is_whole = has_events || arrangement != Arrangement::Lines;
    let mut recording = RecordFile { source, format, is_whole, has_cells, open: &open }.read(given)?;
    recording.notes.unused_fields.extend(beside);
    if dialect.enums.is_some_and(|enums| enums.is_keyed) {
        recording.notes.assumptions.push("the first unnamed field of each operation is its key".to_owned());
    }
    Ok(recording)
}

/// Extracts faults and node names from a JSON source that has already been parsed successfully.
pub(crate) fn read_surroundings(source: Source<'_>) -> Surroundings {
    let mut found = Surroundings::default();
    let Ok((arrangement, _)) = arrangement(source, &Columns::default()) else { return found };
    let mut objects = JsonObjects::new(source, &arrangement, 0..source.text.len());
    while let Ok(Some(line)) = objects.next() {
        let object: serde_json::Value = serde_json::from_str(line.text).unwrap_or_default();
        found.add(line.number, line.offset, &|name| {
            let value = object.get(name).filter(|value| !value.is_null())?;
            Some(value.as_str().map_or_else(|| value.to_string(), str::to_owned))
        });
    }
    found
}
