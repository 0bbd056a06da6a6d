//! Models implemented as external programs. Each query and each response is one line of JSON.
//!
//! ```text
//! > {"init":true}                                  < {"states":[0]}
//! > {"key":{"input":I,"output":O}}                 < {"key":"lamp","read_only":false}
//! > {"state":0,"input":I,"output":O}               < {"states":[1]}
//! ```
//!
//! `docs/models.md` describes the protocol. This module does not spawn processes or read the clock; the caller supplies
//! the transport.

mod call;
mod candidates;
mod dialog;
mod recorded;
mod spec;

use std::sync::Arc;

use serde_json::json;

use crate::format::{Ending, FormatError, InvalidOperation, Limits, Recording, read_for_program};
use crate::history::{History, OpId, Operation, op_id};
use crate::judge::RecordingVerdict;
use crate::judged_history::JudgedHistory;
use crate::kv::{KvOp, KvRet};
use crate::model::{JudgeOptions, Model, ModelDefinition};
use crate::verdict::{Bounds, CheckOutcome};
use call::RecordedCall;
pub(crate) use spec::{HandledCall, KnownStep, ProgramHistory};

/// The placeholder model reported in verdicts from model programs. It cannot read a recording itself.
const PROGRAM: ModelDefinition = ModelDefinition {
    name: "program",
    aliases: &[],
    description: "the model that a program implements",
    functions: &[],
    recognizes: |_| false,
    read: |recorded, _| {
        let message = "this model needs its program; specify it with --model-command";
        let (line, column, excerpt) = (1, 1, String::new());
        Err(FormatError {
            file: recorded.name().to_owned(),
            line,
            column,
            message: message.to_owned(),
            excerpt,
        })
    },
};

/// The transport to a model program. Sends a query and returns the response, or a failure description such as
/// `ended with exit status 1`. Queries and responses are single lines of JSON without the trailing newline.
pub type Ask = Box<dyn FnMut(&str) -> Result<String, String> + Send>;

/// The error returned when a check with a model program produces no verdict.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ModelProgramError {
    /// The recording could not be read.
    #[error(transparent)]
    Format(#[from] FormatError),
    /// The program did not respond, or its response violates the protocol.
    #[error("the model program {cause}\n    the query was {question}")]
    Answer {
        /// The query, truncated if it is long.
        question: String,
        /// What the program did wrong, and how to fix it.
        cause: String,
    },
}

/// Reads a recorded history and checks it for linearizability against a model program. Only the format, columns and
/// limits in `options` are used.
///
/// ```
/// use squall_checker::judge::JudgeOptions;
/// use squall_checker::{Bounds, Verdict, model_program};
/// // A model that allows no operation at all.
/// let ask = |question: &str| {
///     let answer = match &question[..6] {
///         r#"{"init"# => r#"{"states":[0]}"#,
///         r#"{"key""# => r#"{"key":null}"#,
///         _ => r#"{"states":[]}"#,
///     };
///     Ok(answer.to_owned())
/// };
/// let text = br#"[{"ClientId":0,"Input":"ping","Call":0,"Output":"pong","Return":5}]"#;
/// let judged = model_program::judge("ping.json", text, &JudgeOptions::default(), &Bounds::default(), Box::new(ask));
/// assert_eq!(judged.unwrap().1.outcome.verdict, Verdict::Invalid);
/// ```
///
/// # Errors
/// Returns an error if the history cannot be read, or if the program fails before [`Bounds::should_stop`] returns true.
pub fn judge<'a>(
    name: &'a str,
    bytes: &'a [u8],
    options: &JudgeOptions,
    bounds: &Bounds<'_>,
    ask: Ask,
) -> Result<(Recording<'a>, RecordingVerdict<'a>), ModelProgramError> {
    let limits = Limits { threads: bounds.threads, ..options.limits };
    let mut recording = read_for_program(name, bytes, options.format, limits, &options.columns)?;
    if recording.lacks_times() && !recording.is_empty() {
        let message = "a model program checks linearizability, which needs times, and this format has none";
        return Err(recording.invalid(OpId(0), &InvalidOperation::invocation(message)).into());
    }
    let mut calls = Vec::with_capacity(recording.len());
    for (index, raw) in recording.operations().enumerate() {
        calls.push(
            recorded::call(&recording, &raw).map_err(|invalid| recording.invalid(op_id(index), &invalid))?,
        );
    }
    let history = ProgramHistory::new(calls, ask);
    let withheld = if history.judges_failures() { None } else { recorded::withheld_outputs(&recording) };
    recording.notes.assumptions.extend(withheld);
    recording.notes.kept_records = Default::default();
    let mut outcome = history.try_check(bounds)?;
    let operations = history.count();
    operations.mark_vacuous(&mut outcome);
    let (model, history) = (Model::new(&PROGRAM), Arc::new(history));
    Ok((
        recording,
        RecordingVerdict { model, model_guessed: false, initial: None, operations, outcome, history },
    ))
}

/// Checks a key-value history for linearizability against a model program. The program receives the same inputs and
/// outputs as it would for an EDN file.
///
/// # Errors
/// Returns an error if the program fails before [`Bounds::should_stop`] returns true.
pub fn check_key_value(
    history: &History<KvOp, KvRet>,
    bounds: &Bounds<'_>,
    ask: Ask,
) -> Result<CheckOutcome, ModelProgramError> {
    check_calls(history, bounds, ask, |operation| {
        let (function, value) = match &operation.op {
            KvOp::Get { .. } => ("read", json!(null)),
            KvOp::Put { value, .. } => ("write", json!(value)),
            KvOp::Append { value, .. } => ("append", json!(value)),
            KvOp::Cas { expected, new, .. } => ("cas", json!([expected, new])),
            KvOp::Delete { .. } => ("delete", json!(null)),
        };
        let output = operation.ret().map(|ret| match ret {
            KvRet::Value(read) => json!({ "value": read }).to_string(),
            KvRet::Done => json!({ "value": value }).to_string(),
            KvRet::Mismatch(_) => json!({ "mismatch": true, "value": value }).to_string(),
        });
        Some((json!({ "f": function, "key": operation.op.key(), "value": value }).to_string(), output))
    })
}

/// Checks any history against a model program. `encode` returns an operation's input and output as JSON, or `None` if
/// the operation has no effect and the model does not know it.
///
/// # Errors
/// Returns an error if the program fails before [`Bounds::should_stop`] returns true.
pub fn check_calls<O, R>(
    history: &History<O, R>,
    bounds: &Bounds<'_>,
    ask: Ask,
    encode: impl Fn(&Operation<O, R>) -> Option<(String, Option<String>)>,
) -> Result<CheckOutcome, ModelProgramError> {
    let call = |operation: &Operation<O, R>| {
        let encoded = encode(operation);
        let is_modeled = encoded.is_some();
        let (input, output) = encoded.unwrap_or_else(|| ("null".into(), None));
        RecordedCall {
            process: operation.process,
            invoked: operation.invoked,
            returned: if is_modeled { operation.returned } else { Some(operation.invoked) },
            ending: if is_modeled { Ending::from(&operation.completion) } else { Ending::Fail },
            is_modeled,
            input,
            output,
            recorded_process: operation.process.to_string(),
            times: Vec::new(),
            further_fields: None,
        }
    };
    ProgramHistory::new(history.operations().iter().map(call).collect(), ask).try_check(bounds)
}
