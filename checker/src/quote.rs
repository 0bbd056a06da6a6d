//! Quotes pieces of input in messages, so that a message stays short and has no control characters.

use std::fmt::Write as _;

/// The number of characters of a quoted piece of input.
const QUOTE_CHARS: usize = 40;

/// The error for an unknown name, with the known ones.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("unknown {what} {name}; expected one of {expected}")]
pub struct UnknownName {
    /// The kind of thing that was looked up, such as `format` or `model`.
    pub what: &'static str,
    /// The unknown name, quoted.
    pub name: String,
    /// The known names, separated by commas.
    pub expected: String,
}

impl UnknownName {
    pub(crate) fn new(what: &'static str, name: &str, known: &[&str]) -> Self {
        Self { what, name: quote(name), expected: known.join(", ") }
    }
}

/// Quotes a piece of input for a message: in backquotes, shortened, without control characters.
pub(crate) fn quote(text: &str) -> String {
    format!("`{}`", shortened(text, QUOTE_CHARS))
}

/// Returns the first characters of a text, with control characters escaped.
pub(crate) fn shortened(text: &str, chars_max: usize) -> String {
    let mut shown = String::new();
    for (index, character) in text.chars().enumerate() {
        if index >= chars_max {
            shown.push('…');
            break;
        }
        if character.is_control() {
            let _ = write!(shown, "{}", character.escape_default());
        } else {
            shown.push(character);
        }
    }
    shown
}
