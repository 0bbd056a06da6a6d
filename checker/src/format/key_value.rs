//! Converts between recorded operations and key-value operations. A single-operation transaction is treated as that
//! operation.

use std::sync::Arc;

use super::error::quote;
use super::keys::{key_of, pair, step_parts};
use super::raw::{
    Ending, EventPlace, FailureDetails, InvalidOperation, RawOperation, RecordedSpec, TRANSACTION,
};
use crate::history::{Completion, Operation};
use crate::kv::{KvOp, KvRet, KvSpec};
use crate::value::Value;

/// The supported key-value functions, as listed in error messages.
const FUNCTIONS: &str = "read (get), write (put), cas, append, delete or txn";

/// Returns the function of a transaction's only operation (`r`, `w` or `append`).
pub(crate) fn only_function(value: &Value) -> Option<&str> {
    only_step(value).ok().map(|(function, ..)| function)
}

/// Returns the function, the key and the value of a transaction's only operation, for example `[:append 7 1]`.
fn only_step(value: &Value) -> Result<(&str, &Value, &Value), String> {
    let Value::List(steps) = value else {
        return Err("the value is not a transaction; expected a list like [[:append 7 1]]".to_owned());
    };
    let [step] = steps.as_ref() else {
        return Err(format!(
            "the transaction has {} operations; transactions of a key-value history have one",
            steps.len()
        ));
    };
    step_parts(step).ok_or_else(|| format!("expected [:append key value], not {}", quote(&step.to_string())))
}

fn step_key(key: &Value) -> Result<Arc<str>, String> {
    key_of(key)
        .ok_or_else(|| format!("the key is {}; expected a string or a number", quote(&key.to_string())))
}

/// Returns the function, the key and the value of an invocation.
fn invocation(raw: &RawOperation) -> Result<(&str, Arc<str>, Option<&Value>), InvalidOperation> {
    if raw.function.as_ref() != TRANSACTION {
        return Ok((&raw.function, raw.key.clone().unwrap_or_default(), raw.input.as_ref()));
    }
    let (function, key, value) = only_step(raw.input()?).map_err(InvalidOperation::invocation)?;
    if !["r", "w", "append"].contains(&function) {
        let message =
            format!("unknown operation {} in a transaction; expected :r, :w or :append", quote(function));
        return Err(InvalidOperation::invocation(message));
    }
    Ok((function, step_key(key).map_err(InvalidOperation::invocation)?, Some(value)))
}

/// Returns the value of a successful completion. `key` is the key of the invocation.
fn returned_value<'r>(raw: &'r RawOperation, key: &Arc<str>) -> Result<&'r Value, InvalidOperation> {
    let value = raw.output()?;
    if raw.function.as_ref() != TRANSACTION {
        return Ok(value);
    }
    let (function, step, value) = only_step(value).map_err(InvalidOperation::completion)?;
    let invoked = raw.input.as_ref().and_then(only_function);
    if invoked != Some(function) || step_key(step).map_err(InvalidOperation::completion)? != *key {
        let message = format!(
            "the completed transaction differs from the one invoked in line {}",
            raw.invocation.line()
        );
        return Err(InvalidOperation::completion(message));
    }
    Ok(value)
}

