//! Parses recorded operations on queues, priority queues, stacks and bags.
//!
//! A removal or peek that returned nil found the collection empty. A failed one implies nothing, because most tools
//! also record server timeouts as failures.

use std::fmt::Debug;
use std::sync::Arc;

use super::expanded_drains::{check, verify};
use super::ordered::{Ordered, OrderedAction, OrderedOp};
use super::{Action, Queue, QueueAction, QueueOp, QueueRet};
use crate::format::{FormatError, InvalidOperation, RawOperation, RecordedSpec, Recording};
use crate::history::{Completion, History};
use crate::isolation::IsolationLevel;
use crate::judged_history::TypedHistory;
use crate::model::{JudgeOptions, ModelDefinition, ModelHistory, UsedFunctions};
use crate::models::KeyedAction;
use crate::models::interpretation::acknowledgement;
use crate::models::recorded::{check_insertion, inserted_element, returned_list, unknown_operation};
use crate::sequential;
use crate::spec::Spec;
use crate::value::Value;

pub(crate) const QUEUE: ModelDefinition = ModelDefinition {
    name: "queue",
    aliases: &["fifo", "fifo-queue"],
    description: "enqueue, dequeue, peek and drain: first in, first out, no element lost or duplicated",
    functions: &["enqueue", "dequeue", "peek", "drain"],
    recognizes: |_| true,
    read: |recorded, options| read_ordered(recorded, options, Ordered::Oldest),
};

pub(crate) const BAG: ModelDefinition = ModelDefinition {
    name: "unordered-queue",
    aliases: &["bag"],
    description: "enqueue, dequeue and drain in any order: no element lost or duplicated",
    recognizes: |_| false,
    read: |recorded, options| Ok(judged(Queue::unordered(), recorded.typed::<Queue>()?, options)),
    functions: &["enqueue", "dequeue", "drain"],
};

pub(crate) const STACK: ModelDefinition = ModelDefinition {
    name: "stack",
    aliases: &["lifo"],
    description: "push, pop and peek: last in, first out, no element lost or duplicated",
    functions: &["push", "pop", "peek"],
    recognizes: |_| true,
    read: |recorded, options| read_ordered(recorded, options, Ordered::Newest),
};

pub(crate) const PRIORITY_QUEUE: ModelDefinition = ModelDefinition {
    name: "priority-queue",
    aliases: &["min-priority-queue", "min-heap"],
    description: "enqueue (push, insert), dequeue (pop, poll) and peek: the smallest number comes out first",
    functions: &["enqueue", "push", "insert", "dequeue", "pop", "poll", "peek"],
    // The operation names do not say which element comes out first.
    recognizes: |_| false,
    read: |recorded, options| read_ordered(recorded, options, Ordered::Smallest),
};

pub(crate) const MAX_PRIORITY_QUEUE: ModelDefinition = ModelDefinition {
    name: "max-priority-queue",
    aliases: &["max-heap"],
    description: "the same; the largest number comes out first",
    read: |recorded, options| read_ordered(recorded, options, Ordered::Largest),
    ..PRIORITY_QUEUE
};

/// Reads the history of an ordered collection. Without peeks and priorities, the faster monitors of [`Queue`] apply.
fn read_ordered<'a>(
    recording: &Recording<'a>,
    options: &JudgeOptions,
    spec: Ordered,
) -> Result<ModelHistory<'a>, FormatError> {
    if !spec.has_priorities() && !UsedFunctions::new(recording).functions.contains_key("peek") {
        return Ok(judged(spec.queue(), recording.typed::<Queue>()?, options));
    }
    let history = recording.typed::<Ordered>()?;
    let lacks_priority = |value| spec.has_priorities() && spec.priority(value).is_none();
    if let Some((id, _)) = history.iter().find(|(_, it)| it.op.action.inserted().is_some_and(lacks_priority))
    {
        let message = "an element of a priority queue must be a number; record only its priority, or write a model for --model-command";
        return Err(recording.invalid(id, &InvalidOperation::invocation(message)));
    }
    Ok(judged(spec, history, options))
}

/// Wraps `history` to be checked for linearizability or sequential consistency, as the options say.
fn judged<'a, A: Action, S>(
    spec: S,
    history: History<S::Op, QueueRet>,
    options: &JudgeOptions,
) -> ModelHistory<'a>
where
    S: Spec<Op = KeyedAction<A>, Ret = QueueRet> + Debug + Send + 'static,
{
    let history = Arc::new(history);
    match options.level {
        IsolationLevel::StrongSessionSerializable => sequential::judged(spec, history),
        _ => Arc::new(TypedHistory { spec, history, checker: check, verifier: verify }),
    }
}

/// Parses the result of a removal or a peek.
fn next_element(raw: &RawOperation) -> Result<QueueRet, InvalidOperation> {
    Ok(match raw.output()? {
        Value::Nil => QueueRet::Empty,
        value => QueueRet::Taken(value.clone()),
    })
}

impl RecordedSpec for Ordered {
    fn read(raw: &RawOperation) -> Result<(OrderedOp, Completion<QueueRet>), InvalidOperation> {
        let (action, completion) = match raw.function.as_ref() {
            "peek" => (OrderedAction::Peek, raw.completed(|| next_element(raw))?),
            "poll" => (OrderedAction::Remove, raw.completed(|| next_element(raw))?),
            "insert" => {
                let completion = match acknowledgement(raw)? {
                    Completion::Ok(()) => Completion::Ok(QueueRet::Done),
                    Completion::Fail => Completion::Fail,
                    Completion::Info => Completion::Info,
                };
                (OrderedAction::Insert(inserted_element(raw)?), completion)
            }
            _ => {
                let (op, completion) = Queue::read(raw)?;
                let action = match op.action {
                    QueueAction::Insert { value } => OrderedAction::Insert(value),
                    QueueAction::Remove => OrderedAction::Remove,
                    QueueAction::Drain => OrderedAction::Drain,
                };
                (action, completion)
            }
        };
        Ok((KeyedAction::new(raw.key.clone().unwrap_or_default(), action), completion))
    }
}

impl RecordedSpec for Queue {
    fn read(raw: &RawOperation) -> Result<(QueueOp, Completion<QueueRet>), InvalidOperation> {
        let action = match raw.function.as_ref() {
            "enqueue" | "push" => QueueAction::Insert { value: inserted_element(raw)? },
            "dequeue" | "pop" => QueueAction::Remove,
            "drain" => QueueAction::Drain,
            _ => return Err(unknown_operation(raw, "enqueue, dequeue, drain, push or pop")),
        };
        let completion = raw.completed(|| match &action {
            QueueAction::Insert { value } => check_insertion(raw, value).map(|()| QueueRet::Done),
            QueueAction::Remove => next_element(raw),
            QueueAction::Drain => {
                returned_list(raw, "a drain must return the list of removed elements").map(QueueRet::Drained)
            }
        })?;
        Ok((KeyedAction::new(raw.key.clone().unwrap_or_default(), action), completion))
    }
}
