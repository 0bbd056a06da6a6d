//! Takes recorded values apart: keys, pairs, and the steps of transactions.

use std::sync::Arc;

use crate::value::Value;

/// Converts a value to a key. A keyword loses its colon. `None` if the value is neither a number nor a text.
pub(crate) fn key_of(value: &Value) -> Option<Arc<str>> {
    match value {
        Value::Text(text) => match text.strip_prefix(':') {
            Some(name) => Some(Arc::from(name)),
            None => Some(Arc::clone(text)),
        },
        Value::Int(number) => Some(number.to_string().into()),
        Value::Literal(literal) => Some(Arc::clone(literal)),
        Value::Nil | Value::List(_) => None,
    }
}

/// Returns the two items of a value that is a list of exactly two, as recorded pairs of key and value are.
pub(crate) fn pair(value: &Value) -> Option<(&Value, &Value)> {
    match value.as_list() {
        Some([first, second]) => Some((first, second)),
        _ => None,
    }
}

/// Splits a step of a transaction, such as `[:append 7 1]`, into its function, its key and its value. A read that is not
/// completed may lack its value.
pub(crate) fn step_parts(step: &Value) -> Option<(&str, &Value, &Value)> {
    match step.as_list() {
        Some([Value::Text(function), key, value]) => Some((function.trim_start_matches(':'), key, value)),
        Some([Value::Text(function), key]) => Some((function.trim_start_matches(':'), key, &Value::Nil)),
        _ => None,
    }
}
