//! The operations of counters, sets and queues. Each key names an independent object, which is empty at first.

use std::any::Any;
use std::fmt::Display;

use serde::Serialize;
use serde_json::json;
use squall_checker::Value;
use squall_checker::models::{
    Counter, CounterAction, CounterRet, KeyedAction, Queue, QueueAction, QueueRet, Set, SetAction, SetRet,
};

use crate::text::NamedCall;
use crate::values::{to_key, to_value};
use crate::{PendingOperation, PendingRead, Recorder};

impl Recorder<Counter> {
    /// Creates an empty history of counters, each of which is 0 at first.
    #[must_use]
    pub fn counters() -> Self {
        Self::with_spec(Counter)
    }

    /// Begins an addition to a counter. The amount may be negative.
    pub fn add(&self, key: impl Display, amount: i64) -> PendingOperation<()> {
        PendingOperation::begin(
            &self.log,
            KeyedAction::new(to_key(key), CounterAction::Add { amount }),
            |()| CounterRet::Done,
        )
    }

    /// Begins a read of a counter.
    pub fn read(&self, key: impl Display) -> PendingOperation<i64> {
        PendingOperation::begin(
            &self.log,
            KeyedAction::new(to_key(key), CounterAction::Read),
            CounterRet::Sum,
        )
    }
}

impl Recorder<Set> {
    /// Creates an empty history of sets that only grow.
    #[must_use]
    pub fn sets() -> Self {
        Self::with_spec(Set)
    }

    /// Begins the addition of an element to a set.
    #[track_caller]
    pub fn add(&self, key: impl Display, element: impl Serialize) -> PendingOperation<()> {
        let action = SetAction::Add { element: to_value(element) };
        PendingOperation::begin(&self.log, KeyedAction::new(to_key(key), action), |()| SetRet::Done)
    }

    /// Begins a read of a set. Complete it with any collection of the elements, in any order.
    pub fn read(&self, key: impl Display) -> PendingRead {
        let elements = |read| match read {
            Value::Nil => SetRet::Elements([].into()),
            Value::List(elements) => {
                let mut sorted = elements.to_vec();
                sorted.sort_unstable();
                SetRet::Elements(sorted.into())
            }
            other => {
                panic!("the read of a set returned {other}; complete it with a collection of the elements")
            }
        };
        PendingRead(PendingOperation::begin(
            &self.log,
            KeyedAction::new(to_key(key), SetAction::Read),
            elements,
        ))
    }
}

impl Recorder<Queue> {
    /// Creates an empty history of first-in, first-out queues. For another order, pass [`Queue::lifo`] or
    /// [`Queue::unordered`] to [`with_spec`](Self::with_spec).
    #[must_use]
    pub fn queues() -> Self {
        Self::with_spec(Queue::fifo())
    }

    /// Begins the insertion of a value into a queue.
    ///
    /// # Panics
    ///
    /// Panics for `None` or `()`, which stand for an empty queue.
    #[track_caller]
    pub fn enqueue(&self, key: impl Display, value: impl Serialize) -> PendingOperation<()> {
        let value = to_value(value);
        assert!(value != Value::Nil, "None and () stand for an empty queue; enqueue an id instead");
        PendingOperation::begin(
            &self.log,
            KeyedAction::new(to_key(key), QueueAction::Insert { value }),
            |()| QueueRet::Done,
        )
    }

    /// Begins the removal of the next value. Complete it with that value, or with `None` if the queue was empty.
    pub fn dequeue(&self, key: impl Display) -> PendingRead {
        let taken = |value| if value == Value::Nil { QueueRet::Empty } else { QueueRet::Taken(value) };
        PendingRead(PendingOperation::begin(
            &self.log,
            KeyedAction::new(to_key(key), QueueAction::Remove),
            taken,
        ))
    }
}

/// Returns an operation on a counter, set or queue as `squall check` reads it, and `None` for any other.
pub(crate) fn named_call(op: &dyn Any, ret: Option<&dyn Any>) -> Option<NamedCall> {
    let (key, (f, value)) = if let Some(KeyedAction { key, action }) = op.downcast_ref() {
        let call = match (action, ret.and_then(<dyn Any>::downcast_ref)) {
            (CounterAction::Add { amount }, _) => ("add", json!(amount)),
            (CounterAction::Read, Some(CounterRet::Sum(sum))) => ("read", json!(sum)),
            (CounterAction::Read, _) => ("read", json!(null)),
        };
        (key, call)
    } else if let Some(KeyedAction { key, action }) = op.downcast_ref() {
        let call = match (action, ret.and_then(<dyn Any>::downcast_ref)) {
            (SetAction::Add { element }, _) => ("add", json!(element)),
            (SetAction::Read, Some(SetRet::Elements(elements))) => ("read", json!(elements)),
            (SetAction::Read, _) => ("read", json!(null)),
        };
        (key, call)
    } else {
        let KeyedAction { key, action } = op.downcast_ref()?;
        let call = match (action, ret.and_then(<dyn Any>::downcast_ref)) {
            (QueueAction::Insert { value }, _) => ("enqueue", json!(value)),
            (QueueAction::Remove, Some(QueueRet::Taken(value))) => ("dequeue", json!(value)),
            (QueueAction::Remove, _) => ("dequeue", json!(null)),
            (QueueAction::Drain, Some(QueueRet::Drained(values))) => ("drain", json!(values)),
            (QueueAction::Drain, _) => ("drain", json!(null)),
        };
        (key, call)
    };
    Some(NamedCall { f, key: Some(key.to_string()).filter(|key| !key.is_empty()), value })
}
