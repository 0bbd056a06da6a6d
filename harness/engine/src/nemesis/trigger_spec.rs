//! Fault triggers, which start a fault on an event or log line instead of at a fixed time.

use std::fmt::{self, Display, Formatter};

use regex_lite::Regex;
use serde::{Deserialize, Serialize};
use squall_model::machine::FileOperation;

use super::model::{AFTER_CRASH_POINT, AFTER_NEW_CRASH_POINT, BEFORE_CRASH_POINT};
use super::target::Target;
use super::trigger::TriggerPhase;

/// The trigger that starts a fault, such as `leader-elected nth 2`.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct TriggerSpec {
    /// The event to wait for.
    pub event: TriggerEvent,
    /// When the fault starts, relative to the event.
    #[serde(default, skip_serializing_if = "is_default")]
    pub moment: TriggerPhase,
    /// The server to watch, or `None` for all servers. A role is re-resolved every millisecond.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub of: Option<Target>,
    /// Which occurrence of the event fires the fault, starting at 1. Events before the fault's start time are ignored.
    #[serde(default = "one", skip_serializing_if = "is_one")]
    pub nth: u32,
    /// How long after the event the fault starts, in milliseconds.
    #[serde(default, skip_serializing_if = "is_default")]
    pub delay_ms: u64,
}

/// The kind of event that a trigger waits for.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(untagged, expecting = r#"an event name, or a log line pattern such as {"log": "became leader"}"#)]
pub enum TriggerEvent {
    /// A protocol event or disk event, such as `leader-elected`.
    Named(String),
    /// A line of a server's output.
    Line {
        /// The regular expression that the line must match.
        log: String,
    },
    /// A crash point (an infrequent file operation) that matches a pattern.
    Call {
        /// The regular expression that the operation's verb and file name must match.
        call: String,
        /// True if the fault starts after the system call returns, rather than before it.
        after: bool,
    },
}

impl TriggerSpec {
    /// Creates a trigger for the first occurrence of `event` on any server.
    pub fn first(event: &str) -> Self {
        Self {
            event: TriggerEvent::Named(event.to_owned()),
            moment: TriggerPhase::After,
            of: None,
            nth: 1,
            delay_ms: 0,
        }
    }
}

impl TriggerEvent {
    /// Creates an event from a keyword, such as `log`, and a pattern. Returns `None` if the keyword takes no pattern.
    pub(crate) fn with_pattern(word: &str, pattern: &str) -> Option<Self> {
        match word {
            "log" => Some(Self::Line { log: pattern.into() }),
            "before-call" | "after-call" => {
                Some(Self::Call { call: pattern.into(), after: word == "after-call" })
            }
            _ => None,
        }
    }

    /// Returns the event name, or `None` if the event is matched by a pattern.
    pub fn name(&self) -> Option<&str> {
        match self {
            Self::Named(name) => Some(current_name(name)),
            Self::Line { .. } | Self::Call { .. } => None,
        }
    }

    /// Returns true if the event fires just before or after a crash point.
    pub fn is_crash_point(&self) -> bool {
        matches!(self.name(), Some(BEFORE_CRASH_POINT | AFTER_CRASH_POINT | AFTER_NEW_CRASH_POINT))
            || matches!(self, Self::Call { .. })
    }

    /// Returns true if the event is a crash point whose pattern matches no operation on any of these files.
    pub fn names_another_file<'a>(&self, mut files: impl Iterator<Item = &'a str>) -> bool {
        let (Self::Call { .. }, Ok(Some(pattern))) = (self, self.pattern()) else { return false };
        !files.any(|file| FileOperation::VERBS.iter().any(|verb| pattern.is_match(&format!("{verb} {file}"))))
    }

    /// Returns true if the event is a log line whose pattern matches none of these lines.
    pub fn names_another_line<'a>(&self, mut lines: impl Iterator<Item = &'a str>) -> bool {
        let (Self::Line { .. }, Ok(Some(pattern))) = (self, self.pattern()) else { return false };
        !lines.any(|line| pattern.is_match(line))
    }

    /// Compiles the pattern of a log line or crash point event. Returns `None` for other events.
    ///
    /// # Errors
    ///
    /// Returns a message if the regular expression is invalid.
    pub(crate) fn pattern(&self) -> Result<Option<Regex>, String> {
        let (Self::Line { log } | Self::Call { call: log, .. }) = self else { return Ok(None) };
        let written = format!("/{log}/");
        if log.is_empty() || log.contains(['\n', '\r']) {
            return Err(no_pattern(&written));
        }
        Regex::new(log).map(Some).map_err(|error| {
            format!(
                "{written:?} is not a valid regular expression: {error}; escape special characters \
                 with a backslash"
            )
        })
    }
}

/// Returns the error message for a string that is not a slash-delimited pattern.
pub(super) fn no_pattern(text: &str) -> String {
    format!("{text:?} is not a pattern: write it between slashes, as in log /became leader/")
}

/// Maps the former name of an event to its current one.
///
/// A plan keeps the name as it was written, because the text of a withheld fault is part of the digest.
pub(super) fn current_name(event: &str) -> &str {
    match event {
        "before-rare-call" => BEFORE_CRASH_POINT,
        "after-rare-call" => AFTER_CRASH_POINT,
        "after-new-call" => AFTER_NEW_CRASH_POINT,
        current => current,
    }
}

impl Display for TriggerEvent {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::Named(name) => f.write_str(name),
            Self::Line { log } => write!(f, "log /{log}/"),
            Self::Call { call, after } => {
                write!(f, "{}-call /{call}/", if *after { "after" } else { "before" })
            }
        }
    }
}

impl Display for TriggerSpec {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let moment = match self.moment {
            TriggerPhase::After => "",
            TriggerPhase::BeforeSync => " before sync",
            TriggerPhase::BeforeSend => " before send",
        };
        write!(f, "{}{moment}", self.event)?;
        if let Some(target) = self.of {
            write!(f, " of {target}")?;
        }
        if self.nth > 1 {
            write!(f, " nth {}", self.nth)?;
        }
        if self.delay_ms > 0 { write!(f, " plus {}ms", self.delay_ms) } else { Ok(()) }
    }
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

fn one() -> u32 {
    1
}

#[expect(clippy::trivially_copy_pass_by_ref, reason = "serde passes references")]
fn is_one(nth: &u32) -> bool {
    *nth == 1
}
