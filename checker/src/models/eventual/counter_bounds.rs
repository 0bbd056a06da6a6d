//! Jepsen's `counter` check: a read must include the additions that finished before it began, and may include any part
//! of those that began before it finished.
//!
//! ```text
//! add 5 (indeterminate)      read -> 3      read -> 0      valid: both reads are between 0 and 5
//! add 5                      read -> 3                     too low
//! ```

use super::{ObjectOperation, Rule, RuleVerdict, judged};
use crate::history::Completion;
use crate::model::ModelDefinition;
use crate::models::counter::recorded::{COUNTER, ReturningCounter, given_start, without_sums};
use crate::models::{CounterAction, CounterRet};
use crate::phrases::by;
use crate::sort::SharedSort;
use crate::verdict::{CheckKind, ViolationKind};

pub(crate) const COUNTER_BOUNDS: ModelDefinition = ModelDefinition {
    name: CounterBounds::NAME,
    aliases: &[],
    description: "add and read, as in Jepsen's counter checker: each read is between the lowest and highest possible sum",
    functions: COUNTER.functions,
    recognizes: |_| false,
    read: |recorded, options| {
        let counter = ReturningCounter { returns_old_sum: false, start: given_start(recorded, options)? };
        Ok(judged::<_, CounterBounds>(counter, without_sums(recorded)?))
    },
};

struct CounterBounds;

/// The sums of the amounts up to each time.
struct RunningSums(Vec<(u64, i128)>);

impl RunningSums {
    fn new(amounts: impl Iterator<Item = (u64, i64)>) -> Self {
        let mut sums: Vec<_> = amounts.map(|(time, amount)| (time, i128::from(amount))).collect();
        sums.sort_shared();
        let mut sum = 0;
        for (_, amount) in &mut sums {
            sum += *amount;
            *amount = sum;
        }
        Self(sums)
    }

    /// Returns the sum of the amounts before `time`.
    fn before(&self, time: u64) -> i128 {
        self.0[..self.0.partition_point(|(other, _)| *other < time)].last().map_or(0, |(_, sum)| *sum)
    }
}

impl Rule<ReturningCounter> for CounterBounds {
    const NAME: &'static str = CheckKind::CounterBounds.name();
    const UNOBSERVED: &'static str = "no read completed: nothing to check";

    fn evaluate(
        counter: &ReturningCounter,
        operations: &[ObjectOperation<'_, ReturningCounter>],
    ) -> RuleVerdict {
        // For the increments and for the decrements: the sums of those that have begun, and of those that have finished.
        let [(begun_up, finished_up), (begun_down, finished_down)] = [1, -1].map(|sign| {
            let additions = operations.iter().filter_map(|(_, it)| match it.op.action {
                CounterAction::Add { amount }
                    if amount.signum() == sign && it.completion != Completion::Fail =>
                {
                    Some((*it, amount))
                }
                _ => None,
            });
            let begun = additions.clone().map(|(it, amount)| (it.invoked, amount));
            let finished = additions.filter_map(|(it, amount)| Some((it.ret().and(it.returned)?, amount)));
            (RunningSums::new(begun), RunningSums::new(finished))
        });
        let (start, mut verdict) = (i128::from(counter.start), RuleVerdict::Unobserved);
        for (id, read) in operations {
            let (Some(CounterRet::Sum(sum)), Some(returned)) = (read.ret(), read.returned) else { continue };
            let after = returned.saturating_add(1);
            let lowest = start + finished_up.before(read.invoked) + begun_down.before(after);
            let highest = start + finished_down.before(read.invoked) + begun_up.before(after);
            let sum = i128::from(*sum);
            if sum < lowest || sum > highest {
                let kind = if sum < lowest { ViolationKind::TooLow } else { ViolationKind::TooHigh };
                let message = format!("{} is not between {lowest} and {highest}", by(counter, read));
                return RuleVerdict::Broken(kind, message, vec![*id]);
            }
            verdict = RuleVerdict::Holds;
        }
        verdict
    }
}
