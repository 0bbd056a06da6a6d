//! Triggers, which start a fault on a protocol event instead of at a fixed time.
//!
//! A server handles a message or timer in three phases: it updates its state, fsyncs its records, and sends its
//! messages. A trigger specifies an event and a phase. The server blocks there until the nemesis has acted, so a fault
//! can land exactly between the fsync and the sends.

use serde::{Deserialize, Serialize};

use super::planned::FaultId;

/// The maximum value of a trigger's `nth`.
pub const NTH_MAX: u32 = 1_000_000;

/// The phase of the triggering event's handling in which a fault starts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum TriggerPhase {
    /// After the server has synced its records and sent its messages.
    #[default]
    After,
    /// Before the server has synced its records.
    BeforeSync,
    /// After the server has synced its records, and before it sends its messages.
    BeforeSend,
}

/// A trigger that has fired, so that its fault is due.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FiredTrigger {
    /// The id of the fault to inject.
    pub fault: FaultId,
    /// The server whose event fired the trigger.
    pub server: usize,
}
