//! Parses recorded operations on queues, priority queues, stacks and bags.
//!
//! A removal or peek that returned nil found the collection empty. A failed one implies nothing, because most tools
//! also record server timeouts as failures.

use std::fmt::Debug;

use super::expanded_drains::{self, verify};
use super::ordered::{Ordered, OrderedAction, OrderedOp, Priority};
use super::repeated_values::repeated_value;
use super::{Action, Queue, QueueAction, QueueOp, QueueRet};
use crate::format::{
    FormatError, InvalidOperation, RawOperation, RecordedSpec, Recording, Signature, plain_number,
};
use crate::hash::HashMap;
use crate::history::{Completion, History, op_id};
use crate::isolation::IsolationLevel;
use crate::model::{JudgeOptions, ModelDefinition, ModelHistory, UsedFunctions};
use crate::models::KeyedAction;
use crate::models::interpretation::acknowledgement;
use crate::models::packed::Packable;
use crate::models::packed::shapes::distinct_operations;
use crate::models::packed::table::read_collection;
use crate::models::recorded::{check_insertion, inserted_element, returned_list, unknown_operation};
use crate::phrases::brief;
use crate::sequential;
use crate::spec::Spec;
use crate::value::Value;
use crate::verdict::{Bounds, CheckOutcome, Verdict};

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
    read: |recorded, options| read_at(options.level, recorded, Queue::unordered()),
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
        return read_at(options.level, recording, spec.queue());
    }
    match spec.has_priorities() {
        true => read_at(options.level, &with_priorities(recording)?, spec),
        false => read_at(options.level, recording, spec),
    }
}

/// Checks that all inserted elements are numbers, and gives equal numbers such as `2.5` and `2.50` one spelling.
fn with_priorities<'a>(recording: &Recording<'a>) -> Result<Recording<'a>, FormatError> {
    let (mut has_strings, mut has_unsupported) = (false, false);
    for (index, raw) in distinct_operations(recording) {
        let is_number = match &raw.input {
            // A reader would have made a number of the cell `10`, so this is a real string, which sorts before "9".
            Some(Value::Text(text)) if plain_number(text).is_some() => false,
            Some(Value::Nil) | None => true,
            Some(value) => Priority::new(value).is_some(),
        };
        if !is_number && Signature::from_name(&raw.function) != Signature::Query {
            let message = "an element of a priority queue must be a number; record only its priority, or write a model for --model-command";
            return Err(recording.invalid(op_id(index), &InvalidOperation::invocation(message)));
        }
        has_unsupported |= raw.input.is_none();
        has_strings |= [&raw.input, &raw.output].iter().any(|value| matches!(value, Some(Value::Text(_))));
    }
    // A JSON number of more than 64 bits keeps its digits only if it is read like a table cell.
    if has_unsupported
        && recording.columns().strings_are_cells().is_none()
        && let Some(columns) = recording.columns().with(&[("strings", "cells".to_owned())])
        && let Ok(cells) = recording.read_again(&columns)
        && cells.stamps().eq(recording.stamps())
    {
        return with_priorities(&cells);
    }
    let (mut recording, mut spellings) = (recording.clone(), HashMap::default());
    if has_strings {
        recording.change_operations(&mut |raw| {
            for value in [&mut raw.input, &mut raw.output].into_iter().flatten() {
                if let Some(priority) = Priority::new(value) {
                    *value = spellings.entry(priority).or_insert_with(|| as_number(value)).clone();
                }
            }
            true
        });
    }
    Ok(recording)
}

/// Converts a numeric string to a number, unless that would round it.
fn as_number(value: &Value) -> Value {
    let number = if let Value::Text(text) = value { text.parse().ok().and_then(Value::number) } else { None };
    number.filter(|number| Priority::new(number) == Priority::new(value)).unwrap_or_else(|| value.clone())
}

/// Checks a history, and names a repeated value if it is the likely reason for an unknown verdict.
fn check<A: Action, S: Spec<Op = KeyedAction<A>, Ret = QueueRet>>(
    spec: &S,
    history: &History<S::Op, QueueRet>,
    bounds: &Bounds<'_>,
) -> CheckOutcome {
    let mut outcome = expanded_drains::check(spec, history, bounds);
    if let Some(undecided) = outcome.partitions.iter().find(|partition| partition.verdict == Verdict::Unknown)
        && let Some(value) =
            repeated_value(history.operations().iter().filter(|it| *it.op.key == undecided.key))
        && let Some(reason) = &mut outcome.reason
    {
        let value = brief(&value.to_string());
        *reason +=
            &format!("; {value} is inserted more than once, and unique values are checked much faster");
    }
    outcome
}

/// Reads a history to be checked for linearizability or sequential consistency, depending on `level`.
fn read_at<'a, A: Action, S>(
    level: IsolationLevel,
    recording: &Recording<'a>,
    spec: S,
) -> Result<ModelHistory<'a>, FormatError>
where
    S: Packable + RecordedSpec<Op = KeyedAction<A>, Ret = QueueRet> + Copy + Debug + Send + 'static,
{
    match level {
        IsolationLevel::StrongSessionSerializable => sequential::read(recording, |_| spec),
        _ => read_collection(recording, spec, check, verify),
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
