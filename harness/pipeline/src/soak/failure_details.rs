//! The details of a failure by which a line of `--known` can be narrowed.

use std::collections::BTreeSet;
use std::fmt;

use serde::{Deserialize, Serialize};
use squall_engine::trial::{RunResult, RunSpec};
use squall_model::machine::path_matches;

use crate::explanation::suspected_files;

/// The maximum length of the stored message, in characters.
const MESSAGE_CHARS_MAX: usize = 4_000;

/// The part of a seed record that conditions are tested against.
#[doc(hidden)]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FailureDetails {
    /// The first violation, which quotes a server's last output or a failed assertion.
    message: String,
    /// The files and directories whose lost changes are the confirmed cause, or else the suspected ones.
    files: BTreeSet<String>,
}

impl FailureDetails {
    pub fn of(plan: &RunSpec, outcome: &RunResult) -> Self {
        let letters = outcome.first_violation().into_iter().flat_map(|violation| violation.message.chars());
        Self { message: letters.take(MESSAGE_CHARS_MAX).collect(), files: suspected_files(plan, outcome) }
    }

    /// Returns the details of a record that an earlier release has stored.
    pub(super) fn of_message(message: &str) -> Self {
        Self { message: message.into(), files: BTreeSet::new() }
    }
}

/// What narrows a known cause.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Condition {
    File(String),
    Message(String),
}

impl Condition {
    /// Returns `None` for an unknown keyword.
    pub(super) fn new(keyword: &str, text: String) -> Option<Self> {
        match keyword {
            "file" => Some(Self::File(text)),
            "message" => Some(Self::Message(text)),
            _ => None,
        }
    }

    pub(super) fn holds(&self, details: &FailureDetails) -> bool {
        match self {
            Self::File(pattern) => details.files.iter().any(|file| path_matches(pattern, file)),
            Self::Message(users_text) => details.message.contains(users_text),
        }
    }
}

impl fmt::Display for Condition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (keyword, text) = match self {
            Self::File(text) => ("file", text),
            Self::Message(text) => ("message", text),
        };
        write!(f, "{keyword} {}", serde_json::Value::from(text.as_str()))
    }
}
