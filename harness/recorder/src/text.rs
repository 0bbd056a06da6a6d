//! Formats a recorded log as an outline for snapshot tests, and as JSON Lines for `squall check`.

use std::any::Any;
use std::collections::BTreeMap;

use serde::Serialize;
use squall_checker::kv::KvSpec;
use squall_checker::{Completion, Spec, Value};

use super::events::{Log, LoggedAnnotation};
use super::judging::cast;
use super::key_value::separate_strings;
use crate::{objects, transactions};

/// Returns the positions of an annotation's events, each with its name in a history.
fn events_of(annotation: &LoggedAnnotation) -> Vec<(u64, Option<&'static str>)> {
    match annotation.ended {
        Some(ended) if ended == annotation.began => vec![(ended, None)],
        Some(ended) => vec![(annotation.began, Some("begin")), (ended, Some("end"))],
        None => vec![(annotation.began, Some("begin"))],
    }
}

/// Joins lines in the order of their positions.
fn in_order(mut lines: Vec<(u64, String)>) -> String {
    lines.sort_unstable();
    lines.into_iter().map(|(_, line)| line + "\n").collect()
}

/// Escapes control characters, so that the text stays on its line.
pub(super) fn one_line(text: &str) -> String {
    let escaped =
        |letter: char| if letter.is_control() { letter.escape_debug().to_string() } else { letter.into() };
    text.chars().map(escaped).collect()
}

/// Returns one line for each operation and annotation, in the format of a trial's outline.
pub(super) fn outline<S: Spec>(spec: &S, log: &Log<S::Op, S::Ret>) -> String {
    let mut lines = Vec::new();
    for logged in &log.operations {
        let call = spec.describe(&logged.op, None);
        let words = match &logged.completion {
            Completion::Ok(ret) => match spec.describe(&logged.op, Some(ret)) {
                same if same == call => format!("{call} -> ok"),
                with_result => with_result,
            },
            Completion::Fail => format!("{call} -> failed"),
            Completion::Info => format!("{call} -> indeterminate"),
        };
        lines.push((logged.invoked, format!("{}: {}", log.name(logged.process), one_line(&words))));
    }
    for annotation in &log.annotations {
        let text = one_line(&annotation.text);
        lines.extend(events_of(annotation).into_iter().map(|(position, name)| match name {
            Some(name) => (position, format!("nemesis: {name} {text}")),
            None => (position, format!("nemesis: {text}")),
        }));
    }
    in_order(lines)
}

/// An operation of a built-in model other than the key-value store, as `squall check` reads it.
#[derive(Serialize)]
pub(super) struct NamedCall {
    pub(super) f: &'static str,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) key: Option<String>,
    pub(super) value: serde_json::Value,
}

pub(super) fn named_call<O: Any, R: Any>(op: &O, ret: Option<&R>) -> Option<NamedCall> {
    let transaction = cast(op).map(|steps| transactions::named_call(steps, ret.is_some()));
    transaction.or_else(|| objects::named_call(op, ret.map(|ret| ret as &dyn Any)))
}

/// An operation and its result in a saved history.
#[derive(Serialize)]
#[serde(untagged)]
enum SavedCall<'a, O, R> {
    Named(NamedCall),
    BySerde {
        op: &'a O,
        #[serde(skip_serializing_if = "Option::is_none")]
        result: Option<&'a R>,
    },
}

/// An invocation or a completion in a saved history.
#[derive(Serialize)]
struct SavedEvent<'a, O, R> {
    process: usize,
    #[serde(rename = "type")]
    event_type: &'static str,
    #[serde(flatten)]
    call: SavedCall<'a, O, R>,
    /// In nanoseconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    time: Option<u128>,
    /// The reason for a failure. As an `error`, its words could give the failure another meaning.
    #[serde(skip_serializing_if = "Option::is_none")]
    note: Option<&'a str>,
}

/// Returns one JSON object for each event.
pub(super) fn json_lines<S: Spec + 'static>(spec: &S, log: Log<S::Op, S::Ret>) -> serde_json::Result<String> {
    let log = separate_strings(spec, log, |text| Value::List([text.clone()].into()));
    let mut lines = Vec::new();
    for logged in &log.operations {
        let (process, op) = (logged.process, &logged.op);
        let event = |position, event_type, result, note| {
            let call = named_call(op, result).map_or(SavedCall::BySerde { op, result }, SavedCall::Named);
            let time = log.time(position).map(|time| time.as_nanos());
            serde_json::to_string(&SavedEvent { process, event_type, call, time, note })
                .map(|line| (position, line))
        };
        lines.push(event(logged.invoked, "invoke", None, None)?);
        let Some(ended) = logged.ended else { continue };
        let (event_type, result) = match &logged.completion {
            Completion::Ok(ret) => ("ok", Some(ret)),
            Completion::Fail => ("fail", None),
            Completion::Info => ("info", None),
        };
        lines.push(event(ended, event_type, result, logged.error.as_deref())?);
    }
    for annotation in &log.annotations {
        let text = serde_json::to_string(&annotation.text)?;
        for (position, name) in events_of(annotation) {
            let fields = name
                .map_or_else(|| format!(r#""f":{text}"#), |name| format!(r#""f":"{name}","value":{text}"#));
            let time =
                log.time(position).map_or(String::new(), |time| format!(r#","time":{}"#, time.as_nanos()));
            lines.push((position, format!(r#"{{"process":"nemesis","type":"info",{fields}{time}}}"#)));
        }
    }
    Ok(initial_line(spec, &log)? + &in_order(lines))
}

/// Returns the first line of a file whose keys have initial values.
fn initial_line<S: Spec + 'static>(spec: &S, log: &Log<S::Op, S::Ret>) -> serde_json::Result<String> {
    let initial = (spec as &dyn Any).downcast_ref::<KvSpec>().map(|spec| &spec.initial);
    let Some(initial) = initial.filter(|initial| !initial.is_absent()) else { return Ok(String::new()) };
    let keys = log.operations.iter().filter_map(|logged| spec.partition(&logged.op));
    let values: BTreeMap<_, _> = keys.map(|key| (key.clone(), initial.get(&key))).collect();
    Ok(format!("{{\"initial\":{}}}\n", serde_json::to_string(&values)?))
}
