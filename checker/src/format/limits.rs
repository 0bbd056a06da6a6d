//! The bounds for reading a history.

/// The bounds for reading a history. Exceeding one is an error.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    /// The largest size of a line, or of an event in EDN or in a JSON array, in bytes.
    pub line_bytes_max: usize,
    /// The largest number of operations.
    pub operations_max: usize,
    /// The number of threads that read a large input, at least 1. The result does not depend on it.
    pub threads: usize,
}

impl Default for Limits {
    fn default() -> Self {
        Self { line_bytes_max: 1 << 26, operations_max: 100_000_000, threads: 1 }
    }
}
