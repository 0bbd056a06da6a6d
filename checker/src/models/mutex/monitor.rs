//! A greedy linearization algorithm for mutex histories.
//!
//! Each operation is linearized at its return. If it is illegal at that point, the earliest-returning pending operation
//! of the opposite kind is linearized just before it:
//!
//! ```text
//! acquire |---|   release |---------------|
//!                 acquire |---|                   the release takes effect when this acquisition returns
//! ```
//!
//! Deferring is safe, because an operation stays available until it returns. If no operation of the opposite kind is
//! pending, some time interval refutes the history, or several intervals that compete for the indeterminate operations.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use super::refutation::MutexRefutation;
use super::{Mutex, MutexAction, MutexOperation};
use crate::history::Completion;
use crate::models::refutation::Linearize;
use crate::recheck::MonitorFailure;
use crate::sort::sorted;

impl Linearize for Mutex {
    type Refutation = MutexRefutation;

    fn linearize(&self, operations: &[&MutexOperation]) -> Result<Vec<u32>, MonitorFailure<MutexRefutation>> {
        let happened =
            || (0u32..).zip(operations).filter(|(_, operation)| operation.completion != Completion::Fail);
        let returns = sorted(happened().filter_map(|(index, operation)| Some((operation.returned?, index))));
        let mut invocations = happened().peekable();
        // One heap of pending operations per kind, ordered by earliest return.
        let mut pending = [BinaryHeap::new(), BinaryHeap::new()];
        let mut is_placed = vec![false; operations.len()];
        let (mut order, mut is_held) = (Vec::with_capacity(operations.len()), false);
        // For each kind, the operations that were legal only after an indeterminate one.
        let mut needy = [Vec::new(), Vec::new()];
        for (stamp, index) in returns {
            while let Some((invoked, operation)) =
                invocations.next_if(|(_, operation)| operation.invoked <= stamp)
            {
                let returned = operation.returned.unwrap_or(u64::MAX);
                pending[operation.op.action as usize].push(Reverse((returned, invoked)));
            }
            if is_placed[index as usize] {
                continue;
            }
            let acquires = operations[index as usize].op.action == MutexAction::Acquire;
            if acquires == is_held {
                let other = if acquires { MutexAction::Release } else { MutexAction::Acquire };
                let first = std::iter::from_fn(|| pending[other as usize].pop())
                    .find(|Reverse((_, other))| !is_placed[*other as usize]);
                let needy = &mut needy[usize::from(acquires)];
                if matches!(first, None | Some(Reverse((u64::MAX, _)))) {
                    needy.push(index);
                }
                let Some(Reverse((_, other))) = first else {
                    let refutation = MutexRefutation::ending_with(operations, index)
                        .or_else(|| MutexRefutation::around(operations, needy));
                    return Err(refutation.map_or(MonitorFailure::Unclear, MonitorFailure::Refuted));
                };
                is_placed[other as usize] = true;
                order.push(other);
            }
            is_placed[index as usize] = true;
            order.push(index);
            is_held = acquires;
        }
        Ok(order)
    }
}
