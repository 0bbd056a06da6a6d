//! Holds back and releases the faults that wait for a step of a run's ending.

use super::{FaultState, Interpreter};
use crate::nemesis::{EndingEvent, TriggerSpec};

impl Interpreter {
    /// Holds back the faults that wait for a step of the run's ending, until [`reach`](Self::reach) releases them.
    pub(crate) fn deferring_ending(mut self) -> Self {
        for fault in &mut self.faults {
            fault.state = EndingEvent::of(&fault.planned).map_or(FaultState::Waiting, FaultState::Deferred);
        }
        self
    }

    /// Makes the faults that wait for `event` due at `now_ms`, or at `trigger`. Returns false if there are none.
    pub(crate) fn reach(&mut self, event: EndingEvent, now_ms: u64, trigger: Option<&TriggerSpec>) -> bool {
        let mut has_faults = false;
        for fault in &mut self.faults {
            if matches!(fault.state, FaultState::Deferred(awaited) if awaited == event) {
                (fault.planned.at_ms, fault.planned.on) = (now_ms, trigger.cloned());
                (fault.state, has_faults, self.healed) = (FaultState::Waiting, true, false);
            }
        }
        has_faults
    }
}
