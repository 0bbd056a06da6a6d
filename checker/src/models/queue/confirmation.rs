//! Confirms a suspected violation by a search over the few values that it involves.

use super::reductions::values;
use super::{Action, ActionKind, QueueRet};
use crate::hash::HashMap;
use crate::history::{Completion, Operation};
use crate::models::KeyedAction;
use crate::search::{Decision, Search};
use crate::spec::Spec;
use crate::value::Value;
use crate::verdict::Bounds;

/// The number of operations below which a search is usually quick.
pub(super) const FEW_OPERATIONS: usize = 200;

/// Returns the budget of a confirmation, which is small because nothing interrupts it.
pub(super) fn budget() -> Bounds<'static> {
    Bounds { steps_max: 1_000_000, memory_bytes_max: 128 << 20, ..Bounds::default() }
}

/// Returns the indices of the sorted `witness` and of all operations that insert or may remove its values. If those
/// are illegal, so is the history. Returns `None` if the history has a drain.
///
/// Each copy that no removal returned needs at most one indeterminate removal, and the earliest are the most useful.
pub(super) fn around_witness<A: Action>(
    operations: &[&Operation<KeyedAction<A>, QueueRet>],
    witness: &[u32],
) -> Option<Vec<u32>> {
    let named = witness.iter().flat_map(|index| values(operations[*index as usize]));
    let mut leftover: HashMap<&Value, i64> = named.map(|value| (value, 0)).collect();
    for operation in operations.iter().filter(|operation| operation.completion != Completion::Fail) {
        let copies = values(operation).first().and_then(|value| leftover.get_mut(value));
        match (operation.op.action.kind(), copies) {
            (ActionKind::Drain, _) => return None,
            (ActionKind::Insert(_), Some(copies)) => *copies += 1,
            (ActionKind::Remove, Some(copies)) => *copies -= 1,
            _ => {}
        }
    }
    let mut removals = 0..leftover.values().map(|copies| *copies.max(&0)).sum::<i64>();
    let mut kept = Vec::new();
    for (index, operation) in (0u32..).zip(operations) {
        let stays = match (operation.op.action.kind(), &operation.completion) {
            (ActionKind::Peek, _) | (_, Completion::Ok(QueueRet::Empty)) => {
                witness.binary_search(&index).is_ok()
            }
            (ActionKind::Remove, Completion::Info) => removals.next().is_some(),
            _ => values(operation).iter().any(|value| leftover.contains_key(value)),
        };
        kept.extend(stays.then_some(index));
    }
    Some(kept)
}

/// Returns true if the search decides a short history in a few steps.
pub(super) fn is_easy<S: Spec>(spec: &S, operations: &[&Operation<S::Op, S::Ret>]) -> bool {
    let bounds = Bounds { steps_max: 20_000, ..budget() };
    operations.len() < FEW_OPERATIONS
        && !matches!(Search::new(spec).decide(operations, &bounds), Decision::Undecided(_))
}

/// Returns whether the operations have no linearization, or `None` if the budget does not suffice.
pub(super) fn is_illegal<S: Spec>(spec: &S, operations: &[&Operation<S::Op, S::Ret>]) -> Option<bool> {
    match Search::new(spec).decide(operations, &budget()) {
        Decision::Legal(_) => Some(false),
        Decision::Illegal { .. } => Some(true),
        Decision::Undecided(_) => None,
    }
}
