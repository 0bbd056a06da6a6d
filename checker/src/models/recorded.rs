//! Helpers for parsing recorded operations, shared by several models.

use std::fmt::Debug;
use std::sync::Arc;

use crate::format::{FormatError, InvalidOperation, RawOperation, RecordedSpec, Recording};
use crate::judged_history::{Checker, TypedHistory, Verifier};
use crate::model::ModelHistory;
use crate::value::Value;

/// Parses a recording into a history that is checked by `checker` and whose certificates are verified by `verifier`.
pub(super) fn read_typed<'a, S: RecordedSpec + Debug + Send + 'static>(
    recording: &Recording<'a>,
    spec: S,
    checker: Checker<S>,
    verifier: Verifier<S>,
) -> Result<ModelHistory<'a>, FormatError> {
    let history = Arc::new(recording.typed::<S>()?);
    Ok(Arc::new(TypedHistory { spec, history, checker, verifier }))
}

/// Returns the error for an operation that the model does not support. `expected` lists the supported ones.
pub(super) fn unknown_operation(raw: &RawOperation, expected: &str) -> InvalidOperation {
    InvalidOperation::invocation(format!("unknown operation `{}`; expected {expected}", raw.function))
}

/// Returns the element of a recorded insertion, or an error if it is nil.
pub(super) fn inserted_element(raw: &RawOperation) -> Result<Value, InvalidOperation> {
    match raw.input()? {
        Value::Nil => Err(InvalidOperation::invocation(format!("{} needs an element", raw.function))),
        element => Ok(element.clone()),
    }
}

/// Checks that a recorded insertion completed with the inserted element or with nil.
pub(super) fn check_insertion(raw: &RawOperation, element: &Value) -> Result<(), InvalidOperation> {
    let output = raw.output()?;
    if *output == Value::Nil || output == element {
        return Ok(());
    }
    let function = &raw.function;
    Err(InvalidOperation::completion(format!(
        "the {function} of {element} completes with {output}; expected the same element or nil"
    )))
}

/// Returns a recorded operation's result as a list, treating nil as empty. Any other value is an error whose message
/// starts with `expected`.
pub(super) fn returned_list(raw: &RawOperation, expected: &str) -> Result<Arc<[Value]>, InvalidOperation> {
    match raw.output()? {
        Value::Nil => Ok([].into()),
        Value::List(items) => Ok(Arc::clone(items)),
        other => Err(InvalidOperation::completion(format!("{expected}, not {other}"))),
    }
}
