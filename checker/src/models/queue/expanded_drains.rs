//! Checks histories with drains, in which a client removes elements one by one until the queue is empty.
//!
//! A recorded drain is not atomic, because other clients can act between its removals. It is expanded into one removal
//! per element plus one empty removal, all within the drain's time interval:
//!
//! ```text
//! drain -> [1, 3] |------|     becomes     dequeue -> 1, dequeue -> 3, dequeue -> nothing |------|
//! ```
//!
//! Certificates refer to the expanded history and use its operation IDs.

use super::{Action, ActionKind, QueueRet};
use crate::check::Check;
use crate::hash::HashMap;
use crate::history::{Completion, History, OpId, Operation};
use crate::linearizable::Linearizable;
use crate::models::KeyedAction;
use crate::spec::Spec;
use crate::verdict::{Bounds, CheckOutcome, Violation};
use crate::verify::{NotProven, verify_all};

type QueueHistory<A> = History<KeyedAction<A>, QueueRet>;

/// Checks a history for linearizability, expanding each drain into individual removals.
pub(super) fn check<A: Action, S: Spec<Op = KeyedAction<A>, Ret = QueueRet>>(
    queue: &S,
    history: &QueueHistory<A>,
    bounds: &Bounds<'_>,
) -> CheckOutcome {
    if !has_drains(history) {
        return Linearizable.check(queue, history, bounds);
    }
    let (expanded, origins) = expand(history);
    let mut outcome = Linearizable.check(queue, &expanded, bounds);
    for violation in &mut outcome.violations {
        restore_drains(violation, &origins);
    }
    let operations = history.partitions(|op| op.partition());
    for partition in &mut outcome.partitions {
        partition.operations = operations.get(partition.key.as_str()).map_or(0, Vec::len);
    }
    outcome
}

/// Verifies the certificates produced by [`check`].
pub(super) fn verify<A: Action, S: Spec<Op = KeyedAction<A>, Ret = QueueRet>>(
    queue: &S,
    history: &QueueHistory<A>,
    outcome: &CheckOutcome,
    bounds: &Bounds<'_>,
) -> Result<(), NotProven> {
    if has_drains(history) {
        verify_all(queue, &expand(history).0, outcome, bounds)
    } else {
        verify_all(queue, history, outcome, bounds)
    }
}

fn has_drains<A: Action>(history: &QueueHistory<A>) -> bool {
    history.operations().iter().any(|operation| operation.op.action.kind() == ActionKind::Drain)
}

/// Expands drains into removals. Also returns the original ID of each operation in the expanded history.
fn expand<A: Action>(history: &QueueHistory<A>) -> (QueueHistory<A>, Vec<OpId>) {
    let mut remaining = remaining_elements(history);
    let (mut expanded, mut origins) = (Vec::with_capacity(history.len()), Vec::with_capacity(history.len()));
    for (id, operation) in history.iter() {
        let removal = |completion| Operation {
            op: KeyedAction { key: operation.op.key.clone(), action: A::REMOVE },
            completion,
            ..operation.clone()
        };
        match (operation.op.action.kind(), &operation.completion) {
            (ActionKind::Drain, Completion::Ok(QueueRet::Drained(elements))) => {
                let returns = elements.iter().cloned().map(QueueRet::Taken).chain([QueueRet::Empty]);
                expanded.extend(returns.map(|ret| removal(Completion::Ok(ret))));
            }
            (ActionKind::Drain, Completion::Info) => {
                // The first indeterminate drain may have removed all remaining elements. Later ones need no removals.
                let count = remaining.remove(operation.op.key.as_ref()).unwrap_or(0);
                expanded.extend((0..count).map(|_| removal(Completion::Info)));
            }
            (ActionKind::Drain, _) => expanded.push(removal(Completion::Fail)),
            _ => expanded.push(operation.clone()),
        }
        origins.resize(expanded.len(), id);
    }
    (History::from_sorted(expanded), origins)
}

/// Returns, for each key, an upper bound on the number of elements that no operation returned.
fn remaining_elements<A: Action>(history: &QueueHistory<A>) -> HashMap<&str, usize> {
    let mut copies = HashMap::default();
    for operation in history.operations() {
        let key = operation.op.key.as_ref();
        let mut remove = |value| *copies.entry((key, value)).or_insert(0i64) -= 1;
        match (operation.op.action.kind(), operation.ret()) {
            (ActionKind::Insert(value), _) if operation.completion != Completion::Fail => {
                *copies.entry((key, value)).or_insert(0) += 1;
            }
            (ActionKind::Remove | ActionKind::Drain, Some(QueueRet::Taken(value))) => remove(value),
            (_, Some(QueueRet::Drained(values))) => values.iter().for_each(remove),
            _ => {}
        }
    }
    let mut remaining = HashMap::default();
    for ((key, _), copies) in copies {
        *remaining.entry(key).or_insert(0) += usize::try_from(copies).unwrap_or(0);
    }
    remaining
}

/// Maps the expanded removals in a violation back to their original drains.
fn restore_drains(violation: &mut Violation, origins: &[OpId]) {
    let wrong = violation.wrong_operation().map(|id| origins[id.index()]);
    violation.set_wrong_operation(wrong);
    let restore = |id: &mut OpId| *id = origins[id.index()];
    violation.operations.iter_mut().for_each(restore);
    violation.operations.dedup();
    for edge in &mut violation.edges {
        restore(&mut edge.from);
        restore(&mut edge.to);
        edge.evidence.iter_mut().for_each(restore);
    }
    // Removals within one drain are unordered.
    violation.edges.retain(|edge| edge.from != edge.to);
}
