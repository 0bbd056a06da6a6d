//! Maelstrom's g-counter and pn-counter checks: a final read must include all acknowledged additions, and may include
//! any subset of the indeterminate ones.
//!
//! ```text
//! add 2      add 5 (indeterminate)      read -> 0      read -> 7       valid; the last read may show 2 or 7, but not 4
//! ```
//!
//! A read is final if it is the last operation of its process, and began after every addition had ended.

use super::{ObjectOperation, Rule, RuleVerdict, judged};
use crate::hash::IndexMap;
use crate::history::Completion;
use crate::model::ModelDefinition;
use crate::models::counter::recorded::{COUNTER, without_sums};
use crate::models::{Counter, CounterAction, CounterRet};
use crate::sort::SharedSort;
use crate::verdict::{CheckKind, ViolationKind};

/// The maximum number of disjoint ranges used to represent the possible sums.
const RANGES_MAX: usize = 1 << 16;

pub(crate) const EVENTUAL_COUNTER: ModelDefinition = ModelDefinition {
    name: FinalSums::NAME,
    aliases: &["g-counter", "pn-counter"],
    description: "add and read, as in Maelstrom: reads may be stale, but each client's last read returns the sum",
    functions: COUNTER.functions,
    recognizes: |_| false,
    read: |recorded, _| Ok(judged::<_, FinalSums>(Counter, without_sums(recorded)?)),
};

struct FinalSums;

impl Rule<Counter> for FinalSums {
    const NAME: &'static str = CheckKind::EventualCounter.name();
    const UNOBSERVED: &'static str = "no client ended with a read after the last addition: nothing to check";

    fn evaluate(_: &Counter, operations: &[ObjectOperation<'_, Counter>]) -> RuleVerdict {
        let (mut acknowledged, mut optional, mut quiet_since) = (0, Vec::new(), None);
        let mut last_operations = IndexMap::default();
        for (id, operation) in operations {
            last_operations.insert(operation.process, (*id, *operation));
            let CounterAction::Add { amount } = operation.op.action else { continue };
            quiet_since = quiet_since.max(Some(operation.returned.unwrap_or(operation.invoked)));
            match operation.completion {
                Completion::Ok(_) => acknowledged += i128::from(amount),
                Completion::Info => optional.push(i128::from(amount)),
                Completion::Fail => {}
            }
        }
        let Some(possible) = possible_sums(acknowledged, &optional) else {
            return RuleVerdict::Undecided("the indeterminate additions allow too many separate sums");
        };
        let mut verdict = RuleVerdict::Unobserved;
        for (id, read) in last_operations.values().filter(|(_, read)| Some(read.invoked) > quiet_since) {
            let Some(CounterRet::Sum(sum)) = read.ret() else { continue };
            let sum = i128::from(*sum);
            let range = possible.get(possible.partition_point(|(_, high)| *high < sum));
            if range.is_none_or(|(low, _)| *low > sum) {
                let others = if optional.is_empty() {
                    ""
                } else {
                    ", and no subset of the indeterminate ones explains the rest"
                };
                let message = format!(
                    "the final read by process {} shows {sum}, but the acknowledged additions sum to \
                     {acknowledged}{others}",
                    read.process
                );
                return RuleVerdict::Broken(
                    if sum < acknowledged { ViolationKind::Lost } else { ViolationKind::Phantom },
                    message,
                    vec![*id],
                );
            }
            verdict = RuleVerdict::Holds;
        }
        verdict
    }
}

/// Returns `base` plus every subset sum of `amounts`, as sorted inclusive ranges, or `None` if there are too many.
fn possible_sums(base: i128, amounts: &[i128]) -> Option<Vec<(i128, i128)>> {
    let mut ranges = vec![(base, base)];
    for amount in amounts {
        let shifted: Vec<_> = ranges.iter().map(|(low, high)| (low + amount, high + amount)).collect();
        ranges.extend(shifted);
        ranges.sort_shared();
        ranges.dedup_by(|(low, high), (_, end)| {
            let touches = *low <= *end + 1;
            if touches {
                *end = (*end).max(*high);
            }
            touches
        });
        if ranges.len() > RANGES_MAX {
            return None;
        }
    }
    Some(ranges)
}
