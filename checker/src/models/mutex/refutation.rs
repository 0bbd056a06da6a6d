//! Mutex refutations (time intervals with too many acquires or too many releases) and their explanations.

use super::{Mutex, MutexAction, MutexOperation};
use crate::history::Completion;
use crate::models::refutation::{Explainer, Explanation, Refutation};
use crate::sort::sorted;
use crate::verdict::{Violation, ViolationKind};

/// The maximum number of operations listed in a message. The rest are only counted.
const NAMED_MAX: usize = 4;

/// A proof that a mutex history is not linearizable: a time interval with too many acquires, or too many releases, for
/// the two to alternate.
///
/// ```text
/// acquire |---|                                acquire |---|
///                release |---|  acquire |---|                      three acquisitions, but one release
/// ```
#[derive(Debug)]
pub(in crate::models) struct MutexRefutation {
    action: MutexAction,
    /// The operations of type `action` that ran entirely within the interval, in invocation order.
    within: Vec<u32>,
    /// The operations of the opposite type to `action` that may have taken effect in the interval.
    others: Vec<u32>,
    /// True if the proof relies on the mutex being initially free.
    is_from_start: bool,
}

impl MutexRefutation {
    /// Returns the shortest refuting interval that ends when `last` returns. This recounts the operations rather than
    /// trusting the monitor.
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
            MutexAction::Acquire => (ViolationKind::DoubleGrant, "acquired", "released", "release"),
            MutexAction::Release => (ViolationKind::NotHeld, "released", "acquired", "acquire"),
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
                format!("the mutex was {did} {count} times in an interval in which no operation {undid} it")
            }
            (_, 1) => format!(
                "the mutex was {did} {count} times in an interval in which it was {undid} at most once"
            ),
            (_, others) => format!(
                "the mutex was {did} {count} times in an interval in which it was {undid} at most {others} times"
            ),
        };
        let steps = vec![
            format!("it was {did} by {}", names(within)),
            match others.len() {
                0 => format!("meanwhile no operation {undid} it"),
                _ => format!("meanwhile it can only have been {undid} by {}", names(others)),
            },
            if *is_from_start {
                format!(
                    "it was initially free, so the number of operations that {other} it must be at least {count}"
                )
            } else {
                format!(
                    "between any two of those, some operation must {other} it: at least {} in total",
                    count - 1
                )
            },
        ];
        let explanation = Explanation::from_steps(kind, message, steps);
        explainer.violation(
            explanation,
            explainer.last_returned(within),
            &[within.as_slice(), others].concat(),
        )
    }
}

#[cfg(test)]
mod tests;
