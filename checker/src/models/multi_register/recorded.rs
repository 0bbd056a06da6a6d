//! Parses recorded multi-register operations.

use std::sync::Arc;

use super::{MultiRegister, MultiRegisterOp, RegisterStep};
use crate::format::{InvalidOperation, RawOperation, RecordedSpec, TRANSACTION, key_of, pair, step_parts};
use crate::history::{Completion, History};
use crate::model::{JudgeOptions, ModelDefinition, UsedFunctions, read_linearizable};
use crate::transactions::recorded::has_step;
use crate::value::Value;

pub(crate) const MULTI_REGISTER: ModelDefinition = ModelDefinition {
    name: "multi-register",
    aliases: &[],
    description: "reads, writes and swaps of several registers at once, linearizable as one",
    functions: FUNCTIONS,
    recognizes: |usage| has_step(usage, "swap"),
    read: |recorded, options| read_linearizable(recorded, |it| MultiRegister::recorded(it, options)),
};

/// The function names accepted for recorded multi-register operations.
pub(in crate::models) const FUNCTIONS: &[&str] = &["txn", "read", "write", "r", "w"];

/// Returns true if the recording begins with a transaction such as `[[:read x nil] [:write y 2]]`.
pub(crate) fn has_knossos_steps(usage: &UsedFunctions<'_, '_>) -> bool {
    usage.recording.operations().next().is_some_and(|raw| {
        let steps = raw.input.as_ref().and_then(Value::as_list).unwrap_or_default();
        *raw.function == *TRANSACTION
            && steps.iter().any(|step| matches!(step_parts(step), Some(("read" | "write", ..))))
    })
}

impl MultiRegister {
    /// Returns the specification for a recorded history, taking initial values from `options`.
    pub(crate) fn recorded(history: &History<MultiRegisterOp, Arc<[Value]>>, options: &JudgeOptions) -> Self {
        let (mut spec, given) = (Self::from_history(history), options.initial.clone().unwrap_or_default());
        for (key, group) in spec.groups.iter().filter(|(key, _)| *given.get(key) != Value::Nil) {
            spec.initial
                .entry(Arc::clone(group))
                .or_default()
                .insert(Arc::clone(key), given.get(key).clone());
        }
        spec
    }
}

impl RecordedSpec for MultiRegister {
    fn read(raw: &RawOperation) -> Result<(MultiRegisterOp, Completion<Arc<[Value]>>), InvalidOperation> {
        let asked = steps(raw, raw.input()?).map_err(InvalidOperation::invocation)?;
        let op: MultiRegisterOp = asked.iter().map(|(step, _)| step.clone()).collect();
        let completion = raw.completed(|| {
            let output = match raw.output()? {
                // Without reads, the completion may omit the steps.
                Value::Nil if !op.iter().any(RegisterStep::is_read) => return Ok([].into()),
                output => steps(raw, output).map_err(InvalidOperation::completion)?,
            };
            if output.len() != op.len()
                || output.iter().zip(op.iter()).any(|((step, _), invoked)| step != invoked)
            {
                return Err(InvalidOperation::completion(format!(
                    "the completion has different registers or written values than the invocation in line {}",
                    raw.invocation.line()
                )));
            }
            let reads = output.into_iter().filter(|(step, _)| step.is_read());
            Ok(reads.map(|(_, value)| value).collect())
        })?;
        Ok((op, completion))
    }
}

/// Parses an operation's steps and their values. A transaction has the form `[[:r x 1] [:w y 2] [:swap x y]]`. Reads
/// and writes may also be given as `[[x 1] [y 2]]` or as a map.
fn steps(raw: &RawOperation, value: &Value) -> Result<Vec<(RegisterStep, Value)>, String> {
    let function = &*raw.function;
    // Each of Jepsen's independent keys has its own registers.
    let key_of = |register: &Value| match raw.key.as_ref().filter(|_| function != TRANSACTION) {
        Some(group) => Some(Arc::from(format!("{group}/{}", key_of(register)?))),
        None => key_of(register),
    };
    let expected = match function {
        "txn" => "a transaction like [[:r x nil] [:w y 2]]",
        _ => "registers with their values, like {x 1, y 2} or [[x 1] [y 2]]",
    };
    let wrong = || format!("expected {expected}, not {value}");
    let step = |part: &Value| {
        let (name, key, value) = match part {
            Value::List(parts) if function == "txn" || parts.len() == 3 => match parts.as_ref() {
                [Value::Text(name), key, value] => (name.trim_start_matches(':'), key, value),
                _ => return Err(wrong()),
            },
            _ => pair(part).map(|(key, value)| (function, key, value)).ok_or_else(wrong)?,
        };
        let (key, value) = (key_of(key).ok_or_else(wrong)?, value.clone());
        match name {
            "r" | "read" => Ok((RegisterStep::Read { key }, value)),
            "w" | "write" => Ok((RegisterStep::Write { key, value: value.clone() }, value)),
            "swap" => Ok((RegisterStep::Swap { key, other: key_of(&value).ok_or_else(wrong)? }, value)),
            _ => Err(wrong()),
        }
    };
    match value {
        Value::List(parts) if !parts.is_empty() => parts.iter().map(step).collect(),
        _ => Err(wrong()),
    }
}
