//! The moments after the chaos phase at which a fault of a cluster of servers can start.

use super::fault_spec::PlannedFaultSpec;
use super::trigger_spec::TriggerSpec;

/// A step of a run's ending. The run reaches these in order, whatever the start time of the fault that waits for one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum EndingEvent {
    /// All other faults have ended. The fault lasts until a write succeeds, and `it` is the server of the latest outage.
    FaultsEnded,
    /// The keys at risk have been read through every server.
    KeysChecked,
    /// A server has acknowledged a write that followed those reads.
    LastWriteAcknowledged,
    /// All checks are over. The fault lasts until a write succeeds.
    FinalReadsDone,
}

impl EndingEvent {
    pub(super) const ALL: [Self; 4] =
        [Self::FaultsEnded, Self::KeysChecked, Self::LastWriteAcknowledged, Self::FinalReadsDone];

    /// Returns the event's name in a plan.
    pub fn name(self) -> &'static str {
        match self {
            Self::FaultsEnded => "faults-ended",
            Self::KeysChecked => "keys-checked",
            Self::LastWriteAcknowledged => "last-write-acknowledged",
            Self::FinalReadsDone => "final-reads-done",
        }
    }

    pub fn named(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|event| event.name() == name)
    }

    /// Returns the step of the ending that a fault waits for, if any.
    pub fn of(planned: &PlannedFaultSpec) -> Option<Self> {
        Self::named(planned.on.as_ref()?.event.name()?)
    }

    /// Returns the trigger that waits for the event.
    pub fn trigger(self) -> TriggerSpec {
        TriggerSpec::first(self.name())
    }
}
