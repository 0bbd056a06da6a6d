//! The history of a run in progress, which later arguments and the final checks depend on.

use std::collections::BTreeMap;
use std::ops::Range;

use serde_json::{Value as Json, json};
use squall_checker::{Completion, Event, EventKind, OpId, ProcessId};

use super::operation::{ApplicationOp, ApplicationRet};
use super::test_suite::TestsSoFar;

#[derive(Debug, Default)]
pub(super) struct CallsSoFar {
    /// All calls, in the order of their invocations.
    calls: Vec<RecordedCall>,
    /// The index of each process's unfinished call.
    open: BTreeMap<ProcessId, usize>,
    pub(super) tests: TestsSoFar,
}

#[derive(Debug)]
struct RecordedCall {
    op: ApplicationOp,
    process: ProcessId,
    completion: Completion<ApplicationRet>,
    /// What the client program returned, even if the call had timed out or a fault dropped the response.
    reported: Option<ApplicationRet>,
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
                self.calls.push(RecordedCall {
                    op,
                    process,
                    completion,
                    reported: None,
                    start_ms: now_ms,
                    end_ms: None,
                });
            }
            EventKind::Complete(completion) => {
                let call = &mut self.calls[self.open.remove(&process).expect("the history is well-formed")];
                call.end_ms = (*completion != Completion::Info).then_some(now_ms);
                call.completion = completion.clone();
            }
        }
    }

    /// Records the result of a process's latest call. A process makes no further call after one has timed out.
    pub(super) fn add_reported(&mut self, process: ProcessId, op: &ApplicationOp, result: ApplicationRet) {
        let is_same = |call: &&mut RecordedCall| call.process == process && call.op.function == op.function;
        if let Some(call) = self.calls.iter_mut().rfind(is_same) {
            call.reported = Some(result);
        }
    }

    /// Returns the failed assertions, except those of final checks that had time left.
    pub(super) fn failed_assertions(&self) -> impl Iterator<Item = (OpId, &ApplicationOp, &str)> {
        (0..).zip(&self.calls).filter_map(|(id, call)| match &call.reported {
            Some(ApplicationRet::Violation(assertion)) if call.op.remaining_ms == 0 => {
                Some((OpId(id), &call.op, assertion.as_str()))
            }
            _ => None,
        })
    }

    /// Returns true if a function was called within a period, and none of those calls ran to its end.
    pub(super) fn never_completed(&self, function: &str, period_ms: &Range<u64>) -> bool {
        let is_own =
            |call: &&RecordedCall| *call.op.function == *function && period_ms.contains(&call.start_ms);
        let mut calls = self.calls.iter().filter(is_own).peekable();
        calls.peek().is_some() && calls.all(|call| call.reported.is_none())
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
