//! The actions of a server's operator, as faults: `at 1s: stop n2 for 500ms`.
//!
//! [`Fault`] is closed, so an action is written as a delay of the messages of the kind `operator-stop`, which no server sends. It
//! then has a target, a trigger and a length, and shrinks like every fault.

use super::faults::Fault;
use super::faults::link::LinkFault;
use super::target::{Links, Target};

const PREFIX: &str = "operator-";

/// An action for which the file of a cluster has a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Action {
    /// The server is asked to end, and starts again when the fault ends.
    Stop,
    /// The server hands the leadership to another one.
    Transfer,
    /// The server is removed from the cluster and stopped. When the fault ends, it is added again.
    Rejoin,
    /// The server is stopped, and another program starts in its place when the fault ends.
    Upgrade,
}

impl Action {
    /// All actions.
    pub const ALL: [Self; 4] = [Self::Stop, Self::Transfer, Self::Rejoin, Self::Upgrade];

    /// Returns the name of the action in plans.
    pub fn name(self) -> &'static str {
        match self {
            Self::Stop => "stop",
            Self::Transfer => "transfer",
            Self::Rejoin => "rejoin",
            Self::Upgrade => "upgrade",
        }
    }

    pub(super) fn from_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|action| action.name() == name)
    }

    /// Returns the fault that takes this action on a server.
    pub fn on(self, target: Target) -> Fault {
        let kinds = vec![format!("{PREFIX}{}", self.name())];
        LinkFault::Delay { links: Links::From(target), min_ms: 1, max_ms: 1, kinds }.into()
    }

    /// Returns the action that a fault is, with its server.
    pub fn of(fault: &Fault) -> Option<(Self, Target)> {
        let Fault::Link(LinkFault::Delay { links: Links::From(target), kinds, .. }) = fault else {
            return None;
        };
        Some((Self::of_kinds(kinds)?, *target))
    }

    /// Returns the action that the kinds of messages of a delay stand for.
    pub(crate) fn of_kinds(kinds: &[String]) -> Option<Self> {
        let [kind] = kinds else { return None };
        Self::from_name(kind.strip_prefix(PREFIX)?)
    }
}
