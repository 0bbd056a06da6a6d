//! Reads and writes recorded histories in the formats of several tools.
//!
//! Nothing is skipped silently. Anything that is not an operation, and not clearly a fault or log message, is a
//! [`FormatError`]. Every field is either used, known to be harmless, reported as unused, or recorded as an ambiguity
//! for the checker to resolve. This module does not open files. `tests/format_layers.rs` defines the layering of its
//! submodules.

mod ambiguity;
mod assembly;
mod catalog;
mod clock;
mod compact;
mod documents;
mod error;
mod exact;
mod fields;
mod functions;
mod kept_record;
mod key_value;
mod keys;
mod limits;
mod operation_table;
mod outcomes;
mod raw;
mod readers;
mod recording;
mod remedies;
mod session_table;
mod source;
mod surroundings;
mod syntax;
mod writers;

pub(crate) use ambiguity::{Ambiguity, Choice, MapPairs, Rejection, Strictness};
pub use catalog::Format;
pub(crate) use compact::rows::{Rows, RowsByKey};
pub(crate) use documents::ETCD_REQUEST;
pub(crate) use error::shortened;
pub use error::{FormatError, UnknownName};
pub(crate) use exact::{CallerFields, ExactValue, read_exact};
pub use fields::columns::{Column, Columns};
pub(crate) use fields::read_values;
pub(crate) use fields::words::ErrorKind;
pub(crate) use functions::{Signature, known_name, may_return_data, returns_total};
pub(crate) use kept_record::{FieldSide, KeptRecord, UNNAMED_FUNCTION};
pub(crate) use key_value::only_function;
pub(crate) use keys::{key_of, pair, step_parts};
pub use limits::Limits;
pub(crate) use operation_table::OperationTable;
pub(crate) use outcomes::WriteResult;
pub use outcomes::{OutcomeCount, OutcomeInterpretation};
pub use raw::{
    Ending, EventPlace, FailureDetails, InvalidOperation, RawOperation, RecordedSpec, TRANSACTION, Time,
};
pub use readers::cobra::{CobraError, cobra_to_text, is_cobra_log};
pub(crate) use recording::RecordedValues;
pub use recording::Recording;
pub(crate) use remedies::with_tried_remedies;
pub(crate) use session_table::SessionTable;
use source::Source;
pub use surroundings::{FaultEvent, Surroundings};
pub(crate) use syntax::cell::number as plain_number;
pub use writers::convert::Inexpressible;
pub use writers::tsv::{Unwritable, write_tsv};

/// Reads a recorded history. `name` appears in errors, and determines the format if it cannot be detected from the
/// content.
///
/// ```
/// use squall_checker::format::{Limits, read};
/// let text = br#"{"process":1,"type":"invoke","f":"enqueue","value":17}
/// {"process":1,"type":"ok","f":"enqueue","value":17}"#;
/// let recorded = read("history.jsonl", text, None, Limits::default()).unwrap();
/// assert_eq!(recorded.operations().next().unwrap().to_string(), "enqueue 17");
/// ```
///
/// # Errors
/// Returns an error for the first line that is not valid in the format.
pub fn read<'a>(
    name: &'a str,
    bytes: &'a [u8],
    format: Option<Format>,
    limits: Limits,
) -> Result<Recording<'a>, FormatError> {
    read_with_columns(name, bytes, format, limits, &Columns::default())
}

/// Like [`read`], but `columns` maps fields that have non-standard names.
///
/// # Errors
/// Returns an error for the first line that is not valid in the format, or for an unknown field that could change the
/// verdict. [`judge`](crate::judge::judge) accepts such a field if the verdict turns out not to depend on it.
pub fn read_with_columns<'a>(
    name: &'a str,
    bytes: &'a [u8],
    format: Option<Format>,
    limits: Limits,
    columns: &Columns,
) -> Result<Recording<'a>, FormatError> {
    let read = |columns: &Columns| {
        let recording = read_with_ambiguities(name, bytes, format, limits, columns)?;
        recording.unknown_field_rejection().map_or(Ok(recording), Err)
    };
    read(columns)
        .map_err(|rejection| with_tried_remedies(rejection, columns, bytes.len(), &|map| read(map).map(drop)))
}

