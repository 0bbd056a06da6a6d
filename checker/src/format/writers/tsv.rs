//! Writes histories as compact TSV, such that the operations round-trip.

use std::fmt::Write as _;

use crate::format::compact::rows::scalar;
use crate::format::syntax::cell::is_formula;
use crate::hash::HashMap;
use crate::history::{Completion, History, Operation};
use crate::kv::{KvOp, KvRet};
use crate::value::Value;

/// The error returned when compact TSV cannot represent a history.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("compact TSV cannot hold operation {operation}: {cause}; write JSON Lines instead")]
pub struct Unwritable {
    /// The zero-based index of the operation in the history.
    pub operation: usize,
    /// Why the format cannot represent the operation.
    pub cause: &'static str,
}

/// Writes a history with one operation per line, in invocation order. A key is written as a list if all its values are
/// strings and it has no compare-and-set, and as a register otherwise. In a history with appends, the empty string is
/// equivalent to nil and is written as an empty cell.
///
/// # Errors
/// Returns an error for the first operation that the format cannot represent: a failed operation, a delete, a list that
/// is not a string, or a string that would be read back as a number.
pub fn write_tsv(history: &History<KvOp, KvRet>) -> Result<String, Unwritable> {
    let mut out = String::new();
    let mut keys: HashMap<&str, bool> = HashMap::default();
    let mut grows = false;
    for operation in history.operations() {
        grows |= matches!(operation.op, KvOp::Append { .. });
        let texts = keys.entry(operation.op.key().as_ref()).or_insert(true);
        *texts &= has_text_values(operation);
    }
    for (number, operation) in history.operations().iter().enumerate() {
        let is_list = keys[operation.op.key().as_ref()];
        write_row(&mut out, operation, is_list, grows)
            .map_err(|cause| Unwritable { operation: number, cause })?;
    }
    Ok(out)
}

/// Returns true if all of an operation's values are strings. A read may also return nil.
fn has_text_values(operation: &Operation<KvOp, KvRet>) -> bool {
    let is_text = |value: &Value| matches!(value, Value::Text(_));
    match (&operation.op, operation.ret()) {
        (KvOp::Get { .. }, Some(KvRet::Value(value))) => *value == Value::Nil || is_text(value),
        (KvOp::Get { .. } | KvOp::Delete { .. }, _) => true,
        (KvOp::Put { value, .. } | KvOp::Append { value, .. }, _) => is_text(value),
        (KvOp::Cas { .. }, _) => false,
    }
}

/// Writes an operation as a compact TSV row. `is_list` is true if its key holds a list, and `grows` if the history has
/// any appends.
fn write_row(
    out: &mut String,
    operation: &Operation<KvOp, KvRet>,
    is_list: bool,
    grows: bool,
) -> Result<(), &'static str> {
    let Operation { process, op, invoked, returned, completion } = operation;
    write!(out, "{process}\t{invoked}\t").expect("writing to a string does not fail");
    match (returned, completion) {
        (_, Completion::Fail) => return Err("it failed"),
        (Some(returned), _) => write!(out, "{returned}").expect("writing to a string does not fail"),
        (None, _) => out.push_str("-1"),
    }
    let kind = match op {
        KvOp::Get { .. } if is_list => 'g',
        KvOp::Get { .. } => 'r',
        KvOp::Put { .. } if is_list => 'p',
        KvOp::Put { .. } => 'w',
        KvOp::Append { .. } if is_list => 'a',
        KvOp::Append { .. } => {
            return Err("its key also has values that are not strings, to which TSV cannot append");
        }
        KvOp::Cas { .. } => 'c',
        KvOp::Delete { .. } => return Err("it is a delete"),
    };
    let key = op.key();
    if key.contains(['\t', '\n', '\r']) {
        return Err("its key contains a tab or a line break");
    }
    let mark = if is_formula(key) { "'" } else { "" };
    write!(out, "\t{kind}\t{mark}{key}\t").expect("writing to a string does not fail");
    let cell = out.len();
    match (op, operation.ret()) {
        (_, Some(KvRet::Mismatch(_))) => return Err("it is a cas that failed because it saw another value"),
        (KvOp::Get { .. }, Some(KvRet::Value(value))) => match value {
            Value::Nil => {}
            Value::Text(text) if text.is_empty() && !(is_list && grows) => return Err(EMPTY),
            _ if is_list => write_text(out, value)?,
            _ => write_scalar(out, value)?,
        },
        (KvOp::Put { value, .. } | KvOp::Append { value, .. }, _) if is_list => write_text(out, value)?,
        (KvOp::Put { value, .. }, _) => write_scalar(out, value)?,
        (KvOp::Cas { expected, new, .. }, _) => {
            if matches!(expected, Value::Text(text) if text.contains(':')) {
                return Err("the value that the cas expects contains a colon");
            }
            write_scalar(out, expected)?;
            out.push(':');
            write_scalar(out, new)?;
        }
        _ => {}
    }
    if is_formula(&out[cell..]) {
        out.insert(cell, '\'');
    }
    out.push('\n');
    Ok(())
}

const EMPTY: &str = "its value is an empty string, which TSV cannot distinguish from nil";

fn write_text(out: &mut String, value: &Value) -> Result<(), &'static str> {
    let Value::Text(text) = value else { return Err("its value is not a string") };
    if text.contains(['\t', '\n', '\r']) {
        return Err("its value contains a tab or a line break");
    }
    out.push_str(text);
    Ok(())
}

fn write_scalar(out: &mut String, value: &Value) -> Result<(), &'static str> {
    match value {
        Value::Nil => Ok(()),
        Value::Int(number) => {
            write!(out, "{number}").expect("writing to a string does not fail");
            Ok(())
        }
        Value::Text(text) if text.is_empty() => Err(EMPTY),
        Value::Text(text) if scalar(text) != *value => {
            Err("its value is a string that would be read as a number")
        }
        Value::Text(_) => write_text(out, value),
        Value::Literal(_) => Err("its value is a boolean, or a number with a fraction or of 64 bits"),
        Value::List(_) => Err("its value is a list"),
    }
}
