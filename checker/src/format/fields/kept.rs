//! Reads records for a model program, which receives every field and interprets it itself.
//!
//! Records are read twice. The first pass maps only the fields that say which operation ran, when, and whether it
//! completed, so the rules for results and unknown fields do not apply. The second pass keeps all fields verbatim.

use std::ops::Range;

use serde_json::json;

use super::columns::Columns;
use super::names::{PARTS, Part, Role};
use super::record::{Field, Record, Records, Scope};
use super::words::{ErrorKind, StatusWord};
use crate::format::ambiguity::Rejection;
use crate::format::catalog::Format;
use crate::format::error::FormatError;
use crate::format::functions::{Signature, known_name};
use crate::format::kept_record::{FieldSide, KeptField, KeptRecord, UNNAMED_FUNCTION};
use crate::format::recording::Recording;
use crate::format::source::Source;
use crate::format::syntax::datum::Datum;
use crate::hash::HashMap;
use crate::json_text::{compact, fields};

/// A function that returns the records in a byte range of the source.
type Open<'o, 'a> = &'o (dyn Fn(Range<usize>) -> Box<dyn Records<'a> + 'a> + Sync);

/// Reads the records that `open` returns. `map` turns records into operations.
pub(crate) fn read<'a>(
    source: Source<'a>,
    format: Format,
    given: &Columns,
    open: Open<'_, 'a>,
    map: &dyn Fn(Open<'_, 'a>) -> Result<Recording<'a>, Rejection>,
) -> Result<Recording<'a>, Rejection> {
    let mut recording =
        map(&|part| Box::new(OutlinedRecords { records: open(part), roles: Roles::new(given) }))?;
    recording.notes.unused_fields.clear();
    let is_json = [Format::JSON_LINES, Format::JSON_TABLE, Format::PORCUPINE].contains(&format);
    let (mut records, mut record, mut roles) =
        (open(0..source.text.len()), Record::default(), Roles::new(given));
    while records.next(&mut record)? {
        let written = is_json.then(|| fields(source.text[record.offset..].trim_start())).flatten();
        let kept = keep(&record, &mut roles, &written.unwrap_or_default(), format);
        recording.notes.kept_records.insert(record.offset, kept);
    }
    Ok(recording)
}

/// Caches how each field name seen so far is interpreted.
struct Roles {
    given: Columns,
    known: HashMap<(Scope, String), Role>,
}

/// Maps each operation attribute (key, value and so on) to the index of its field in a record.
struct PartPositions([Option<usize>; PARTS.len()]);

impl Roles {
    fn new(given: &Columns) -> Self {
        Self { given: given.clone(), known: HashMap::default() }
    }

    fn role(&mut self, scope: Scope, name: &str) -> Role {
        *self.known.entry((scope, name.to_owned())).or_insert_with(|| self.given.role(scope, name))
    }

    fn positions(&mut self, record: &Record<'_>) -> PartPositions {
        let (mut positions, mut ranks) = ([None; PARTS.len()], [u8::MAX; PARTS.len()]);
        for (position, field) in record.fields.iter().enumerate() {
            if let Role::Holds { part, rank, .. } = self.role(field.scope, &field.name)
                && rank < ranks[part as usize]
            {
                (positions[part as usize], ranks[part as usize]) = (Some(position), rank);
            }
        }
        PartPositions(positions)
    }
}

impl PartPositions {
    fn get(&self, part: Part) -> Option<usize> {
        self.0[part as usize]
    }

    fn has(&self, part: Part) -> bool {
        self.get(part).is_some()
    }

    /// Returns the operation attribute stored in the field at `position`, if any.
    fn part(&self, position: usize) -> Option<Part> {
        PARTS.iter().map(|(part, ..)| *part).find(|part| self.get(*part) == Some(position))
    }
}

/// A record stream that blanks out the fields that only the model may interpret.
struct OutlinedRecords<'a> {
    records: Box<dyn Records<'a> + 'a>,
    roles: Roles,
}

impl<'a> Records<'a> for OutlinedRecords<'a> {
    fn next(&mut self, record: &mut Record<'a>) -> Result<bool, FormatError> {
        if !self.records.next(record)? {
            return Ok(false);
        }
        let positions = self.roles.positions(record);
        let name = positions.get(Part::F).or(positions.get(Part::Type));
        let name = name.and_then(|position| record.fields[position].datum.scalar()).unwrap_or_default();
        let mapped = self.roles.given.function(&name);
        let is_numbered = mapped.is_none() && is_number(&name);
        let signature = Signature::from_name(mapped.unwrap_or(&known_name(&name)));
        let mut position = 0;
        record.fields.retain_mut(|field| {
            let part = positions.part(position);
            position += 1;
            let status = status_word(&field.datum);
            // The protocol guarantees `mismatch` for a compare-and-set whose result is false.
            let is_ending = status
                .is_some_and(|word| signature == Signature::Cas || !matches!(word, StatusWord::Flag(_)));
            match part {
                Some(Part::F) if is_numbered => field.datum = Datum::Text(UNNAMED_FUNCTION.into()),
                Some(Part::Type) if is_numbered && !positions.has(Part::F) => {
                    field.datum = Datum::Text(UNNAMED_FUNCTION.into());
                }
                Some(Part::Key) if !field.datum.is_nil() && field.datum.scalar().is_none() => {
                    field.datum = Datum::Text(converted(field).into());
                }
                // A word such as `timeout` in place of a result still says how the operation ended.
                Some(Part::Output) if signature != Signature::Query && !is_ending => field.datum = Datum::NIL,
                Some(Part::Type) if status.is_none() && positions.has(Part::F) => field.datum = Datum::NIL,
                Some(Part::Status) if status.is_none() => field.datum = Datum::NIL,
                Some(Part::Success) if field.datum.flag().is_none() => field.datum = Datum::NIL,
                _ => {}
            }
            part.is_some()
        });
        if !positions.has(Part::F) && !positions.has(Part::Type) {
            record.push(Scope::Top, "f".into(), Datum::Text(UNNAMED_FUNCTION.into()));
        }
        if !positions.has(Part::Value) && !positions.has(Part::New) {
            record.push(Scope::Top, "value".into(), Datum::NIL);
        }
        Ok(true)
    }
}

