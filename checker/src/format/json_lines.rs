//! Reads events from JSON Lines, one object per line, or from one JSON array.
//!
//! Ignores unknown fields, whatever they hold, and the values of faults.

use std::borrow::Cow;
use std::fmt;
use std::ops::Range;

use serde::Deserialize;
use serde::de::value::SeqAccessDeserializer;
use serde::de::{Deserializer, MapAccess, SeqAccess, Visitor};

use super::brackets::collection_end;
use super::definition::{Format, FormatDefinition, HistoryWriter};
use super::error::{FormatError, quote};
use super::events::{self, EventType, Events, Process, RawEvent, is_nemesis};
use super::raw::Time;
use super::recording::{INITIAL_OBJECT, Recording};
use super::source::{Source, SourceLine, SourceLines};
use super::surroundings::Surroundings;
use super::write_json_lines::write_json_line;
use super::{dbcop, json_table, parts, porcupine};
use crate::value::Value;

pub(super) static FORMAT: FormatDefinition = FormatDefinition {
    name: "jsonl",
    aliases: &["json-lines", "json", "ndjson"],
    description: "JSON Lines, one event each: process, type, f, key, value; or one array of events",
    extensions: &["jsonl", "json", "ndjson"],
    example: r#"{"process":1,"type":"invoke","f":"read","key":"x","value":null}"#,
    recognizes: |sample| {
        let is_map = sample.inside.strip_prefix('{').is_some_and(|map| map.trim_start().starts_with('"'));
        let is_other = |format: &FormatDefinition| (format.recognizes)(sample);
        let others = [&porcupine::FORMAT, &dbcop::FORMAT, &json_table::FORMAT];
        is_map && !others.into_iter().any(is_other)
    },
    read: |source, _| {
        let events = parts::events(source, is_array(source), read_events)?;
        Recording::from_events(source, Format::JSON_LINES, events)
    },
    write: Some(HistoryWriter::Events(write_json_line)),
};

/// Returns true if all events of a JSON text are in one array.
pub(super) fn is_array(source: Source<'_>) -> bool {
    source.text.trim_start().starts_with('[')
}

/// Reads the events of a part of a JSON text. An array must be read in one part.
pub(super) fn read_events(source: Source<'_>, part: Range<usize>) -> Result<Events<'_>, FormatError> {
    let (mut events, mut objects) = (Events::for_lines(source, &part), JsonObjects::new(source, part));
    while let Some(line) = objects.next()? {
        events.add(event(source, line)?);
    }
    Ok(events)
}

/// Reads the faults and nodes of a JSON text whose events have been read without an error.
pub(super) fn read_surroundings(source: Source<'_>) -> Surroundings {
    let (mut found, mut objects) = (Surroundings::default(), JsonObjects::new(source, 0..source.text.len()));
    while let Ok(Some(line)) = objects.next() {
        let object: serde_json::Value = serde_json::from_str(line.text).unwrap_or_default();
        found.add(line.number, line.offset, &|name| {
            let value = object.get(name).filter(|value| !value.is_null())?;
            Some(value.as_str().map_or_else(|| value.to_string(), str::to_owned))
        });
    }
    found
}

/// The objects of a part of a JSON text, one per line or in one array.
pub(super) struct JsonObjects<'a> {
    lines: SourceLines<'a>,
    array: Option<ArrayElements<'a>>,
}

impl<'a> JsonObjects<'a> {
    pub(super) fn new(source: Source<'a>, part: Range<usize>) -> Self {
        let array = ArrayElements { source, offset: 0, line: 1, expected: Expected::Bracket };
        Self { lines: source.lines_within(part), array: is_array(source).then_some(array) }
    }

    /// Returns the next object, or `None` after the last.
    pub(super) fn next(&mut self) -> Result<Option<SourceLine<'a>>, FormatError> {
        loop {
            let line = match &mut self.array {
                Some(array) => array.next()?,
                None => self.lines.next()?,
            };
            let is_metadata =
                |line: SourceLine<'_>| line.offset == 0 && line.text.trim_start().starts_with(INITIAL_OBJECT);
            if line.is_none_or(|line| !line.is_blank() && !is_metadata(line)) {
                return Ok(line);
            }
        }
    }
}

