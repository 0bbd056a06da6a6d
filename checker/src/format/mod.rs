//! Reads and writes recorded histories in the formats of several tools.
//!
//! Nothing is skipped silently: anything that is neither an operation nor clearly a fault or a log message is a
//! [`FormatError`], and every field is used, harmless, named as unused, or a doubt that the judge resolves. This module does not
//! open files. Its modules stand in the layers that `tests/format_layers.rs` lists.

mod assembly;
mod catalog;
mod compact;
mod documents;
mod doubt;
mod encoding;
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

pub use catalog::Format;
pub(crate) use compact::rows::{Rows, RowsByKey};
pub(crate) use documents::ETCD_REQUEST;
pub(crate) use doubt::{Doubt, MapPairs, Refusal, Strictness};
pub use encoding::to_utf8;
pub(crate) use error::shortened;
pub use error::{FormatError, UnknownName};
pub(crate) use exact::{CallerFields, ExactValue, read_exact};
pub use fields::columns::{Column, Columns};
pub(crate) use functions::{Signature, known_name};
pub(crate) use kept_record::{FieldSide, KeptRecord, UNNAMED_FUNCTION};
pub(crate) use key_value::only_function;
pub(crate) use keys::{key_of, pair, step_parts};
pub use limits::Limits;
pub(crate) use operation_table::OperationTable;
pub(crate) use outcomes::WriteResult;
pub use outcomes::{OutcomeCount, OutcomeReading};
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
pub use writers::convert::Inexpressible;
pub use writers::tsv::{Unwritable, write_tsv};

#[doc(hidden)]
pub use crate::released::in_format::*;

/// Reads a recorded history. `name` appears in errors, and decides the format if the content does not.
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
/// Returns an error for the first line that does not belong to a history in that format.
pub fn read<'a>(
    name: &'a str,
    bytes: &'a [u8],
    format: Option<Format>,
    limits: Limits,
) -> Result<Recording<'a>, FormatError> {
    read_with_columns(name, bytes, format, limits, &Columns::default())
}

/// Reads a recorded history like [`read`]. `columns` names the fields whose names are unusual.
///
/// # Errors
/// Returns an error for the first line that does not belong to a history in that format, and for an unknown field that may change
/// the verdict. [`judge`](crate::judge::judge) accepts such a field if it does not.
pub fn read_with_columns<'a>(
    name: &'a str,
    bytes: &'a [u8],
    format: Option<Format>,
    limits: Limits,
    columns: &Columns,
) -> Result<Recording<'a>, FormatError> {
    let read = |columns: &Columns| {
        let recording = read_with_doubts(name, bytes, format, limits, columns)?;
        recording.refusal_of_fields().map_or(Ok(recording), Err)
    };
    read(columns)
        .map_err(|refusal| with_tried_remedies(refusal, columns, bytes.len(), &|map| read(map).map(|_| None)))
}

/// Reads a recorded history with the usual answer to each of its doubts.
pub(crate) fn read_with_doubts<'a>(
    name: &'a str,
    bytes: &'a [u8],
    format: Option<Format>,
    limits: Limits,
    columns: &Columns,
) -> Result<Recording<'a>, Refusal> {
    let source = Source::new(name, bytes, limits)?;
    if columns.is_empty()
        && let Some(recording) = documents::read_known(source, format)?
    {
        return Ok(recording);
    }
    readers::read(source, format, columns)
}

/// Reads a recorded history for a model program. No field is refused or dropped, and no result is interpreted.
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
    let trial = |columns: &Columns| read(columns).map(|_| None);
    let mut recording =
        read(columns).map_err(|refusal| with_tried_remedies(refusal, columns, bytes.len(), &trial))?;
    // A program is started once, so only the usual reading is judged. It can ask for the errors themselves.
    recording.remarks.doubts.clear();
    Ok(recording)
}

impl<'a> Recording<'a> {
    /// Returns the map with which the text was read.
    pub(crate) fn columns(&self) -> Columns {
        Columns::default().with(&self.remarks.given).unwrap_or_default()
    }

    /// Returns a map with which [`read_with_columns`] gives this recording: it ignores the fields that are left out.
    pub(crate) fn columns_without_fields_in_doubt(&self) -> Columns {
        let doubts = self.remarks.doubts.iter().filter(|doubt| doubt.drops_field);
        let ignored: MapPairs = doubts.flat_map(|doubt| doubt.choices[0].pairs.clone()).collect();
        self.columns().with(&ignored).unwrap_or_else(|| self.columns())
    }

    /// Reads the same text with another map.
    pub(crate) fn read_again(&self, columns: &Columns) -> Result<Recording<'a>, Refusal> {
        readers::read(self.source, Some(self.format()), columns)
    }

    /// Returns the refusal for an unknown field that was left out although it may change the verdict.
    pub(crate) fn refusal_of_fields(&self) -> Option<Refusal> {
        self.remarks.doubts.iter().find(|doubt| doubt.drops_field).map(|doubt| doubt.refusal(self.source))
    }
}
