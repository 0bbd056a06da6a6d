//! The error for a recorded history that cannot be read.
//!
//! Every error ends the reading: a skipped line might be the one that shows a violation. Positions are those of an
//! editor: lines and columns count from 1, columns in characters.

use std::fmt::Write as _;

/// The number of characters of a quoted piece of input.
const QUOTE_CHARS: usize = 40;

/// The reason why a recorded history could not be read, and the place.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{file}:{line}:{column}: {message}{}", indented(excerpt))]
pub struct FormatError {
    /// The name of the recorded history that could not be read.
    pub file: String,
    /// The line of the error, from 1.
    pub line: u64,
    /// The column of the error in characters, from 1.
    pub column: u64,
    /// The cause of the error, and what to do.
    pub message: String,
    /// The line of the error, shortened and without control characters. May be empty.
    pub excerpt: String,
}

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

fn indented(excerpt: &str) -> String {
    if excerpt.is_empty() { String::new() } else { format!("\n    {excerpt}") }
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
