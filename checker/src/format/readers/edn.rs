//! Reads Jepsen's operation maps from EDN: one per line, or all in one vector or list.
//!
//! Also handles Clojure records, comments, and the `[process type f value]` vectors in old Knossos histories.

use std::ops::Range;

use crate::format::assembly::events::EventType;
use crate::format::error::{FormatError, quote};
use crate::format::fields::record::{Field, Offer, Record, RecordFilter, Records, Scope};
use crate::format::functions::is_nemesis;
use crate::format::source::{LineCounter, Source};
use crate::format::surroundings::Surroundings;
use crate::format::syntax::datum::Datum;
use crate::format::syntax::edn::{EdnError, EdnParser};
use crate::format::syntax::tokens::Syntax;

/// The error for anything that is not an operation map.
const EXPECTED: &str = "expected an operation map like {:process 1, :type :invoke, :f :read, :value nil}";
/// The fields of an operation that is written as a vector.
const TUPLE: [&str; 4] = ["process", "type", "f", "value"];

/// Returns true if the input starts like an EDN history.
pub(crate) fn recognizes(text: &str) -> bool {
    let inside = text.trim_start_matches(|c: char| c.is_whitespace() || matches!(c, '[' | '('));
    let map = inside.strip_prefix('{').map(str::trim_start);
    // A table row may also start with a semicolon.
    let is_comment = text.starts_with(';') && text.contains(['{', '[']);
    is_comment
        || is_tag(inside)
        || map.is_some_and(|map| map.starts_with([':', '}']) || map.is_empty())
        || (text.starts_with(['[', '(']) && is_tuple(inside))
}

/// Returns true if a line starts with an EDN tag such as `#jepsen.history.Op{`, rather than another format's `#`
/// comment.
pub(crate) fn is_tag(line: &str) -> bool {
    let Some(rest) = line.strip_prefix('#') else { return false };
    let name = rest.split(['{', ' ', '[']).next().unwrap_or_default();
    name.contains('.') && rest[name.len()..].trim_start().starts_with('{')
}

/// Returns true if the text after an opening bracket is an operation that is written as a vector.
fn is_tuple(inside: &str) -> bool {
    let mut words = inside.split(|c: char| c == ',' || c.is_whitespace()).filter(|word| !word.is_empty());
    let (process, event_type) = (words.next().unwrap_or_default(), words.next().unwrap_or_default());
    (process.parse::<u64>().is_ok() || is_nemesis(process))
        && event_type.strip_prefix(':').and_then(EventType::parse).is_some()
}

/// Returns the offset of the bracket around all events, if they are in one vector or list.
pub(crate) fn collection(source: Source<'_>) -> Option<usize> {
    let mut parser = EdnParser::new(source.text, 0..source.text.len());
    parser.skip_blanks().ok()?;
    let inside = parser.rest().strip_prefix(['[', '('])?;
    (!is_tuple(inside)).then_some(parser.offset)
}

/// Extracts faults and node names from an EDN source that has already been parsed successfully.
pub(crate) fn read_surroundings(source: Source<'_>) -> Surroundings {
    let (mut found, mut record) = (Surroundings::default(), Record::default());
    let mut records = EdnRecords::new(source, 0..source.text.len());
    while records.next(&mut record) == Ok(true) {
        found.add(record.line, record.offset, &|name| record.text(name));
    }
    found
}

/// A stream of EDN operation maps from one chunk of a source.
pub(crate) struct EdnRecords<'a> {
    source: Source<'a>,
    parser: EdnParser<'a>,
    lines: LineCounter,
    /// The offset of the opening bracket that encloses all events, while it is still open.
    around: Option<usize>,
    /// True once the collection that encloses all events has been closed.
    is_closed: bool,
}

impl<'a> EdnRecords<'a> {
    /// Creates a reader for one chunk. If a collection encloses all events, the source must be read as a single chunk.
    pub(crate) fn new(source: Source<'a>, part: Range<usize>) -> Self {
        let (around, lines) = (collection(source), LineCounter::new(part.start));
        let parser = EdnParser::new(source.text, around.map_or(part.start, |bracket| bracket + 1)..part.end);
        Self { source, parser, lines, around, is_closed: false }
    }

