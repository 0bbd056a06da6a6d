//! Converts a recorded history and its verdict into report data.

use std::collections::BTreeSet;

use squall_checker::format::{Ending, EventPlace, FaultEvent, RawOperation, Recording};
use squall_checker::judge::{self, RecordingVerdict};
use squall_checker::{Bounds, CheckKind, CheckOutcome, OpId, Value};

use super::data::{OperationOutcome, ReportOperation, ReportTime};
use super::recorded_faults;
use crate::html::render_page;
use crate::page_data::{Clock, PageData};
use crate::time_axis::TimeAxis;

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

/// Returns the axis for a history's times, or `None` if an event has none.
fn time_axis(recorded: &Recording<'_>) -> Option<TimeAxis> {
    let mut times = Vec::new();
    for raw in recorded.operations() {
        let (start, end) = recorded.times(&raw).filter(|_| !recorded.lacks_invocations())?;
        times.extend([start].into_iter().chain(end));
    }
    TimeAxis::new(&times, recorded.time_unit_ns(), recorded.usual_time_unit_ns())
}

/// Returns what a history says about the times of its events.
fn clock(recorded: &Recording<'_>, axis: Option<&TimeAxis>) -> Clock {
    if recorded.lacks_times() {
        Clock::PerProcess
    } else if recorded.lacks_invocations() {
        Clock::OneEvent
    } else {
        axis.map_or(Clock::Ordered, TimeAxis::clock)
    }
}

/// The operations whose return value is meaningful even when it is null.
const READS: [&str; 7] = ["read", "get", "r", "dequeue", "pop", "peek", "generate"];

/// Converts a recorded operation for the report. `times` are those of its invocation and its completion.
fn recorded_operation(
    id: OpId,
    raw: &RawOperation,
    node: Option<&str>,
    (invoke, complete): (ReportTime, Option<ReportTime>),
) -> ReportOperation {
    let json = |value: &Value| match value {
        Value::Nil => "nil".into(),
        _ => serde_json::to_string(value).expect("a value is plain data"),
    };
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
    let (axis, surroundings) = (time_axis(recorded), recorded.surroundings());
    let clock = clock(recorded, axis.as_ref());
    // Logical timestamps can be as large as the times, and JavaScript numbers have only 53 bits of precision.
    let mut stamps: Vec<u64> =
        recorded.stamps().flat_map(|(start, end)| [start, end.unwrap_or(start)]).collect();
    stamps.sort_unstable();
    stamps.dedup();
    let at = |stamp: u64, time: Option<u128>| {
        let sequence = stamps.partition_point(|earlier| *earlier < stamp) as u64;
        let time_us = axis.as_ref().zip(time).map_or(sequence, |(axis, time)| axis.position(time));
        ReportTime { time_us, sequence }
    };
    let (mut operations, mut lines) = (Vec::new(), Vec::new());
    for (index, raw) in (0u32..).zip(recorded.operations()) {
        let (start, end) = recorded.times(&raw).unzip();
        let invoke = at(raw.invoked, start);
        let complete = raw.completed.map(|stamp| at(stamp, end.flatten().max(start)));
        operations.push(recorded_operation(OpId(index), &raw, surroundings.node(&raw), (invoke, complete)));
        lines.push([raw.invocation, raw.completion.unwrap_or(raw.invocation)].map(EventPlace::line));
    }
    let last =
        operations.iter().map(|operation| operation.complete.unwrap_or(operation.invoke).time_us).max();
    let nodes: BTreeSet<&String> =
        operations.iter().filter_map(|operation| operation.node.as_ref()).collect();
    let nodes: Vec<String> = nodes.into_iter().take(NODES_MAX).cloned().collect();
    // A fault without a timestamp starts at the first operation that follows it in the file.
    let time_us = |fault: &FaultEvent| {
        let next = operations.partition_point(|operation| recorded.line(operation.id) < fault.line);
        let by_line = operations.get(next).map(|next| next.invoke.time_us).or(last).unwrap_or(0);
        axis.as_ref().zip(fault.time).map_or(by_line, |(axis, time)| axis.position_of_whole(time.ns()))
    };
    let faults = recorded_faults::spans(&surroundings.faults, &nodes, &time_us);
    let mut data =
        PageData { operations, faults, nodes, clock, lines, ..PageData::of_history(model, outcome, counts) };
    if let Some(axis) = axis {
        (data.meta.simulated_us, data.origin) = (last.unwrap_or(0), axis.origin);
    }
    data
}
