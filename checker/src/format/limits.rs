//! Resource limits for reading a history.

/// Resource limits for reading a history. Exceeding a limit is an error.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    /// The maximum size in bytes of a line, or of one event in EDN or a JSON array.
    pub line_bytes_max: usize,
    /// The maximum number of operations.
    pub operations_max: usize,
    /// The number of threads used to read large inputs, at least 1. Does not affect the result.
    pub threads: usize,
}

impl Default for Limits {
    fn default() -> Self {
        Self { line_bytes_max: 1 << 26, operations_max: 100_000_000, threads: 1 }
    }
}
