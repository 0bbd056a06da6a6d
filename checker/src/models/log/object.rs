//! Typed log operations for clients that track their own offsets, and the check for their histories.
//!
//! Histories are checked against the `log` model rather than for linearizability, because a poll may return fewer
//! records than are available.

use std::borrow::Cow;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::{LogHistory, LogOperation, LogStep, PolledRecord};
use crate::check::Check;
use crate::ending::Ending;
use crate::history::History;
use crate::models::KeyedAction;
use crate::spec::Spec;
use crate::value::Value;
use crate::verdict::{Bounds, CheckOutcome};

/// An action on a log.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum LogAction {
    /// Append a record to the log.
    Send {
        /// The value of the record.
        value: Value,
    },
    /// Fetch records starting at an offset.
    Poll {
        /// The offset to start from: one past the last record that the consumer polled.
        from: u64,
    },
    /// Reassign the log to the consumer, which may then resume at any record.
    Assign,
}

/// The result of a log action.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum LogRet {
    /// The offset of the record that was sent.
    Offset(u64),
    /// The polled values in offset order, starting at the requested offset.
    Records(Arc<[Value]>),
    /// The log was assigned to the consumer. There is no return value.
    Done,
}

/// A client operation on the log stored under a key.
pub type LogOp = KeyedAction<LogAction>;

/// The specification of a log whose offsets have no gaps.
#[derive(Clone, Copy, Debug, Default)]
pub struct Log;

impl Log {
    /// Returns a check that no record is lost, duplicated, reordered or skipped.
    pub fn records() -> Box<dyn Check<Self>> {
        Box::new(LogRecords)
    }
}

impl Spec for Log {
    type Op = LogOp;
    type Ret = LogRet;
    /// The values of all records.
    type State = Vec<Value>;

    fn init(&self) -> Vec<Value> {
        Vec::new()
    }

    fn step(&self, log: &Vec<Value>, op: &LogOp, ret: Option<&LogRet>) -> Option<Vec<Value>> {
        let mut next = log.clone();
        let is_legal = match (&op.action, ret) {
            (LogAction::Send { value }, ret) => {
                next.push(value.clone());
                ret.is_none_or(|ret| *ret == LogRet::Offset(log.len() as u64))
            }
            (_, None) | (LogAction::Assign, Some(LogRet::Done)) => true,
            (LogAction::Poll { from }, Some(LogRet::Records(records))) => {
                let from = usize::try_from(*from).unwrap_or(usize::MAX).min(log.len());
                log[from..] == **records
            }
            _ => false,
        };
        is_legal.then_some(next)
    }

    fn partition<'a>(&self, op: &'a LogOp) -> Option<Cow<'a, str>> {
        op.partition()
    }

    fn describe(&self, op: &LogOp, ret: Option<&LogRet>) -> String {
        let words = match &op.action {
            LogAction::Send { value } => format!("{} {value}", op.words("send")),
            LogAction::Poll { .. } => op.words("poll"),
            LogAction::Assign => op.words("assign"),
        };
        match (ret, &op.action) {
            (Some(LogRet::Offset(offset)), _) => format!("{words} -> offset {offset}"),
            (Some(LogRet::Records(records)), LogAction::Poll { from }) => {
                let records = numbered(*from, records).map(|(offset, value)| format!("[{offset} {value}]"));
                format!("{words} -> {}", records.collect::<Vec<_>>().join(", "))
            }
            _ => words,
        }
    }
}

/// Pairs each record with its offset, starting at `from`.
fn numbered(from: u64, records: &[Value]) -> impl Iterator<Item = PolledRecord> {
    (from..).zip(records.iter().cloned())
}

/// Checks a typed history against the `log` model.
#[derive(Clone, Copy, Debug)]
struct LogRecords;

impl Check<Log> for LogRecords {
    fn name(&self) -> Cow<'static, str> {
        Cow::Borrowed(super::NAME)
    }

    fn check(&self, _log: &Log, history: &History<LogOp, LogRet>, bounds: &Bounds<'_>) -> CheckOutcome {
        let operations = history.operations().iter().map(|operation| {
            let key = Arc::clone(&operation.op.key);
            let step = match (&operation.op.action, operation.ret()) {
                (LogAction::Send { value }, ret) => {
                    let offset = if let Some(LogRet::Offset(offset)) = ret { Some(*offset) } else { None };
                    LogStep::Send { key, value: value.clone(), offset }
                }
                (LogAction::Poll { from }, Some(LogRet::Records(records))) => {
                    LogStep::Poll { records: vec![(key, numbered(*from, records).collect())] }
                }
                (LogAction::Poll { .. }, _) => LogStep::Poll { records: Vec::new() },
                (LogAction::Assign, _) => LogStep::Assign { keys: Vec::new(), rewinds: false },
            };
            LogOperation {
                process: operation.process,
                invoked: operation.invoked,
                returned: operation.returned.unwrap_or(u64::MAX),
                ending: Ending::from(&operation.completion),
                is_transaction: false,
                steps: vec![step],
            }
        });
        LogHistory { operations: operations.collect(), is_exactly_once: false, unrecorded_polls: 0 }
            .check(bounds)
    }
}
