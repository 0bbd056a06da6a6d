//! Extracts Porcupine operations or events from JSON: a top-level array, an object's only array, or concatenated
//! objects.

use std::str::FromStr;

use crate::format::error::{FormatError, shortened};
use crate::format::kept_record::{FieldSide, KeptField, KeptRecord};
use crate::format::source::Source;
use crate::hash::HashMap;
use crate::json_text::{compact, fields, items, split_value};
use crate::sort::SharedSort;

/// The field names of Porcupine operations and events, lowercased and without underscores.
const FIELDS: [&str; 10] =
    ["clientid", "client", "input", "call", "output", "return", "kind", "value", "id", "metadata"];

/// A Porcupine operation, with its input and output as raw JSON.
#[derive(Clone, Copy, Debug)]
pub(super) struct Document<'a> {
    pub(super) client: u32,
    pub(super) input: &'a str,
    /// `None` if the operation never returned and has no output.
    pub(super) output: Option<&'a str>,
    pub(super) invoked: u64,
    pub(super) returned: Option<u64>,
    pub(super) line: u64,
    pub(super) offset: usize,
    /// The byte offset of the return event, if the operation is recorded as two events.
    return_offset: Option<usize>,
}

impl Document<'_> {
    /// Returns the client and all fields other than the input, output and timestamps.
    pub(super) fn kept_record(&self, source: Source<'_>) -> KeptRecord {
        let mut kept = KeptRecord { process: Some(self.client.to_string()), ..KeptRecord::default() };
        // Fields of the return event override those of the call event.
        let entries = self.return_offset.into_iter().chain([self.offset]);
        for (name, json) in entries.flat_map(|offset| fields(&source.text[offset..]).unwrap_or_default()) {
            let is_further = position(name).is_none_or(|index| FIELDS[index] == "metadata");
            if is_further && json != "null" && kept.fields.iter().all(|field| field.name != name) {
                kept.fields.push(KeptField {
                    name: name.to_owned(),
                    json: compact(json),
                    side: FieldSide::Both,
                });
            }
        }
        kept
    }
}

/// Returns the index of a field in [`FIELDS`].
fn position(name: &str) -> Option<usize> {
    let plain = name.to_ascii_lowercase().replace('_', "");
    FIELDS.iter().position(|known| *known == plain)
}

/// The fields of an operation or event, indexed like [`FIELDS`].
struct EntryFields<'a>([Option<&'a str>; FIELDS.len()]);

impl<'a> EntryFields<'a> {
    /// Parses an entry. Fields that Porcupine does not define are rejected, unless they are kept for a model program.
    fn parse(entry: &'a str, keeps_fields: bool) -> Result<Self, String> {
        let mut found = [None; FIELDS.len()];
        for (name, value) in fields(entry).ok_or("expected an object with Input, Call, Output and Return")? {
            match position(name) {
                Some(index) => found[index] = Some(value),
                None if keeps_fields => {}
                None => {
                    return Err(format!(
                        "Porcupine has no field {name}, and a model would not see it; move it into Input or Output"
                    ));
                }
            }
        }
        Ok(Self(found))
    }

    fn get(&self, name: &str) -> Option<&'a str> {
        FIELDS.iter().zip(self.0).find(|(known, _)| **known == name)?.1
    }

    fn number<N: FromStr>(&self, name: &str) -> Result<Option<N>, String> {
        let parse = |text: &str| {
            text.parse().map_err(|_| {
                format!("the field {name} is {}; expected a non-negative integer", shortened(text, 40))
            })
        };
        self.get(name).filter(|text| *text != "null").map(parse).transpose()
    }
}

/// The operations parsed so far.
#[derive(Default)]
struct Documents<'a> {
    all: Vec<Document<'a>>,
    /// Maps each event id to the index of its outstanding operation.
    open: HashMap<u64, usize>,
    events: u64,
    keeps_fields: bool,
}

