//! The history of a run in progress, which later arguments and the final checks depend on.

use std::collections::BTreeMap;

use serde_json::{Value as Json, json};
use squall_checker::{Completion, Event, EventKind, ProcessId};

use super::operation::{ApplicationOp, ApplicationRet};

#[derive(Debug, Default)]
pub(super) struct CallsSoFar {
    /// All calls, in the order of their invocations.
    calls: Vec<RecordedCall>,
    /// The index of each process's unfinished call.
    open: BTreeMap<ProcessId, usize>,
}

#[derive(Debug)]
struct RecordedCall {
    op: ApplicationOp,
    process: ProcessId,
    completion: Completion<ApplicationRet>,
    start_ms: u64,
    end_ms: Option<u64>,
}

impl CallsSoFar {
    pub(super) fn add(&mut self, event: &Event<ApplicationOp, ApplicationRet>, now_ms: u64) {
        let process = event.process;
        match &event.kind {
            EventKind::Invoke(op) => {
                self.open.insert(process, self.calls.len());
                let (op, completion) = (op.clone(), Completion::Info);
                self.calls.push(RecordedCall { op, process, completion, start_ms: now_ms, end_ms: None });
            }
            EventKind::Complete(completion) => {
                let call = &mut self.calls[self.open.remove(&process).expect("the history is well-formed")];
                call.end_ms = (*completion != Completion::Info).then_some(now_ms);
                call.completion = completion.clone();
            }
        }
    }

    /// Returns the successful calls of a function with their results, latest first.
    pub(super) fn successes(&self, function: &str) -> impl Iterator<Item = (&ApplicationOp, &Json)> {
        self.calls.iter().rev().filter_map(move |call| match &call.completion {
            Completion::Ok(ApplicationRet::Value(result)) if *call.op.function == *function => {
                Some((&call.op, result))
            }
            _ => None,
        })
    }

    pub(super) fn has_violation(&self) -> bool {
        self.calls.iter().any(|call| matches!(call.completion, Completion::Ok(ApplicationRet::Violation(_))))
    }

    /// Returns the history that a final check receives.
    pub(super) fn to_json(&self, is_included: impl Fn(&ApplicationOp) -> bool) -> Json {
        let entry = |call: &RecordedCall| {
            let (outcome, result) = match &call.completion {
                Completion::Ok(ApplicationRet::Value(result)) => ("ok", Some(result)),
                Completion::Fail => ("fail", None),
                Completion::Ok(ApplicationRet::Violation(_)) | Completion::Info => ("info", None),
            };
            json!({
                "f": call.op.function,
                "args": call.op.args,
                "outcome": outcome,
                "result": result,
                "process": call.process.0,
                "start_ms": call.start_ms,
                "end_ms": call.end_ms,
            })
        };
        self.calls.iter().filter(|call| is_included(&call.op)).map(entry).collect()
    }
}
