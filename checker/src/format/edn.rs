//! Reads Jepsen's operation maps from EDN: one per line, or all in one vector or list.
//!
//! Also reads records, comments, and the vectors `[process type f value]` of old histories of Knossos.

use std::borrow::Cow;
use std::ops::Range;
use std::sync::Arc;

use clojure_reader::edn::{self, Edn};
use clojure_reader::error::{Code, Error};

use super::brackets::{DEPTH_MAX, collection_end};
use super::definition::{Format, FormatDefinition, HistoryWriter};
use super::error::{FormatError, quote};
use super::events::{self, EventType, Events, Process, RawEvent, is_nemesis};
use super::parts;
use super::raw::Time;
use super::recording::Recording;
use super::source::Source;
use super::surroundings::Surroundings;
use super::write_edn::write_edn_line;
use crate::value::Value;

/// The error for anything that is not an operation map.
const EXPECTED: &str = "expected an operation map like {:process 1, :type :invoke, :f :read, :value nil}";
/// The fields of an operation that is written as a vector.
const TUPLE: [&str; 4] = ["process", "type", "f", "value"];

pub(super) static FORMAT: FormatDefinition = FormatDefinition {
    name: "edn",
    aliases: &["jepsen", "jepsen-edn", "knossos", "porcupine", "maelstrom", "elle", "elle-list-append"],
    description: "Jepsen operation maps or [process type f value], one per line or in one vector; Porcupine, Maelstrom, Elle",
    extensions: &["edn"],
    example: "{:process 1, :type :invoke, :f :read, :value nil}",
    recognizes: |sample| {
        let map = sample.inside.strip_prefix('{').map(str::trim_start);
        sample.line.trim_start().starts_with(';')
            || is_tag(sample.inside)
            || map.is_some_and(|map| map.starts_with([':', '}']) || map.is_empty())
            || (sample.text.starts_with(['[', '(']) && is_tuple(sample.inside))
    },
    read: |source, _| {
        let events = parts::events(source, is_collection(source), read_events)?;
        Recording::from_events(source, Format::JEPSEN_EDN, events)
    },
    write: Some(HistoryWriter::Events(write_edn_line)),
};

/// Returns true if a line begins with a tag such as `#jepsen.history.Op{`, not with a comment of another format.
pub(super) fn is_tag(line: &str) -> bool {
    let Some(rest) = line.strip_prefix('#') else { return false };
    let name = rest.split(['{', ' ', '[']).next().unwrap_or_default();
    name.contains('.') && rest[name.len()..].trim_start().starts_with('{')
}

/// Returns true if the text after an opening bracket is an operation that is written as a vector.
pub(super) fn is_tuple(inside: &str) -> bool {
    let mut words = inside.split(|c: char| c == ',' || c.is_whitespace()).filter(|word| !word.is_empty());
    let (process, event_type) = (words.next().unwrap_or_default(), words.next().unwrap_or_default());
    (process.parse::<u64>().is_ok() || is_nemesis(process))
        && event_type.strip_prefix(':').and_then(EventType::parse).is_some()
}

