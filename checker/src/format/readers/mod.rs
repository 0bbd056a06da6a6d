//! Recognizes the format of a text, and reads it with the reader of that format.
//!
//! To add a format, give it a name in `catalog.rs`, a reader here, and its lines in [`detect`] and [`read`]. A reader whose
//! records have named fields only delivers them to `fields`.

pub(crate) mod cobra;
mod dbcop;
mod edn;
mod jepsen_log;
mod json;
mod json_flat;
mod json_objects;
mod json_records;
mod porcupine_events;
mod session_text;
mod spreadsheet;
mod tsv;

use super::catalog::Format;
use super::doubt::Refusal;
use super::error::FormatError;
use super::fields::columns::Columns;
use super::fields::records::{Opener, RecordFile};
use super::recording::Recording;
use super::source::{Source, beginning};
use super::surroundings::Surroundings;
use edn::EdnRecords;

/// The endings of file names that mean a format if the content does not decide.
const EXTENSIONS: [(Format, &[&str]); 5] = [
    (Format::JSON_LINES, &["jsonl", "json", "ndjson"]),
    (Format::JEPSEN_EDN, &["edn"]),
    (Format::JEPSEN_LOG, &["log", "txt"]),
    (Format::COMPACT_TSV, &["tsv"]),
    (Format::CSV, &["csv"]),
];
/// The number of bytes by which a format is recognized.
const EXAMINED_BYTES: usize = 2_000;

/// Reads a text in a format, or else in the one that it is recognized as.
pub(crate) fn read<'a>(
    source: Source<'a>,
    format: Option<Format>,
    given: &Columns,
) -> Result<Recording<'a>, Refusal> {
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
    recording.remarks.given = given.pairs();
    Ok(recording)
}

/// Detects the format of a text by its content, or else by its name. All kinds of JSON but dbcop's count as JSON Lines.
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

/// Returns the error for a text that no format recognizes, with an example of the one that is nearest to its first line.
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
    /// Reads the faults of the history and the nodes of its operations. JSON Lines, EDN and Jepsen's logs have them.
    pub fn surroundings(&self) -> Surroundings {
        match self.format() {
            it if it == Format::JSON_LINES => json::read_surroundings(self.source),
            it if it == Format::JEPSEN_EDN => edn::read_surroundings(self.source),
            it if it == Format::JEPSEN_LOG => jepsen_log::read_surroundings(self.source),
            _ => Surroundings::default(),
        }
    }
}