/// Returns the event of a JSON object, or `None` if it is a fault.
fn event<'a>(source: Source<'a>, line: SourceLine<'a>) -> Result<Option<RawEvent<'a>>, FormatError> {
    if line.text.trim_start().starts_with('[') {
        let message = "the line has an array; expected one JSON object per line";
        return Err(source.error(line.offset, message));
    }
    let fields: EventFields<'_> =
        serde_json::from_str(line.text).map_err(|error| json_error(source, line, &error, FORMAT.example))?;
    let error = |message: String| source.error(line.offset, message);
    let process = fields.process.0;
    if matches!(&process, Process::Name(name) if is_nemesis(name)) {
        return Ok(None);
    }
    let event_type = EventType::parse(&fields.event_type.0);
    let may_be_fault = process.may_be_fault(event_type);
    let event_type = event_type.ok_or_else(|| {
        error(format!("unknown type {}; expected invoke, ok, fail or info", quote(&fields.event_type.0)))
    })?;
    let key = match fields.key.0 {
        Some(Value::Nil) => None,
        Some(Value::Int(number)) => Some(number.to_string().into()),
        Some(Value::Text(text) | Value::Literal(text)) => Some(text),
        Some(Value::List(_)) | None if may_be_fault => return Ok(None),
        Some(Value::List(_)) | None => {
            return Err(error(events::UNSUPPORTED_KEY.to_owned()));
        }
    };
    let why = fields.error.0;
    Ok(Some(RawEvent {
        line: line.number,
        offset: line.offset,
        time: match fields.time.0 {
            Some(Value::Int(ns)) => u64::try_from(ns).ok().map(Time::from_ns),
            _ => None,
        },
        process,
        event_type,
        function: fields.f.map(|name| name.0),
        key,
        value: fields.value.0,
        mismatch: why.as_ref().is_some_and(is_mismatch),
        actual: fields.actual.and_then(|actual| actual.0),
        error: match why {
            None | Some(Value::Nil) => None,
            Some(Value::Text(text)) => Some(text),
            Some(other) => Some(other.to_string().into()),
        },
    }))
}

/// Returns the error for a line that is not such an object as in the example.
pub(super) fn json_error(
    source: Source<'_>,
    line: SourceLine<'_>,
    error: &serde_json::Error,
    example: &str,
) -> FormatError {
    // serde_json counts columns in bytes, from 1, and lines from the beginning of the object.
    let text = error.to_string();
    let cause = text.split(" at line ").next().unwrap_or(&text);
    let skipped = line.text.split_inclusive('\n').take(error.line().saturating_sub(1)).map(str::len);
    let within = skipped.sum::<usize>() + error.column().saturating_sub(1);
    let offset = line.offset + within.min(line.text.len());
    source.error(offset, format!("{cause}; expected an event like {example}"))
}

/// Returns true if an error, or the first item of a list, is that of a compare-and-set that saw another value.
fn is_mismatch(error: &Value) -> bool {
    match error {
        Value::Text(text) => events::is_mismatch(text),
        Value::List(items) => matches!(items.first(), Some(Value::Text(text)) if events::is_mismatch(text)),
        Value::Nil | Value::Int(_) | Value::Literal(_) => false,
    }
}

/// The part of a JSON array that must come next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Expected {
    /// The opening bracket.
    Bracket,
    /// The first element or the closing bracket.
    First,
    /// A comma or the closing bracket.
    Comma,
    /// An element after a comma.
    Element,
    /// The end of the source.
    Nothing,
}

/// The elements of a JSON array.
struct ArrayElements<'a> {
    source: Source<'a>,
    offset: usize,
    line: u64,
    expected: Expected,
}

impl<'a> ArrayElements<'a> {
    fn advance(&mut self, bytes: usize) {
        let passed = &self.source.text.as_bytes()[self.offset..self.offset + bytes];
        self.line += passed.iter().filter(|byte| **byte == b'\n').count() as u64;
        self.offset += bytes;
    }

    /// Returns the next element of the array, or `None` after the last.
    fn next(&mut self) -> Result<Option<SourceLine<'a>>, FormatError> {
        loop {
            let rest = &self.source.text[self.offset..];
            self.advance(rest.len() - rest.trim_start().len());
            let rest = &self.source.text[self.offset..];
            self.expected = match (rest.chars().next(), self.expected) {
                (None, Expected::Nothing | Expected::Bracket) => return Ok(None),
                (Some('['), Expected::Bracket) => Expected::First,
                (Some(','), Expected::Comma) => Expected::Element,
                (Some(']'), Expected::First | Expected::Comma) => Expected::Nothing,
                (Some('{'), Expected::First | Expected::Element) => {
                    let end = collection_end(rest, self.source.limits.line_bytes_max)
                        .map_err(|(at, message)| self.source.error(self.offset + at, message))?;
                    let element = SourceLine { number: self.line, offset: self.offset, text: &rest[..end] };
                    self.advance(end);
                    self.expected = Expected::Comma;
                    return Ok(Some(element));
                }
                (found, expected) => {
                    let expected = match expected {
                        Expected::Bracket => "the `[` of an array of events",
                        Expected::First => "an event or `]`",
                        Expected::Comma => "`,` or `]`",
                        Expected::Element => "an event after the comma",
                        Expected::Nothing => "the end of the file after the array",
                    };
                    let found = found.map_or("the end".to_owned(), |found| quote(&found.to_string()));
                    return Err(self.source.error(self.offset, format!("expected {expected}, not {found}")));
                }
            };
            self.advance(1);
        }
    }
}