/// Reads the events of a part of an EDN text.
pub(super) fn read_events(source: Source<'_>, part: Range<usize>) -> Result<Events<'_>, FormatError> {
    let (mut forms, mut events) = (Forms::new(source, part.clone()), Events::for_lines(source, &part));
    while let Some((edn, line, offset)) = forms.next()? {
        events.add(event(source, &edn, line, offset)?);
    }
    Ok(events)
}

/// Reads the faults and nodes of an EDN text whose events have been read without an error.
pub(super) fn read_surroundings(source: Source<'_>) -> Surroundings {
    let (mut found, mut forms) = (Surroundings::default(), Forms::new(source, 0..source.text.len()));
    while let Ok(Some((edn, line, offset))) = forms.next() {
        found.add(line, offset, &|name| {
            let value = field_of(untagged(&edn), name).filter(|value| **value != Edn::Nil)?;
            Some(word(value).map_or_else(|| value.to_string(), ToString::to_string))
        });
    }
    found
}

/// Returns a value without its tag.
fn untagged<'e, 'a>(edn: &'e Edn<'a>) -> &'e Edn<'a> {
    if let Edn::Tagged(_, inner) = edn { inner } else { edn }
}

/// Returns a field of an operation that is written as a map or as a vector.
fn field_of<'e, 'a>(operation: &'e Edn<'a>, name: &'static str) -> Option<&'e Edn<'a>> {
    match operation {
        Edn::Map(fields) => fields.get(&Edn::key(name)),
        Edn::Vector(items) => TUPLE.iter().position(|of| *of == name).and_then(|at| items.get(at)),
        _ => None,
    }
}

/// The operation maps of a part of a source, before their fields are read.
struct Forms<'a> {
    source: Source<'a>,
    offset: usize,
    /// The byte offset at which the part ends.
    end: usize,
    /// The line of `offset`, counted from the beginning of the part.
    line: u64,
    /// The opening bracket of the collection around all events, and its offset.
    around: Option<(char, usize)>,
    /// True after the closing bracket of that collection.
    closed: bool,
}

impl<'a> Forms<'a> {
    fn new(source: Source<'a>, part: Range<usize>) -> Self {
        Self { source, offset: part.start, end: part.end, line: 1, around: None, closed: false }
    }

    fn rest(&self) -> &'a str {
        &self.source.text[self.offset..self.end]
    }

    fn advance(&mut self, bytes: usize) {
        let passed = &self.rest().as_bytes()[..bytes];
        self.line += passed.iter().filter(|byte| **byte == b'\n').count() as u64;
        self.offset += bytes;
    }

    /// Returns the next operation with its line and offset, or `None` after the last.
    fn next(&mut self) -> Result<Option<(Edn<'a>, u64, usize)>, FormatError> {
        loop {
            self.advance(blank_bytes(self.rest()));
            let offset = self.offset;
            let error = |message: String| Err(self.source.error(offset, message));
            match (self.rest().chars().next(), self.around) {
                (None, None) => return Ok(None),
                (None, Some((bracket, opened))) => {
                    let message =
                        format!("`{bracket}` has no closing bracket; the end of the history is missing");
                    return Err(self.source.error(opened, message));
                }
                (Some('['), _) if !self.closed && is_tuple(&self.rest()[1..]) => {
                    return self.map(offset).map(Some);
                }
                (Some(bracket @ ('[' | '(')), None)
                    if !self.closed && offset == blank_bytes(self.source.text) =>
                {
                    self.around = Some((bracket, offset));
                    self.advance(1);
                }
                (Some(']'), Some(('[', _))) | (Some(')'), Some(('(', _))) => {
                    (self.around, self.closed) = (None, true);
                    self.advance(1);
                }
                (Some(_), _) if self.closed => {
                    return error("unexpected text after the closing bracket of the history".to_owned());
                }
                (Some('{' | '#'), _) => return self.map(offset).map(Some),
                (Some(_), _) => {
                    let word = self.rest().split_whitespace().next().unwrap_or_default();
                    return error(format!("{EXPECTED}, not {}", quote(word)));
                }
            }
        }
    }

    fn map(&mut self, offset: usize) -> Result<(Edn<'a>, u64, usize), FormatError> {
        let (line, rest) = (self.line, self.rest());
        let end = collection_end(rest, self.source.limits.line_bytes_max)
            .map_err(|(at, message)| self.source.error(offset + at, message))?;
        let (edn, _) = read(self.source, offset, &rest[..end])?;
        self.advance(end);
        Ok((edn, line, offset))
    }
}

