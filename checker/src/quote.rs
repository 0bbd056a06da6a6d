//! Quotes input in error messages, keeping them short and free of control characters.

use std::fmt::Write as _;

/// The maximum length of quoted input, in characters.
const QUOTE_CHARS: usize = 40;

/// The error for an unrecognized name. Lists the valid names.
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

/// Quotes input for a message: truncates it, escapes control characters and wraps it in backticks.
pub(crate) fn quote(text: &str) -> String {
    format!("`{}`", shortened(text, QUOTE_CHARS))
}

/// Truncates `text` to `chars_max` characters and escapes control characters.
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
