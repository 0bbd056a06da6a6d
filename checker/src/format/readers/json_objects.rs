//! Locates the history records in a JSON source: concatenated objects, a top-level array, or the single array in a
//! wrapper object.

use std::ops::Range;

use serde::de::IgnoredAny;

use crate::format::error::{FormatError, quote};
use crate::format::recording::INITIAL_OBJECT;
use crate::format::source::{LineCounter, Source, SourceLine, SourceLines};
use crate::format::syntax::brackets::collection_end;
use crate::format::syntax::json::JsonName;

/// How the objects are laid out in a JSON source.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Arrangement {
    /// Each line is an object.
    Lines,
    /// Concatenated objects, each spanning several lines.
    Sequence,
    /// An array of objects at this byte range.
    Array(Range<usize>),
}

impl Arrangement {
    /// Detects the layout of a source that has no wrapper object.
    pub(crate) fn from_text(text: &str) -> Self {
        let content = text.trim_start();
        match content.lines().next().map(str::trim_end) {
            Some(line) if line.starts_with('[') => Self::Array(0..text.len()),
            Some("{") => Self::Sequence,
            _ => Self::Lines,
        }
    }
}

/// If `text` is a single JSON object, returns its field names and the byte ranges of their values.
pub(crate) fn wrapper_fields(text: &str) -> Option<Vec<(String, Range<usize>)>> {
    let offset = |rest: &str| text.len() - rest.len();
    let (mut rest, mut fields) = (text.trim_start().strip_prefix('{')?, Vec::new());
    loop {
        let mut names = serde_json::Deserializer::from_str(rest).into_iter();
        let JsonName(name) = names.next()?.ok()?;
        rest = rest[names.byte_offset()..].trim_start().strip_prefix(':')?.trim_start();
        let mut values = serde_json::Deserializer::from_str(rest).into_iter::<IgnoredAny>();
        values.next()?.ok()?;
        fields.push((name.into_owned(), offset(rest)..offset(rest) + values.byte_offset()));
        rest = rest[values.byte_offset()..].trim_start();
        match rest.strip_prefix(',') {
            Some(after) => rest = after,
            None => return (rest.trim_end() == "}").then_some(fields),
        }
    }
}

/// The token that the parser expects next.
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
    /// The end of input.
    Nothing,
    /// The next concatenated object, or the end of input.
    Object,
}

/// A stream of objects from one chunk of a JSON source.
pub(crate) struct JsonObjects<'a> {
    source: Source<'a>,
    /// The line iterator, if the source has one object per line.
    lines: Option<SourceLines<'a>>,
    /// The unread byte range, if the source is not line-delimited.
    rest: Range<usize>,
    counter: LineCounter,
    expected: Expected,
}

impl<'a> JsonObjects<'a> {
    /// Creates a reader for one chunk. Only line-delimited sources can be split into several chunks.
    pub(crate) fn new(source: Source<'a>, arrangement: &Arrangement, part: Range<usize>) -> Self {
        let lines = (*arrangement == Arrangement::Lines).then(|| source.lines_within(part.clone()));
        let (rest, expected) = match arrangement {
            Arrangement::Array(range) => (range.clone(), Expected::Bracket),
            Arrangement::Lines | Arrangement::Sequence => (part, Expected::Object),
        };
        Self { source, lines, rest, counter: LineCounter::new(0), expected }
    }

    /// Returns the next object, or `None` after the last.
    pub(crate) fn next(&mut self) -> Result<Option<SourceLine<'a>>, FormatError> {
        let Some(lines) = &mut self.lines else { return self.next_element() };
        while let Some(line) = lines.next()? {
            let text = line.text.trim_start();
            if text.starts_with('[') {
                return Err(self
                    .source
                    .error(line.offset, "the line has an array; expected one JSON object per line"));
            }
            if !(text.is_empty() || (line.offset == 0 && text.starts_with(INITIAL_OBJECT))) {
                return Ok(Some(line));
            }
        }
        Ok(None)
    }

    fn next_element(&mut self) -> Result<Option<SourceLine<'a>>, FormatError> {
        loop {
            let rest = self.source.text[self.rest.clone()].trim_start();
            let offset = self.rest.end - rest.len();
            self.expected = match (rest.chars().next(), self.expected) {
                (None, Expected::Nothing | Expected::Bracket | Expected::Object) => return Ok(None),
                (Some('['), Expected::Bracket) => Expected::First,
                (Some(','), Expected::Comma) => Expected::Element,
                (Some(']'), Expected::First | Expected::Comma) => Expected::Nothing,
                (Some('{'), Expected::First | Expected::Element | Expected::Object) => {
                    let end = collection_end(rest, self.source.limits.line_bytes_max)
                        .map_err(|(at, message)| self.source.error(offset + at, message))?;
                    self.rest.start = offset + end;
                    if self.expected != Expected::Object {
                        self.expected = Expected::Comma;
                    }
                    let number = self.counter.line(self.source.text, offset);
                    return Ok(Some(SourceLine { number, offset, text: &rest[..end] }));
                }
                (found, expected) => {
                    let expected = match expected {
                        Expected::Bracket => "the `[` of an array of events",
                        Expected::First => "an event or `]`",
                        Expected::Comma => "`,` or `]`",
                        Expected::Element => "an event after the comma",
                        Expected::Nothing => "the end of the file after the array",
                        Expected::Object => "the `{` of an event",
                    };
                    let found = found.map_or("the end".to_owned(), |found| quote(&found.to_string()));
                    return Err(self.source.error(offset, format!("expected {expected}, not {found}")));
                }
            };
            self.rest.start = offset + 1;
        }
    }
}