/// Returns the event of an operation map, or `None` if it is a fault.
fn event<'a>(
    source: Source<'a>,
    edn: &Edn<'a>,
    line: u64,
    offset: usize,
) -> Result<Option<RawEvent<'a>>, FormatError> {
    let error = |message: String| source.error(offset, message);
    let untagged = untagged(edn);
    let field = |name| field_of(untagged, name);
    if !matches!(untagged, Edn::Map(_))
        && !matches!(untagged, Edn::Vector(items) if items.len() == TUPLE.len())
    {
        return Err(error(EXPECTED.to_owned()));
    }
    let type_name = field("type").and_then(word).map(AsRef::as_ref);
    let Some(process) = process(field("process")).map_err(error)? else { return Ok(None) };
    let event_type = type_name.and_then(EventType::parse);
    let may_be_fault = process.may_be_fault(event_type);
    let Some(event_type) = event_type else {
        let cause =
            type_name.map_or("`:type` is missing".to_owned(), |name| format!("unknown type {}", quote(name)));
        return Err(error(format!("{cause}; expected :invoke, :ok, :fail or :info")));
    };
    let function = match field("f") {
        None | Some(Edn::Nil) => None,
        Some(name) => {
            let unnamed =
                || error(format!("the function is {}; expected a name like :read", quote(&name.to_string())));
            match word(name) {
                None if may_be_fault => return Ok(None),
                name => Some(name.ok_or_else(unnamed)?),
            }
        }
    };
    let (own_key, value) = key_and_value(field("value").unwrap_or(&Edn::Nil));
    let key = match field("key").unwrap_or(&Edn::Nil) {
        Edn::Nil => own_key,
        key => key_text(key).map(Some),
    };
    if key.is_err() && may_be_fault {
        return Ok(None);
    }
    let key = key.map_err(|()| error(events::UNSUPPORTED_KEY.to_owned()))?;
    let why = field("error").filter(|error| **error != Edn::Nil);
    let time = match field("time") {
        Some(Edn::Int(ns)) => u64::try_from(*ns).ok().map(Time::from_ns),
        _ => None,
    };
    Ok(Some(RawEvent {
        line,
        offset,
        time,
        process,
        event_type,
        function: function.cloned(),
        key,
        value,
        mismatch: why.is_some_and(is_mismatch),
        actual: field("actual").and_then(|actual| to_value(actual, DEPTH_MAX)),
        error: why.map(|why| word(why).map_or_else(|| why.to_string().into(), |word| Arc::from(&**word))),
    }))
}

/// Returns the number of bytes of the blanks and comments at the beginning of a text.
fn blank_bytes(text: &str) -> usize {
    let mut rest = text;
    loop {
        rest = rest.trim_start_matches(|c: char| c == ',' || c.is_whitespace());
        if !rest.starts_with(';') {
            return text.len() - rest.len();
        }
        rest = &rest[rest.find('\n').unwrap_or(rest.len())..];
    }
}

/// Returns the process of an event, or `None` if it is that of faults.
fn process<'a>(process: Option<&Edn<'a>>) -> Result<Option<Process<'a>>, String> {
    match process {
        Some(Edn::Int(number)) => u64::try_from(*number)
            .map(|number| Some(Process::Number(number)))
            .map_err(|_| format!("the process {number} is negative; number the clients from 0")),
        Some(Edn::Key(name) | Edn::Str(name) | Edn::Symbol(name)) => {
            Ok(Some(Process::Name(name.clone())).filter(|_| !is_nemesis(name)))
        }
        None | Some(Edn::Nil) => Ok(Some(Process::Name("".into()))),
        Some(_) => {
            Err("`:process` is neither a number nor a name; expected for example :process 1".to_owned())
        }
    }
}

/// Returns true if all events are in one vector or list.
pub(super) fn is_collection(source: Source<'_>) -> bool {
    let text = &source.text[blank_bytes(source.text)..];
    text.starts_with(['[', '(']) && !is_tuple(&text[1..])
}

/// Reads the first EDN value of `text`, which is at `offset` of the source. Also returns the text after the value.
pub(super) fn read<'a>(
    source: Source<'a>,
    offset: usize,
    text: &'a str,
) -> Result<(Edn<'a>, &'a str), FormatError> {
    edn::read(text).map_err(|error| source.error(offset + error.ptr.unwrap_or(0), cause(&error)))
}