    /// Skips the records that `takes` consumes, and the blanks around them.
    fn skip(&mut self, takes: RecordFilter<'_, 'a>) -> Result<(), EdnError> {
        self.parser.skip_blanks()?;
        while !self.is_closed {
            let (offset, rest) = (self.parser.offset, self.parser.rest());
            let text = &rest[..rest.floor_char_boundary(self.source.limits.line_bytes_max)];
            let line = self.lines.line(self.source.text, offset);
            let Some(length) = takes(&Offer { syntax: Syntax::Edn, text, line, offset }) else { break };
            self.lines.skip_within_line(length);
            self.parser.offset += length;
            self.parser.skip_blanks()?;
        }
        Ok(())
    }

    fn read(&mut self, record: &mut Record<'a>) -> Result<bool, EdnError> {
        self.parser.skip_blanks()?;
        let (offset, opening) = (self.parser.offset, self.around.map(|at| self.source.text.as_bytes()[at]));
        let error = |offset: usize, message: String| Err(Box::new((offset, message)));
        record.begin(self.lines.line(self.source.text, offset), offset);
        match (self.parser.peek(), opening) {
            (None, None) => return Ok(false),
            (None, Some(bracket)) => {
                let message = format!(
                    "`{}` has no closing bracket; the end of the history is missing",
                    char::from(bracket)
                );
                return error(self.around.unwrap_or(0), message);
            }
            (Some(_), _) if self.is_closed => {
                return error(offset, "unexpected text after the closing bracket of the history".to_owned());
            }
            (Some(b']'), Some(b'[')) | (Some(b')'), Some(b'(')) => {
                (self.around, self.is_closed) = (None, true);
                self.parser.offset += 1;
                return self.read(record);
            }
            (Some(b'{' | b'#'), _) => self.map(record)?,
            (Some(b'['), _) if is_tuple(&self.parser.rest()[1..]) => self.tuple(record)?,
            (Some(_), _) => {
                let word = self.parser.rest().split_whitespace().next().unwrap_or_default();
                return error(offset, format!("{EXPECTED}, not {}", quote(word)));
            }
        }
        let bytes_max = self.source.limits.line_bytes_max;
        if self.parser.offset - offset > bytes_max {
            return error(
                offset,
                format!("the event has more than {bytes_max} bytes, the maximum size (line_bytes_max)"),
            );
        }
        Ok(true)
    }

    /// Reads a map, which may have a tag.
    fn map(&mut self, record: &mut Record<'a>) -> Result<(), EdnError> {
        if self.parser.peek() == Some(b'#') {
            let tag = self.parser.token();
            self.parser.skip_blanks()?;
            if tag.len() == 1 || self.parser.peek() != Some(b'{') {
                return Err(Box::new((record.offset, EXPECTED.to_owned())));
            }
        }
        self.parser.enter(1)?;
        loop {
            while let Some((name, datum, written)) = self.parser.usual_entry() {
                record.push_plain(name, datum, written);
            }
            if self.parser.leaves(b'}')? {
                return Ok(());
            }
            let name = match self.parser.datum()? {
                Datum::Keyword(name) => name[1..].into(),
                other => other.scalar().unwrap_or_default(),
            };
            self.parser.skip_blanks()?;
            let start = self.parser.offset;
            let datum = self.parser.datum()?;
            let written = &self.source.text[start..self.parser.offset];
            record.fields.push(Field { scope: Scope::Top, name, datum, written, is_blank: false });
        }
    }

    fn tuple(&mut self, record: &mut Record<'a>) -> Result<(), EdnError> {
        self.parser.enter(1)?;
        while !self.parser.leaves(b']')? {
            let name = TUPLE.get(record.fields.len()).copied().unwrap_or_default();
            record.push(Scope::Top, name.into(), self.parser.datum()?);
        }
        if record.fields.len() == TUPLE.len() {
            Ok(())
        } else {
            Err(Box::new((record.offset, EXPECTED.to_owned())))
        }
    }
}

impl<'a> Records<'a> for EdnRecords<'a> {
    fn next(&mut self, record: &mut Record<'a>) -> Result<bool, FormatError> {
        self.next_unless(record, &mut |_| None)
    }

    fn next_unless(
        &mut self,
        record: &mut Record<'a>,
        takes: RecordFilter<'_, 'a>,
    ) -> Result<bool, FormatError> {
        self.skip(takes).and_then(|()| self.read(record)).map_err(|error| self.source.error(error.0, error.1))
    }
}
