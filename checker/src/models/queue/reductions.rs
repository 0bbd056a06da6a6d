//! Search pruning rules for queues, stacks and bags, with soundness arguments.

use super::{Action, ActionKind, Discipline, Queue, QueueOp, QueueOperation, QueueRet, QueueState};
use crate::certificate::Reduction;
use crate::hash::HashSet;
use crate::history::{Completion, OpId, Operation, Reduced};
use crate::models::KeyedAction;
use crate::spec::{Pruning, Spec, without_unobserved};
use crate::value::Value;

impl Pruning<Self> for Queue {
    fn is_read_only(&self, _op: &QueueOp, ret: Option<&QueueRet>) -> bool {
        // A removal that finds a bag empty changes its state: it matches indeterminate removals with elements.
        self.discipline != Discipline::Unordered && ret == Some(&QueueRet::Empty)
    }

    fn unobserved(&self, operations: &[&QueueOperation]) -> Vec<bool> {
        unobserved(operations)
    }

    fn state_bytes(&self, state: &QueueState) -> usize {
        match state {
            QueueState::Sequence(elements) => elements.capacity() * size_of::<Value>(),
            // A B-tree node is about two-thirds full.
            QueueState::Bag { elements, .. } => elements.len() * size_of::<(Value, usize)>() * 3 / 2,
        }
    }

    fn reduce(
        &self,
        operations: &[Reduced<QueueOp, QueueRet>],
        reduction: &Reduction,
    ) -> Option<Vec<Reduced<QueueOp, QueueRet>>> {
        reduce(self, operations, reduction)
    }

    fn units(&self, operations: &[Reduced<QueueOp, QueueRet>], about: &[OpId]) -> Vec<Value> {
        units(operations, about)
    }
}

/// Marks indeterminate insertions and removals that no other operation can observe.
///
/// An indeterminate insertion may be left out if no operation returned its value. To see why, consider a
/// linearization that contains the insertion. Drop the insertion, and also drop any removal that took its element. All
/// other elements are removed as before, and a removal that found nothing still finds nothing.
///
/// All indeterminate removals may be left out if values are unique and every other element has a known removal.
/// They can only have removed elements of such insertions, or nothing.
pub(super) fn unobserved<A: Action>(operations: &[&Operation<KeyedAction<A>, QueueRet>]) -> Vec<bool> {
    let (mut removed, mut peeked) = (HashSet::<&Value>::default(), HashSet::<&Value>::default());
    for operation in operations {
        match operation.op.action.kind() {
            ActionKind::Peek => peeked.extend(returned(operation)),
            _ => removed.extend(returned(operation)),
        }
    }
    let mut inserted: HashSet<&Value> = HashSet::default();
    let mut all_removed = true;
    let mut unobserved: Vec<bool> = Vec::with_capacity(operations.len());
    for operation in operations {
        let Some(value) = operation.op.action.inserted() else {
            unobserved.push(false);
            continue;
        };
        let is_removed = removed.contains(value);
        let is_unobserved =
            operation.completion == Completion::Info && !is_removed && !peeked.contains(value);
        unobserved.push(is_unobserved);
        if operation.completion != Completion::Fail && !is_unobserved {
            all_removed &= inserted.insert(value) && is_removed;
        }
    }
    if all_removed {
        for (operation, unobserved) in operations.iter().zip(&mut unobserved) {
            *unobserved |=
                operation.op.action.kind() == ActionKind::Remove && operation.completion == Completion::Info;
        }
    }
    unobserved
}

/// Implements [`Pruning::reduce`].
pub(super) fn reduce<A: Action, S: Spec<Op = KeyedAction<A>, Ret = QueueRet>>(
    spec: &S,
    operations: &[Reduced<S::Op, QueueRet>],
    reduction: &Reduction,
) -> Option<Vec<Reduced<S::Op, QueueRet>>> {
    match reduction {
        Reduction::Unseen { kept } => Some(without_unobserved(spec.pruning(), operations, kept)),
        Reduction::Only { units } => Some(only(operations, units)),
        _ => None,
    }
}

/// Proposes the values to keep in a reduced history: those inserted or returned by the operations in `about`.
pub(super) fn units<A: Action>(
    operations: &[Reduced<KeyedAction<A>, QueueRet>],
    about: &[OpId],
) -> Vec<Value> {
    let mut known = HashSet::default();
    let named = operations.iter().filter(|(id, _)| about.binary_search(id).is_ok());
    named.flat_map(|(_, operation)| values(operation)).filter(|value| known.insert(*value)).cloned().collect()
}

/// Returns the values that an operation inserted or returned.
pub(super) fn values<A: Action>(operation: &Operation<KeyedAction<A>, QueueRet>) -> &[Value] {
    operation.op.action.inserted().map_or_else(|| returned(operation), std::slice::from_ref)
}

/// Returns the values that a removal, a peek or a drain returned.
fn returned<O>(operation: &Operation<O, QueueRet>) -> &[Value] {
    match operation.ret() {
        Some(QueueRet::Taken(value)) => std::slice::from_ref(value),
        Some(QueueRet::Drained(drained)) => drained,
        _ => &[],
    }
}

/// Applies [`Reduction::Only`]: erases all values except `units`, along with their operations.
///
/// A linearization stays valid without the erased elements, because the others keep their order. An indeterminate
/// removal that took an erased element can be dropped.
fn only<A: Action>(
    operations: &[Reduced<KeyedAction<A>, QueueRet>],
    units: &[Value],
) -> Vec<Reduced<KeyedAction<A>, QueueRet>> {
    let units: HashSet<&Value> = units.iter().collect();
    let mut reduced = operations.to_vec();
    reduced.retain_mut(|(_, operation)| match (operation.op.action.inserted(), &mut operation.completion) {
        (Some(value), _) => units.contains(value),
        (_, Completion::Ok(QueueRet::Taken(value))) => units.contains(value),
        (_, Completion::Ok(QueueRet::Drained(drained))) => {
            *drained = drained.iter().filter(|value| units.contains(value)).cloned().collect();
            true
        }
        _ => true,
    });
    reduced
}
