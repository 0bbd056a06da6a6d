//! The points at which a run branches off from other runs: the end of a shared boot, and the start of a counterfactual
//! continuation.

use super::{Run, Stop};
use crate::sim::{Pause, Timing};
use crate::trial::counterfactual::{Counterfactual, Retiming};
use crate::trial::phase::RunPhase;

/// The number of steps that a shared boot continues after its last response, so that a snapshot can be taken in a quiet
/// step.
const QUIESCE_STEPS: u32 = 30;
/// The number of final steps of the aging in which a snapshot may be taken. Every run repeats those after the snapshot.
const AGED_STEPS: u64 = 10;

impl Run {
    /// Finishes the shared boot, if the plan uses one, and switches to the plan's own randomness key and latencies.
    pub(super) fn end_shared_boot(&mut self) -> Result<(), Stop> {
        if self.plan.config.rules.boot_key().is_none() {
            return Ok(());
        }
        // This loop terminates because warm-up requests time out.
        while self.clients.shared.progress.borrow().warming_up > 0 {
            self.step()?;
        }
        self.is_aging = self.plan.config.rules.aged_at_ms().is_some();
        for _ in 0..QUIESCE_STEPS {
            self.pause(if self.is_aging { Pause::Booting } else { Pause::Booted })?;
            self.step()?;
        }
        if !self.is_aging {
            self.set_timing(self.plan.timing());
        }
        Ok(())
    }

    /// Ends a shared boot that extends into the chaos phase, once `chaos_ms` of that phase have passed.
    pub(super) fn advance_aging(&mut self, chaos_ms: u64) -> Result<(), Stop> {
        match self.plan.config.rules.aged_at_ms().filter(|_| self.is_aging) {
            Some(end_ms) if chaos_ms == end_ms => self.set_timing(self.plan.timing()),
            Some(end_ms) if chaos_ms + AGED_STEPS >= end_ms => self.pause(Pause::Booted)?,
            _ => {}
        }
        Ok(())
    }

    /// If the plan branches off at this step, switches to the new randomness key. A continuation also cancels all
    /// pending faults.
    pub(super) fn branch_if_due(&mut self) {
        if let Some(Retiming { from_ms, key }) = self.plan.config.retiming
            && from_ms == self.now().0 / 1_000
        {
            self.set_timing(Timing { key, ..self.plan.timing() });
        }
        if let Some(Counterfactual::Future { from_ms, key }) = self.plan.config.counterfactual
            && from_ms == self.now().0 / 1_000
        {
            self.set_timing(Timing { key, ..self.plan.timing() });
            self.with_surface(|nemesis, surface| nemesis.cancel_pending(surface));
        }
    }

    /// Lets the servers take a snapshot, or resume from one, after a step.
    pub(super) fn offer_snapshot(&self) -> Result<(), Stop> {
        if !self.has_programs {
            return Ok(());
        }
        self.pause(match self.clients.shared.phase.current() {
            RunPhase::Start => Pause::Booting,
            RunPhase::Chaos if self.is_aging => Pause::Booting,
            RunPhase::Chaos => Pause::Running,
            RunPhase::Liveness | RunPhase::Quiet | RunPhase::Done => Pause::Recovering,
        })
    }

    fn pause(&self, pause: Pause) -> Result<(), Stop> {
        if self.world.borrow().pause(pause) { Ok(()) } else { Err(Stop::StartOver) }
    }

    fn set_timing(&mut self, timing: Timing) {
        self.is_aging = false;
        self.world.borrow_mut().set_timing(timing);
    }
}
