//! Stops the built-in models from applying history file conventions to values passed in by a test.
//!
//! ```text
//! read x -> ""                          In a file, an empty string may mean that the key is absent. Here it is a value.
//! append x "a"    read x -> ["a"]       In a file, appended strings are concatenated. Here they are list elements.
//! ```
//!
//! Such values are converted to literals, which are displayed verbatim and only compared for equality.

use std::sync::Arc;

use crate::format::RawOperation;
use crate::hash::HashSet;
use crate::kv::is_empty;
use crate::value::Value;

fn literal(value: &Value) -> Value {
    Value::Literal(value.to_string().into())
}

/// Converts an empty, non-nil value to a literal so that no model treats it as nil.
pub(super) fn distinct_from_nil(value: &Value) -> Value {
    if *value != Value::Nil && is_empty(value) { literal(value) } else { value.clone() }
}

/// Converts the strings in a list to literals.
fn with_elements(value: &Value) -> Value {
    let element = |item: &Value| if matches!(item, Value::Text(_)) { literal(item) } else { item.clone() };
    match value {
        Value::List(items) => Value::List(items.iter().map(element).collect()),
        other => other.clone(),
    }
}

/// Returns true if any operation is an append. In that case an absent key reads as an empty list or string.
pub(super) fn has_appends(operations: &[RawOperation]) -> bool {
    operations.iter().any(|raw| &*raw.function == "append")
}

/// Converts ambiguous values in register and list operations to literals.
pub(super) fn convert(operations: &mut [RawOperation]) {
    if !has_appends(operations) {
        return operations.iter_mut().for_each(|raw| change_values(raw, &distinct_from_nil));
    }
    let with_list = operations.iter().filter(|raw| matches!(raw.output, Some(Value::List(_))));
    let lists: HashSet<Option<Arc<str>>> = with_list.map(|raw| raw.key.clone()).collect();
    for raw in operations.iter_mut().filter(|raw| lists.contains(&raw.key)) {
        match &mut raw.input {
            Some(text @ Value::Text(_)) if &*raw.function == "append" => *text = literal(text),
            _ if &*raw.function == "append" => {}
            _ => change_values(raw, &with_elements),
        }
    }
}

/// Applies `change` to every value that an operation writes, expects or reads.
fn change_values(raw: &mut RawOperation, change: &dyn Fn(&Value) -> Value) {
    raw.input = raw.input.as_ref().map(|input| match input {
        Value::List(pair) if &*raw.function == "cas" => Value::List(pair.iter().map(change).collect()),
        value => change(value),
    });
    raw.output = raw.output.as_ref().map(change);
}
