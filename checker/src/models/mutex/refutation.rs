//! Mutex refutations (time intervals with too many acquires or too many releases) and their explanations.

use serde::{Deserialize, Serialize};

use super::{Mutex, MutexAction, MutexOperation};
use crate::history::Completion;
use crate::models::refutation::{Explainer, Explanation, Refutation};
use crate::sort::sorted;
use crate::verdict::{Violation, ViolationKind};

/// The maximum number of operations listed in a message. The rest are only counted.
const NAMED_MAX: usize = 4;

/// A proof that a mutex history is not linearizable: time intervals with too many acquires, or too many releases, for
/// the two to alternate.
///
/// ```text
/// acquire |---|                                acquire |---|
///                release |---|  acquire |---|                      three acquisitions, but one release
/// ```
///
/// One interval suffices, unless several need the same indeterminate operation.
#[derive(Debug, Serialize, Deserialize)]
pub(in crate::models) struct MutexRefutation {
    action: MutexAction,
    /// For each interval in turn, the operations of type `action` that ran entirely within it, in invocation order.
    within: Vec<Vec<u32>>,
    /// The operations of the opposite type to `action` that may have taken effect in one of the intervals.
    others: Vec<u32>,
    /// True if the proof relies on the mutex being initially free.
    is_from_start: bool,
}

/// The operations of a history, arranged for counting those in an interval.
struct Alternation {
    action: MutexAction,
    /// The invocation, return and index of each completed operation of type `action`, in invocation order.
    same: Vec<(u64, u64, u32)>,
    /// The sorted invocations of the opposite operations that are counted.
    others_invoked: Vec<u64>,
    others_returned: Vec<u64>,
}

impl Alternation {
    fn new(operations: &[&MutexOperation], action: MutexAction, counts: fn(&MutexOperation) -> bool) -> Self {
        let same = (0u32..).zip(operations).filter(|(_, it)| it.op.action == action && it.ret().is_some());
        let others = || operations.iter().filter(|it| it.op.action != action && counts(it));
        Self {
            action,
            same: same.filter_map(|(index, it)| Some((it.invoked, it.returned?, index))).collect(),
            others_invoked: others().map(|it| it.invoked).collect(),
            others_returned: sorted(others().map(|it| it.returned.unwrap_or(u64::MAX))),
        }
    }

    /// Finds the shortest interval that ends at `until` and lacks `lacking(start)` opposite operations. Returns its
    /// operations, and whether it lacks them only because the mutex is initially free.
    fn shortest(&self, until: u64, lacking: impl Fn(u64) -> usize) -> Option<(Vec<u32>, bool)> {
        let begun = self.others_invoked.partition_point(|invoked| *invoked <= until);
        let same = &self.same[..self.same.partition_point(|(invoked, ..)| *invoked <= until)];
        let mut within = Vec::new();
        for (invoked, _, index) in same.iter().rev().filter(|(_, returned, _)| *returned <= until) {
            within.push(*index);
            let others = begun - self.others_returned.partition_point(|returned| returned < invoked);
            // `others` operations can separate one more than that.
            if within.len() > others + lacking(*invoked) {
                return Some((sorted(within), false));
            }
        }
        // At the start, an acquisition must also precede the first release.
        (self.action == MutexAction::Release && within.len() >= begun + lacking(0))
            .then(|| (sorted(within), true))
    }
}

impl MutexRefutation {
    /// Returns the shortest refuting interval that ends when `last` returns.
    pub(super) fn ending_with(operations: &[&MutexOperation], last: u32) -> Option<Self> {
        let last = operations[last as usize];
        let alternation =
            Alternation::new(operations, last.op.action, |it| it.completion != Completion::Fail);
        let (within, is_from_start) = alternation.shortest(last.returned?, |_| 1)?;
        Self::checked(operations, last.op.action, vec![within], is_from_start)
    }

