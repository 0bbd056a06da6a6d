//! The cue of a fault: the event or the line of a log at which it begins, in place of a time.

use std::fmt::{self, Display, Formatter};

use regex_lite::Regex;
use serde::{Deserialize, Serialize};

use super::model::{AFTER_NEW_CALL, AFTER_RARE_CALL, BEFORE_RARE_CALL};
use super::target::Target;
use super::trigger::Moment;

/// The event at which a fault begins: `leader-elected nth 2`.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Cue {
    /// The event that counts.
    pub event: CueEvent,
    /// The moment at which the fault begins, relative to the event.
    #[serde(default, skip_serializing_if = "is_default")]
    pub moment: Moment,
    /// The server whose events count. A role is resolved anew in every millisecond. `None`: the events of all servers count.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub of: Option<Target>,
    /// The number of the event that fires the fault, from 1. Events before the fault's time are not counted.
    #[serde(default = "one", skip_serializing_if = "is_one")]
    pub nth: u32,
}

/// The kind of event for which a fault waits.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(untagged, expecting = r#"the name of an event, or a line of a log as in {"log": "became leader"}"#)]
pub enum CueEvent {
    /// An event that a server reports or that its disk shows, such as `leader-elected`.
    Named(String),
    /// A line of a server's output.
    Line {
        /// The regular expression that the line must match.
        log: String,
    },
    /// A rare call of a certain kind.
    Call {
        /// The regular expression that its verb and the name of its file must match.
        call: String,
        /// True if the fault begins when the call has returned.
        after: bool,
    },
}

impl Cue {
    /// Creates a cue for the first event with this name, of any server.
    pub fn first(event: &str) -> Self {
        Self { event: CueEvent::Named(event.to_owned()), moment: Moment::After, of: None, nth: 1 }
    }
}

impl CueEvent {
    /// Returns the event of a word such as `log` with its pattern; `None` if the word takes none.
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

    /// Returns true if the event is the beginning or the end of a rare call.
    pub fn is_rare_call(&self) -> bool {
        matches!(self.name(), Some(BEFORE_RARE_CALL | AFTER_RARE_CALL | AFTER_NEW_CALL))
            || matches!(self, Self::Call { .. })
    }

    /// Returns the regular expression that a line or a call must match; `None` for other events.
    ///
    /// # Errors
    ///
    /// The mistake in the expression.
    pub(crate) fn pattern(&self) -> Result<Option<Regex>, String> {
        let (Self::Line { log } | Self::Call { call: log, .. }) = self else { return Ok(None) };
        let written = format!("/{log}/");
        if log.is_empty() || log.contains(['\n', '\r']) {
            return Err(no_pattern(&written));
        }
        Regex::new(log).map(Some).map_err(|error| {
            format!(
                "{written:?} is no regular expression: {error}; write \\ before a sign that stands for itself"
            )
        })
    }
}

/// Returns the error for a text that should be a pattern between slashes.
pub(super) fn no_pattern(text: &str) -> String {
    format!("{text:?} is no pattern: write it between slashes, as in log /became leader/")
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