/// The fields of a JSON event that are read. Others are ignored.
#[derive(Deserialize)]
struct EventFields<'a> {
    #[serde(default, borrow)]
    process: ProcessField<'a>,
    #[serde(rename = "type", borrow)]
    event_type: Name<'a>,
    #[serde(default, borrow)]
    f: Option<Name<'a>>,
    #[serde(default)]
    time: AnyValue,
    #[serde(default)]
    key: AnyValue,
    #[serde(default)]
    value: AnyValue,
    #[serde(default)]
    error: AnyValue,
    /// Null is a value if the field is there: the compare-and-set saw that the key was absent.
    #[serde(default, deserialize_with = "present")]
    actual: Option<AnyValue>,
}

fn present<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<AnyValue>, D::Error> {
    AnyValue::deserialize(deserializer).map(Some)
}

/// A text that borrows from the source if it has no escape sequence.
struct Name<'a>(Cow<'a, str>);

impl<'de: 'a, 'a> Deserialize<'de> for Name<'a> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct NameVisitor;
        impl<'de> Visitor<'de> for NameVisitor {
            type Value = Name<'de>;
            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("a string")
            }
            fn visit_borrowed_str<E>(self, name: &'de str) -> Result<Self::Value, E> {
                Ok(Name(Cow::Borrowed(name)))
            }
            fn visit_str<E>(self, name: &str) -> Result<Self::Value, E> {
                Ok(Name(Cow::Owned(name.to_owned())))
            }
        }
        deserializer.deserialize_str(NameVisitor)
    }
}

/// The process of an event: a number, possibly as a text, or a name such as `nemesis`.
struct ProcessField<'a>(Process<'a>);

impl Default for ProcessField<'_> {
    fn default() -> Self {
        Self(Process::Name("".into()))
    }
}

impl<'de: 'a, 'a> Deserialize<'de> for ProcessField<'a> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct ProcessVisitor;
        impl Visitor<'_> for ProcessVisitor {
            type Value = ProcessField<'static>;
            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("the number or the name of a process")
            }
            fn visit_unit<E>(self) -> Result<Self::Value, E> {
                Ok(ProcessField::default())
            }
            fn visit_u64<E>(self, number: u64) -> Result<Self::Value, E> {
                Ok(ProcessField(Process::Number(number)))
            }
            fn visit_str<E>(self, name: &str) -> Result<Self::Value, E> {
                let named = |_| Process::Name(name.to_owned().into());
                Ok(ProcessField(name.parse().map_or_else(named, Process::Number)))
            }
        }
        deserializer.deserialize_any(ProcessVisitor)
    }
}

/// Any JSON value. `None` if no [`Value`] can hold it, such as an object with a key twice. An object becomes a list of its keys
/// and values, sorted by key.
struct AnyValue(Option<Value>);

impl Default for AnyValue {
    fn default() -> Self {
        Self(Some(Value::Nil))
    }
}

impl<'de> Deserialize<'de> for AnyValue {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct AnyValueVisitor;
        impl<'de> Visitor<'de> for AnyValueVisitor {
            type Value = AnyValue;
            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("a value")
            }
            fn visit_unit<E>(self) -> Result<AnyValue, E> {
                Ok(AnyValue(Some(Value::Nil)))
            }
            fn visit_bool<E>(self, value: bool) -> Result<AnyValue, E> {
                Ok(AnyValue(Some(Value::boolean(value))))
            }
            fn visit_f64<E>(self, number: f64) -> Result<AnyValue, E> {
                Ok(AnyValue(Value::number(number)))
            }
            fn visit_i64<E>(self, number: i64) -> Result<AnyValue, E> {
                Ok(AnyValue(Some(Value::Int(number))))
            }
            fn visit_u64<E>(self, number: u64) -> Result<AnyValue, E> {
                Ok(AnyValue(i64::try_from(number).ok().map(Value::Int)))
            }
            fn visit_str<E>(self, text: &str) -> Result<AnyValue, E> {
                Ok(AnyValue(Some(Value::text(text))))
            }
            fn visit_seq<A: SeqAccess<'de>>(self, seq: A) -> Result<AnyValue, A::Error> {
                let items = Vec::<AnyValue>::deserialize(SeqAccessDeserializer::new(seq))?;
                let items: Option<Vec<Value>> = items.into_iter().map(|item| item.0).collect();
                Ok(AnyValue(items.map(|items| Value::List(items.into()))))
            }
            fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<AnyValue, A::Error> {
                let mut entries = Vec::new();
                while let Some((key, value)) = map.next_entry::<Cow<'_, str>, AnyValue>()? {
                    entries.push(value.0.map(|value| (Value::text(key.as_ref()), value)));
                }
                let entries: Option<Vec<(Value, Value)>> = entries.into_iter().collect();
                Ok(AnyValue(entries.and_then(Value::map)))
            }
        }
        deserializer.deserialize_any(AnyValueVisitor)
    }
}
