//! The error type for history files that cannot be read.
//!
//! Every error is fatal, because a skipped line might be the one that shows a violation. As in an editor, lines and
//! columns are 1-based, and columns count characters.

pub use crate::quote::UnknownName;
pub(crate) use crate::quote::{quote, shortened};

/// An error reading a history file, with its location.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{file}:{line}:{column}: {message}{}", indented(excerpt))]
pub struct FormatError {
    /// The name of the history file.
    pub file: String,
    /// The 1-based line number.
    pub line: u64,
    /// The 1-based column, in characters.
    pub column: u64,
    /// The cause of the error and how to fix it.
    pub message: String,
    /// The offending line, truncated and without control characters. May be empty.
    pub excerpt: String,
}

fn indented(excerpt: &str) -> String {
    if excerpt.is_empty() { String::new() } else { format!("\n    {excerpt}") }
}
