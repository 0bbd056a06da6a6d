//! The source text of a history, with line iteration and error locations.

use std::ops::Range;

use memchr::{memchr, memchr_iter};

use super::error::{FormatError, shortened};
use super::limits::Limits;
use crate::history::Malformed;

/// The maximum length of a line excerpt, in characters.
const EXCERPT_CHARS: usize = 96;
/// The maximum length of an error message, in characters. Messages may quote arbitrarily long names.
const MESSAGE_CHARS: usize = 500;

/// The number of bytes sampled to estimate the line count.
const SAMPLE_BYTES: usize = 1 << 14;

/// The text of a recorded history.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Source<'a> {
    /// The input's name, used in error messages.
    pub(crate) name: &'a str,
    /// The whole text without a byte order mark.
    pub(crate) text: &'a str,
    pub(crate) limits: Limits,
    /// True if the history is read for a model program, which receives every field.
    pub(crate) keeps_fields: bool,
}

impl<'a> Source<'a> {
    pub(crate) fn new(name: &'a str, bytes: &'a [u8], limits: Limits) -> Result<Self, FormatError> {
        let bytes = bytes.strip_prefix("\u{feff}".as_bytes()).unwrap_or(bytes);
        let source = |text| Self { name, text, limits, keeps_fields: false };
        let unreadable = |message: &str| Err(source("").error(0, message));
        if bytes.starts_with(b"JEPSEN\0") {
            return unreadable(
                "this is the binary store of a Jepsen test; check history.edn in the same directory",
            );
        }
        match std::str::from_utf8(bytes) {
            Ok(text) => Ok(source(text)),
            Err(error) => {
                let valid = &bytes[..error.valid_up_to()];
                let text = std::str::from_utf8(valid).expect("valid up to there");
                let byte = bytes[error.valid_up_to()];
                let message = format!("the byte 0x{byte:02x} is not UTF-8; save the history as UTF-8 text");
                Err(source(text).error(text.len(), message))
            }
        }
    }

    /// Creates an error located at a byte offset.
    pub(crate) fn error(&self, offset: usize, message: impl Into<String>) -> FormatError {
        let offset = self.text.floor_char_boundary(offset);
        let before = &self.text[..offset];
        let line_start = before.rfind('\n').map_or(0, |newline| newline + 1);
        let line_end = self.text[offset..].find('\n').map_or(self.text.len(), |newline| offset + newline);
        let column = self.text[line_start..offset].chars().count();
        // Start the excerpt at the beginning of the line if the offset would still be visible.
        let skipped = if column < EXCERPT_CHARS * 3 / 4 { 0 } else { column - EXCERPT_CHARS / 2 };
        let line = self.text[line_start..line_end].trim_end_matches('\r');
        let from = line.char_indices().nth(skipped).map_or(line.len(), |(index, _)| index);
        let mark = if skipped > 0 { "…" } else { "" };
        let mut excerpt = format!("{mark}{}", shortened(&line[from..], EXCERPT_CHARS));
        // In pretty-printed JSON, an object's first line holds only the brace.
        if line.trim() == "{" {
            let lines: Vec<&str> =
                self.text[line_start..].lines().take(EXCERPT_CHARS).map(str::trim).collect();
            excerpt = shortened(&lines.join(" "), EXCERPT_CHARS);
        }
        FormatError {
            file: self.name.to_owned(),
            line: before.bytes().filter(|byte| *byte == b'\n').count() as u64 + 1,
            column: column as u64 + 1,
            message: shortened(&message.into(), MESSAGE_CHARS),
            excerpt,
        }
    }

    /// Returns the error for a history that is not well-formed.
    pub(crate) fn malformed(&self, malformed: &Malformed) -> FormatError {
        let line = match malformed {
            Malformed::CompletionWithoutInvocation { place, .. }
            | Malformed::TwoInvocations { place, .. }
            | Malformed::Backwards { place, .. }
            | Malformed::Overlap { place, .. }
            | Malformed::NoReturn { place } => *place,
            Malformed::TooLarge { .. } => 1,
        };
        let message = malformed.to_string();
        // `FormatError` already includes the location.
        let cause = message.split_once(": ").map_or(&*message, |(_, cause)| cause);
        self.error(self.line_offset(line), cause)
    }