impl<'a> Documents<'a> {
    fn add(&mut self, entry: &'a str, line: u64, offset: usize) -> Result<(), String> {
        let entry = EntryFields::parse(entry, self.keeps_fields)?;
        let client = entry.number("clientid")?.or(entry.number("client")?).unwrap_or(0);
        let called = |input, invoked| Document {
            client,
            input,
            output: None,
            invoked,
            returned: None,
            line,
            offset,
            return_offset: None,
        };
        let (id, value) = (entry.number("id")?.unwrap_or(0), entry.get("value").unwrap_or("null"));
        self.events += 1;
        match (entry.get("kind"), entry.get("input"), entry.number("call")?) {
            (Some("false"), None, None) => {
                if self.open.insert(id, self.all.len()).is_some() {
                    return Err(format!("the operation {id} is called again before it has returned"));
                }
                self.all.push(called(value, self.events));
            }
            (Some("true"), None, None) => {
                let index = self
                    .open
                    .remove(&id)
                    .ok_or_else(|| format!("the operation {id} returns without a call"))?;
                (self.all[index].output, self.all[index].returned) = (Some(value), Some(self.events));
                self.all[index].return_offset = Some(offset);
            }
            (None, Some(input), Some(invoked)) => {
                // An operation that never returned has a return time that is `i64::MAX` or negative.
                let returned = entry.number::<i64>("return")?.filter(|returned| *returned < i64::MAX);
                let returned = returned.and_then(|returned| u64::try_from(returned).ok());
                if returned.is_some_and(|returned| returned < invoked) {
                    return Err(format!("the operation returns before its call at {invoked}"));
                }
                let output = Some(entry.get("output").unwrap_or("null"));
                let output = output.filter(|output| returned.is_some() || *output != "null");
                self.all.push(Document { output, returned, ..called(input, invoked) });
            }
            _ => {
                return Err(
                    "expected an operation with Input and Call, or an event whose Kind is true or false"
                        .into(),
                );
            }
        }
        Ok(())
    }
}

/// Parses all operations in the source, sorted by call time.
pub(super) fn documents(source: Source<'_>) -> Result<Vec<Document<'_>>, FormatError> {
    let offset_of = |part: &str| part.as_ptr() as usize - source.text.as_ptr() as usize;
    let mut documents = Documents { keeps_fields: source.keeps_fields, ..Documents::default() };
    let mut rest = source.text.trim_start();
    let (mut line, mut counted) = (1, 0);
    while !rest.is_empty() {
        let (value, after) = split_value(rest).map_err(|error| {
            let skipped: usize =
                rest.split_inclusive('\n').take(error.line().saturating_sub(1)).map(str::len).sum();
            let text = error.to_string();
            let cause = text.split(" at line ").next().unwrap_or(&text);
            source.error(
                offset_of(rest) + skipped + error.column().saturating_sub(1),
                format!("{cause}; expected JSON"),
            )
        })?;
        let is_whole = counted == 0 && after.is_empty();
        let entries = items(value).or_else(|| is_whole.then(|| wrapped(value)).flatten());
        for entry in entries.unwrap_or_else(|| vec![value]) {
            let offset = offset_of(entry);
            line += memchr::memchr_iter(b'\n', &source.text.as_bytes()[counted..offset]).count() as u64;
            counted = offset;
            documents.add(entry, line, offset).map_err(|message| source.error(offset, message))?;
            let bound = source.limits.operations_max;
            if documents.all.len() > bound {
                let message =
                    format!("the history has more than {bound} operations (operations_max); split it by key");
                return Err(source.error(offset, message));
            }
        }
        rest = after;
    }
    documents.all.sort_shared_by_key(|document| (document.invoked, document.returned.unwrap_or(u64::MAX)));
    Ok(documents.all)
}

/// Returns the entries inside a wrapper object: one that is not itself an entry and holds exactly one array of objects.
fn wrapped(object: &str) -> Option<Vec<&str>> {
    let fields = fields(object).filter(|_| EntryFields::parse(object, false).is_err())?;
    let arrays = fields.into_iter().filter_map(|(_, value)| items(value));
    let mut arrays = arrays.filter(|array| array.first().is_some_and(|first| first.starts_with('{')));
    arrays.next().filter(|_| arrays.next().is_none())
}
