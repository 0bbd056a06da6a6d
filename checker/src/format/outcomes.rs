//! The ways in which a file says how its operations ended, and how each was read.

use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::value::Value;

/// The meaning that Squall gave to an error, a status or a flag.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize)]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum OutcomeReading {
    /// The operation took effect.
    Completed,
    /// The operation found nothing: the key is absent, or the queue is empty.
    Absent,
    /// The operation had no effect, because its condition did not hold.
    Mismatch,
    /// The operation had no effect.
    Failed,
    /// The operation may take effect at any later time, or never.
    Indeterminate,
}

impl OutcomeReading {
    /// All readings.
    pub(crate) const ALL: [Self; 5] =
        [Self::Completed, Self::Absent, Self::Mismatch, Self::Failed, Self::Indeterminate];

    /// Returns the word for the reading in `--map`.
    pub fn name(self) -> &'static str {
        match self {
            Self::Completed => "completed",
            Self::Absent => "absent",
            Self::Mismatch => "mismatch",
            Self::Failed => "failed",
            Self::Indeterminate => "indeterminate",
        }
    }
}

impl fmt::Display for OutcomeReading {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// The operations that ended with the same words, and were read in the same way.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct OutcomeCount {
    /// The error, or else the status or the flag. `*` stands for keys, numbers and other parts that differ.
    pub text: String,
    /// The number of operations.
    pub count: usize,
    /// The meaning that the operations got.
    pub reading: OutcomeReading,
}

/// What a completed write or delete says about the state before it or after it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum WriteResult {
    /// True if the key existed.
    Existed(bool),
    /// The value that the key had.
    Previous(Value),
    /// The version that the key has now.
    Version(i64),
}

/// The results of writes, each with the byte offset of its completion, in ascending order.
pub(crate) type WriteResults = Arc<[(usize, WriteResult)]>;
