//! Parses recorded operations on queues, stacks and bags.
//!
//! A removal that returned nil found the collection empty. A failed removal implies nothing, because most tools also
//! record server timeouts as failures.

use super::expanded_drains::{check, verify};
use super::{Queue, QueueAction, QueueOp, QueueRet};
use crate::format::{InvalidOperation, RawOperation, RecordedSpec};
use crate::history::Completion;
use crate::model::ModelDefinition;
use crate::models::KeyedAction;
use crate::models::recorded::{
    check_insertion, inserted_element, read_typed, returned_list, unknown_operation,
};
use crate::value::Value;

pub(crate) const QUEUE: ModelDefinition = ModelDefinition {
    name: "queue",
    aliases: &["fifo", "fifo-queue"],
    description: "enqueue, dequeue and drain: first in, first out, no element lost or duplicated",
    functions: &["enqueue", "dequeue", "drain"],
    recognizes: |_| true,
    read: |recorded, _| read_typed(recorded, Queue::fifo(), check, verify),
};

pub(crate) const BAG: ModelDefinition = ModelDefinition {
    name: "unordered-queue",
    aliases: &["bag"],
    description: "enqueue, dequeue and drain in any order: no element lost or duplicated",
    recognizes: |_| false,
    read: |recorded, _| read_typed(recorded, Queue::unordered(), check, verify),
    functions: &["enqueue", "dequeue", "drain"],
};

pub(crate) const STACK: ModelDefinition = ModelDefinition {
    name: "stack",
    aliases: &["lifo"],
    description: "push and pop: last in, first out, no element lost or duplicated",
    functions: &["push", "pop"],
    recognizes: |_| true,
    read: |recorded, _| read_typed(recorded, Queue::lifo(), check, verify),
};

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
            QueueAction::Remove => Ok(match raw.output()? {
                Value::Nil => QueueRet::Empty,
                value => QueueRet::Taken(value.clone()),
            }),
            QueueAction::Drain => {
                returned_list(raw, "a drain must return the list of removed elements").map(QueueRet::Drained)
            }
        })?;
        Ok((KeyedAction::new(raw.key.clone().unwrap_or_default(), action), completion))
    }
}
