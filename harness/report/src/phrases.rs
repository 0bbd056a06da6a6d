//! Phrases that the page, the terminal and panics share.

use squall_checker::{CheckKind, Violation};

/// Formats a count with its noun: `1 fault`, `4 faults`.
pub fn pluralize(count: u64, noun: &str) -> String {
    format!("{count} {noun}{}", if count == 1 { "" } else { "s" })
}

/// Turns a string into a sentence by capitalizing it and adding a period. A leading node name keeps its case.
pub fn capitalized(text: &str) -> String {
    let first = text.split(' ').next().unwrap_or("");
    let is_name = first.chars().any(|letter| letter.is_ascii_digit());
    let mut letters = text.chars();
    let Some(letter) = letters.next() else { return String::new() };
    let start = if is_name { letter.to_string() } else { letter.to_uppercase().to_string() };
    let end = if text.ends_with('.') { "" } else { "." };
    format!("{start}{}{end}", letters.as_str())
}

/// Describes a failed check of a recorded history, as the phrase that follows the name of its `model`.
pub fn failed_check(model: &str, violation: &Violation) -> String {
    let check = violation.property();
    match CheckKind::named(check) {
        Some(CheckKind::Durable) => " lost an acknowledged write".into(),
        Some(CheckKind::Linearizable | CheckKind::ExactlyOnce) => format!(" is not {check}"),
        Some(CheckKind::Transactions) if model == check => " are not strictly serializable".into(),
        Some(CheckKind::Transactions) => " has transactions that are not isolated".into(),
        _ if model == check => " violates its guarantees".into(),
        _ => format!(" fails the check {check}"),
    }
}
