//! Carries a client's numbers through Squall unchanged.
//!
//! The JSON library rounds integers beyond 64 bits, and can change the last digit of a float. Its features that prevent
//! this would also change every program that links Squall. Such numbers therefore travel as `{"$squall_number":"…"}`.

use serde_json::{Number, Value as Json};

const KEY: &str = "$squall_number";

/// Wraps each number in a client's JSON text that parsing and printing would change.
pub fn wrap_numbers(json: &str) -> String {
    wrap(json, would_change)
}

/// Wraps each integer beyond 64 bits.
pub fn wrap_integers(json: &str) -> String {
    wrap(json, |token| is_integer(token) && token.len() > 18 && would_change(token))
}

fn wrap(json: &str, is_wrapped: impl Fn(&str) -> bool) -> String {
    let (mut wrapped, mut rest) = (String::with_capacity(json.len()), json);
    while let Some(start) = rest.find(|letter: char| matches!(letter, '"' | '-' | '0'..='9')) {
        let (before, from_token) = rest.split_at(start);
        let is_string = from_token.starts_with('"');
        let length = if is_string { string_length(from_token) } else { number_length(from_token) };
        let (token, after) = from_token.split_at(length);
        wrapped += before;
        if !is_string && is_wrapped(token) {
            wrapped += &format!(r#"{{"{KEY}":"{token}"}}"#);
        } else {
            wrapped += token;
        }
        rest = after;
    }
    wrapped + rest
}

/// Restores the wrapped numbers in compact JSON text for a client.
pub fn unwrap_numbers(json: &str) -> String {
    let opening = format!(r#"{{"{KEY}":""#);
    let mut parts = json.split(&opening);
    let mut restored = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let (number, rest) = part.split_at(number_length(part));
        match rest.strip_prefix(r#""}"#) {
            Some(rest) => restored.extend([number, rest]),
            None => restored.extend([&opening, part]),
        }
    }
    restored
}

/// Returns a value as a history file shows it: a float is exact, and an integer beyond 64 bits is a string.
pub(super) fn for_history(value: &Json) -> Json {
    match value {
        Json::Array(items) => items.iter().map(for_history).collect(),
        Json::Object(fields) => match fields.get(KEY).and_then(Json::as_str) {
            Some(number) if is_integer(number) => number.into(),
            Some(number) => number.parse::<f64>().ok().into(),
            None => fields.iter().map(|(name, field)| (name.clone(), for_history(field))).collect(),
        },
        _ => value.clone(),
    }
}

fn would_change(token: &str) -> bool {
    match token.parse::<Number>() {
        Ok(number) => number.to_string() != token,
        // An integer may even exceed the range of a float.
        Err(_) => is_integer(token) && token.parse().is_ok_and(f64::is_infinite),
    }
}

fn is_integer(number: &str) -> bool {
    !number.contains(['.', 'e', 'E'])
}

fn number_length(text: &str) -> usize {
    text.find(|letter| !matches!(letter, '0'..='9' | '-' | '+' | '.' | 'e' | 'E')).unwrap_or(text.len())
}

/// Returns the length of the string literal at the start of `text`, with its quotes.
fn string_length(text: &str) -> usize {
    let mut is_escaped = false;
    for (index, byte) in text.bytes().enumerate().skip(1) {
        if byte == b'"' && !is_escaped {
            return index + 1;
        }
        is_escaped = byte == b'\\' && !is_escaped;
    }
    text.len()
}