/// Returns true if the name of an operation is a number or a boolean.
fn is_number(name: &str) -> bool {
    matches!(name, "true" | "false") || name.parse::<i64>().is_ok()
}

fn status_word(datum: &Datum<'_>) -> Option<StatusWord> {
    StatusWord::parse(&datum.scalar()?)
}

/// Captures all fields of a record. For JSON records, `written` holds the object's raw fields.
fn keep(record: &Record<'_>, roles: &mut Roles, written: &[(&str, &str)], format: Format) -> KeptRecord {
    let positions = roles.positions(record);
    let mut contents = Vec::with_capacity(record.fields.len());
    for field in &record.fields {
        // A part of an enum has its own text.
        let is_part = !written.is_empty() && !field.written.is_empty();
        let json = if is_part { Some(field.written) } else { as_written(field, record, roles, written) };
        contents.push(json.map_or_else(|| converted(field), compact));
    }
    let content =
        |parts: &[Part]| parts.iter().find_map(|part| positions.get(*part)).map(|at| contents[at].clone());
    let status = |part: Part| status_word(&record.fields[positions.get(part)?].datum);
    let has_type = status(Part::Type).is_some();
    let mut kept = KeptRecord {
        process: content(&[Part::Process]),
        function: content(if has_type { &[Part::F] } else { &[Part::F, Part::Type] }),
        key: content(&[Part::Key]),
        value: content(&[Part::Value]),
        result: content(&[Part::Output]),
        start: content(&[Part::Start, Part::Time]),
        end: content(&[Part::End]),
        duration: content(&[Part::Duration]).filter(|_| !positions.has(Part::End)),
        has_several_arguments: positions.has(Part::Expected) || positions.has(Part::New),
        states_ending: [Part::Type, Part::Status].iter().any(|part| {
            matches!(
                status(*part),
                Some(
                    StatusWord::Ended(_)
                        | StatusWord::Unsuccessful
                        | StatusWord::Error(ErrorKind::Unspecified)
                )
            )
        }),
        fields: Vec::new(),
    };
    let is_row = positions.has(Part::Start) && (positions.has(Part::End) || positions.has(Part::Duration));
    if !is_row {
        kept.start = content(&[Part::Time, Part::Start]);
        kept.end =
            content(&[Part::End, Part::Time, Part::Start]).filter(|end| end != "null").or(kept.start.clone());
    }
    for (position, (field, json)) in record.fields.iter().zip(contents).enumerate() {
        let is_placing = match positions.part(position) {
            // For compatibility, model programs receive the extra fields of JSON events regardless of their names.
            _ if format == Format::JSON_LINES => ["process", "type", "time", "index"].contains(&&*field.name),
            Some(Part::Process | Part::Start | Part::End) => true,
            Some(Part::Type) => has_type,
            Some(Part::Time) => !is_row,
            Some(Part::Duration) => kept.duration.is_some() && is_row,
            _ => field.scope == Scope::Top && field.name == "index",
        };
        if !is_placing {
            let side = side(field.scope, positions.part(position));
            kept.fields.push(KeptField { name: field.name.to_string(), json, side });
        }
    }
    kept
}

/// Classifies a field as operation input, output or both. `part` is the attribute that the field is mapped to.
fn side(scope: Scope, part: Option<Part>) -> FieldSide {
    match (scope, part) {
        (Scope::Input, _) | (Scope::Top, Some(Part::F | Part::Type | Part::Key | Part::Value)) => {
            FieldSide::Input
        }
        (Scope::Output, _) => FieldSide::Output,
        (Scope::Top, Some(Part::Output | Part::Actual | Part::Status | Part::Success | Part::Found)) => {
            FieldSide::Output
        }
        (Scope::Top, _) => FieldSide::Both,
    }
}

/// Finds a field's raw JSON in the top-level object or in its nested input or output object.
fn as_written<'t>(
    field: &Field<'_>,
    record: &Record<'_>,
    roles: &mut Roles,
    written: &[(&'t str, &'t str)],
) -> Option<&'t str> {
    let find =
        |fields: &[(&'t str, &'t str)]| fields.iter().find(|(name, _)| *name == field.name).map(|it| it.1);
    if field.scope == Scope::Top {
        return find(written);
    }
    let is_top = |name: &str| record.fields.iter().any(|it| it.scope == Scope::Top && it.name == name);
    let mut is_output = |name: &str| {
        name.eq_ignore_ascii_case("out") || roles.role(Scope::Top, name).part() == Some(Part::Output)
    };
    let mut objects = written.iter().filter(|(name, _)| !is_top(name));
    let (_, object) = objects.find(|(name, _)| is_output(name) == (field.scope == Scope::Output))?;
    find(&fields(object)?)
}

/// Converts a field to JSON. Unrepresentable content, such as a Java object, becomes a string of its source text.
fn converted(field: &Field<'_>) -> String {
    field.datum.to_value().map_or_else(|| json!(field.written), |value| json!(value)).to_string()
}
