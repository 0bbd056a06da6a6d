//! Moves a run through its phases, and records when each began.

use std::rc::Rc;

use squall_model::node::Micros;

use super::time::SimulatedTime;
use crate::trial::phase::{PhaseSignal, RunPhase};

/// The phases that a run has entered. Only this type changes the signal on which the clients wait.
pub(super) struct PhaseLog {
    signal: Rc<PhaseSignal>,
    starts: Vec<(RunPhase, Micros)>,
    /// How long the first and the last recovery operation took to succeed.
    recovery: Option<(Micros, Micros)>,
}

impl PhaseLog {
    pub(super) fn new(signal: Rc<PhaseSignal>) -> Self {
        assert_eq!(signal.current(), RunPhase::Start, "a run has a signal of its own");
        Self { signal, starts: vec![(RunPhase::Start, Micros(0))], recovery: None }
    }

    pub(super) fn current(&self) -> RunPhase {
        self.signal.current()
    }

    /// Enters a later phase, and wakes the clients that wait for it.
    pub(super) fn enter(&mut self, phase: RunPhase, now: Micros) {
        assert!(self.starts.iter().all(|(_, began)| *began <= now), "simulated time never goes back");
        self.starts.push((phase, now));
        self.signal.enter(phase);
    }

    /// Wakes the clients, so that they issue the operations that have just been queued.
    pub(super) fn begin_round(&self) {
        assert!(self.current() > RunPhase::Start, "clients wait for the chaos phase, and not for a round");
        self.signal.begin_round();
    }

    /// Returns the time at which the run entered a phase.
    pub(super) fn start_of(&self, phase: RunPhase) -> Option<Micros> {
        self.starts.iter().find(|(entered, _)| *entered == phase).map(|(_, began)| *began)
    }

    /// Records when the recovery operations were queued, and when the first and the last of them succeeded.
    pub(super) fn note_recovery(&mut self, queued: Micros, first: Micros, last: Micros) {
        assert_eq!(self.current(), RunPhase::Liveness);
        assert!(queued <= first && first <= last, "{queued:?}, {first:?} and {last:?} are out of order");
        self.recovery = Some((first.since(queued), last.since(queued)));
    }

    pub(super) fn starts_us(&self) -> Vec<(RunPhase, u64)> {
        self.starts.iter().map(|(phase, began)| (*phase, began.0)).collect()
    }

    pub(super) fn recovery_us(&self) -> Option<(u64, u64)> {
        self.recovery.map(|(first, last)| (first.0, last.0))
    }
}
