//! Counters: numbers are added, and the sum is read.
//!
//! The monitor decides a history if a read is out of its bounds, or if all additions add the same number. If the
//! numbers differ, the search must find out which additions a read follows.

mod monitor;
mod recorded;
mod refutation;

use std::borrow::Cow;

use serde::{Deserialize, Serialize};

use super::KeyedAction;
use super::recorded::unknown_operation;
use crate::format::{InvalidOperation, RawOperation, RecordedSpec};
use crate::history::{Completion, Operation};
use crate::model::ModelDefinition;
use crate::spec::{Monitor, Pruning, Spec};
use crate::value::Value;

pub(super) use recorded::without_sums;

pub(crate) const COUNTER: ModelDefinition = ModelDefinition {
    name: "counter",
    aliases: &[],
    description: "add (increment, decrement) and read: no sum too low or too high",
    functions: &["add", "increment", "inc", "decrement", "dec", "read"],
    recognizes: |usage| {
        let sums = |raw: &RawOperation| match raw.function.as_ref() {
            "read" => matches!(raw.output, Some(Value::Int(_) | Value::Nil)),
            _ => matches!(raw.input, Some(Value::Int(_) | Value::Nil)),
        };
        let shows_sums = || usage.recording.operations().any(|raw| recorded::is_sum(&raw));
        (usage.functions.len() > 1 || shows_sums()) && usage.recording.operations().all(|raw| sums(&raw))
    },
    read: recorded::read,
};

/// An action on a counter: the addition of a number, or a read of the sum.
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

/// The return value of an addition to a counter, or of a read of its sum.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum CounterRet {
    /// The addition completed. It has no return value.
    Done,
    /// The sum that a read returned.
    Sum(i64),
}

/// An operation of a client: adds a number to the counter of a key, or reads its sum.
pub type CounterOp = KeyedAction<CounterAction>;

type CounterOperation = Operation<CounterOp, CounterRet>;

/// The specification of a counter that starts at zero.
#[derive(Clone, Copy, Debug, Default)]
pub struct Counter;

impl Spec for Counter {
    type Op = CounterOp;
    type Ret = CounterRet;
    /// The sum of all additions. Its type is wide enough for every history.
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
}

impl RecordedSpec for Counter {
    fn read(raw: &RawOperation) -> Result<(CounterOp, Completion<CounterRet>), InvalidOperation> {
        let amount = |default: Option<i64>| match (raw.input()?, default) {
            (Value::Int(amount), _) => Ok(*amount),
            (Value::Nil, Some(default)) => Ok(default),
            (other, _) => Err(InvalidOperation::invocation(format!(
                "{} takes a whole number, not {other}",
                raw.function
            ))),
        };
        let action = match raw.function.as_ref() {
            "add" => CounterAction::Add { amount: amount(None)? },
            "increment" | "inc" => CounterAction::Add { amount: amount(Some(1))? },
            "decrement" | "dec" => {
                let amount = amount(Some(1))?;
                let out_of_range = || InvalidOperation::invocation(format!("{amount} is out of range"));
                CounterAction::Add { amount: amount.checked_neg().ok_or_else(out_of_range)? }
            }
            "read" => CounterAction::Read,
            _ => return Err(unknown_operation(raw, "add, increment, decrement or read")),
        };
        let completion = raw.completed(|| match (&action, raw.output()?) {
            (CounterAction::Add { .. }, _) => Ok(CounterRet::Done),
            (CounterAction::Read, Value::Int(sum)) => Ok(CounterRet::Sum(*sum)),
            (CounterAction::Read, output) => Err(InvalidOperation::completion(format!(
                "a read of a counter returns a whole number, not {output}"
            ))),
        })?;
        Ok((KeyedAction::new(raw.key.clone().unwrap_or_default(), action), completion))
    }
}
