//! Formats operations, values and durations for explanations.

use std::collections::BTreeSet;

use serde_json::Value;
use squall_checker::elided;
use squall_report::capitalized;

use squall_engine::trial::HistoryLine;

/// The maximum length of a value in an explanation, in characters.
const VALUE_CHARS_MAX: usize = 60;
/// The maximum number of disputed elements that a long list shows.
const DISPUTED_MAX: usize = 6;

/// Formats an operation: `append k0 23`, `cas k0 23 -> 33`.
pub(super) fn call(line: &HistoryLine) -> String {
    if let Some(steps) = steps_of(line) {
        let step = |step: &[Value]| match (whole_value(&step[0]).as_str(), &step[2]) {
            ("r" | "read", _) => format!("read {}", whole_value(&step[1])),
            ("w", new) => format!("write {} {}", whole_value(&step[1]), value(new)),
            (name, argument) => format!("{name} {} {}", whole_value(&step[1]), value(argument)),
        };
        return format!("({})", steps.iter().map(|one| step(one)).collect::<Vec<_>>().join(", "));
    }
    if let Some(own) = own_operation(line) {
        return value(&own.into());
    }
    let argument = match (&line.value, line.f.as_str()) {
        (Value::Null, _) => None,
        (Value::Array(pair), "cas") if pair.len() == 2 => {
            Some(format!("{} -> {}", value(&pair[0]), value(&pair[1])))
        }
        (Value::Object(fields), "transfer") if fields.keys().eq(["amount", "from", "to"]) => {
            Some(format!("{} from {} to {}", fields["amount"], fields["from"], fields["to"]))
        }
        (other, _) => Some(value(other)),
    };
    [Some(line.f.clone()), line.key.clone(), argument].into_iter().flatten().collect::<Vec<_>>().join(" ")
}

/// Returns the key and value of an operation that writes a single value.
pub(super) fn written(line: &HistoryLine) -> Option<(String, String)> {
    let new = if line.f == "cas" { line.value.get(1)? } else { &line.value };
    (!new.is_null()).then_some((line.key.clone()?, value(new)))
}

/// Whether an operation or transaction step reads or writes its key.
#[derive(Clone, Copy)]
pub(super) enum Access {
    Read,
    Write,
}

/// Returns the keys and values that a history entry reads or writes, depending on `access`.
pub(super) fn accesses(line: &HistoryLine, access: Access) -> Vec<(String, &Value)> {
    let names: &[&str] = match access {
        Access::Read => &["r", "read"],
        Access::Write => &["w", "write", "append", "add"],
    };
    let Some(steps) = steps_of(line) else {
        let key = line.key.iter().filter(|_| names.contains(&line.f.as_str()));
        return key.map(|key| (key.clone(), &line.value)).collect();
    };
    let own = steps.into_iter().filter(|step| step[0].as_str().is_some_and(|name| names.contains(&name)));
    own.map(|step| (whole_value(&step[1]), &step[2])).collect()
}

/// Formats a custom operation that uses the default workload encoding.
pub fn own_operation(line: &HistoryLine) -> Option<String> {
    (line.f == "operation" && line.key.is_none()).then(|| as_variant(&line.value))
}

/// Formats a JSON-encoded enum in `Debug` style: `Claim`, `Add(5)`, `Put { key: "a" }`.
fn as_variant(json: &Value) -> String {
    let variant = json.as_object().filter(|object| object.len() == 1).and_then(|object| object.iter().next());
    match variant {
        None => whole_value(json),
        Some((name, Value::Object(fields))) => {
            let fields: Vec<String> =
                fields.iter().map(|(field, value)| format!("{field}: {value}")).collect();
            format!("{name} {{ {} }}", fields.join(", "))
        }
        Some((name, Value::Array(fields))) => {
            format!("{name}({})", fields.iter().map(Value::to_string).collect::<Vec<_>>().join(", "))
        }
        Some((name, field)) => format!("{name}({field})"),
    }
}

/// Returns the steps of a transaction, each as a function name, key and value.
fn steps_of(line: &HistoryLine) -> Option<Vec<&[Value]>> {
    if line.f != "txn" {
        return None;
    }
    let steps = line.value.as_array()?;
    steps.iter().map(|step| step.as_array().map(Vec::as_slice).filter(|step| step.len() == 3)).collect()
}

/// Formats the result of an operation: the value that it read, or `k0 = 1, k1 = nil` if it read several. A long
/// list keeps its `disputed` elements.
pub(super) fn result(line: &HistoryLine, disputed: &[&Value]) -> Option<String> {
    let value = |read: &Value| value_keeping(read, disputed);
    let Some(steps) = steps_of(line) else { return Some(value(&line.value)) };
    let reads = steps.iter().filter(|step| ["r", "read"].contains(&whole_value(&step[0]).as_str()));
    let reads: Vec<String> =
        reads.map(|step| format!("{} = {}", whole_value(&step[1]), value(&step[2]))).collect();
    Some(reads.join(", ")).filter(|text| !text.is_empty())
}