    /// Builds the error for the first operation that exceeds the limit.
    pub(crate) fn too_many_operations(&self, offset: usize) -> FormatError {
        let bound = self.limits.operations_max;
        self.error(
            offset,
            format!("the history has more than {bound} operations (operations_max); split it by key"),
        )
    }

    /// Returns the byte offset of a 1-based line number.
    pub(crate) fn line_offset(&self, line: u64) -> usize {
        let skipped = usize::try_from(line.saturating_sub(1)).unwrap_or(usize::MAX);
        self.text.split_inclusive('\n').take(skipped).map(str::len).sum()
    }

    /// Estimates the number of lines in a byte range by sampling.
    pub(crate) fn estimated_lines(self, part: Range<usize>) -> usize {
        // Lines get longer as timestamps grow, so sampling the first lines would overestimate the count.
        let sample = &self.text.as_bytes()[part.start + part.len() / 4..part.end];
        let sample = &sample[..sample.len().min(SAMPLE_BYTES)];
        memchr_iter(b'\n', sample).count() * (part.len() / sample.len().max(1))
    }

    /// Returns the lines in a byte range, numbered from the start of the range.
    pub(crate) fn lines_within(self, part: Range<usize>) -> SourceLines<'a> {
        SourceLines { source: self, offset: part.start, end: part.end, number: 0 }
    }
}

/// Returns the longest prefix of at most `bytes_max` bytes that ends on a character boundary.
pub(crate) fn beginning(text: &str, bytes_max: usize) -> &str {
    (0..=bytes_max.min(text.len())).rev().find_map(|end| text.get(..end)).unwrap_or_default()
}

/// Converts ascending byte offsets to line numbers, in linear total time.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LineCounter {
    offset: usize,
    line: u64,
}

impl LineCounter {
    /// Creates a counter whose line 1 starts at `offset`.
    pub(crate) fn new(offset: usize) -> Self {
        Self { offset, line: 1 }
    }

    /// Returns the line number at `offset`, which must not precede the previous call's offset.
    #[inline]
    pub(crate) fn line(&mut self, text: &str, offset: usize) -> u64 {
        self.line += match &text.as_bytes()[self.offset..offset] {
            b"\n" => 1,
            between => memchr_iter(b'\n', between).count() as u64,
        };
        self.offset = offset;
        self.line
    }

    /// Moves past `bytes` bytes that have no line break.
    pub(crate) fn skip_within_line(&mut self, bytes: usize) {
        self.offset += bytes;
    }
}

/// A line of a recorded history.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SourceLine<'a> {
    /// The 1-based line number.
    pub(crate) number: u64,
    /// The byte offset of the line in the whole text.
    pub(crate) offset: usize,
    /// The line without its line break.
    pub(crate) text: &'a str,
}

impl SourceLine<'_> {
    pub(crate) fn is_blank(&self) -> bool {
        self.text.trim_start().is_empty()
    }

    /// Returns the source offset of `part`, which must be a substring of this line.
    pub(crate) fn offset_of(&self, part: &str) -> usize {
        self.offset + (part.as_ptr() as usize - self.text.as_ptr() as usize)
    }
}

/// An iterator over the lines in one chunk of a source. See [`Source::lines_within`].
#[derive(Clone, Debug)]
pub(crate) struct SourceLines<'a> {
    source: Source<'a>,
    offset: usize,
    end: usize,
    number: u64,
}

impl<'a> SourceLines<'a> {
    /// Returns the next line, or `None` after the last.
    #[inline]
    pub(crate) fn next(&mut self) -> Result<Option<SourceLine<'a>>, FormatError> {
        let rest = &self.source.text[self.offset..self.end];
        if rest.is_empty() {
            return Ok(None);
        }
        let newline = memchr(b'\n', rest.as_bytes());
        let (text, taken) = newline.map_or((rest, rest.len()), |end| (&rest[..end], end + 1));
        self.number += 1;
        let trimmed = if text.ends_with('\r') { text.trim_end_matches('\r') } else { text };
        let line = SourceLine { number: self.number, offset: self.offset, text: trimmed };
        self.offset += taken;
        let limit = self.source.limits.line_bytes_max;
        if text.len() > limit {
            let message = format!(
                "the line has {} bytes, but at most {limit} are allowed (line_bytes_max); write one event per line",
                text.len()
            );
            return Err(self.source.error(line.offset, message));
        }
        Ok(Some(line))
    }
}
