//! Writes events as Jepsen operation maps in EDN, one per line, such that the operations round-trip.

use std::fmt::Write as _;

use super::event::OutputEvent;
use crate::value::Value;

/// Appends an event to `out`, as a line of EDN.
///
/// # Errors
/// Never fails, because EDN can represent every value.
pub(crate) fn write_edn_line(out: &mut String, event: &OutputEvent<'_>) -> Result<(), &'static str> {
    let OutputEvent { index, raw, event_type, value, place } = event;
    let mut put =
        |text: std::fmt::Arguments<'_>| out.write_fmt(text).expect("writing to a string does not fail");
    put(format_args!("{{:index {index}, "));
    if let Some(time) = place.and_then(|place| place.time) {
        put(format_args!(":time {}, ", time.ns()));
    }
    put(format_args!(":process {}, :type :{event_type}, :f ", raw.process));
    write_name(out, &raw.function);
    if let Some(key) = &raw.key {
        out.push_str(", :key ");
        write_text(out, key);
    }
    out.push_str(", :value ");
    write_value(out, value);
    if let Some(error) = event.error() {
        out.push_str(", :error ");
        write_name(out, error);
    }
    if let Some(actual) = event.failure().and_then(|failure| failure.actual.as_ref()) {
        out.push_str(", :actual ");
        write_value(out, actual);
    }
    out.push_str("}\n");
    Ok(())
}

/// Returns true if `text` can be written as an EDN keyword.
fn is_keyword(text: &str) -> bool {
    text.starts_with(|c: char| c.is_ascii_alphabetic())
        && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_'))
}

/// Writes a name as a keyword if possible, otherwise as a string.
fn write_name(out: &mut String, name: &str) {
    if is_keyword(name) {
        out.push(':');
        out.push_str(name);
    } else {
        write_text(out, name);
    }
}

fn write_text(out: &mut String, text: &str) {
    out.push('"');
    for character in text.chars() {
        match character {
            '"' => out.push_str("\\\""),
            '\\' => out.push_str("\\\\"),
            '\n' => out.push_str("\\n"),
            '\r' => out.push_str("\\r"),
            '\t' => out.push_str("\\t"),
            other => out.push(other),
        }
    }
    out.push('"');
}

fn write_value(out: &mut String, value: &Value) {
    match value {
        Value::Nil => out.push_str("nil"),
        Value::Int(number) => write!(out, "{number}").expect("writing to a string does not fail"),
        Value::Literal(literal) => out.push_str(literal),
        // The reader represents a keyword as a string with a leading colon.
        Value::Text(text) => match text.strip_prefix(':') {
            Some(name) if is_keyword(name) => write_name(out, name),
            _ => write_text(out, text),
        },
        Value::List(items) => {
            out.push('[');
            for (index, item) in items.iter().enumerate() {
                if index > 0 {
                    out.push(' ');
                }
                write_value(out, item);
            }
            out.push(']');
        }
    }
}
