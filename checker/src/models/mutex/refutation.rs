//! Refutations of mutexes, with their explanations: an interval with too many operations of one kind.

use super::{Mutex, MutexAction, MutexOperation};
use crate::history::Completion;
use crate::models::refutation::{Explainer, Explanation, Refutation};
use crate::sort::sorted;
use crate::verdict::Violation;

/// The number of operations that a sentence names. Of more it gives the number.
const NAMED_MAX: usize = 4;

/// A proof that a mutex has no linearization: an interval in which more operations of one kind ran than operations of
/// the other kind can have separated.
///
/// ```text
/// acquire |---|                                acquire |---|
///                release |---|  acquire |---|                      three acquisitions, but one release
/// ```
#[derive(Debug)]
pub(in crate::models) struct MutexRefutation {
    action: MutexAction,
    /// The operations of that kind that ran within the interval, in the order of their invocations.
    within: Vec<u32>,
    /// The operations of the other kind that may have taken effect in the interval.
    others: Vec<u32>,
    /// True if the proof uses that the mutex is free at the start of the history.
    is_from_start: bool,
}

impl MutexRefutation {
    /// Returns the shortest such interval that ends with the return of `last`. It counts the operations itself, so the
    /// monitor need not be right.
    pub(super) fn ending_with(operations: &[&MutexOperation], last: u32) -> Option<Self> {
        let action = operations[last as usize].op.action;
        let until = operations[last as usize].returned?;
        let of_kind = |is_same: bool| {
            (0u32..).zip(operations).filter(move |(_, operation)| {
                operation.completion != Completion::Fail && (operation.op.action == action) == is_same
            })
        };
        let within = of_kind(true)
            .filter(|(_, operation)| operation.returned.is_some_and(|returned| returned <= until));
        let within = sorted(within.map(|(index, operation)| (operation.invoked, index)));
        let others = of_kind(false).filter(|(_, operation)| operation.invoked <= until);
        let others = sorted(others.map(|(index, operation)| (operation.returned.unwrap_or(u64::MAX), index)));
        for first in (0..within.len()).rev() {
            let first_other = others.partition_point(|(returned, _)| *returned < within[first].0);
            let (more, less) = (within.len() - first, others.len() - first_other);
            // `less` operations can separate `less + 1` others. At the start they separate only `less` releases,
            // because an acquisition must come first.
            let is_start = first == 0 && first_other == 0;
            if more > less + 1 || (is_start && action == MutexAction::Release && more > less) {
                let within = sorted(within[first..].iter().map(|(_, index)| *index));
                let others = sorted(others[first_other..].iter().map(|(_, index)| *index));
                return Some(Self { action, within, others, is_from_start: more == less + 1 });
            }
        }
        None
    }
}

impl Refutation<Mutex> for MutexRefutation {
    fn witness(&self) -> Vec<u32> {
        self.within.clone()
    }

    fn holds(&self, _: &Mutex, _: &[&MutexOperation]) -> bool {
        // `ending_with` proved it.
        true
    }

    fn explain(&self, explainer: &Explainer<'_, '_, Mutex>) -> Violation {
        let Self { action, within, others, is_from_start } = self;
        let names = |indices: &[u32]| {
            let names: Vec<String> =
                indices.iter().take(NAMED_MAX).map(|index| explainer.by(*index)).collect();
            let more = indices.len().saturating_sub(NAMED_MAX);
            let more = if more > 0 { format!(" and {more} more") } else { String::new() };
            format!("{}{more}", names.join(", "))
        };
        let (kind, did, undid, other) = match action {
            MutexAction::Acquire => ("double-grant", "acquired", "released", "release"),
            MutexAction::Release => ("not-held", "released", "acquired", "acquire"),
        };
        let count = within.len();
        let message = match (within.as_slice(), others.len()) {
            ([only], 0) => format!("{} released a mutex that no operation had acquired", explainer.by(*only)),
            ([one, next], 0) => format!(
                "{} and {} both {did} the mutex, and no {other} can have come between",
                explainer.by(*one),
                explainer.by(*next)
            ),
            (_, 0) => {
                format!("the mutex was {did} {count} times within a time in which no operation {undid} it")
            }
            (_, 1) => format!(
                "the mutex was {did} {count} times within a time in which it was {undid} at most once"
            ),
            (_, others) => format!(
                "the mutex was {did} {count} times within a time in which it was {undid} {others} times at most"
            ),
        };
        let steps = vec![
            format!("it was {did} by {}", names(within)),
            match others.len() {
                0 => format!("meanwhile no operation {undid} it"),
                _ => format!("meanwhile it can only have been {undid} by {}", names(others)),
            },
            if *is_from_start {
                format!("it was free in the beginning, so there must be {count} at least to {other} it")
            } else {
                format!("between any two there must be one to {other} it: {} at least", count - 1)
            },
        ];
        explainer
            .violation(Explanation::from_steps(kind, message, steps), &[within.as_slice(), others].concat())
    }
}

#[cfg(test)]
mod tests;
