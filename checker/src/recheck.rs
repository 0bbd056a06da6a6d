//! Validates monitor results, so that a monitor bug costs time but never changes a verdict.
//!
//! A linearization is replayed against the specification. A refutation is validated from the operations alone, by code
//! that the monitor does not use. If validation fails, the check falls back to the search.

use std::fmt::Debug;

use crate::history::{Completion, Operation};
use crate::spec::{MonitorVerdict, Spec, initial_state};

/// Why a monitor returned no linearization. `R` is the model's refutation type.
#[derive(Debug)]
pub(crate) enum MonitorFailure<R> {
    /// There is no linearization.
    Refuted(R),
    /// The monitor cannot decide this history, for example because a value is written twice.
    Unclear,
}

impl<R> From<R> for MonitorFailure<R> {
    fn from(refutation: R) -> Self {
        Self::Refuted(refutation)
    }
}

/// Validates a monitor's result and returns its verdict, or `None` if the monitor was undecided or validation fails.
///
/// `is_linearization` replays the returned order, `holds` rechecks a refutation, and `witness` returns the operations
/// that the refutation consists of.
pub(crate) fn rechecked_verdict<R: Debug>(
    result: Result<Vec<u32>, MonitorFailure<R>>,
    is_linearization: impl FnOnce(&[u32]) -> bool,
    holds: impl FnOnce(&R) -> bool,
    witness: impl FnOnce(&R) -> Vec<u32>,
) -> Option<MonitorVerdict> {
    match result {
        Ok(order) => {
            let legal = is_linearization(&order);
            debug_assert!(legal, "the monitor returns a linearization");
            legal.then_some(MonitorVerdict::Legal(order))
        }
        Err(MonitorFailure::Refuted(refutation)) => {
            let holds = holds(&refutation);
            debug_assert!(holds, "the operations prove the refutation: {refutation:?}");
            holds.then(|| MonitorVerdict::Illegal(witness(&refutation)))
        }
        Err(MonitorFailure::Unclear) => None,
    }
}

/// Returns true if `order` is a linearization of `operations`: it contains every completed operation once and no
/// failed one, respects real time, and is legal for the specification.
pub(crate) fn is_linearization<S: Spec>(
    spec: &S,
    operations: &[&Operation<S::Op, S::Ret>],
    order: &[u32],
) -> bool {
    is_complete(operations, order)
        && respects_real_time(operations, order)
        && is_legal(spec, operations, order)
}

fn is_complete<O, R>(operations: &[&Operation<O, R>], order: &[u32]) -> bool {
    let mut ordered = vec![false; operations.len()];
    let once = order.iter().all(|index| {
        let there = ordered.get_mut(*index as usize);
        there.is_some_and(|there| !std::mem::replace(there, true))
    });
    once && operations.iter().zip(ordered).all(|(operation, ordered)| match operation.completion {
        Completion::Ok(_) => ordered,
        Completion::Fail => !ordered,
        Completion::Info => true,
    })
}

/// Returns true if `order` respects real time: an operation that completed before another began is listed first.
fn respects_real_time<O, R>(operations: &[&Operation<O, R>], order: &[u32]) -> bool {
    let mut earliest_return = u64::MAX;
    order.iter().rev().all(|index| {
        let operation = operations[*index as usize];
        earliest_return = earliest_return.min(operation.returned.unwrap_or(u64::MAX));
        operation.invoked <= earliest_return
    })
}

fn is_legal<S: Spec>(spec: &S, operations: &[&Operation<S::Op, S::Ret>], order: &[u32]) -> bool {
    let mut state = initial_state(spec, operations.first().map(|first| &first.op));
    order.iter().all(|index| {
        let operation = operations[*index as usize];
        spec.advance(&mut state, &operation.op, operation.ret())
    })
}
