//! Holds back and releases the faults that wait for a step of a run's ending.

use super::{FaultState, Interpreter};
use crate::nemesis::{EndingEvent, FaultSpec, ServerFault, Target, TriggerSpec};

/// The server that `it` stands for once the faults have ended.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct LatestOutage {
    server: usize,
    /// True if an operator has replaced the server. It may not vote yet, so the cluster can spare no other.
    is_replaced: bool,
}

impl LatestOutage {
    pub(super) fn note_end(&mut self, resolved: &FaultSpec) {
        let [target @ Target::Server(_)] = resolved.targets()[..] else { return };
        let is_replaced = matches!(resolved, FaultSpec::Server(ServerFault::Rejoin { .. }));
        if is_replaced || resolved.is_outage() && !self.is_replaced {
            *self = Self { server: target.server(), is_replaced };
        }
    }
}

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
                fault.actor = Some(self.latest_outage.server);
                (fault.state, has_faults, self.healed) = (FaultState::Waiting, true, false);
            }
        }
        has_faults
    }
}
