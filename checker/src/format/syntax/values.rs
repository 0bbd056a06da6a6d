//! Builds a file's values while minimizing allocations.

use std::sync::Arc;

use crate::value::Value;

/// The number of slots in the short-string cache.
const TEXTS: usize = 64;
/// The maximum length of a cached string, in bytes.
const TEXT_BYTES_MAX: usize = 12;

/// The state that a parser keeps between values.
#[derive(Debug, Default)]
pub(crate) struct ValueBuilder {
    /// A stack of the items in all open collections, innermost last. `None` marks an item that a [`Value`] cannot
    /// represent.
    items: Vec<Option<Value>>,
    /// A cache of short strings, such as the few operation names that every transaction step starts with.
    texts: Vec<Option<Arc<str>>>,
}

impl ValueBuilder {
    /// Returns a string value, reusing a cached allocation if possible.
    pub(crate) fn text(&mut self, text: &str) -> Value {
        if text.len() > TEXT_BYTES_MAX {
            return Value::text(text);
        }
        self.texts.resize(TEXTS, None);
        let hash = text.bytes().fold(0usize, |hash, byte| hash.wrapping_mul(31).wrapping_add(byte.into()));
        match &mut self.texts[hash % TEXTS] {
            Some(known) if **known == *text => Value::Text(Arc::clone(known)),
            slot => Value::Text(Arc::clone(slot.insert(text.into()))),
        }
    }

    /// Starts a collection, and returns the mark to pass when ending it.
    pub(crate) fn begin(&self) -> usize {
        self.items.len()
    }

    /// Adds an item to the innermost collection. Keys and values of a map alternate.
    pub(crate) fn push(&mut self, item: Option<Value>) {
        self.items.push(item);
    }

    /// Ends a list.
    pub(crate) fn list(&mut self, mark: usize) -> Option<Value> {
        let is_whole = self.items[mark..].iter().all(Option::is_some);
        let items = self.items.drain(mark..);
        is_whole.then(|| Value::List(items.map(Option::unwrap_or_default).collect()))
    }

    /// Ends a collection and returns its items.
    pub(crate) fn items(&mut self, mark: usize) -> Option<Vec<Value>> {
        self.items.drain(mark..).collect()
    }

    /// Ends a map. Returns `None` if it has an unsupported item or a duplicate key.
    pub(crate) fn map(&mut self, mark: usize) -> Option<Value> {
        let mut items = self.items(mark)?.into_iter();
        Value::map(std::iter::from_fn(|| items.next().zip(items.next())).collect())
    }
}
