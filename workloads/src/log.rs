//! The `log` workload: clients send records to logs, and poll them from where they left off, as with Kafka.
//!
//! Each record must keep its offset, and no consumer may skip a record or see it twice. Occasionally a log is
//! reassigned to a consumer, which then restarts from the first record.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use serde_json::json;
use squall_checker::models::{Log, LogAction, LogOp, LogRet};
use squall_checker::{Bounds, Check, CheckOutcome, History};

use crate::decide::Decide;
use crate::lost_writes;
use crate::script::{Keys, element, generate_scripts, weighted};
use crate::workload::{ClientScript, Encoded, IssueContext, ScriptSize, ScriptedStep, Workload};

/// The `log` workload: clients send records to logs and poll them.
#[derive(Clone, Debug)]
pub struct LogWorkload {
    keys: Keys,
}

/// Creates the `log` workload with `keys` logs active at a time.
///
/// # Panics
///
/// If `keys` is 0.
pub fn log(keys: u32) -> LogWorkload {
    LogWorkload { keys: Keys::new(keys) }
}

/// A script step in the `log` workload.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "f", rename_all = "lowercase", deny_unknown_fields)]
pub enum LogScriptStep {
    /// Sends a unique record.
    Send {
        /// The log's index in the table of active keys.
        slot: u32,
    },
    /// Polls the records after the client's current offset.
    Poll {
        /// The log's index in the table of active keys.
        slot: u32,
    },
    /// Reassigns the log to the client, which restarts from the first record.
    Assign {
        /// The log's index in the table of active keys.
        slot: u32,
    },
}

impl LogScriptStep {
    fn slot(self) -> u32 {
        match self {
            Self::Send { slot } | Self::Poll { slot } | Self::Assign { slot } => slot,
        }
    }
}

/// The next offset that a client will poll from each log.
#[derive(Clone, Debug, Default)]
pub struct Positions(BTreeMap<Arc<str>, u64>);

/// Checks that the final polls return every acknowledged record. The `log` model alone allows consumers to lag.
#[derive(Clone, Copy, Debug)]
struct DurableRecords;

impl Check<Log> for DurableRecords {
    fn name(&self) -> Cow<'static, str> {
        Cow::Borrowed(lost_writes::NAME)
    }

    fn check(&self, _log: &Log, history: &History<LogOp, LogRet>, _bounds: &Bounds<'_>) -> CheckOutcome {
        let (mut last, mut sends, mut polls) = (None, Vec::new(), Vec::new());
        for (id, operation) in history.iter() {
            let key = &*operation.op.key;
            match (&operation.op.action, operation.ret()) {
                (LogAction::Poll { from: 0 }, Some(LogRet::Records(records))) => {
                    polls.push((id, key, &**records))
                }
                (LogAction::Poll { from: 0 } | LogAction::Assign, _) => {}
                (LogAction::Poll { .. }, _) => last = Some(id),
                (LogAction::Send { value }, ret) => {
                    last = Some(id);
                    sends.extend(ret.map(|_| (id, key, value.clone())));
                }
            }
        }
        lost_writes::check(history, last, &sends, polls.into_iter())
    }
}

impl Workload for LogWorkload {
    type Spec = Log;
    type Step = LogScriptStep;
    type Memory = Positions;

    fn name(&self) -> &str {
        "log"
    }

    fn keys(&self) -> u32 {
        self.keys.count()
    }

    fn spec(&self) -> Log {
        Log
    }

    fn script(&self, shape: &ScriptSize, decide: &Decide) -> Vec<ClientScript<LogScriptStep>> {
        type MakeStep = fn(u32) -> LogScriptStep;
        let mix: [(u64, MakeStep); 3] = [
            (50, |slot| LogScriptStep::Send { slot }),
            (45, |slot| LogScriptStep::Poll { slot }),
            (5, |slot| LogScriptStep::Assign { slot }),
        ];
        generate_scripts(shape, decide, |draw| weighted(draw, &mix)(self.keys.slot(draw)))
    }

    fn check_step(&self, step: &LogScriptStep) -> Result<(), String> {
        self.keys.check([step.slot()])
    }

    fn operation(&self, step: &ScriptedStep<LogScriptStep>, issuer: &IssueContext<'_, Positions>) -> LogOp {
        let key = self.keys.name(step.step.slot(), issuer.now_ms);
        let action = match step.step {
            LogScriptStep::Send { .. } => LogAction::Send { value: element(step.id).into() },
            LogScriptStep::Poll { .. } => {
                LogAction::Poll { from: issuer.seen.0.get(&key).copied().unwrap_or(0) }
            }
            LogScriptStep::Assign { .. } => LogAction::Assign,
        };
        LogOp { key, action }
    }

    fn remember(&self, memory: &mut Positions, op: &LogOp, ret: Option<&LogRet>) {
        match (&op.action, ret) {
            (LogAction::Poll { from }, Some(LogRet::Records(records))) => {
                memory.0.insert(Arc::clone(&op.key), from + records.len() as u64);
            }
            (LogAction::Assign, Some(LogRet::Done)) => {
                memory.0.remove(&op.key);
            }
            _ => {}
        }
    }

    fn values_per_step(&self) -> Option<u32> {
        Some(1)
    }

    fn is_write(&self, _: &Log, op: &LogOp) -> bool {
        matches!(op.action, LogAction::Send { .. })
    }

    fn ping(&self) -> LogOp {
        LogOp::new("ping", LogAction::Poll { from: 0 })
    }

    /// Returns an assign operation for each log. Sends are avoided because a retried send would look like a duplicate
    /// record.
    fn recovery(&self, now_ms: u64, _next_id: &mut dyn FnMut() -> u32) -> Vec<LogOp> {
        self.keys.names(now_ms).map(|key| LogOp::new(key, LogAction::Assign)).collect()
    }

    /// Returns operations that poll every written log from the beginning.
    fn final_reads(&self, issued: &[LogOp]) -> Vec<LogOp> {
        let sends = issued.iter().filter(|op| matches!(op.action, LogAction::Send { .. }));
        let keys: BTreeSet<_> = sends.map(|op| Arc::clone(&op.key)).collect();
        let read = |key: Arc<str>| {
            [LogOp::new(Arc::clone(&key), LogAction::Assign), LogOp::new(key, LogAction::Poll { from: 0 })]
        };
        keys.into_iter().flat_map(read).collect()
    }

    fn checks(&self) -> Vec<Box<dyn Check<Log>>> {
        vec![Log::records(), Box::new(DurableRecords)]
    }

    fn encode(&self, op: &LogOp, ret: Option<&LogRet>) -> Encoded {
        let (function, value) = match (&op.action, ret) {
            (LogAction::Send { value }, Some(LogRet::Offset(offset))) => ("send", json!([offset, value])),
            (LogAction::Send { value }, _) => ("send", json!(value)),
            (LogAction::Poll { from }, Some(LogRet::Records(records))) => {
                ("poll", (*from..).zip(records.iter()).map(|record| json!(record)).collect())
            }
            (LogAction::Poll { .. }, _) => ("poll", json!(null)),
            (LogAction::Assign, _) => ("assign", json!(null)),
        };
        Encoded { function: function.into(), key: Some(op.key.to_string()), value }
    }
}
