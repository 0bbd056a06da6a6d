//! Triggers: events of the protocol at which faults begin, in place of a time.
//!
//! When a server handles a message or a timer, it first changes its state, then syncs its records to disk, then sends its
//! messages. A trigger names an event and one of these moments. A server that reaches the moment waits there until the
//! nemesis has acted, so that a fault can fall exactly between the sync and the messages.

use std::fmt::{self, Display, Formatter};

use regex_lite::Regex;
use serde::{Deserialize, Serialize};

use super::planned::FaultId;
use super::target::Target;

/// The greatest number of events for which a trigger can wait.
pub const NTH_MAX: u32 = 1_000_000;

/// The beginning of the name of an event that is a line of a log: `log /became leader/`.
pub(super) const LOG_EVENT: &str = "log ";

/// The moment at which a fault begins, relative to the event that triggers it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Moment {
    /// After the server has synced its records and sent its messages.
    #[default]
    After,
    /// Before the server has synced its records.
    BeforeSync,
    /// After the server has synced its records, and before it sends its messages.
    BeforeSend,
}

/// An event of the protocol at which a fault begins: `leader-elected nth 2`.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Trigger {
    /// The name of the event, such as `leader-elected`.
    pub event: String,
    /// The moment at which the fault begins, relative to the event.
    #[serde(default, skip_serializing_if = "is_default")]
    pub moment: Moment,
    /// The server whose events count. A role is resolved anew in every millisecond. `None`: the events of all servers
    /// count.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub of: Option<Target>,
    /// The number of the event that fires the fault, from 1. Events before the fault's time are not counted.
    #[serde(default = "one", skip_serializing_if = "is_one")]
    pub nth: u32,
}

/// A trigger whose event happened, so that its fault begins.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FiredTrigger {
    /// The id of the fault that begins.
    pub fault: FaultId,
    /// The server whose event fired the trigger.
    pub server: usize,
}

impl Trigger {
    /// Creates a trigger for the first event with this name, of any server.
    pub fn first(event: &str) -> Self {
        Self { event: event.to_owned(), moment: Moment::After, of: None, nth: 1 }
    }

    /// Returns the regular expression that a line of a server's output must match, if that is the event. The error says what is
    /// wrong with it.
    pub(crate) fn log_pattern(&self) -> Option<Result<Regex, String>> {
        let pattern = self.event.strip_prefix(LOG_EVENT)?;
        let inner = pattern.strip_prefix('/').and_then(|rest| rest.strip_suffix('/'));
        Some(match inner.filter(|inner| !inner.is_empty() && !inner.contains(['\n', '\r'])) {
            Some(inner) => Regex::new(inner).map_err(|error| {
                format!("{pattern:?} is no regular expression: {error}; write \\ before a sign that stands for itself")
            }),
            None => Err(format!("{pattern:?} is no pattern: write it between slashes, as in log /became leader/")),
        })
    }
}

impl Display for Trigger {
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
