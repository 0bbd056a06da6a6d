//! Reads histories in JSON: events as Jepsen has them, objects that are the rows of a table, and Porcupine's operations and
//! events. The first objects show which it is; all go through the same mapping of fields.

use std::ops::Range;

use super::json_objects::{Arrangement, JsonObjects, wrapper_fields};
use super::json_records::{Dialect, JsonRecords};
use super::porcupine_events::{JoinedEvents, is_event};
use crate::format::catalog::Format;
use crate::format::doubt::Refusal;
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

/// The names of the objects that are the input and the output of an operation.
const NESTED: [(Scope, &[&str]); 2] = [
    (Scope::Input, &["input", "request", "args", "in"]),
    (Scope::Output, &["output", "response", "result", "reply", "out"]),
];
/// The number of objects, and of bytes, in which these are looked for.
const SEARCHED_MAX: (usize, usize) = (50, 1 << 16);
/// The number of objects in which results of Rust are looked for.
const RESULTS_SEARCHED_MAX: usize = 1_000;

/// Returns true if a text begins with an object of JSON, perhaps in an array.
pub(crate) fn recognizes(text: &str) -> bool {
    let inside = text.trim_start_matches(|c: char| c.is_whitespace() || c == '[');
    inside.strip_prefix('{').is_some_and(|object| object.trim_start().starts_with('"'))
}

/// Returns the records of a JSON text, as they are written.
fn plain_records<'a>(source: Source<'a>, arrangement: &Arrangement) -> JsonRecords<'a> {
    JsonRecords::new(source, JsonObjects::new(source, arrangement, 0..source.text.len()), Dialect::default())
}

/// Returns the place of the records in a text, and the names of the fields of an object around them.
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

/// Returns the scope of the fields in a field of a record, if it is an object that describes an input or an output. Any other
/// object is a value.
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

/// Returns the fields whose objects are the input and the output of an operation, and true if records are Porcupine's events.
fn nested_fields(mut records: JsonRecords<'_>, given: &Columns) -> (Vec<(String, Scope)>, bool) {
    let (mut record, mut scopes, mut has_map_values) = (Record::default(), IndexMap::default(), false);
    for _ in 0..SEARCHED_MAX.0 {
        if record.offset > SEARCHED_MAX.1 || records.next(&mut record) != Ok(true) {
            break;
        }
        // Beside a value, a request only describes the operation.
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
    // Beside an input, an output counts even if the first ones are empty, or have no known field.
    let is_output = |name: &str| {
        let is_given = matches!(given.role(Scope::Top, name), Role::Holds { rank: 0, .. } | Role::Harmless);
        has_input && !is_given && NESTED[1].1.contains(&normalized(name).as_str())
    };
    let nested = scopes.into_iter().filter_map(|(name, scope)| {
        let scope = scope.or(is_output(&name).then_some(Scope::Output))?;
        Some((name, scope))
    });
    // What is written as an object is read as one.
    (nested.filter(|_| has_input || !has_map_values).collect(), false)
}

/// Returns true if the first record has only strings, even for its start. Such a file was made from a table, and has no types.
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

/// Returns true if each output is a `Result` of Rust, which serde writes as `{"Ok": value}` or `{"Err": error}`. Go's `{"Ok": true}`
/// looks the same, so one of them must have something else than a flag.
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

/// Reads a history in JSON. `format` is the one that the recording reports; without it, the fields decide.
pub(crate) fn read<'a>(
    source: Source<'a>,
    format: Option<Format>,
    given: &Columns,
) -> Result<Recording<'a>, Refusal> {
    let (arrangement, beside) = arrangement(source, given)?;
    let (nested, has_events) = nested_fields(plain_records(source, &arrangement), given);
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
    let dialect = Dialect { nested, has_cells, has_rust_results };
    let open = |part: Range<usize>| -> Box<dyn Records<'a> + 'a> {
        let records = JsonRecords::new(source, JsonObjects::new(source, &arrangement, part), dialect.clone());
        if has_events { Box::new(JoinedEvents::new(source, records)) } else { Box::new(records) }
    };
    let is_whole = has_events || arrangement != Arrangement::Lines;
    let mut recording = RecordFile { source, format, is_whole, has_cells, open: &open }.read(given)?;
    recording.remarks.unused_fields.extend(beside);
    Ok(recording)
}

/// Reads the faults and nodes of a JSON text whose events have been read without an error.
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
