//! Reads and writes recorded histories in the formats of several tools.
//!
//! Nothing is skipped silently: anything that is neither an operation nor clearly a fault or a log message is a
//! [`FormatError`]. In a list of events the order of the lines decides, and times are only for display. In the
//! compact TSV the stamps decide. This module does not open files.

mod brackets;
mod cell;
mod columns;
mod convert;
mod dbcop;
mod definition;
mod documents;
mod edn;
mod error;
mod events;
mod functions;
mod intervals;
mod jepsen_log;
mod json_lines;
mod json_table;
mod key_value;
mod keys;
mod named_rows;
mod pairing;
mod parts;
mod porcupine;
mod processes;
mod raw;
mod recording;
mod rows;
mod session_text;
mod sessions;
mod source;
mod spreadsheet;
mod surroundings;
mod table;
mod tsv;
mod write_edn;
mod write_json_lines;
mod write_tsv;

pub use columns::{Column, Columns};
pub use convert::Inexpressible;
pub use definition::{Format, UnknownName};
pub(crate) use documents::{DOCUMENT, ETCD_REQUEST, read_documents};
pub use error::FormatError;
pub(crate) use error::shortened;
pub(crate) use key_value::only_function;
pub(crate) use keys::{key_of, pair, step_parts};
pub use raw::{
    Ending, EventPlace, FailureDetails, InvalidOperation, RawOperation, RecordedSpec, TRANSACTION, Time,
};
pub use recording::Recording;
pub(crate) use rows::{Rows, RowsByKey};
use source::Source;
pub use surroundings::{FaultEvent, Surroundings};
pub use write_tsv::{Unwritable, write_tsv};

use crate::history::Malformed;

#[doc(hidden)]
pub use crate::released::in_format::*;

/// The bounds for reading a history. Exceeding one is an error.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    /// The largest size of a line, or of an event in EDN or in a JSON array, in bytes.
    pub line_bytes_max: usize,
    /// The largest number of operations.
    pub operations_max: usize,
    /// The number of threads that read a large input, at least 1. The result does not depend on it.
    pub threads: usize,
}

impl Default for Limits {
    fn default() -> Self {
        Self { line_bytes_max: 1 << 26, operations_max: 100_000_000, threads: 1 }
    }
}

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

/// Reads a recorded history like [`read`]. `columns` names the columns of a table with a header.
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
    let format = match format {
        Some(format) => format,
        None if !columns.is_empty() && source.text.trim_start().starts_with(['{', '[']) => Format::JSON_TABLE,
        None if !columns.is_empty() => Format::CSV,
        None => Format::detect(&source)?,
    };
    (format.definition().read)(source, columns)
}

/// Returns the error for a history that is not well-formed.
fn malformed_error(source: Source<'_>, malformed: &Malformed) -> FormatError {
    let line = match malformed {
        Malformed::CompletionWithoutInvocation { place, .. }
        | Malformed::TwoInvocations { place, .. }
        | Malformed::Backwards { place, .. }
        | Malformed::Overlap { place, .. }
        | Malformed::NoReturn { place } => *place,
        Malformed::TooLarge { .. } => 1,
    };
    let message = malformed.to_string();
    // The error has the place already.
    let cause = message.split_once(": ").map_or(&*message, |(_, cause)| cause);
    source.error(source.line_offset(line), cause)
}
