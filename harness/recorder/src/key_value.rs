//! The operations of a key-value store, which take the test's own keys and values.

use std::any::Any;
use std::collections::BTreeSet;
use std::fmt::Display;
use std::sync::Arc;

use serde::Serialize;
use squall_checker::kv::{KvOp, KvRet, KvSpec};
use squall_checker::{Completion, Evidence, History, Spec, Value};

use super::{PendingOperation, PendingRead, Recorder};
use crate::events::Log;
use crate::values::{to_key, to_value};

/// The operations of a key-value store.
///
/// Keys are independent of each other. A value is anything that serde can write as JSON, and values are equal if their
/// JSON is: `7u8` equals `Some(7i64)`, but not `"7"`. The order of a `HashSet` or a map does not count. Write a different value each time, because a read then shows which
/// write it saw. That finds more bugs, and is faster to check.
///
/// Each method panics if JSON cannot represent a value.
impl Recorder<KvSpec> {
    /// Creates an empty history of a key-value store whose keys are all absent at first. A read may return an empty
    /// list or string for an absent key, unless the test writes such a value and has no appends.
    #[must_use]
    pub fn new() -> Self {
        Self { infers_spec: true, ..Self::with_spec(KvSpec::default()) }
    }

    /// Begins a read of a key.
    pub fn read(&self, key: impl Display) -> PendingRead {
        PendingRead(PendingOperation::begin(&self.log, KvOp::Get { key: to_key(key) }, KvRet::Value))
    }

    /// Begins a write that replaces the value of a key.
    #[track_caller]
    pub fn write(&self, key: impl Display, value: impl Serialize) -> PendingOperation<()> {
        self.update(KvOp::Put { key: to_key(key), value: to_value(value) })
    }

    /// Begins an append of one element to the list at a key. If reads return strings, the element is a suffix.
    #[track_caller]
    pub fn append(&self, key: impl Display, element: impl Serialize) -> PendingOperation<()> {
        self.update(KvOp::Append { key: to_key(key), value: to_value(element) })
    }

    /// Begins the removal of a key.
    pub fn delete(&self, key: impl Display) -> PendingOperation<()> {
        self.update(KvOp::Delete { key: to_key(key) })
    }

    /// Begins a compare-and-set. An `expected` value of `None` or `()` means that the key must be absent. Complete it with
    /// `true` if it replaced the value, and with `false` if it found another one.
    #[track_caller]
    pub fn cas(
        &self,
        key: impl Display,
        expected: impl Serialize,
        new: impl Serialize,
    ) -> PendingOperation<bool> {
        let op = KvOp::Cas { key: to_key(key), expected: to_value(expected), new: to_value(new) };
        PendingOperation::begin(
            &self.log,
            op,
            |swapped| if swapped { KvRet::Done } else { KvRet::Mismatch(None) },
        )
    }

    fn update(&self, op: KvOp) -> PendingOperation<()> {
        PendingOperation::begin(&self.log, op, |()| KvRet::Done)
    }
}

impl Default for Recorder<KvSpec> {
    fn default() -> Self {
        Self::new()
    }
}

/// Passes the strings that are elements of lists through `element`, which must not return a string. [`KvSpec`]
/// concatenates appended strings, which is wrong for a key whose reads return lists. Leaves other logs as they are.
pub(super) fn separate_strings<S: Spec + 'static>(
    spec: &S,
    mut log: Log<S::Op, S::Ret>,
    element: fn(&Value) -> Value,
) -> Log<S::Op, S::Ret> {
    if (spec as &dyn Any).is::<KvSpec>()
        && let Some(log) = (&mut log as &mut dyn Any).downcast_mut()
    {
        change_elements(log, element);
    }
    log
}

fn change_elements(log: &mut Log<KvOp, KvRet>, element: fn(&Value) -> Value) {
    let keys_with = |has: &dyn Fn(&KvOp, &Completion<KvRet>) -> bool| -> BTreeSet<Arc<str>> {
        let operations = log.operations.iter().filter(|logged| has(&logged.op, &logged.completion));
        operations.map(|logged| Arc::clone(logged.op.key())).collect()
    };
    let appended = keys_with(&|op, _| matches!(op, KvOp::Append { value: Value::Text(_), .. }));
    let lists = keys_with(&|_, end| matches!(end, Completion::Ok(KvRet::Value(Value::List(_)))));
    let change = |item: &Value| if matches!(item, Value::Text(_)) { element(item) } else { item.clone() };
    let change_list = |value: &mut Value| {
        if let Value::List(items) = value {
            *items = items.iter().map(change).collect();
        }
    };
    for logged in &mut log.operations {
        if !appended.contains(logged.op.key()) || !lists.contains(logged.op.key()) {
            continue;
        }
        match &mut logged.op {
            KvOp::Append { value, .. } => *value = change(value),
            KvOp::Put { value, .. } => change_list(value),
            KvOp::Cas { expected, new, .. } => [expected, new].into_iter().for_each(change_list),
            KvOp::Get { .. } | KvOp::Delete { .. } => {}
        }
        if let Completion::Ok(KvRet::Value(seen) | KvRet::Mismatch(Some(seen))) = &mut logged.completion {
            change_list(seen);
        }
    }
}

/// Returns the reason why a history in which operations have completed could still not show a violation.
pub(super) fn reason_for_vacuity(history: &History<KvOp, KvRet>) -> Option<&'static str> {
    let evidence = history.operations().iter().filter_map(|operation| {
        let (key, returned) = (Some(Arc::clone(operation.op.key())), operation.ret().and(operation.returned));
        match operation.op {
            KvOp::Get { .. } => returned.map(|returned| Evidence::Read { key, returned }),
            KvOp::Cas { .. } if returned.is_some() => Some(Evidence::Both),
            _ if operation.completion == Completion::Fail => None,
            _ => Some(Evidence::Write { key, invoked: operation.invoked }),
        }
    });
    let mut writes = history.operations().iter().filter(|it| !matches!(it.op, KvOp::Get { .. })).peekable();
    let has_no_success = writes.peek().is_some() && writes.all(|write| write.ret().is_none());
    Evidence::reason_for_vacuity(evidence).or(has_no_success.then_some("no write has completed"))
}
