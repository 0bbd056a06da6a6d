//! Detects Jepsen's independent keys: values that are pairs of a key and the actual value.
//!
//! Jepsen extends a workload to several keys by writing each value as `[key value]`. These pairs are not marked, so
//! `[6 nil]` may be key 6 or a list. Detection looks at all invocations, because a completion may omit its key.

use std::borrow::Cow;
use std::sync::Arc;

use super::events::RawEvent;
use crate::format::ambiguity::Rejection;
use crate::format::functions::{Signature, may_return_data};
use crate::format::keys::{key_of, pair};
use crate::format::raw::TRANSACTION;
use crate::format::source::Source;
use crate::value::Value;

/// A key and the actual value.
pub(crate) type KeyAndValue<'e> = (Cow<'e, Value>, Cow<'e, Value>);

/// Splits the value of an event into its key and the actual value. A compare-and-set uses `[key [old new]]` or
/// `[key old new]`.
#[inline(always)]
#[expect(clippy::inline_always, reason = "the pair stays in registers")]
pub(crate) fn key_and_value<'e>(function: &str, event: &'e RawEvent<'_>) -> Option<KeyAndValue<'e>> {
    let (is_cas, value) = (function == "cas", event.value.as_ref()?);
    let (key, inner) = match (event.first, value.as_list()) {
        (Some(key), _) => (Cow::Owned(Value::Int(key)), value),
        (None, Some([Value::Nil, ..])) => return None,
        (None, Some([key, old, new])) if is_cas => {
            return Some((Cow::Borrowed(key), Cow::Owned(Value::List([old.clone(), new.clone()].into()))));
        }
        (None, Some([key, inner])) => (Cow::Borrowed(key), inner),
        (None, _) => return None,
    };
    if is_cas && pair(inner).is_none() { None } else { Some((key, Cow::Borrowed(inner))) }
}

/// Returns the name of a key. That of a collection is its printed form.
pub(crate) fn name_of(key: &Value) -> Arc<str> {
    key_of(key).unwrap_or_else(|| key.to_string().into())
}

/// Evidence from invocations about whether values include keys. Without keys, a read is invoked with nil.
#[derive(Default)]
pub(crate) struct KeyEvidence {
    has_pair: bool,
    /// True if a key is a collection. Two steps of a transaction look the same, so only a pair with a plain value proves it.
    has_collection: bool,
    has_plain_value: bool,
    /// The line of the first read that specifies a key.
    asks_for_key: Option<u64>,
    /// The byte offset of the first value that is not a pair.
    without_key: Option<usize>,
    /// The name of that operation, if no model gives it a key and it returns no data.
    helper: Option<String>,
}

impl KeyEvidence {
    /// Updates the evidence with an event that starts an operation.
    #[inline]
    pub(crate) fn add(&mut self, event: &RawEvent<'_>) {
        let function = if event.key.is_none() { event.function.as_deref() } else { None };
        let Some(function) = function.filter(|function| *function != TRANSACTION) else { return };
        match key_and_value(function, event) {
            Some((key, inner)) => {
                self.has_pair = true;
                self.has_collection |= matches!(*key, Value::List(_));
                self.has_plain_value |= !matches!(*inner, Value::List(_));
                let asks = *inner == Value::Nil && matches!(function, "read" | "get");
                self.asks_for_key = self.asks_for_key.or(asks.then_some(event.line));
            }
            None if self.without_key.is_none() => {
                self.without_key = Some(event.offset);
                self.helper =
                    (Signature::from_name(function) == Signature::Other).then(|| function.to_owned());
            }
            None => {}
        }
    }

    /// Updates the evidence with an event that completes an operation successfully.
    #[inline]
    pub(crate) fn add_result(&mut self, event: &RawEvent<'_>) {
        self.helper.take_if(|name| {
            event.function.as_deref() == Some(name.as_str())
                && (event.first.is_some() || may_return_data(name, event.value.as_ref()))
        });
    }

    /// Returns true if every operation's value is a `[key value]` pair.
    pub(crate) fn is_keyed(&self) -> bool {
        self.has_pair && self.without_key.is_none() && (!self.has_collection || self.has_plain_value)
    }

    /// Returns an error if one read specifies a key but another operation does not. Checking such a history as a single
    /// register of pairs would produce false positives.
    pub(crate) fn check(&self, source: Source<'_>) -> Result<(), Rejection> {
        let (Some(line), Some(offset)) = (self.asks_for_key, self.without_key) else { return Ok(()) };
        let message = format!(
            "the value is not a [key value] pair, but the value in line {line} is; give a key to all \
             operations or to none"
        );
        let skipped = self.helper.clone().map(|name| vec![("skip", name)]);
        Err(Rejection::from(source.error(offset, message))
            .with_remedies("if the operation has no effect", skipped))
    }
}
