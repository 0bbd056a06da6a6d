//! Detects a history's format and dispatches to the matching reader.
//!
//! To add a format, declare it in `catalog.rs`, write a reader here, and register it in [`detect`] and [`read`]. If its
//! records have named fields, the reader only needs to pass them to `fields`.

pub(crate) mod cobra;
mod dbcop;
mod edn;
mod enum_layout;
mod jepsen_log;
mod json;
mod json_enums;
mod json_flat;
mod json_objects;
mod json_records;
mod porcupine_events;
mod session_text;
mod spreadsheet;
mod tsv;

use super::ambiguity::Rejection;
use super::catalog::Format;
use super::error::FormatError;
use super::fields::columns::Columns;
use super::fields::read_values;
use super::fields::records::{Opener, RecordFile};
use super::recording::Recording;
use super::source::{Source, beginning};
use super::surroundings::Surroundings;
use edn::EdnRecords;

/// File extensions used as a fallback when the format cannot be detected from the content.
const EXTENSIONS: [(Format, &[&str]); 5] = [
    (Format::JSON_LINES, &["jsonl", "json", "ndjson"]),
    (Format::JEPSEN_EDN, &["edn"]),
    (Format::JEPSEN_LOG, &["log", "txt"]),
    (Format::COMPACT_TSV, &["tsv"]),
    (Format::CSV, &["csv"]),
];
/// The number of leading bytes examined for format detection.
const EXAMINED_BYTES: usize = 2_000;

/// Reads a source in the given format, or auto-detects the format if none is given.
pub(crate) fn read<'a>(
    source: Source<'a>,
    format: Option<Format>,
    given: &Columns,
) -> Result<Recording<'a>, Rejection> {
    let mut recording = match format.map_or_else(|| detect(source, given), Ok)? {
        format if format == Format::JEPSEN_EDN => {
            let is_whole = edn::collection(source).is_some();
            let open: Opener<'_, 'a> = &|part| Box::new(EdnRecords::new(source, part));
            RecordFile { source, format, is_whole, has_cells: false, open }.read(given)?
        }
        it if it == Format::JEPSEN_LOG => jepsen_log::read(source, given)?,
        it if it == Format::COMPACT_TSV => tsv::read(source)?,
        it if it == Format::CSV => spreadsheet::read(source, given)?,
        it if it == Format::DBCOP => dbcop::read(source)?,
        it if it == Format::SESSION_TEXT => session_text::read(source)?,
        _ => json::read(source, format, given)?,
    };
    for name in given.skipped() {
        if recording.table().is_none() {
            let message = format!(
                "the format {} cannot leave out operations; remove skip={name} from --map",
                recording.format()
            );
            return Err(source.error(0, message).into());
        }
        recording.notes.assumptions.push(format!("the operation `{name}` has no effect, so it is left out"));
    }
    if !given.is_empty() && !source.keeps_fields {
        read_values::interpret(&mut recording, given);
    }
    recording.notes.given = given.pairs();
    Ok(recording)
}

/// Detects the format from the content, falling back to the file name. All JSON except dbcop's is reported as JSON
/// Lines.
fn detect(source: Source<'_>, given: &Columns) -> Result<Format, FormatError> {
    let is_content = |line: &&str| !line.trim().is_empty() && (!line.starts_with('#') || edn::is_tag(line));
    let first = source.text.lines().find(is_content);
    let recognized = first.and_then(|line| {
        // The first event may be on a later line than its bracket.
        let text = source.text[line.as_ptr() as usize - source.text.as_ptr() as usize..].trim_start();
        Some(match () {
            () if dbcop::recognizes(beginning(text, EXAMINED_BYTES)) => Format::DBCOP,
            () if json::recognizes(text) => Format::JSON_LINES,
            () if edn::recognizes(text)
                && !(text.starts_with(';') && spreadsheet::recognizes(text, given)) =>
            {
                Format::JEPSEN_EDN
            }
            () if jepsen_log::recognizes(line) => Format::JEPSEN_LOG,
            () if tsv::recognizes(line) => Format::COMPACT_TSV,
            () if session_text::recognizes(line) => Format::SESSION_TEXT,
            () if !given.is_empty() || spreadsheet::recognizes(text, given) => Format::CSV,
            () => return None,
        })
    });
    let extension =
        source.name.rsplit_once('.').map(|(_, extension)| extension.to_ascii_lowercase()).unwrap_or_default();
    let named = EXTENSIONS.iter().find(|(_, extensions)| extensions.contains(&extension.as_str()));
    let begins_with = |marks: &[char]| source.text.trim_start().starts_with(marks);
    recognized
        .or((first.is_none() && begins_with(&['#'])).then_some(Format::COMPACT_TSV))
        .or(named.map(|(format, _)| *format))
        // An empty collection could be JSON or EDN.
        .or(begins_with(&['[', '(', ';']).then_some(Format::JEPSEN_EDN))
        .ok_or_else(|| undetected(source, first))
}

/// Builds the error for an unrecognized format, with an example of the format that best matches the first line.
fn undetected(source: Source<'_>, line: Option<&str>) -> FormatError {
    let names = Format::ALL.map(Format::name).join(", ");
    let nearest = match line {
        None => {
            return source.error(
                0,
                format!("cannot detect the format of an empty file; choose one with --format: {names}"),
            );
        }
        Some(line) if line.trim_start().starts_with(['{', '[']) => Format::JSON_LINES,
        Some(line) if line.contains('\t') && !line.contains(':') => Format::COMPACT_TSV,
        Some(line) if line.contains([',', ';']) => Format::CSV,
        Some(_) => Format::JEPSEN_LOG,
    };
    let message = format!(
        "cannot detect the format of this file; the nearest is {nearest}, for example `{}`; --format chooses one of {names}",
        nearest.example()
    );
    source.error(0, message)
}

impl Recording<'_> {
    /// Reads the history's faults and the node of each operation. Supported for JSON Lines, EDN and Jepsen logs.
    pub fn surroundings(&self) -> Surroundings {
        match self.format() {
            it if it == Format::JSON_LINES => json::read_surroundings(self.source),
            it if it == Format::JEPSEN_EDN => edn::read_surroundings(self.source),
            it if it == Format::JEPSEN_LOG => jepsen_log::read_surroundings(self.source),
            _ => Surroundings::default(),
        }
    }
}
