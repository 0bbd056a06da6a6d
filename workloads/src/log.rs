//! The workload `log`: clients send records to logs, and poll them from where they left off, as with Kafka.
//!
//! Each record must keep its offset, and no consumer may miss one or see it twice. From time to time a log is assigned to a
//! consumer anew, which then begins with the first record.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use serde_json::json;
use squall_checker::models::{Log, LogAction, LogOp, LogRet};
use squall_checker::{Bounds, Check, CheckOutcome, History};

use crate::decide::Decide;
use crate::lost_writes;
use crate::script::{Keys, drawn_scripts, element, weighted};
use crate::workload::{ClientScript, Encoded, IssueContext, ScriptSize, ScriptedStep, Workload};

/// The workload `log`: clients send records to logs and poll them.
#[derive(Clone, Debug)]
pub struct LogWorkload {
    keys: Keys,
}

/// Creates the workload `log` over `keys` logs at a time.
///
/// # Panics
///
/// If `keys` is 0.
pub fn log(keys: u32) -> LogWorkload {
    LogWorkload { keys: Keys::new(keys) }
}

/// A step of the workload `log`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "f", rename_all = "lowercase", deny_unknown_fields)]
pub enum LogScriptStep {
    /// Sends a unique record.
    Send {
        /// The slot of the log.
        slot: u32,
    },
    /// Polls the records behind those that the client has polled.
    Poll {
        /// The slot of the log.
        slot: u32,
    },
    /// Assigns the log to the client anew.
    Assign {
        /// The slot of the log.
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

/// For each log, the offset behind the last record that a client polled.
#[derive(Clone, Debug, Default)]
pub struct Positions(BTreeMap<Arc<str>, u64>);

/// The check that the final polls return every acknowledged record. The model `log` allows a consumer to be behind.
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
        drawn_scripts(shape, decide, |draw| weighted(draw, &mix)(self.keys.slot(draw)))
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

    fn ping(&self) -> LogOp {
        LogOp::new("ping", LogAction::Poll { from: 0 })
    }

    /// Returns an assignment of each log. A record that is sent again looks like a doubled one.
    fn recovery(&self, now_ms: u64, _next_id: &mut dyn FnMut() -> u32) -> Vec<LogOp> {
        self.keys.names(now_ms).map(|key| LogOp::new(key, LogAction::Assign)).collect()
    }

    /// Returns polls of all records.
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
