//! The moments at which a run leaves the way of other runs: the end of a shared boot, and the beginning of another future.

use super::Run;
use crate::facts::Finding;
use crate::sim::{Pause, Timing};
use crate::trial::phase::RunPhase;
use crate::trial::undoing::Undoing;

/// The steps between the last answer of a shared boot and its end. A snapshot needs one of them in which little is under way.
const CALM_STEPS: u32 = 30;

impl Run {
    /// Completes the boot that the plan shares with others, if it does, and goes on with the plan's own timing.
    pub(super) fn end_shared_boot(&mut self) -> Result<(), Vec<Finding>> {
        if self.plan.config.rules.boot_key().is_none() {
            return Ok(());
        }
        // A greeting ends with its timeout.
        while self.clients.shared.progress.borrow().greeting > 0 {
            self.step()?;
        }
        for _ in 0..CALM_STEPS {
            self.pause(Pause::Booted)?;
            self.step()?;
        }
        self.set_timing(self.plan.timing());
        Ok(())
    }

    /// Changes the key and calls off all further faults, if the plan says so for this step.
    pub(super) fn begin_other_future(&mut self) {
        if let Some(Undoing::Future { from_ms, key }) = self.plan.config.undone
            && from_ms == self.now().0 / 1_000
        {
            self.set_timing(Timing { key, ..self.plan.timing() });
            self.with_surface(|nemesis, surface| nemesis.call_off(surface));
        }
    }

    /// Lets servers take or resume a snapshot after a step. An error ends the run without a finding.
    pub(super) fn offer_snapshot(&self) -> Result<(), Vec<Finding>> {
        if !self.has_programs {
            return Ok(());
        }
        self.pause(match self.clients.shared.phase.current() {
            RunPhase::Start => Pause::Booting,
            RunPhase::Chaos => Pause::Running,
            RunPhase::Liveness | RunPhase::Quiet | RunPhase::Done => Pause::Recovering,
        })
    }

    fn pause(&self, pause: Pause) -> Result<(), Vec<Finding>> {
        if self.world.iter().all(|world| world.borrow().pause(pause)) { Ok(()) } else { Err(Vec::new()) }
    }

    fn set_timing(&self, timing: Timing) {
        self.world.iter().for_each(|world| world.borrow_mut().set_timing(timing));
    }
}