impl RecordedSpec for KvSpec {
    fn read(raw: &RawOperation) -> Result<(KvOp, Completion<KvRet>), InvalidOperation> {
        let (function, key, value) = invocation(raw)?;
        let needed = || raw.input().map(|_| value.unwrap_or(&Value::Nil).clone());
        let op = match function {
            "read" | "get" | "r" => KvOp::Get { key: Arc::clone(&key) },
            "delete" => KvOp::Delete { key: Arc::clone(&key) },
            "write" | "put" | "w" => KvOp::Put { key: Arc::clone(&key), value: needed()? },
            "append" if needed()? == Value::Nil => {
                return Err(InvalidOperation::invocation(
                    "the append has no value; add the element that it appends",
                ));
            }
            "append" => KvOp::Append { key: Arc::clone(&key), value: needed()? },
            "cas" => {
                let value = needed()?;
                let Some((expected, new)) = pair(&value) else {
                    let message =
                        format!("the value of the cas is {}; expected [old new]", quote(&value.to_string()));
                    return Err(InvalidOperation::invocation(message));
                };
                KvOp::Cas { key: Arc::clone(&key), expected: expected.clone(), new: new.clone() }
            }
            unknown => {
                let message = format!("unknown operation {}; expected {FUNCTIONS}", quote(unknown));
                return Err(InvalidOperation::invocation(message));
            }
        };
        if matches!(op, KvOp::Cas { .. }) && raw.ending == Ending::Fail && raw.is_mismatch() {
            let seen = raw.failure.as_ref().and_then(|failure| failure.actual.clone());
            return Ok((op, Completion::Ok(KvRet::Mismatch(seen))));
        }
        let completion = raw.completed(|| match op {
            KvOp::Get { .. } => Ok(KvRet::Value(returned_value(raw, &key)?.clone())),
            KvOp::Delete { .. } => Ok(KvRet::Done),
            _ => match repeats_value(&op, returned_value(raw, &key)?) {
                true => Ok(KvRet::Done),
                false => Err(InvalidOperation::completion(format!(
                    "the {} completes with a different value than it was invoked with in line {}; \
                     expected the same value, or nil",
                    raw.function,
                    raw.invocation.line()
                ))),
            },
        })?;
        Ok((op, completion))
    }
}

/// Returns true if a completed write returned nil or echoed its argument.
fn repeats_value(op: &KvOp, returned: &Value) -> bool {
    match op {
        _ if *returned == Value::Nil => true,
        KvOp::Put { value, .. } | KvOp::Append { value, .. } => value == returned,
        KvOp::Cas { expected, new, .. } => pair(returned) == Some((expected, new)),
        KvOp::Get { .. } | KvOp::Delete { .. } => false,
    }
}

/// Returns the name of an operation in recorded histories.
fn function_name(op: &KvOp) -> &'static str {
    match op {
        KvOp::Get { .. } => "read",
        KvOp::Put { .. } => "write",
        KvOp::Append { .. } => "append",
        KvOp::Cas { .. } => "cas",
        KvOp::Delete { .. } => "delete",
    }
}

/// Converts a key-value operation to a raw operation. The key is omitted if the history has no keys.
pub(crate) fn to_raw(operation: &Operation<KvOp, KvRet>, line: u64, has_keys: bool) -> RawOperation {
    let Operation { process, op, invoked, returned, completion } = operation;
    let input = match op {
        KvOp::Get { .. } | KvOp::Delete { .. } => Value::Nil,
        KvOp::Put { value, .. } | KvOp::Append { value, .. } => value.clone(),
        KvOp::Cas { expected, new, .. } => Value::List([expected.clone(), new.clone()].into()),
    };
    let (mut output, mut failure) = (input.clone(), None);
    let ending = match completion {
        Completion::Ok(KvRet::Mismatch(seen)) => {
            failure = Some(Box::new(FailureDetails {
                mismatch: true,
                actual: seen.clone(),
                error: Some("precondition".into()),
            }));
            Ending::Fail
        }
        Completion::Ok(KvRet::Value(value)) => {
            output = value.clone();
            Ending::Ok
        }
        Completion::Ok(KvRet::Done) => Ending::Ok,
        Completion::Fail => Ending::Fail,
        Completion::Info => Ending::Info,
    };
    let place = EventPlace::new(line, 0, None);
    RawOperation {
        process: *process,
        function: function_name(op).into(),
        key: Some(Arc::clone(op.key())).filter(|key| has_keys || !key.is_empty()),
        input: Some(input),
        ending,
        output: Some(output),
        failure,
        invoked: *invoked,
        completed: *returned,
        invocation: place,
        completion: returned.map(|_| place),
    }
}
