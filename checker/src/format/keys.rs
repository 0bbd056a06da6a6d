//! Destructures recorded values into keys, pairs and transaction steps.

use std::sync::Arc;

use crate::value::Value;

/// Converts a value to a key, stripping a keyword's leading colon. Returns `None` unless the value is a number or a
/// string.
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

/// Returns both items if `value` is a two-element list, such as a recorded key-value pair.
pub(crate) fn pair(value: &Value) -> Option<(&Value, &Value)> {
    match value.as_list() {
        Some([first, second]) => Some((first, second)),
        _ => None,
    }
}

/// Splits a transaction step such as `[:append 7 1]` into function, key and value. An incomplete read may omit its
/// value.
pub(crate) fn step_parts(step: &Value) -> Option<(&str, &Value, &Value)> {
    match step.as_list() {
        Some([Value::Text(function), key, value]) => Some((function.trim_start_matches(':'), key, value)),
        Some([Value::Text(function), key]) => Some((function.trim_start_matches(':'), key, &Value::Nil)),
        _ => None,
    }
}