/// Formats a value, eliding the middle if it is long.
pub(super) fn value(value: &Value) -> String {
    value_keeping(value, &[])
}

/// Like [`value`], but a list also keeps its first few `disputed` elements.
fn value_keeping(value: &Value, disputed: &[&Value]) -> String {
    let text = whole_value(value);
    let elements =
        value.as_array().filter(|_| text.chars().count() > VALUE_CHARS_MAX).map_or(&[][..], Vec::as_slice);
    let places = (0..elements.len()).filter(|at| disputed.contains(&&elements[*at]));
    let mut kept: BTreeSet<usize> = places.take(DISPUTED_MAX).collect();
    if kept.is_empty() {
        return elided(&text, VALUE_CHARS_MAX);
    }
    kept.extend([0, elements.len() - 1]);
    let mut parts = Vec::new();
    for at in &kept {
        if at.checked_sub(1).is_some_and(|previous| !kept.contains(&previous)) {
            parts.push("…".into());
        }
        parts.push(self::value(&elements[*at]));
    }
    format!("[{}]", parts.join(", "))
}

fn whole_value(value: &Value) -> String {
    match value {
        Value::Null => "nil".into(),
        Value::String(text) => text.clone(),
        Value::Array(items) => format!("[{}]", items.iter().map(whole_value).collect::<Vec<_>>().join(", ")),
        other => other.to_string(),
    }
}

/// Formats a duration: `74 ms`, `2.5 s`. Empty if it is less than a millisecond.
pub fn duration(us: u64) -> String {
    match us / 1_000 {
        0 => String::new(),
        ms @ 1..10_000 => format!("{ms} ms"),
        ms => format!("{}.{} s", ms / 1_000, ms / 100 % 10),
    }
}

/// Like [`capitalized`], but preserves the case if the string starts with one of `names`.
pub(super) fn sentence_about(names: &[String], text: &str) -> String {
    let first = text.split(' ').next().unwrap_or("");
    if names.iter().any(|name| name == first) {
        format!("{}.", text.strip_suffix('.').unwrap_or(text))
    } else {
        capitalized(text)
    }
}

/// Replaces process numbers in a message with the corresponding client numbers.
pub fn with_clients(message: &str, clients: u64) -> String {
    let mut parts = message.split("process ");
    let mut text = parts.next().unwrap_or("").to_owned();
    for part in parts {
        let end = part.find(|letter: char| !letter.is_ascii_digit()).unwrap_or(part.len());
        match part[..end].parse::<u64>() {
            Ok(process) => text.push_str(&format!("client {}{}", process % clients.max(1), &part[end..])),
            Err(_) => text.push_str(&format!("process {part}")),
        }
    }
    text
}

/// Returns an endpoint's display name: `client 7` for `c7`, and a server's own name.
pub(crate) fn endpoint_name(endpoint: &str) -> String {
    match endpoint.strip_prefix('c').and_then(|number| number.parse::<u32>().ok()) {
        Some(client) => format!("client {client}"),
        None => endpoint.to_owned(),
    }
}

/// Joins names for a sentence: `n1, n2 and n3`.
pub(super) fn listed(names: &[&str]) -> String {
    match names {
        [rest @ .., last] if !rest.is_empty() => format!("{} and {last}", rest.join(", ")),
        _ => names.concat(),
    }
}

/// Describes the time between two events: `12 ms after`, or `right after`.
pub(crate) fn after(earlier_us: u64, later_us: u64) -> String {
    let time = duration(later_us.saturating_sub(earlier_us));
    if time.is_empty() { "right after".into() } else { format!("{time} after") }
}

/// Truncates a string to at most `chars_max` characters, of which the last is then an ellipsis. A number is kept or
/// dropped as a whole.
pub(crate) fn shortened(text: &str, chars_max: usize) -> String {
    let mut ends = text.char_indices().skip(chars_max - 1);
    let (Some((end, next)), Some(_)) = (ends.next(), ends.next()) else { return text.into() };
    let kept = text[..end].trim_end_matches(|letter: char| next.is_ascii_digit() && letter.is_ascii_digit());
    format!("{}…", if kept.is_empty() { &text[..end] } else { kept })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn long_values_are_cut_between_elements_and_keep_the_disputed_ones() {
        let list: Value = (1_000..1_040).chain([1_017]).chain(1_040..1_050).collect();
        assert_eq!(value(&list), "[1000, 1001, 1002, 1003, 1004, …, 1046, 1047, 1048, 1049]");
        assert_eq!(value_keeping(&list, &[&json!(1_017)]), "[1000, …, 1017, …, 1017, …, 1049]");
        assert_eq!(value_keeping(&json!([1, 2, 3]), &[&json!(2)]), "[1, 2, 3]");
        assert_eq!(
            [7, 8, 11].map(|chars_max| shortened("[123, 4567]", chars_max)),
            ["[123, …", "[123, …", "[123, 4567]"]
        );
    }
}
