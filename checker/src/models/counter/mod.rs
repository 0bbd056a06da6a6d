//! The counter model: clients add numbers and read the sum.
//!
//! The monitor reaches a verdict if a read, or the difference between two reads, is out of bounds, or if all additions
//! have the same amount. Otherwise the general search has to determine which additions precede each read.

mod differences;
mod monitor;
#[cfg(feature = "formats")]
pub(crate) mod recorded;
mod refutation;

use std::borrow::Cow;
use std::cmp::Ordering;

use serde::{Deserialize, Serialize};

use super::KeyedAction;
use crate::history::Operation;
use crate::spec::{Call, Effect, Monitor, Pruning, Spec};

/// A counter action: add a number or read the sum.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum CounterAction {
    /// Add a number.
    Add {
        /// The number to add; it may be negative.
        amount: i64,
    },
    /// Read the sum of all additions.
    Read,
}

/// The result of a counter operation.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum CounterRet {
    /// The addition completed. It has no return value.
    Done,
    /// The sum that a read returned.
    Sum(i64),
}

/// A client operation on the counter stored under a key.
pub type CounterOp = KeyedAction<CounterAction>;

type CounterOperation = Operation<CounterOp, CounterRet>;

/// The specification of a counter that starts at zero.
#[derive(Clone, Copy, Debug, Default)]
pub struct Counter;

impl Spec for Counter {
    type Op = CounterOp;
    type Ret = CounterRet;
    /// The sum of all additions. The type is wide enough that no history can overflow it.
    type State = i128;

    fn init(&self) -> i128 {
        0
    }

    fn step(&self, sum: &i128, op: &CounterOp, ret: Option<&CounterRet>) -> Option<i128> {
        match (&op.action, ret) {
            (CounterAction::Add { amount }, None | Some(CounterRet::Done)) => Some(sum + i128::from(*amount)),
            (CounterAction::Read, None) => Some(*sum),
            (CounterAction::Read, Some(CounterRet::Sum(read))) => (i128::from(*read) == *sum).then_some(*sum),
            _ => None,
        }
    }

    fn partition<'a>(&self, op: &'a CounterOp) -> Option<Cow<'a, str>> {
        op.partition()
    }

    fn describe(&self, op: &CounterOp, ret: Option<&CounterRet>) -> String {
        let words = match &op.action {
            CounterAction::Add { amount } => format!("{} {amount}", op.words("add")),
            CounterAction::Read => op.words("read"),
        };
        match ret {
            Some(CounterRet::Sum(sum)) => format!("{words} -> {sum}"),
            None | Some(CounterRet::Done) => words,
        }
    }

    fn pruning(&self) -> &impl Pruning<Self> {
        self
    }

    fn monitor(&self) -> &impl Monitor<Self> {
        self
    }
}

impl Pruning<Self> for Counter {
    fn is_read_only(&self, op: &CounterOp, _ret: Option<&CounterRet>) -> bool {
        matches!(op.action, CounterAction::Read | CounterAction::Add { amount: 0 })
    }

    fn is_interchangeable(&self, (one, one_ret): Call<'_, Self>, (other, other_ret): Call<'_, Self>) -> bool {
        let is_done = |ret: Option<&CounterRet>| matches!(ret, None | Some(CounterRet::Done));
        one.action == other.action && is_done(one_ret) && is_done(other_ret)
    }

    /// A sum that is too low needs any addition. One that is too high needs a negative one, which most counters lack.
    fn needed_effect(&self, sum: &i128, (op, ret): (&CounterOp, &CounterRet)) -> Option<Effect> {
        let (CounterAction::Read, CounterRet::Sum(read)) = (&op.action, ret) else { return None };
        match sum.cmp(&i128::from(*read)) {
            Ordering::Less => Some(Effect::Extends),
            Ordering::Equal => None,
            Ordering::Greater => Some(Effect::Replaces),
        }
    }

    fn possible_effect(&self, (op, _): Call<'_, Self>, _goal: (&CounterOp, &CounterRet)) -> Effect {
        match op.action {
            CounterAction::Add { amount: 1.. } => Effect::Extends,
            CounterAction::Add { amount: ..0 } => Effect::Replaces,
            CounterAction::Add { amount: 0 } | CounterAction::Read => Effect::Irrelevant,
        }
    }
}
