//! Search pruning rules for queues, stacks and bags, with soundness arguments.

use super::{Discipline, Queue, QueueAction, QueueOp, QueueOperation, QueueRet, QueueState};
use crate::certificate::Reduction;
use crate::hash::HashSet;
use crate::history::{Completion, OpId, Reduced};
use crate::spec::{Pruning, without_unobserved};
use crate::value::Value;

impl Pruning<Self> for Queue {
    fn is_read_only(&self, _op: &QueueOp, ret: Option<&QueueRet>) -> bool {
        // A removal that finds a bag empty changes its state: it matches indeterminate removals with elements.
        self.discipline != Discipline::Unordered && ret == Some(&QueueRet::Empty)
    }

    /// Marks indeterminate insertions and removals that no other operation can observe.
    ///
    /// An indeterminate insertion may be left out if no removal returned its value. Take a linearization with it, and
    /// leave out the insertion together with the indeterminate removal that removed its element, if there is one. All
    /// other elements are removed as before, and a removal that found nothing still finds nothing.
    ///
    /// All indeterminate removals may be left out if values are unique and every acknowledged element was returned.
    /// They can only have removed elements of such insertions, or nothing.
    fn unobserved(&self, operations: &[&QueueOperation]) -> Vec<bool> {
        let returned: HashSet<&Value> = operations.iter().flat_map(|operation| returned(operation)).collect();
        let mut inserted: HashSet<&Value> = HashSet::default();
        let mut all_returned = true;
        let mut unobserved: Vec<bool> = Vec::with_capacity(operations.len());
        for operation in operations {
            let QueueAction::Insert { value } = &operation.op.action else {
                unobserved.push(false);
                continue;
            };
            let is_returned = returned.contains(value);
            let is_unobserved = operation.completion == Completion::Info && !is_returned;
            unobserved.push(is_unobserved);
            if operation.completion != Completion::Fail && !is_unobserved {
                all_returned &= inserted.insert(value) && is_returned;
            }
        }
        if all_returned {
            for (operation, unobserved) in operations.iter().zip(&mut unobserved) {
                *unobserved |=
                    operation.op.action == QueueAction::Remove && operation.completion == Completion::Info;
            }
        }
        unobserved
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
        match reduction {
            Reduction::Unseen { kept } => Some(without_unobserved(self, operations, kept)),
            Reduction::Only { units } => Some(only(operations, units)),
            _ => None,
        }
    }

    /// Proposes the values to keep in a reduced history: those inserted or returned by the operations in `about`.
    fn units(&self, operations: &[Reduced<QueueOp, QueueRet>], about: &[OpId]) -> Vec<Value> {
        let mut known = HashSet::default();
        let named = operations.iter().filter(|(id, _)| about.binary_search(id).is_ok());
        let values = named.flat_map(|(_, operation)| match &operation.op.action {
            QueueAction::Insert { value } => std::slice::from_ref(value),
            QueueAction::Remove | QueueAction::Drain => returned(operation),
        });
        values.filter(|value| known.insert(*value)).cloned().collect()
    }
}

/// Returns the values that a removal or a drain returned.
fn returned(operation: &QueueOperation) -> &[Value] {
    match operation.ret() {
        Some(QueueRet::Taken(value)) => std::slice::from_ref(value),
        Some(QueueRet::Drained(drained)) => drained,
        _ => &[],
    }
}

/// Applies [`Reduction::Only`]: erases all values except `units`, along with their insertions and removals.
///
/// A linearization stays valid without the erased elements, because the others keep their order. An indeterminate
/// removal that took an erased element can be dropped.
fn only(operations: &[Reduced<QueueOp, QueueRet>], units: &[Value]) -> Vec<Reduced<QueueOp, QueueRet>> {
    let units: HashSet<&Value> = units.iter().collect();
    let mut reduced = operations.to_vec();
    reduced.retain_mut(|(_, operation)| match (&operation.op.action, &mut operation.completion) {
        (QueueAction::Insert { value }, _) => units.contains(value),
        (_, Completion::Ok(QueueRet::Taken(value))) => units.contains(value),
        (_, Completion::Ok(QueueRet::Drained(drained))) => {
            *drained = drained.iter().filter(|value| units.contains(value)).cloned().collect();
            true
        }
        _ => true,
    });
    reduced
}
