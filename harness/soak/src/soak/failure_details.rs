//! The details of a failure by which a line of `--known` can be narrowed.

use std::collections::BTreeSet;
use std::fmt;

use serde::{Deserialize, Serialize};
use squall_checker::ViolationKind;
use squall_engine::facts::ServerEventKind;
use squall_engine::trial::{RunResult, RunSpec};
use squall_model::machine::{path_matches, path_pattern};
use squall_pipeline::explanation::{CheckedExplanation, Culprit, suspected_files};

use super::needed_faults::FaultKinds;

/// The maximum length of the stored message, in characters.
const MESSAGE_CHARS_MAX: usize = 4_000;

/// The part of a seed record that conditions are tested against.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FailureDetails {
    /// The first violation, which quotes a server's last output or a failed assertion.
    message: String,
    /// The files and directories whose lost changes are the confirmed cause, or else the suspected ones.
    files: BTreeSet<String>,
    /// The condition that tells this failure from others with the same name, if its explanation has a culprit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub culprit: Option<Condition>,
    /// True if the soak has decided the failure's group, by a diagnosis or by comparing it with one.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_diagnosed: bool,
}

impl FailureDetails {
    pub fn of(plan: &RunSpec, outcome: &RunResult, explained: Option<&CheckedExplanation>) -> Self {
        let culprit = explained.and_then(|explained| explained.conclusion.culprit.as_ref());
        let mut message = outcome.first_violation().map(|first| first.message.clone()).unwrap_or_default();
        // If a disk fault has excused the exit, the violation is the outage after it, which quotes nothing.
        for event in outcome.node_events.iter().rev() {
            if let (ServerEventKind::StoppedByDisk { reason }, Some(Culprit::Exit { .. })) =
                (&event.what, culprit)
                && !outcome.first_violation().is_some_and(|first| first.is(ViolationKind::Exit))
            {
                message = format!("{message}\n{reason}");
            }
        }
        Self {
            message: message.chars().take(MESSAGE_CHARS_MAX).collect(),
            files: suspected_files(plan, outcome).into_iter().collect(),
            culprit: culprit.map(Condition::of_culprit),
            is_diagnosed: false,
        }
    }

    /// Returns true if lost changes to a file are the cause, or are suspected.
    pub fn has_files(&self) -> bool {
        !self.files.is_empty()
    }

    /// Returns the details of a failure of which only the message is known.
    pub(crate) fn of_message(message: &str) -> Self {
        Self { message: message.into(), ..Self::default() }
    }

    pub(super) fn forget_files(&mut self) {
        self.files.clear();
    }

    /// Forgets the suspected files, unless the culprit or else all of them match one of the patterns.
    pub(super) fn keep_files_only_if_blamed(&mut self, patterns: &[String]) {
        let is_listed = |file: &String| patterns.iter().any(|pattern| path_matches(pattern, file));
        let is_blamed = match &self.culprit {
            Some(Condition::File(file)) => is_listed(file),
            _ => self.files.iter().all(is_listed),
        };
        self.files.retain(|file| is_blamed || !is_listed(file));
    }
}

/// What narrows a known cause.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Condition {
    File(String),
    Message(String),
    /// The failure has no culprit, but passes without any one of these kinds of faults.
    Needs(FaultKinds),
}

impl Condition {
    /// Returns the condition that describes the culprit of a failure, if it has one.
    pub fn of(explained: &CheckedExplanation) -> Option<Self> {
        explained.conclusion.culprit.as_ref().map(Self::of_culprit)
    }

    pub(super) fn of_culprit(culprit: &Culprit) -> Self {
        match culprit {
            Culprit::Unsynced(path) | Culprit::FailedSync(path) | Culprit::InterruptedWrite(path) => {
                Self::File(path_pattern(path))
            }
            Culprit::Exit { signature: text, .. } | Culprit::Message(text) => Self::Message(text.clone()),
        }
    }

    /// Returns `None` for an unknown keyword.
    pub(super) fn new(keyword: &str, text: String) -> Option<Self> {
        match keyword {
            "file" => Some(Self::File(text)),
            "message" => Some(Self::Message(text)),
            "needs" => Some(Self::Needs(FaultKinds::from_text(&text))),
            _ => None,
        }
    }

    /// Returns true if a failure with these details meets the condition.
    pub fn holds(&self, details: &FailureDetails) -> bool {
        match (self, &details.culprit) {
            (Self::File(pattern), Some(Self::File(culprit))) if pattern == culprit => true,
            (Self::File(pattern), _) => details.files.iter().any(|file| path_matches(pattern, file)),
            (Self::Needs(_), culprit) => culprit.as_ref() == Some(self),
            (Self::Message(users_text), Some(Self::Message(words))) if words.contains(users_text) => true,
            (Self::Message(users_text), _) => {
                details.message.contains(users_text) || path_pattern(&details.message).contains(users_text)
            }
        }
    }
}

impl fmt::Display for Condition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (keyword, text) = match self {
            Self::File(text) => ("file", text.clone()),
            Self::Message(text) => ("message", text.clone()),
            Self::Needs(kinds) => ("needs", kinds.to_string()),
        };
        write!(f, "{keyword} {}", serde_json::Value::from(text))
    }
}
