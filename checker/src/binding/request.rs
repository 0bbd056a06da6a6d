//! The first line of a request. A module and a command of different releases may meet, so it names its protocol.

use std::collections::BTreeMap;
use std::num::NonZeroU32;
use std::sync::Arc;

use serde::Deserialize;

use super::{Annotation, BindingError};
use crate::format::ExactValue;
use crate::verdict::{Verdict, Violation};

/// The version of the protocol.
const PROTOCOL: u32 = 1;

/// The first line of a request.
#[derive(Debug, Deserialize)]
#[non_exhaustive]
pub struct Request {
    /// The size of the lines of operations that follow.
    pub bytes: u64,
    /// What to do with the operations.
    pub task: Task,
}

/// The task of a request.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Task {
    /// Judge the operations.
    Check(CheckTask),
    /// Make the report of operations that were judged before.
    Draw(DrawTask),
}

/// The settings of a check.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct CheckTask {
    /// The name of a built-in model. Without one, the caller answers questions.
    pub(super) model: Option<String>,
    pub(super) level: Option<String>,
    /// The value of every register before the first operation.
    #[serde(default)]
    pub(super) initial: ExactValue,
    /// The registers that begin with another value.
    #[serde(default)]
    pub(super) initial_by_key: BTreeMap<Arc<str>, ExactValue>,
    /// With `(share, shares)`, only the partitions whose number modulo `shares` is `share` are checked.
    pub(super) share: Option<(u32, NonZeroU32)>,
    #[serde(default)]
    pub(super) wants_orders: bool,
    /// The time limit of the check.
    pub timeout_ms: Option<u64>,
    /// The bound on the memory of the search.
    pub memory_bytes: Option<usize>,
}

/// The content of a report beside its operations.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct DrawTask {
    /// The name of the model, for the heading.
    pub(super) model: String,
    /// The name of the check.
    pub(super) check: String,
    pub(super) verdict: Verdict,
    pub(super) reason: Option<String>,
    /// The `evidence` of the violations in the answers of all shares.
    pub(super) violations: Vec<Violation>,
    pub(super) annotations: Vec<Annotation>,
    /// True if times are nanoseconds. Otherwise only their order is known.
    pub(super) has_nanoseconds: bool,
}

impl Request {
    /// Parses the first line of a request.
    ///
    /// # Errors
    /// Returns an error if the line is no request of this protocol.
    pub fn parse(line: &str) -> Result<Self, BindingError> {
        #[derive(Deserialize)]
        struct Versioned {
            protocol: u32,
        }
        let wrong = |error| {
            BindingError::Request(format!(
                "the request is not understood ({error}); use the module and the command of the same release"
            ))
        };
        match serde_json::from_str(line).map_err(wrong)? {
            Versioned { protocol: PROTOCOL } => serde_json::from_str(line).map_err(wrong),
            Versioned { protocol } => Err(BindingError::Request(format!(
                "the module speaks protocol {protocol}, and this command {PROTOCOL}; install the command of the module's release"
            ))),
        }
    }
}
