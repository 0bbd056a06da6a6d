//! The operations of a run's history, each with its requests and its response.

use std::collections::BTreeMap;

use serde_json::Value;
use squall_engine::trial::{Actor, HistoryLine, RunResult};
use squall_model::ids::TransactionId;

use crate::explanation::words::{Access, accesses, call, result, written};

/// The outcome of an operation, as seen by its client.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Ending {
    /// The system responded.
    Answered,
    /// The client reported that the operation had no effect, without having received a response.
    Failed,
    /// The outcome is unknown.
    Unknown,
}

/// The response that a client accepted for an operation.
#[derive(Clone, Debug)]
pub(crate) struct Answer {
    /// The time at which the server sent the response.
    pub(crate) at_us: u64,
    /// The trace index of the send event.
    pub(crate) position: usize,
    pub(crate) server: String,
    /// The request that the server responded to, or `None` for raw socket data.
    pub(crate) request: Option<TransactionId>,
}

/// An operation from the history, linked to its requests and response in the trace.
#[derive(Clone, Debug)]
pub(crate) struct RecordedOperation {
    pub(crate) client: u64,
    /// The formatted operation: `append k0 23`.
    pub(crate) call: String,
    /// The key and new value, if the operation writes exactly one key.
    pub(crate) written: Option<(String, String)>,
    /// True if the operation is meant to change data.
    pub(crate) is_write: bool,
    /// The result, if the operation returned one.
    pub(crate) result: Option<String>,
    /// The history index of the operation's invocation.
    pub(crate) invocation: usize,
    /// The history index of the operation's completion, and the same only if it succeeded.
    pub(crate) completion: Option<usize>,
    pub(crate) success: Option<usize>,
    pub(crate) invoked_us: u64,
    pub(crate) ended_us: Option<u64>,
    pub(crate) ending: Ending,
    /// The requests that the client sent for the operation, in order.
    pub(crate) requests: Vec<TransactionId>,
    /// The servers that the client contacted, in order, with consecutive duplicates removed.
    pub(crate) asked: Vec<String>,
    pub(crate) answer: Option<Answer>,
}

impl std::fmt::Display for RecordedOperation {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} of client {}", self.call, self.client)
    }
}

/// Returns the values that the operations of the first violation write.
fn disputed_values(outcome: &RunResult) -> Vec<&Value> {
    let invocations: Vec<_> = outcome.lines.iter().filter(|line| line.kind == "invoke").collect();
    let ids = outcome.first_violation().into_iter().flat_map(|violation| &violation.operations);
    let writes =
        ids.filter_map(|id| invocations.get(id.index())).flat_map(|line| accesses(line, Access::Write));
    writes.map(|(_, value)| value).collect()
}

/// Pairs invocations with completions to form operations, in invocation order.
pub(crate) fn operations(outcome: &RunResult, clients: u64) -> Vec<RecordedOperation> {
    let disputed = disputed_values(outcome);
    let mut operations: Vec<RecordedOperation> = Vec::new();
    let mut open: BTreeMap<u64, (usize, &HistoryLine)> = BTreeMap::new();
    for (position, line) in outcome.lines.iter().enumerate() {
        let Actor::Process(process) = line.process else { continue };
        if line.kind == "invoke" {
            open.insert(process, (operations.len(), line));
            operations.push(RecordedOperation {
                client: process % clients,
                call: call(line),
                written: written(line),
                is_write: outcome.is_write(line),
                result: None,
                invocation: position,
                completion: None,
                success: None,
                invoked_us: line.time / 1_000,
                ended_us: None,
                ending: Ending::Unknown,
                requests: Vec::new(),
                asked: Vec::new(),
                answer: None,
            });
            continue;
        }
        let Some((index, invocation)) = open.remove(&process) else { continue };
        let operation = &mut operations[index];
        operation.ended_us = Some(line.time / 1_000);
        operation.completion = Some(position);
        operation.success = (line.kind == "ok").then_some(position);
        operation.ending = match (line.kind, line.error.as_deref()) {
            ("ok", _) | ("fail", Some("precondition")) => Ending::Answered,
            ("fail", _) => Ending::Failed,
            _ => Ending::Unknown,
        };
        if line.kind == "ok" && (["read", "txn"].contains(&line.f.as_str()) || line.value != invocation.value)
        {
            operation.result = result(line, &disputed);
        } else if line.error.as_deref() == Some("precondition") {
            operation.result = Some("the comparison failed".into());
        }
    }
    operations
}
