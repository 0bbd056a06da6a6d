//! Reads and writes recorded histories in the formats of several tools.
//!
//! Nothing is skipped silently: anything that is neither an operation nor clearly a fault or a log message is a
//! [`FormatError`], and every field is used, harmless, named as unused, or a reason to refuse the file. This module does not
//! open files. Its modules stand in the layers that `tests/format_layers.rs` lists.

mod assembly;
mod catalog;
mod compact;
mod documents;
mod encoding;
mod error;
mod exact;
mod fields;
mod functions;
mod kept_record;
mod key_value;
mod keys;
mod limits;
mod raw;
mod readers;
mod recording;
mod source;
mod surroundings;
mod syntax;
mod writers;

pub use catalog::Format;
pub(crate) use compact::rows::{Rows, RowsByKey};
pub(crate) use documents::ETCD_REQUEST;
pub use encoding::to_utf8;
pub(crate) use error::shortened;
pub use error::{FormatError, UnknownName};
pub(crate) use exact::{CallerFields, ExactValue, read_exact};
pub use fields::columns::{Column, Columns};
pub(crate) use functions::Signature;
pub(crate) use kept_record::{FieldSide, KeptRecord, UNNAMED_FUNCTION};
pub(crate) use key_value::only_function;
pub(crate) use keys::{key_of, pair, step_parts};
pub use limits::Limits;
pub use raw::{
    Ending, EventPlace, FailureDetails, InvalidOperation, RawOperation, RecordedSpec, TRANSACTION, Time,
};
pub use readers::cobra::{CobraError, cobra_to_text, is_cobra_log};
pub(crate) use recording::RecordedValues;
pub use recording::Recording;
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
/// Returns an error for the first line that does not belong to a history in that format.
pub fn read_with_columns<'a>(
    name: &'a str,
    bytes: &'a [u8],
    format: Option<Format>,
    limits: Limits,
    columns: &Columns,
) -> Result<Recording<'a>, FormatError> {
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
    documents::read_documents(source, format)?.map_or_else(|| readers::read(source, format, columns), Ok)
}
