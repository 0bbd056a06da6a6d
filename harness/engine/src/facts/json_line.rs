//! Takes a JSON log line apart.

use serde_json::{Map, Value};

use super::colours::without_colours;

/// The keys under which common logging libraries store the level, the message and the timestamp.
const LEVEL_KEYS: [&str; 6] = ["level", "@level", "lvl", "levelname", "severity", "log.level"];
const MESSAGE_KEYS: [&str; 4] = ["msg", "message", "@message", "event"];
const TIME_KEYS: [&str; 5] = ["@timestamp", "time", "timestamp", "asctime", "ts"];

/// Returns the level, the message and each `key=value` of a JSON log line, or `None` for any other line.
pub fn json_parts(line: &str) -> Option<Vec<String>> {
    let mut fields: Map<String, Value> = serde_json::from_str(line).ok()?;
    // A line has one timestamp. A second such field is data, such as the timestamp of a transaction.
    take_first(&mut fields, &TIME_KEYS);
    // The `tracing` crate nests the message and its fields.
    if let Some(Value::Object(nested)) = fields.get("fields").cloned()
        && nested.keys().all(|key| !fields.contains_key(key))
    {
        fields.remove("fields");
        fields.extend(nested);
    }
    let mut parts: Vec<String> = Vec::new();
    match take_first(&mut fields, &LEVEL_KEYS) {
        Some(Value::String(level)) => parts.push(level.to_uppercase()),
        Some(level) => parts.push(format!("level={level}")),
        None => {}
    }
    match take_first(&mut fields, &MESSAGE_KEYS) {
        Some(Value::String(message)) => parts.push(without_colours(message.trim_end()).into_owned()),
        Some(message) => parts.push(message.to_string()),
        None => {}
    }
    for (key, value) in &fields {
        parts.push(match value {
            Value::String(word) if is_one_word(word) => format!("{key}={word}"),
            _ => format!("{key}={value}"),
        });
    }
    (!parts.is_empty()).then(|| parts.iter().map(|part| part.replace('\n', "\\n")).collect())
}

fn take_first(fields: &mut Map<String, Value>, keys: &[&str]) -> Option<Value> {
    keys.iter().find_map(|key| fields.remove(*key))
}

fn is_one_word(text: &str) -> bool {
    !text.is_empty() && !text.contains(|letter: char| letter.is_whitespace() || letter.is_control())
}
