//! The request header. It carries a protocol version, because the binding and the binary may come from different
//! releases.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::Deserialize;

use super::{Annotation, BindingError, DeadEnd};
use crate::format::ExactValue;
use crate::model_program::KnownStep;
use crate::verdict::{Verdict, Violation};

/// The protocol version.
const PROTOCOL: u32 = 2;

/// The first line of a request.
#[derive(Debug, Deserialize)]
#[non_exhaustive]
pub struct Request {
    /// The total size in bytes of the operation lines that follow.
    pub bytes: u64,
    /// What to do with the operations.
    pub task: Task,
}

/// The action that a request asks for.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Task {
    /// Check the operations.
    Check(CheckTask),
    /// Render a report for operations that were already checked.
    Draw(DrawTask),
    /// Word the violations that the caller has found.
    Explain(Vec<DeadEnd>),
}

/// The settings of a check.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct CheckTask {
    /// The name of a built-in model. If `None`, the caller's model is queried.
    pub(super) model: Option<String>,
    pub(super) level: Option<String>,
    /// The value of every register before the first operation.
    #[serde(default)]
    pub(super) initial: ExactValue,
    /// Per-key overrides of `initial`.
    #[serde(default)]
    pub(super) initial_by_key: BTreeMap<Arc<str>, ExactValue>,
    /// The steps of the caller's model that are already known, and need no query.
    #[serde(default)]
    pub(super) steps: Vec<KnownStep>,
    #[serde(default)]
    pub(super) wants_orders: bool,
    /// The time limit of the check.
    pub timeout_ms: Option<u64>,
    /// The memory limit for the search, in bytes.
    pub memory_bytes: Option<usize>,
}

/// The contents of a report, other than its operations.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct DrawTask {
    /// The name of the model, for the heading.
    pub(super) model: String,
    /// The name of the check.
    pub(super) check: String,
    pub(super) verdict: Verdict,
    pub(super) reason: Option<String>,
    /// The `evidence` of each violation in the response to the check.
    pub(super) violations: Vec<Violation>,
    /// The violations that the caller has found itself.
    #[serde(default)]
    pub(super) dead_ends: Vec<DeadEnd>,
    pub(super) annotations: Vec<Annotation>,
    /// True if times are nanoseconds. Otherwise only their order is known.
    pub(super) has_nanoseconds: bool,
}

impl Request {
    /// Parses the first line of a request.
    ///
    /// # Errors
    /// Returns an error if the line is not a valid request for this protocol version.
    pub fn parse(line: &str) -> Result<Self, BindingError> {
        #[derive(Deserialize)]
        struct Versioned {
            protocol: u32,
        }
        let wrong = |error| {
            BindingError::Request(format!(
                "invalid request ({error}); use a module and a squall binary from the same release"
            ))
        };
        match serde_json::from_str(line).map_err(wrong)? {
            Versioned { protocol: PROTOCOL } => serde_json::from_str(line).map_err(wrong),
            Versioned { protocol } => Err(BindingError::Request(format!(
                "the module speaks protocol {protocol}, but this binary speaks {PROTOCOL}; install \
                 squall from the module's release"
            ))),
        }
    }
}
