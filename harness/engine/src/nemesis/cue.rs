//! Fault triggers, which start a fault on an event or log line instead of at a fixed time.

use std::fmt::{self, Display, Formatter};

use regex_lite::Regex;
use serde::{Deserialize, Serialize};

use super::model::{AFTER_NEW_CALL, AFTER_RARE_CALL, BEFORE_RARE_CALL};
use super::target::Target;
use super::trigger::Moment;

/// The trigger that starts a fault, such as `leader-elected nth 2`.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Cue {
    /// The event to wait for.
    pub event: CueEvent,
    /// When the fault starts, relative to the event.
    #[serde(default, skip_serializing_if = "is_default")]
    pub moment: Moment,
    /// The server to watch, or `None` for all servers. A role is re-resolved every millisecond.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub of: Option<Target>,
    /// Which occurrence of the event fires the fault, starting at 1. Events before the fault's start time are ignored.
    #[serde(default = "one", skip_serializing_if = "is_one")]
    pub nth: u32,
}

/// The kind of event that a trigger waits for.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(untagged, expecting = r#"an event name, or a log line pattern such as {"log": "became leader"}"#)]
pub enum CueEvent {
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

impl Cue {
    /// Creates a trigger for the first occurrence of `event` on any server.
    pub fn first(event: &str) -> Self {
        Self { event: CueEvent::Named(event.to_owned()), moment: Moment::After, of: None, nth: 1 }
    }
}

impl CueEvent {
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

    /// Returns the name of the event; `None` if it has a pattern.
    pub fn name(&self) -> Option<&str> {
        match self {
            Self::Named(name) => Some(name),
            Self::Line { .. } | Self::Call { .. } => None,
        }
    }

    /// Returns true if the event fires just before or after a crash point.
    pub fn is_rare_call(&self) -> bool {
        matches!(self.name(), Some(BEFORE_RARE_CALL | AFTER_RARE_CALL | AFTER_NEW_CALL))
            || matches!(self, Self::Call { .. })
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

impl Display for CueEvent {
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

impl Display for Cue {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let moment = match self.moment {
            Moment::After => "",
            Moment::BeforeSync => " before sync",
            Moment::BeforeSend => " before send",
        };
        write!(f, "{}{moment}", self.event)?;
        if let Some(target) = self.of {
            write!(f, " of {target}")?;
        }
        if self.nth > 1 { write!(f, " nth {}", self.nth) } else { Ok(()) }
    }
}

fn is_default(moment: &Moment) -> bool {
    *moment == Moment::default()
}

fn one() -> u32 {
    1
}

#[expect(clippy::trivially_copy_pass_by_ref, reason = "serde passes references")]
fn is_one(nth: &u32) -> bool {
    *nth == 1
}
