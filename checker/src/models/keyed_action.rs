//! Operations addressed by key to one of several objects of the same type.
//!
//! If there is only one object, its key is empty and is omitted from messages.

use std::borrow::Cow;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

/// A client action together with the key of the object that it targets.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct KeyedAction<A> {
    /// The key of the target object; empty if there is only one object.
    pub key: Arc<str>,
    /// The action to perform on the object, such as inserting an element.
    pub action: A,
}

impl<A> KeyedAction<A> {
    /// Creates an action on the object identified by `key`.
    pub fn new(key: impl Into<Arc<str>>, action: A) -> Self {
        Self { key: key.into(), action }
    }

    /// Returns the key as the operation's partition, since objects with different keys are independent.
    pub(super) fn partition(&self) -> Option<Cow<'_, str>> {
        (!self.key.is_empty()).then_some(Cow::Borrowed(&self.key))
    }

    /// Formats `verb` followed by the key, for example `enqueue k3`.
    pub(super) fn words(&self, verb: &str) -> String {
        if self.key.is_empty() { verb.to_owned() } else { format!("{verb} {}", self.key) }
    }
}

impl<A> From<A> for KeyedAction<A> {
    /// Creates an action for a history with only one object, which needs no key.
    fn from(action: A) -> Self {
        Self { key: Arc::from(""), action }
    }
}
