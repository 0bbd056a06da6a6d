//! Jepsen's `total-queue` check: every enqueued element must be dequeued at least once, in any order.
//!
//! ```text
//! enqueue 1      dequeue -> 1      dequeue -> 1       valid: an element may be delivered again
//! enqueue 1      drain -> []                          lost
//! ```
//!
//! The queue must be empty at the end of the history, for example after a drain. Timestamps are ignored.

use super::{ObjectOperation, Rule, RuleVerdict, judged};
use crate::format::RecordedSpec;
use crate::hash::IndexMap;
use crate::history::Completion;
use crate::model::ModelDefinition;
use crate::models::interpretation::convert;
use crate::models::{Queue, QueueAction, QueueRet};
use crate::phrases::by;
use crate::value::Value;
use crate::verdict::{CheckKind, ViolationKind};

pub(crate) const TOTAL_QUEUE: ModelDefinition = ModelDefinition {
    name: TotalQueue::NAME,
    aliases: &[],
    description: "enqueue, dequeue and drain, as in Jepsen: every acknowledged element comes out at least once",
    functions: &["enqueue", "dequeue", "drain"],
    recognizes: |_| false,
    read: |recorded, _| {
        Ok(judged::<_, TotalQueue>(Queue::unordered(), convert(recorded, |_, raw| Queue::read(raw))?))
    },
};

struct TotalQueue;

/// The indices of the operations on one queue element.
#[derive(Default)]
struct ElementUses {
    acknowledged: Vec<usize>,
    is_indeterminate: bool,
    failed: Option<usize>,
    removals: Vec<usize>,
}

impl Rule<Queue> for TotalQueue {
    const NAME: &'static str = CheckKind::TotalQueue.name();
    const UNOBSERVED: &'static str =
        "no element was acknowledged, or no dequeue or drain completed: nothing to check";

    fn evaluate(queue: &Queue, operations: &[ObjectOperation<'_, Queue>]) -> RuleVerdict {
        let mut elements: IndexMap<&Value, ElementUses> = IndexMap::default();
        let (mut is_read, mut is_drain_open) = (false, false);
        for (index, (_, operation)) in operations.iter().enumerate() {
            let removed = match (&operation.op.action, &operation.completion) {
                (QueueAction::Insert { value }, completion) => {
                    let uses = elements.entry(value).or_default();
                    match completion {
                        Completion::Ok(_) => uses.acknowledged.push(index),
                        Completion::Info => uses.is_indeterminate = true,
                        Completion::Fail => uses.failed = Some(index),
                    }
                    continue;
                }
                (_, Completion::Ok(QueueRet::Taken(value))) => std::slice::from_ref(value),
                (_, Completion::Ok(QueueRet::Drained(values))) => values,
                (_, Completion::Ok(_)) => &[],
                (action, completion) => {
                    is_drain_open |= *action == QueueAction::Drain && *completion == Completion::Info;
                    continue;
                }
            };
            is_read = true;
            removed.iter().for_each(|value| elements.entry(value).or_default().removals.push(index));
        }
        let words = |index: usize| by(queue, operations[index].1);
        for (element, uses) in &elements {
            let is_possible = !uses.acknowledged.is_empty() || uses.is_indeterminate;
            if is_possible {
                continue;
            }
            let Some(removal) = uses.removals.first() else { continue };
            let cause = match uses.failed {
                None => ", which no operation enqueued".to_owned(),
                Some(failed) => format!(" although {} had failed", words(failed)),
            };
            let witness = uses.failed.into_iter().chain([*removal]).map(|index| operations[index].0);
            let message = format!("{} took {element}{cause}", words(*removal));
            return RuleVerdict::Broken(ViolationKind::Phantom, message, witness.collect());
        }
        let lost = elements
            .iter()
            .find_map(|(element, it)| Some((element, *it.acknowledged.get(it.removals.len())?)));
        match lost {
            Some(_) if is_drain_open => {
                RuleVerdict::Undecided("an indeterminate drain may have taken the elements that are missing")
            }
            Some((element, insertion)) if is_read => {
                let message = format!(
                    "{element} is lost: {} was acknowledged, but no dequeue or drain returned it",
                    words(insertion)
                );
                RuleVerdict::Broken(ViolationKind::Lost, message, vec![operations[insertion].0])
            }
            None if elements.values().any(|uses| !uses.removals.is_empty()) => RuleVerdict::Holds,
            _ => RuleVerdict::Unobserved,
        }
    }
}