    /// Returns disjoint intervals that together refute the history. Each operation in `needy` had to be preceded by an
    /// indeterminate one of the opposite type, and none was left for the last. They are sorted by return.
    pub(super) fn around(operations: &[&MutexOperation], needy: &[u32]) -> Option<Self> {
        let action = operations[*needy.last()? as usize].op.action;
        let alternation = Alternation::new(operations, action, |it| it.ret().is_some());
        let mut ends: Vec<u64> =
            needy.iter().filter_map(|index| operations[*index as usize].returned).collect();
        let (mut intervals, mut is_from_start) = (Vec::new(), false);
        while let Some(until) = ends.last() {
            let before = |start: u64| ends.partition_point(|end| *end < start);
            let within;
            (within, is_from_start) = alternation.shortest(*until, |start| ends.len() - before(start))?;
            let start = if is_from_start { 0 } else { operations[*within.first()? as usize].invoked };
            ends.truncate(before(start));
            intervals.push(within);
        }
        intervals.reverse();
        Self::checked(operations, action, intervals, is_from_start)
    }

    fn checked(
        operations: &[&MutexOperation],
        action: MutexAction,
        within: Vec<Vec<u32>>,
        is_from_start: bool,
    ) -> Option<Self> {
        let mut refutation = Self { action, within, others: Vec::new(), is_from_start };
        refutation.others = refutation.separators(operations)?;
        refutation.holds(&Mutex, operations).then_some(refutation)
    }

    /// Returns the opposite operations that overlap an interval, or `None` if the intervals are not disjoint.
    fn separators(&self, operations: &[&MutexOperation]) -> Option<Vec<u32>> {
        let mut spans: Vec<(u64, u64)> = Vec::new();
        for within in &self.within {
            let within = || within.iter().map(|index| operations[*index as usize]);
            let is_start = self.is_from_start && spans.is_empty();
            let from = if is_start { 0 } else { within().map(|it| it.invoked).min()? };
            if spans.last().is_some_and(|(_, until)| *until >= from) {
                return None;
            }
            spans.push((from, within().filter_map(|it| it.returned).max()?));
        }
        let may_separate = |it: &MutexOperation| {
            let next = spans.get(spans.partition_point(|(_, until)| *until < it.invoked));
            it.op.action != self.action
                && it.completion != Completion::Fail
                && next.is_some_and(|(from, _)| it.returned.is_none_or(|returned| returned >= *from))
        };
        Some((0u32..).zip(operations).filter(|(_, it)| may_separate(it)).map(|(index, _)| index).collect())
    }

    /// Returns the number of opposite operations that the intervals need.
    fn needed(&self) -> usize {
        let needs_first =
            self.is_from_start && self.action == MutexAction::Release && !self.within.is_empty();
        self.within.iter().map(|within| within.len().saturating_sub(1)).sum::<usize>()
            + usize::from(needs_first)
    }
}

impl Refutation<Mutex> for MutexRefutation {
    fn witness(&self) -> Vec<u32> {
        self.within.iter().flatten().chain(&self.others).copied().collect()
    }

    fn holds(&self, _: &Mutex, operations: &[&MutexOperation]) -> bool {
        let within = self.within.concat();
        let is_required = |it: &MutexOperation| it.op.action == self.action && it.ret().is_some();
        within.is_sorted_by(|one, next| one < next)
            && within.iter().all(|index| is_required(operations[*index as usize]))
            && self.separators(operations).is_some_and(|separators| separators == self.others)
            && self.needed() > self.others.len()
    }

    fn explain(&self, explainer: &Explainer<'_, '_, Mutex>) -> Violation {
        let Self { action, within: intervals, others, is_from_start } = self;
        let (within, needed) = (&intervals.concat(), self.needed());
        let (span, same) = match intervals.len() {
            1 => ("an interval".to_owned(), ""),
            count => (format!("{count} intervals"), " in one interval"),
        };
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
                format!("the mutex was {did} {count} times in {span} in which no operation {undid} it")
            }
            (_, 1) => {
                format!("the mutex was {did} {count} times in {span} in which it was {undid} at most once")
            }
            (_, others) => format!(
                "the mutex was {did} {count} times in {span} in which it was {undid} at most {others} times"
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
                    "it was initially free, so the number of operations that {other} it must be at least {needed}"
                )
            } else {
                format!(
                    "between any two of those{same}, some operation must {other} it: at least {needed} in total"
                )
            },
        ];
        let explanation = Explanation::from_steps(kind, message, steps);
        explainer.violation(explanation, explainer.last_returned(within), &self.witness())
    }
}

#[cfg(test)]
mod tests;
