//! Reads operations sent by the Python and Go bindings: one JSON object per line, with a fixed schema.
//!
//! ```text
//! {"process":0,"start":3,"end":9,"outcome":"ok","f":"cas","key":"x","value":[1,2],"result":false}
//! ```
//!
//! No heuristics apply: synonyms, outcome keywords and `[key value]` pairs are not recognized.

use std::borrow::Cow;
use std::sync::Arc;

use serde::de::DeserializeSeed;
use serde::{Deserialize, Deserializer};

use super::assembly::events::Process;
use super::assembly::intervals::{IntervalOperation, Intervals};
use super::catalog::Format;
use super::error::FormatError;
use super::functions::Signature;
use super::limits::Limits;
use super::raw::{Ending, FailureDetails, RawOperation, TRANSACTION, Time};
use super::recording::Recording;
use super::source::{Source, SourceLine};
use super::syntax::json::{self, DatumSeed};
use super::syntax::times::Timestamp;
use super::syntax::values::ValueBuilder;
use crate::value::Value;

/// A JSON value, or `None` if it cannot be represented as a [`Value`].
#[derive(Clone, Debug)]
pub(crate) struct ExactValue(pub(crate) Option<Value>);

impl Default for ExactValue {
    fn default() -> Self {
        Self(Some(Value::Nil))
    }
}

impl<'de> Deserialize<'de> for ExactValue {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Ok(Self(DatumSeed(&mut ValueBuilder::default()).deserialize(deserializer)?.to_value()))
    }
}

/// Deserializes an operation's result, distinguishing an explicit `null` from a missing field.
fn present<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<ExactValue>, D::Error> {
    ExactValue::deserialize(deserializer).map(Some)
}

#[derive(Clone, Copy, Deserialize)]
#[serde(rename_all = "lowercase")]
enum ExactOutcome {
    Ok,
    Fail,
    Info,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct ExactLine<'a> {
    process: u64,
    start: u64,
    end: Option<u64>,
    outcome: ExactOutcome,
    #[serde(borrow)]
    f: Cow<'a, str>,
    key: Option<String>,
    #[serde(default)]
    value: ExactValue,
    #[serde(default, deserialize_with = "present")]
    result: Option<ExactValue>,
    error: Option<Arc<str>>,
    call: Option<CallHandle>,
    description: Option<Box<str>>,
    details: Option<Box<str>>,
}

/// The numeric handle that identifies an operation to a model in the caller's process.
#[derive(Clone, Copy, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct CallHandle {
    /// The call id, shared by operations that the model cannot distinguish.
    pub(crate) number: u32,
    pub(crate) partition: u32,
    #[serde(default)]
    pub(crate) read_only: bool,
}

/// The fields of an operation line that are not stored in the recording.
#[derive(Clone, Debug)]
pub(crate) struct CallerFields {
    pub(crate) call: Option<CallHandle>,
    /// The caller's description of the operation, shown in reports.
    pub(crate) description: Option<Box<str>>,
    /// Additional detail shown in reports.
    pub(crate) details: Option<Box<str>>,
}

/// Parses operations, and also returns the caller-specific fields of each line. `convert` may rewrite the values.
pub(crate) fn read_exact<'a>(
    bytes: &'a [u8],
    convert: &mut dyn FnMut(&mut [RawOperation]),
) -> Result<(Recording<'a>, Vec<CallerFields>), FormatError> {
    let source = Source::new("history", bytes, Limits::default())?;
    let (mut operations, mut others) = (Intervals::default(), Vec::new());
    let mut lines = source.lines_within(0..source.text.len());
    while let Some(line) = lines.next()? {
        let mut exact: ExactLine<'_> = serde_json::from_str(line.text)
            .map_err(|error| source.error(line.offset, json::cause(line.text, &error).1))?;
        others.push(CallerFields {
            call: exact.call,
            description: exact.description.take(),
            details: exact.details.take(),
        });
        operations.push(operation(exact, line).map_err(|message| source.error(line.offset, message))?);
    }
    let mut operations: Vec<RawOperation> = operations.finish(source)?.iter().collect();
    for raw in &mut operations {
        raw.invocation.time = Some(Time::from_ns(raw.invoked));
        if let Some(completion) = &mut raw.completion {
            completion.time = raw.completed.map(Time::from_ns);
        }
    }
    convert(&mut operations);
    Ok((Recording::from_operations(source, Format::JSON_TABLE, operations, 0), others))
}

fn operation<'a>(exact: ExactLine<'a>, line: SourceLine<'_>) -> Result<IntervalOperation<'a>, String> {
    let ExactLine { f: function, start, end, result, error, .. } = exact;
    // The search uses `u64::MAX` to mean "never returned".
    if end.is_some_and(|end| end < start || end == u64::MAX) {
        return Err("the operation ends before it starts; take both times from one clock".to_owned());
    }
    let (mut ending, mut mismatch) = (Ending::Ok, false);
    let mut output = Some(Value::Nil);
    let signature = Signature::from_name(&function);
    match (exact.outcome, result) {
        (ExactOutcome::Fail, _) => ending = Ending::Fail,
        (ExactOutcome::Info, _) => ending = Ending::Info,
        _ if exact.call.is_some() => {}
        (_, result) if signature == Signature::Cas => match result.and_then(|result| result.0) {
            Some(flag) if flag == Value::boolean(true) => {}
            Some(flag) if flag == Value::boolean(false) => (ending, mismatch) = (Ending::Fail, true),
            _ => {
                return Err("the result of a cas must be true if it has swapped, and false if not".to_owned());
            }
        },
        (_, Some(result)) => output = result.0,
        (_, None) if signature == Signature::Query || function == TRANSACTION => {
            return Err(format!("the {function} has completed without a result; record what it returned"));
        }
        (_, None) => {}
    }
    Ok(IntervalOperation {
        process: Process::Number(exact.process),
        function: function.as_ref().into(),
        key: exact.key.map(Cow::Owned),
        input: exact.value.0,
        output,
        ending,
        failure: (mismatch || error.is_some())
            .then(|| Box::new(FailureDetails { mismatch, actual: None, error })),
        invoked: Timestamp::new(start, 0),
        returned: end.map(|end| Timestamp::new(end, 0)),
        line: line.number,
        offset: line.offset,
    })
}