/// Reads a recorded history, using the default interpretation of each ambiguity.
pub(crate) fn read_with_ambiguities<'a>(
    name: &'a str,
    bytes: &'a [u8],
    format: Option<Format>,
    limits: Limits,
    columns: &Columns,
) -> Result<Recording<'a>, Rejection> {
    let source = Source::new(name, bytes, limits)?;
    if columns.is_empty()
        && let Some(recording) = documents::read_known(source, format)?
    {
        return Ok(recording);
    }
    readers::read(source, format, columns).or_else(|rejection| {
        without_cut_event(source, format, columns, rejection.error.line).ok_or(rejection)
    })
}

/// Returns true if a line begins an object and does not end it.
fn is_cut(line: &str) -> bool {
    let (mut depth, mut is_quoted, mut is_escaped) = (0, false, false);
    line.starts_with('{')
        && line.chars().all(|letter| {
            is_quoted ^= letter == '"' && !is_escaped;
            is_escaped = is_quoted && letter == '\\' && !is_escaped;
            depth += if is_quoted { 0 } else { i64::from(letter == '{') - i64::from(letter == '}') };
            depth > 0
        })
}

/// Reads a list of events without its last line, if that has the error and ends inside an event, as after a kill.
///
/// This cannot cause a violation: the lost event leaves its operation indeterminate, or began one that nothing has seen.
fn without_cut_event<'a>(
    source: Source<'a>,
    format: Option<Format>,
    columns: &Columns,
    line: u64,
) -> Option<Recording<'a>> {
    let (text, last) = source.text.rsplit_once('\n')?;
    if source.line_offset(line) <= text.len() || !is_cut(last) {
        return None;
    }
    let mut recording = readers::read(Source { text, ..source }, format, columns).ok()?;
    let has_two_events =
        |raw: &RawOperation| raw.completion.is_some_and(|end| end.line() != raw.invocation.line());
    if !recording.operations().any(|raw| has_two_events(&raw)) {
        return None;
    }
    recording
        .notes
        .assumptions
        .push(format!("the recorder was killed in line {line}, which is cut off and left out"));
    Some(recording)
}

/// Reads a recorded history for a model program, without rejecting or dropping fields or interpreting results.
pub(crate) fn read_for_program<'a>(
    name: &'a str,
    bytes: &'a [u8],
    format: Option<Format>,
    limits: Limits,
    columns: &Columns,
) -> Result<Recording<'a>, FormatError> {
    let source = Source { keeps_fields: true, ..Source::new(name, bytes, limits)? };
    let read = |columns: &Columns| {
        documents::read_documents(source, format)?.map_or_else(|| readers::read(source, format, columns), Ok)
    };
    let trial = |columns: &Columns| read(columns).map(drop);
    let mut recording =
        read(columns).map_err(|rejection| with_tried_remedies(rejection, columns, bytes.len(), &trial))?;
    // A model program is started only once, so only the default interpretation is checked. The program can request the
    // raw errors.
    recording.notes.ambiguities.clear();
    Ok(recording)
}

impl<'a> Recording<'a> {
    /// Returns the `--map` entries that the file was read with.
    pub(crate) fn columns(&self) -> Columns {
        Columns::default().with(&self.notes.given).unwrap_or_default()
    }

    /// Returns mappings with which [`read_with_columns`] reproduces this recording, by explicitly ignoring the
    /// ambiguous fields.
    pub(crate) fn columns_without_ambiguous_fields(&self) -> Columns {
        let ambiguities = self.notes.ambiguities.iter().filter(|ambiguity| ambiguity.drops_field);
        let ignored: MapPairs =
            ambiguities.flat_map(|ambiguity| ambiguity.choices[0].pairs.clone()).collect();
        self.columns().with(&ignored).unwrap_or_else(|| self.columns())
    }

    /// Rereads the same source with different mappings.
    pub(crate) fn read_again(&self, columns: &Columns) -> Result<Recording<'a>, Rejection> {
        readers::read(self.source, Some(self.format()), columns)
    }

    /// Returns an error if an unknown field was ignored even though it could change the verdict.
    pub(crate) fn unknown_field_rejection(&self) -> Option<Rejection> {
        self.notes
            .ambiguities
            .iter()
            .find(|ambiguity| ambiguity.drops_field)
            .map(|ambiguity| ambiguity.rejection(self.source))
    }
}
