//! Converts a recorded history and its verdict into report data.

use std::collections::BTreeSet;

use squall_checker::format::{Ending, FaultEvent, RawOperation, Recording, Time};
use squall_checker::judge::{self, RecordingVerdict};
use squall_checker::{Bounds, CheckKind, CheckOutcome, OpId, Value};

use super::data::{OperationOutcome, ReportOperation, ReportTime};
use super::recorded_faults;
use crate::html::render_page;
use crate::page_data::{Clock, PageData};

/// The maximum number of nodes that a report recognizes as the targets of faults.
const NODES_MAX: usize = 32;

/// Returns the HTML report of a recorded history. `bounds` limits the work for the legal order before a violation.
pub fn history_page(recorded: &Recording<'_>, judged: &RecordingVerdict<'_>, bounds: &Bounds<'_>) -> String {
    let history = &judged.history;
    let mut data = history_data(recorded, judged.model.name(), &judged.outcome, judged.operations);
    data.system = Some(format!("recorded history {}", recorded.name()));
    if history.len() == data.operations.len() {
        data.words = data.operations.iter().map(|operation| history.describe(operation.id)).collect();
        if let Some(violation) = judged.outcome.violations.first() {
            data.step_words =
                violation.operations.iter().map(|id| (*id, history.describe_steps(*id))).collect();
            if violation.is_from(CheckKind::Linearizable) && violation.longest_order.is_empty() {
                data.legal_order = history.legal_prefix(violation, bounds);
            }
        }
    }
    render_page(&data)
}

/// Returns what a history says about the times of its events.
fn clock(recorded: &Recording<'_>) -> Clock {
    if recorded.lacks_times() {
        Clock::PerProcess
    } else if recorded.lacks_invocations() {
        Clock::OneEvent
    } else if recorded.is_timed() {
        Clock::Timed
    } else {
        Clock::Ordered
    }
}

/// The operations whose return value is meaningful even when it is null.
const READS: [&str; 7] = ["read", "get", "r", "dequeue", "pop", "peek", "generate"];

/// Converts a recorded operation for the report. If the history is not `timed`, the positions of events serve as times.
fn recorded_operation(id: OpId, raw: &RawOperation, node: Option<&str>, timed: bool) -> ReportOperation {
    let json = |value: &Value| match value {
        Value::Nil => "nil".into(),
        _ => serde_json::to_string(value).expect("a value is plain data"),
    };
    let moment = |sequence: u64, time: Option<Time>| ReportTime {
        time_us: time.filter(|_| timed).map_or(sequence, |time| time.ns() / 1_000),
        sequence,
    };
    let invoke = moment(raw.invoked, raw.invocation.time);
    let complete = raw.completed.map(|at| {
        let complete = moment(at, raw.completion.and_then(|place| place.time));
        ReportTime { time_us: complete.time_us.max(invoke.time_us), ..complete }
    });
    let nil = Value::Nil;
    let has_output = raw.ending == Ending::Ok
        && if raw.input.as_ref() == Some(&nil) && raw.output.as_ref() == Some(&nil) {
            READS.contains(&raw.function.as_ref())
        } else {
            raw.output != raw.input && raw.output.as_ref() != Some(&nil)
        };
    ReportOperation {
        id,
        process: raw.process,
        client: raw.process.0,
        function: raw.function.to_string(),
        key: raw.key.as_ref().map(ToString::to_string),
        input: raw.input.as_ref().filter(|asked| **asked != nil).map_or_else(String::new, json),
        output: raw.output.as_ref().filter(|_| has_output).map(json),
        invoke,
        complete,
        outcome: match raw.ending {
            Ending::Ok => OperationOutcome::Ok,
            Ending::Fail => OperationOutcome::Fail,
            Ending::Info => OperationOutcome::Info,
        },
        error: raw.failure.as_ref().and_then(|failure| failure.error.as_ref()).map(ToString::to_string),
        node: node.map(str::to_owned),
        attempts: None,
    }
}

/// Builds the report data for a recorded history. If any event has no timestamp, only the event order is shown.
pub(super) fn history_data(
    recorded: &Recording<'_>,
    model: &str,
    outcome: &CheckOutcome,
    counts: judge::OperationCounts,
) -> PageData {
    let (clock, surroundings) = (clock(recorded), recorded.surroundings());
    let timed = clock == Clock::Timed;
    let operations: Vec<ReportOperation> = (0u32..)
        .zip(recorded.operations())
        .map(|(index, raw)| recorded_operation(OpId(index), &raw, surroundings.node(&raw), timed))
        .collect();
    let last =
        operations.iter().map(|operation| operation.complete.unwrap_or(operation.invoke).time_us).max();
    let nodes: BTreeSet<&String> =
        operations.iter().filter_map(|operation| operation.node.as_ref()).collect();
    let nodes: Vec<String> = nodes.into_iter().take(NODES_MAX).cloned().collect();
    // A fault without a timestamp starts at the first operation that follows it in the file.
    let time_us = |fault: &FaultEvent| {
        let next = operations.partition_point(|operation| recorded.line(operation.id) < fault.line);
        let by_line = operations.get(next).map(|next| next.invoke.time_us).or(last).unwrap_or(0);
        fault.time.filter(|_| timed).map_or(by_line, |time| time.ns() / 1_000)
    };
    let faults = recorded_faults::spans(&surroundings.faults, &nodes, &time_us);
    let mut data =
        PageData { operations, faults, nodes, clock, ..PageData::of_history(model, outcome, counts) };
    data.meta.simulated_us = if timed { last.unwrap_or(0) } else { 0 };
    data
}
