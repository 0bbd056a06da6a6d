//! Converts the faults in a recorded history into timeline spans, and uses them to explain a violation.
//!
//! A fault lasts until its matching end event; for example, `restart` ends `kill`. Any other event is shown as an
//! instant.

use squall_checker::SharedSort;
use squall_checker::Violation;
use squall_checker::format::FaultEvent;

use crate::explanation::{capitalized, duration, name_of_violation};
use squall_engine::trial::{Explanation, ExplanationStep};

use super::data::{FaultSpan, OperationOutcome, ReportOperation};

/// The maximum number of fault events shown in a report.
const EVENTS_MAX: usize = 2_000;
/// The maximum number of operations, and of faults, in an explanation.
const STEPS_MAX: usize = 3;
/// The maximum length of a value in a fault description, in characters.
const VALUE_CHARS_MAX: usize = 100;

/// Each fault family, with the keywords that identify it in a fault name.
const FAMILIES: [(&str, &[&str]); 5] = [
    ("partition", &["partition", "oneway", "isolate", "split", "link"]),
    ("link", &["loss", "delay", "packet", "duplicat"]),
    ("process", &["kill", "crash", "pause"]),
    ("clock", &["clock", "bump", "strobe"]),
    ("disk", &["disk", "file", "bitflip", "truncate"]),
];

/// Returns true if an event called `name` ends `fault`.
fn ends(name: &str, fault: &FaultSpan) -> bool {
    match name {
        "heal" => ["partition", "link"].contains(&fault.family.as_str()),
        "restart" | "start" => ["kill", "crash"].contains(&fault.kind.as_str()),
        "resume" => fault.kind == "pause",
        _ => name.strip_prefix("stop").is_some_and(|rest| fault.kind.strip_prefix("start") == Some(rest)),
    }
}

/// Converts recorded fault events into spans. `time_us` maps an event to its position on the time axis.
pub(super) fn spans(
    events: &[FaultEvent],
    nodes: &[String],
    time_us: &dyn Fn(&FaultEvent) -> u64,
) -> Vec<FaultSpan> {
    let mut spans: Vec<FaultSpan> = Vec::new();
    let mut last_end = None;
    for (id, event) in (1..).zip(events).take(EVENTS_MAX) {
        let (name, at_us) = (event.name.as_str(), time_us(event));
        let value: String =
            event.value.chars().filter(|letter| *letter != '"').take(VALUE_CHARS_MAX).collect();
        let words: Vec<&str> =
            value.split(|letter: char| !letter.is_alphanumeric() && !"-._".contains(letter)).collect();
        let targets: Vec<String> =
            nodes.iter().filter(|node| words.contains(&node.as_str())).cloned().collect();
        let meets = |fault: &FaultSpan| {
            targets.is_empty()
                || fault.targets.is_empty()
                || fault.targets.iter().any(|one| targets.contains(one))
        };
        for open in
            spans.iter_mut().filter(|fault| fault.end_us.is_none() && ends(name, fault) && meets(fault))
        {
            open.end_us = Some(at_us.max(open.start_us));
            last_end = Some(name);
        }
        // Jepsen records each event twice: when it is requested, and with its result.
        last_end = last_end.filter(|last| *last == name);
        if last_end.is_some() {
            continue;
        }
        let request = spans.pop_if(|last| {
            last.end_us.is_none() && last.id + 1 == id && last.description == name && !value.is_empty()
        });
        let family = FAMILIES.iter().find(|(_, words)| words.iter().any(|word| name.contains(word)));
        let object = if let [node] = targets.as_slice() { node } else { &value };
        spans.push(FaultSpan {
            id,
            family: family.map_or("other", |(family, _)| family).into(),
            kind: name.into(),
            description: format!("{name} {object}").trim_end().into(),
            start_us: request.map_or(at_us, |request| request.start_us),
            end_us: None,
            targets,
            effective: 0,
            withheld: None,
        });
    }
    for span in spans.iter_mut().filter(|span| span.end_us.is_none()) {
        let lasts =
            span.kind.starts_with("start-") || ["kill", "crash", "pause"].contains(&span.kind.as_str());
        span.end_us = (!lasts).then_some(span.start_us);
    }
    if let Some(last) = spans.last_mut().filter(|_| events.len() > EVENTS_MAX) {
        last.description += &format!(" ({} later fault events are not shown)", events.len() - EVENTS_MAX);
    }
    spans
}

/// Explains a violation by its last operations and the faults just before them. Returns `None` if no fault precedes
/// them.
pub(super) fn explanation(
    violation: &Violation,
    operations: &[ReportOperation],
    faults: &[FaultSpan],
) -> Option<Explanation> {
    let mut named: Vec<&ReportOperation> =
        violation.operations.iter().map(|id| &operations[id.index()]).collect();
    named.sort_shared_by_key(|operation| operation.invoke);
    let last = named.last()?;
    let earlier: Vec<&FaultSpan> =
        faults.iter().filter(|fault| fault.start_us <= last.invoke.time_us).collect();
    let fault = earlier.last()?;
    let gap = Some(duration(last.invoke.time_us - fault.start_us)).filter(|gap| !gap.is_empty());
    let gap = gap.unwrap_or_else(|| "less than 1 ms".into());
    let of_fault = |fault: &&FaultSpan| ExplanationStep {
        at_us: fault.start_us,
        text: format!("fault: {}", fault.description),
    };
    let mut steps: Vec<ExplanationStep> = earlier.iter().rev().take(STEPS_MAX).map(of_fault).collect();
    steps.extend(named.iter().rev().take(STEPS_MAX).map(|operation| step(operation)));
    steps.sort_shared();
    Some(Explanation {
        name: name_of_violation(&violation.check, &violation.kind),
        headline: capitalized(&violation.message),
        cause: Some(capitalized(&format!("{} began {gap} after \"{}\"", call(last), fault.description))),
        steps,
        ..Explanation::default()
    })
}

/// Formats an operation with its process: `write k0 3 of process 2`.
fn call(operation: &ReportOperation) -> String {
    let parts = [operation.function.as_str(), operation.key.as_deref().unwrap_or(""), &operation.input];
    let parts: Vec<&str> = parts.into_iter().filter(|part| !part.is_empty()).collect();
    format!("{} of process {}", parts.join(" "), operation.process.0)
}

fn step(operation: &ReportOperation) -> ExplanationStep {
    let (node, call) = (operation.node.as_deref().unwrap_or("the system"), call(operation));
    let result: String =
        operation.output.as_deref().unwrap_or("done").chars().take(VALUE_CHARS_MAX).collect();
    let text = match operation.outcome {
        OperationOutcome::Ok => format!("{node} answers {call}: {result}"),
        OperationOutcome::Fail => format!("{call} fails"),
        OperationOutcome::Info => format!("{call} gets no response"),
    };
    ExplanationStep { at_us: operation.complete.unwrap_or(operation.invoke).time_us, text }
}
