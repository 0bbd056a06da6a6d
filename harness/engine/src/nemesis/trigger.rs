//! Triggers: events of the protocol at which faults begin, in place of a time.
//!
//! When a server handles a message or a timer, it first changes its state, then syncs its records to disk, then sends its
//! messages. A trigger names an event and one of these moments. A server that reaches the moment waits there until the
//! nemesis has acted, so that a fault can fall exactly between the sync and the messages.

use serde::{Deserialize, Serialize};

use super::planned::FaultId;

/// The greatest number of events for which a trigger can wait.
pub const NTH_MAX: u32 = 1_000_000;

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

/// A trigger whose event happened, so that its fault begins.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FiredTrigger {
    /// The id of the fault that begins.
    pub fault: FaultId,
    /// The server whose event fired the trigger.
    pub server: usize,
}

pub use crate::compat::faults::Trigger;
