//! Detects Jepsen's independent keys: values that are pairs of a key and the actual value.
//!
//! Jepsen extends a workload to several keys by writing `[key value]` for each value. Nothing marks such a pair, so
//! `[6 nil]` may be the key 6 or a list. The invocations decide together: a completion may lack its key.

use std::sync::Arc;

use super::events::RawEvent;
use crate::format::error::FormatError;
use crate::format::keys::{key_of, pair};
use crate::format::raw::TRANSACTION;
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

/// What the events that begin operations say about keys. Without keys, the value of a read's invocation is nil.
#[derive(Default)]
pub(crate) struct KeyEvidence {
    has_pair: bool,
    /// The line of the first read that asks for a key.
    asks_for_key: Option<u64>,
    /// The byte offset of the first value that is no pair.
    without_key: Option<usize>,
}

impl KeyEvidence {
    /// Adds an event that begins an operation.
    #[inline]
    pub(crate) fn add(&mut self, event: &RawEvent<'_>) {
        let function = event.function.as_deref().filter(|_| event.key.is_none());
        let Some(function) = function.filter(|function| *function != TRANSACTION) else { return };
        match event.value.as_ref().and_then(|value| key_and_value(Some(function), value)) {
            Some((_, inner)) => {
                self.has_pair = true;
                let asks = inner == Value::Nil && matches!(function, "read" | "get");
                self.asks_for_key = self.asks_for_key.or(asks.then_some(event.line));
            }
            None => self.without_key = self.without_key.or(Some(event.offset)),
        }
    }

    /// Returns true if every operation has a pair of a key and a value.
    pub(crate) fn is_keyed(&self) -> bool {
        self.has_pair && self.without_key.is_none()
    }

    /// Returns an error if a read asks for a key and another operation has none. As one register of pairs, the history would have
    /// violations that it does not have.
    pub(crate) fn check(&self, source: Source<'_>) -> Result<(), FormatError> {
        let (Some(line), Some(offset)) = (self.asks_for_key, self.without_key) else { return Ok(()) };
        let message = format!(
            "the value is no pair [key value], but that of line {line} is; give a key to all or to none"
        );
        Err(source.error(offset, message))
    }
}