/// Parses a single value. `None` if the text is no EDN, or if no [`Value`] can hold it.
pub(super) fn parse_value(text: &str) -> Option<Value> {
    let end = collection_end(text, usize::MAX).ok()?;
    to_value(&edn::read(&text[..end]).ok()?.0, DEPTH_MAX)
}

fn cause(error: &Error) -> String {
    let cause = match error.code {
        Code::HashMapDuplicateKey => "the map has a key twice",
        Code::SetDuplicateKey => "the set has an element twice",
        Code::InvalidChar => "invalid character",
        Code::InvalidEscape => "invalid escape sequence in a string",
        Code::InvalidKeyword => "invalid keyword",
        Code::InvalidNumber | Code::InvalidRadix(_) => "invalid number, or one of more than 64 bits",
        Code::InvalidTag => "invalid tag",
        Code::UnexpectedEOF => "the value is incomplete",
        Code::UnmatchedDelimiter(_) => "unmatched bracket",
        _ => "invalid EDN",
    };
    format!("{cause}; expected EDN as Jepsen writes it")
}

/// Returns the text of a keyword, a string or a symbol.
fn word<'e, 'a>(edn: &'e Edn<'a>) -> Option<&'e Cow<'a, str>> {
    match edn {
        Edn::Key(text) | Edn::Str(text) | Edn::Symbol(text) => Some(text),
        _ => None,
    }
}

/// Returns the key and the value of a tagged pair such as `#clojure.lang.MapEntry[6 nil]`. Other values have no key.
pub(super) fn key_and_value(edn: &Edn<'_>) -> (Result<Option<Arc<str>>, ()>, Option<Value>) {
    if let Edn::Tagged(tag, inner) = edn
        && (tag.ends_with("MapEntry") || tag.to_ascii_lowercase().ends_with("tuple"))
        && let Edn::Vector(items) | Edn::List(items) = inner.as_ref()
        && let [key, value] = items.as_slice()
    {
        return (key_text(key).map(Some), to_value(value, DEPTH_MAX));
    }
    (Ok(None), to_value(edn, DEPTH_MAX))
}

fn key_text(edn: &Edn<'_>) -> Result<Arc<str>, ()> {
    match edn {
        Edn::Int(number) => Ok(number.to_string().into()),
        text => word(text).map(|text| Arc::from(&**text)).ok_or(()),
    }
}

pub(super) fn is_mismatch(error: &Edn<'_>) -> bool {
    match error {
        Edn::Vector(items) | Edn::List(items) => {
            items.first().and_then(word).is_some_and(|word| events::is_mismatch(word))
        }
        single => word(single).is_some_and(|word| events::is_mismatch(word)),
    }
}

/// Converts an EDN value. Keywords keep their colon, so that `:a` and `"a"` differ. `None` if no [`Value`] can hold
/// it.
fn to_value(edn: &Edn<'_>, depth_left: usize) -> Option<Value> {
    match edn {
        Edn::Nil => Some(Value::Nil),
        Edn::Int(number) => Some(Value::Int(*number)),
        Edn::Double(number) => Value::number(number.0),
        Edn::Bool(value) => Some(Value::boolean(*value)),
        Edn::Symbol(name) => Some(Value::text(name.as_ref())),
        Edn::Str(text) => Some(Value::text(text.as_ref())),
        Edn::Key(name) => Some(Value::text(format!(":{name}"))),
        _ if depth_left == 0 => None,
        Edn::Vector(items) | Edn::List(items) => {
            let items: Option<Vec<_>> = items.iter().map(|item| to_value(item, depth_left - 1)).collect();
            items.map(|items| Value::List(items.into()))
        }
        Edn::Set(items) => {
            let items: Option<Vec<_>> = items.iter().map(|item| to_value(item, depth_left - 1)).collect();
            items.map(Value::set)
        }
        Edn::Map(entries) => {
            let entries: Option<Vec<_>> = entries
                .iter()
                .map(|(key, value)| Some((to_value(key, depth_left - 1)?, to_value(value, depth_left - 1)?)))
                .collect();
            entries.and_then(Value::map)
        }
        _ => None,
    }
}
