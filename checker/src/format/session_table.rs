//! Flat storage for transactions recorded by session, at 16 bytes per step.
//!
//! Nested values would take ten times as much memory, so they are built only for transactions that appear in a message.

use std::ops::Range;
use std::sync::Arc;

use super::raw::{Ending, EventPlace, RawOperation, TRANSACTION};
use crate::history::ProcessId;
use crate::value::Value;
use crate::value_numbers::ValueNumbers;

/// A read or a write of a register. Its key is an index into [`SessionSteps::keys`].
#[derive(Clone, Copy, Debug)]
pub(crate) struct SessionStep {
    pub(crate) key: u32,
    pub(crate) is_write: bool,
    /// True if `value` is an index into `SessionSteps::others`; false if it is the integer value itself.
    is_listed: bool,
    value: i64,
}

/// The steps of all transactions in a file.
#[derive(Debug, Default)]
pub(crate) struct SessionSteps {
    pub(crate) steps: Vec<SessionStep>,
    keys: ValueNumbers,
    /// The values that do not fit in an `i64`.
    others: Vec<Value>,
}

impl SessionSteps {
    /// Adds a step. There must be fewer than 2^32 keys.
    #[inline]
    pub(crate) fn push(&mut self, is_write: bool, key: &Value, value: Value) {
        let key = self.keys.number(key);
        let (is_listed, value) = match value {
            Value::Int(number) => (false, number),
            Value::Nil => (false, 0),
            other => {
                self.others.push(other);
                (true, i64::try_from(self.others.len() - 1).expect("an index"))
            }
        };
        self.steps.push(SessionStep { key, is_write, is_listed, value });
    }

    /// Iterates over the keys in index order.
    pub(crate) fn keys(&self) -> impl Iterator<Item = &Value> {
        self.keys.values().iter()
    }

    /// Returns a step's value. Registers start at zero, so zero maps to nil. A read of zero may have seen either the
    /// initial value or a write.
    #[inline]
    pub(crate) fn value(&self, step: SessionStep) -> Value {
        match (step.is_listed, step.value) {
            (true, index) => self.others[usize::try_from(index).expect("an index")].clone(),
            (false, 0) => Value::Nil,
            (false, number) => Value::Int(number),
        }
    }
}

/// A transaction within a session.
#[derive(Clone, Debug)]
pub(crate) struct SessionTransaction {
    /// The index range of the transaction's steps.
    pub(crate) steps: Range<usize>,
    pub(crate) is_committed: bool,
    pub(crate) line: u64,
    pub(crate) offset: usize,
}

/// A transaction with its client and logical timestamps.
#[derive(Debug)]
pub(crate) struct StampedTransaction {
    pub(crate) transaction: SessionTransaction,
    pub(crate) process: ProcessId,
    pub(crate) invoked: u64,
    pub(crate) completed: u64,
}

/// The transactions of all sessions, in timestamp order.
#[derive(Debug)]
pub(crate) struct SessionTable {
    pub(crate) transactions: Vec<StampedTransaction>,
    pub(crate) steps: SessionSteps,
}

impl SessionTable {
    /// Returns the steps of a transaction.
    pub(crate) fn steps_of(&self, stamped: &StampedTransaction) -> &[SessionStep] {
        &self.steps.steps[stamped.transaction.steps.clone()]
    }

    /// Returns a transaction as an operation.
    pub(crate) fn operation(&self, index: usize) -> RawOperation {
        let stamped = &self.transactions[index];
        let SessionTransaction { is_committed, line, offset, .. } = stamped.transaction;
        let list = |is_completed: bool| {
            let step = |step: &SessionStep| {
                let key = &self.steps.keys.values()[step.key as usize];
                let value = if is_completed || step.is_write { self.steps.value(*step) } else { Value::Nil };
                Value::List([if step.is_write { "w" } else { "r" }.into(), key.clone(), value].into())
            };
            Value::List(self.steps_of(stamped).iter().map(step).collect())
        };
        let place = EventPlace::new(line, offset, None);
        RawOperation {
            process: stamped.process,
            function: Arc::from(TRANSACTION),
            key: None,
            input: Some(list(false)),
            ending: if is_committed { Ending::Ok } else { Ending::Fail },
            output: Some(list(true)),
            failure: None,
            invoked: stamped.invoked,
            completed: Some(stamped.completed),
            invocation: place,
            completion: Some(place),
        }
    }
}
