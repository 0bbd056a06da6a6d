//! Transactions that are recorded by session, in flat lists: 16 bytes for each step.
//!
//! As nested values, a step would take ten times as much. They are made only for the transactions that a message names.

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
    /// True if the value is an index into the list of other values, false if it is the number itself.
    is_listed: bool,
    value: i64,
}

/// The steps of all transactions of a file.
#[derive(Debug, Default)]
pub(crate) struct SessionSteps {
    pub(crate) steps: Vec<SessionStep>,
    keys: ValueNumbers,
    /// The values that are no whole numbers of 63 bits.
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

    /// Iterates over the keys in the order of their indices.
    pub(crate) fn keys(&self) -> impl Iterator<Item = &Value> {
        self.keys.values().iter()
    }

    /// Returns the value of a step. Registers hold zero at first, so zero is nil. A read of it may then have seen the initial value
    /// or a write.
    #[inline]
    pub(crate) fn value(&self, step: SessionStep) -> Value {
        match (step.is_listed, step.value) {
            (true, index) => self.others[usize::try_from(index).expect("an index")].clone(),
            (false, 0) => Value::Nil,
            (false, number) => Value::Int(number),
        }
    }
}

/// A transaction of a session.
#[derive(Clone, Debug)]
pub(crate) struct SessionTransaction {
    /// The positions of its steps.
    pub(crate) steps: Range<usize>,
    pub(crate) is_committed: bool,
    pub(crate) line: u64,
    pub(crate) offset: usize,
}

/// A transaction with its client and its stamps.
#[derive(Debug)]
pub(crate) struct StampedTransaction {
    pub(crate) transaction: SessionTransaction,
    pub(crate) process: ProcessId,
    pub(crate) invoked: u64,
    pub(crate) completed: u64,
}

/// The transactions of all sessions, in the order of their stamps.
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
