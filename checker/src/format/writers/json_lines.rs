//! Writes events as JSON Lines, such that the operations round-trip.
//!
//! Every line has the same fields in the same order, so equal histories produce identical output.

use std::fmt::Write as _;

use serde::Serialize;

use super::event::OutputEvent;
use crate::format::raw::Time;
use crate::value::Value;

#[derive(Serialize)]
struct JsonEvent<'a> {
    index: u64,
    time: Option<u64>,
    process: u64,
    #[serde(rename = "type")]
    event_type: &'a str,
    f: &'a str,
    key: Option<&'a str>,
    value: &'a Value,
    node: Option<&'a str>,
    error: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    actual: Option<&'a Value>,
}

/// Appends an event to `out`, as a line of JSON.
///
/// # Errors
/// Never fails, because JSON can represent every value.
pub(crate) fn write_json_line(out: &mut String, event: &OutputEvent<'_>) -> Result<(), &'static str> {
    let OutputEvent { index, raw, event_type, value, place } = event;
    let event = JsonEvent {
        index: *index,
        time: place.and_then(|place| place.time).map(Time::ns),
        process: raw.process.0,
        event_type,
        f: &raw.function,
        key: raw.key.as_deref(),
        value,
        node: None,
        error: event.error(),
        actual: event.failure().and_then(|failure| failure.actual.as_ref()),
    };
    let text = serde_json::to_string(&event).expect("an event has only string keys");
    writeln!(out, "{text}").expect("writing to a string does not fail");
    Ok(())
}
