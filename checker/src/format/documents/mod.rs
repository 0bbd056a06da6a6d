//! Reads Porcupine operations with their inputs and outputs as raw JSON documents, for models that interpret the JSON
//! themselves.
//!
//! This is used for model programs, the etcd model and the versioned register. No fields are dropped or renamed here.

mod entries;
mod meaning;
mod versions;

use std::sync::Arc;

use crate::format::catalog::Format;
use crate::format::error::FormatError;
use crate::format::raw::{Ending, EventPlace, RawOperation};
use crate::format::recording::{RecordedValues, Recording};
use crate::format::source::Source;
use crate::hash::HashMap;
use crate::history::{OpId, ProcessId};
use crate::json_text::fields;
use entries::{Document, documents};
use meaning::Meaning;

/// The function name for operations that only a model program can interpret.
const DOCUMENT: &str = "document";
/// The only function of the `etcd` model. It also appears in converted reports.
pub(crate) const ETCD_REQUEST: &str = "etcd-request";

/// The number of leading bytes examined for format detection.
const SAMPLE_BYTES: usize = 1 << 14;

/// Returns a lowercased prefix of the source if it looks like Porcupine JSON.
fn sample(source: Source<'_>, format: Option<Format>) -> Option<String> {
    let text = source.text.trim_start();
    let sample =
        String::from_utf8_lossy(&text.as_bytes()[..text.len().min(SAMPLE_BYTES)]).to_ascii_lowercase();
    let has = |name: &str| sample.contains(name);
    let has_calls = has("\"kind\":false") || has("\"kind\": false");
    // Values in Jepsen events may contain fields with the same names.
    let has_entries = (has_calls || (has("\"input\"") && has("\"call\""))) && !has("\"invoke\"");
    let is_possible = format.is_none_or(|format| format == Format::PORCUPINE) && text.starts_with(['{', '[']);
    (is_possible && has_entries).then_some(sample)
}

/// Reads an etcd robustness test report or a versioned-register history. Returns `None` if the source is neither.
pub(super) fn read_known(
    source: Source<'_>,
    format: Option<Format>,
) -> Result<Option<Recording<'_>>, FormatError> {
    let Some(sample) = sample(source, format) else { return Ok(None) };
    if sample.contains("\"leasegrant\"") && sample.contains("\"txn\"") {
        let documents = documents(source)?;
        let meanings = documents.iter().map(|document| {
            let mut output = document.output.and_then(fields).into_iter().flatten();
            let has_failed = output.any(|(name, text)| name == "Error" && !["\"\"", "null"].contains(&text));
            let ending = if has_failed { Ending::Info } else { Ending::Ok };
            Meaning { ending, ..Meaning::untouched(ETCD_REQUEST, document) }
        });
        return Ok(Some(recording(source, &documents, meanings.collect(), RecordedValues::Documents)));
    }
    let Some(Ok(documents)) = sample.contains("\"version\"").then(|| documents(source)) else {
        return Ok(None);
    };
    Ok(versions::meanings(&documents)
        .map(|meanings| recording(source, &documents, meanings, RecordedValues::Parsed)))
}

/// Reads Porcupine operations or events with arbitrary inputs and outputs. Returns `None` for any other format.
pub(super) fn read_documents(
    source: Source<'_>,
    format: Option<Format>,
) -> Result<Option<Recording<'_>>, FormatError> {
    if sample(source, format).is_none() {
        return Ok(None);
    }
    let documents = documents(source)?;
    let meanings = documents.iter().map(|document| Meaning::untouched(DOCUMENT, document)).collect();
    let mut recording = recording(source, &documents, meanings, RecordedValues::Documents);
    recording.notes.kept_records = documents.iter().map(|it| (it.offset, it.kept_record(source))).collect();
    Ok(Some(recording))
}

/// Builds a recording from documents sorted by call time. Timestamps take precedence over client ids, so an operation
/// that overlaps another from the same client is moved to a new client.
fn recording<'a>(
    source: Source<'a>,
    documents: &[Document<'a>],
    meanings: Vec<Meaning>,
    values: RecordedValues,
) -> Recording<'a> {
    let mut unused = documents.iter().map(|document| u64::from(document.client)).max().unwrap_or(0);
    let (mut busy_until, mut names) = (HashMap::default(), HashMap::default());
    let operation = |(document, meaning): (&Document<'_>, Meaning)| {
        let Document { invoked, returned, .. } = *document;
        let mut client = u64::from(document.client);
        if busy_until.get(&client).is_some_and(|busy| *busy > invoked) {
            unused += 1;
            client = unused;
        }
        busy_until.insert(client, returned.unwrap_or(invoked));
        let place = EventPlace::new(document.line, document.offset, None);
        RawOperation {
            process: ProcessId(client),
            function: Arc::clone(names.entry(meaning.function).or_insert_with(|| meaning.function.into())),
            key: meaning.key,
            input: Some(meaning.input),
            ending: if returned.is_some() { meaning.ending } else { Ending::Info },
            output: Some(meaning.output),
            failure: None,
            invoked,
            completed: returned,
            invocation: place,
            completion: returned.map(|_| place),
        }
    };
    let operations = documents.iter().zip(meanings).map(operation).collect();
    let mut recording = Recording::from_operations(source, Format::PORCUPINE, operations, 0);
    recording.values = values;
    recording
}

impl Recording<'_> {
    /// Returns true if the operation's invocation sets the flag `name`, as in `:final? true` or `"final?": true`.
    pub(crate) fn has_flag(&self, id: OpId, name: &str) -> bool {
        let text = self.source.text.get(self.operation(id).invocation.offset..).unwrap_or_default();
        let mut depth = 0;
        let end = text.bytes().position(|byte| {
            depth += i32::from(byte == b'{') - i32::from(byte == b'}');
            depth <= 0 && matches!(byte, b'}' | b'\n')
        });
        let event = &text[..end.unwrap_or(text.len())];
        event
            .split_once(name)
            .is_some_and(|(_, rest)| rest.trim_start_matches(['"', ':', ' ']).starts_with("true"))
    }
}
