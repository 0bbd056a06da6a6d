//! Detects Jepsen's independent keys: values that are pairs of a key and the actual value.
//!
//! Jepsen extends a workload to several keys by writing `[key value]` for each value. Nothing marks such a pair, so
//! `[6 nil]` may be the key 6 or a list. The invocations decide together: a completion may lack its key.

use std::sync::Arc;

use super::events::{EventType, RawEvent};
use crate::format::error::FormatError;
use crate::format::keys::{key_of, pair};
use crate::format::raw::{Ending, TRANSACTION};
use crate::format::source::Source;
use crate::value::Value;

/// Splits a value into its key and the actual value. That of a compare-and-set is `[key [old new]]` or `[key old new]`.
pub(crate) fn key_and_value(function: Option<&str>, value: &Value) -> Option<(Arc<str>, Value)> {
    match (function == Some("cas"), value.as_list()?) {
        (true, [key, old, new]) => Some((key_of(key)?, Value::List([old.clone(), new.clone()].into()))),
        (true, [_, inner]) if pair(inner).is_none() => None,
        (_, [key, inner]) => Some((key_of(key)?, inner.clone())),
        _ => None,
    }
}

/// Returns true if every operation has a pair of a key and a value. `events` are those of clients. Without keys, the value of
/// a read's invocation is nil.
///
/// # Errors
/// Returns an error if a read asks for a key and another operation has none. As one register of pairs, the history would have
/// violations that it does not have.
pub(crate) fn has_keyed_values<'e>(
    source: Source<'_>,
    events: impl Iterator<Item = &'e RawEvent<'e>>,
    lacks_invocations: bool,
) -> Result<bool, FormatError> {
    let deciding = if lacks_invocations { EventType::Complete(Ending::Ok) } else { EventType::Invoke };
    let (mut has_pair, mut asks_for_key, mut without_key) = (false, None, None);
    for event in events.filter(|event| event.event_type == deciding && event.key.is_none()) {
        let Some(function) = event.function.as_deref().filter(|function| *function != TRANSACTION) else {
            continue;
        };
        match event.value.as_ref().and_then(|value| key_and_value(Some(function), value)) {
            Some((_, inner)) => {
                has_pair = true;
                let asks = inner == Value::Nil && matches!(function, "read" | "get");
                asks_for_key = asks_for_key.or(asks.then_some(event.line));
            }
            None => without_key = without_key.or(Some(event.offset)),
        }
    }
    if let (Some(line), Some(offset)) = (asks_for_key, without_key) {
        let message = format!(
            "the value is no pair [key value], but that of line {line} is; give a key to all or to none"
        );
        return Err(source.error(offset, message));
    }
    Ok(has_pair && without_key.is_none())
}
