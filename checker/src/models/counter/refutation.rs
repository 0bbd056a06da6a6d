//! Counter refutations (pairs of reads that rule out any linearization) and their explanations.
//!
//! A refutation is verified against the operations alone, without sharing code with the monitor.

use serde::{Deserialize, Serialize};

use super::{Counter, CounterAction, CounterOperation, CounterRet};
use crate::history::Completion;
use crate::models::refutation::{Explainer, Explanation, Refutation};
use crate::phrases::by_of;
use crate::verdict::{Violation, ViolationKind};

/// The maximum number of additions listed in an explanation. The rest are only counted.
const NAMED_MAX: usize = 8;

/// A proof that a counter history is not linearizable: two reads that are inconsistent with the additions between them.
/// Operations are identified by history index.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(in crate::models) struct CounterRefutation {
    /// The earlier read, or `None` for the initial value of zero.
    pub(super) before: Option<u32>,
    pub(super) after: u32,
    pub(super) anomaly: SumAnomaly,
}

/// How the difference between two counter reads contradicts the additions between them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum SumAnomaly {
    /// The difference is below the minimum possible sum of the additions between the reads.
    TooLow,
    /// The difference is above the maximum possible sum of the additions between the reads.
    TooHigh,
    /// All additions have the same amount, and the difference is not a multiple of it.
    NoMultiple,
}

impl CounterRefutation {
    /// Returns the additions, with amounts, that yield the minimum (`is_least`) or maximum change between the two
    /// reads. This includes all additions that must fall between the reads, plus the optional ones that extend the
    /// bound.
    fn additions(
        &self,
        operations: &[&CounterOperation],
        is_least: bool,
    ) -> impl Iterator<Item = (u32, i128)> {
        let after = operations[self.after as usize];
        let before = self.before.map(|before| operations[before as usize]);
        (0u32..).zip(operations).filter_map(move |(index, operation)| {
            let CounterAction::Add { amount } = operation.op.action else { return None };
            let must = operation.precedes(after) && before.is_none_or(|before| before.precedes(operation));
            let may = !after.precedes(operation) && before.is_none_or(|before| !operation.precedes(before));
            let counts = must || (may && if is_least { amount < 0 } else { amount > 0 });
            (operation.completion != Completion::Fail && counts).then_some((index, i128::from(amount)))
        })
    }

    /// Returns the minimum and maximum possible sum of the additions between the two reads.
    fn bounds(&self, operations: &[&CounterOperation]) -> (i128, i128) {
        let sum = |is_least| self.additions(operations, is_least).map(|(_, amount)| amount).sum();
        (sum(true), sum(false))
    }

    /// Returns the results of the two reads (0 for the initial state), or `None` if either is not a completed read.
    fn sums(&self, operations: &[&CounterOperation]) -> Option<(i128, i128)> {
        let sum = |read: u32| match operations[read as usize].ret() {
            Some(CounterRet::Sum(sum)) => Some(i128::from(*sum)),
            _ => None,
        };
        Some((self.before.map_or(Some(0), sum)?, sum(self.after)?))
    }
}

impl Refutation<Counter> for CounterRefutation {
    fn witness(&self) -> Vec<u32> {
        self.before.into_iter().chain([self.after]).collect()
    }

    fn holds(&self, _: &Counter, operations: &[&CounterOperation]) -> bool {
        let Some((before, after)) = self.sums(operations) else { return false };
        let is_ordered = self
            .before
            .is_none_or(|before| operations[before as usize].precedes(operations[self.after as usize]));
        let (least, greatest) = self.bounds(operations);
        is_ordered
            && match self.anomaly {
                SumAnomaly::TooLow => after - before < least,
                SumAnomaly::TooHigh => after - before > greatest,
                SumAnomaly::NoMultiple => {
                    let additions =
                        operations.iter().filter(|operation| operation.completion != Completion::Fail);
                    let mut amounts = additions.filter_map(|operation| match operation.op.action {
                        CounterAction::Add { amount } => Some(i128::from(amount)),
                        CounterAction::Read => None,
                    });
                    let unit = amounts.next().unwrap_or(1);
                    unit != 0 && after % unit != 0 && amounts.all(|amount| amount == unit)
                }
            }
    }

    fn explain(&self, explainer: &Explainer<'_, '_, Counter>) -> Violation {
        let bare: Vec<&CounterOperation> =
            explainer.operations.iter().map(|(_, operation)| *operation).collect();
        let witness = self.witness();
        let words = |index: u32| {
            by_of(
                explainer.spec,
                explainer.operation(index),
                witness.iter().map(|index| bare[*index as usize]),
            )
        };
        let after = words(self.after);
        let (start, since) = match self.before.map(words) {
            None => ("the counter was initially 0".to_owned(), String::new()),
            Some(before) => (format!("{before} finished before {after} began"), format!(" after {before}")),
        };
        let (least, greatest) = self.bounds(&bare);
        let difference = self.sums(&bare).map_or(0, |(before, after)| after - before);
        let (kind, message, conclusion) = match self.anomaly {
            SumAnomaly::TooLow => (
                ViolationKind::TooLow,
                format!("{after}{since} is too low: at least {least} had been added before it began"),
                format!("so the sum rose by at least {least} until then, not by {difference}"),
            ),
            SumAnomaly::TooHigh => (
                ViolationKind::TooHigh,
                format!(
                    "{after}{since} is too high: at most {greatest} can have been added when it finished"
                ),
                format!("so the sum rose by at most {greatest} until then, not by {difference}"),
            ),
            SumAnomaly::NoMultiple => (
                ViolationKind::Torn,
                format!("{after} is not a multiple of the amount that every addition adds"),
                "additions are atomic, so every sum is a multiple of their common amount".to_owned(),
            ),
        };
        let is_least = self.anomaly == SumAnomaly::TooLow;
        let additions: Vec<u32> = self.additions(&bare, is_least).map(|(index, _)| index).collect();
        let named = &additions[..additions.len().min(NAMED_MAX)];
        let mut steps = vec![start];
        if self.anomaly != SumAnomaly::NoMultiple {
            let is_certain = is_least && self.additions(&bare, true).all(|(_, amount)| amount >= 0);
            let when = match (is_certain, self.before) {
                (true, None) => "had finished before it began",
                (true, Some(_)) => "ran entirely between the two reads",
                (false, _) => "had begun when it finished",
            };
            let names = named.iter().map(|index| explainer.by(*index)).collect::<Vec<_>>().join(", ");
            steps.push(match additions.len() {
                0 => "nothing was added before it finished".to_owned(),
                1..=NAMED_MAX => format!("{names} {when}"),
                count => format!("{count} additions {when}: {names}, …"),
            });
        }
        steps.push(conclusion);
        let explanation = Explanation::from_steps(kind, message, steps);
        explainer.violation(explanation, Some(self.after), &[named, &witness].concat())
    }
}

#[cfg(test)]
mod tests;
