//! The error for a recorded history that cannot be read.
//!
//! Every error ends the reading: a skipped line might be the one that shows a violation. Positions are those of an
//! editor: lines and columns count from 1, columns in characters.

pub use crate::quote::UnknownName;
pub(crate) use crate::quote::{quote, shortened};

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

fn indented(excerpt: &str) -> String {
    if excerpt.is_empty() { String::new() } else { format!("\n    {excerpt}") }
}
