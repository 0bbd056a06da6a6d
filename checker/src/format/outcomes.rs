//! The errors, statuses and flags found in a file, and how each was interpreted.

use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::value::Value;

/// How Squall interpreted an error, status or flag.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize)]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum OutcomeInterpretation {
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

impl OutcomeInterpretation {
    /// All interpretations.
    pub(crate) const ALL: [Self; 5] =
        [Self::Completed, Self::Absent, Self::Mismatch, Self::Failed, Self::Indeterminate];

    /// Returns the `--map` key for this interpretation.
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

impl fmt::Display for OutcomeInterpretation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// A count of operations with the same error or status and the same interpretation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct OutcomeCount {
    /// The error if there is one, otherwise the status or flag. `*` replaces keys, numbers and other variable parts.
    pub text: String,
    /// The number of operations.
    pub count: usize,
    /// How the outcome was interpreted.
    pub reading: OutcomeInterpretation,
}

/// What a completed write or delete reveals about the previous or resulting state.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum WriteResult {
    /// True if the key existed.
    Existed(bool),
    /// The key's previous value.
    Previous(Value),
    /// The key's new value.
    Current(Value),
    /// The key's new version.
    Version(i64),
}

/// Write results, paired with and sorted by the byte offset of their completion.
pub(crate) type WriteResults = Arc<[(usize, WriteResult)]>;
