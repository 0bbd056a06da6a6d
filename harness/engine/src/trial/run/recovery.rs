//! The steps between the chaos phase and the final reads, and the faults that wait for them.
//!
//! A restart can repair a replica that has diverged in memory, so the keys at risk are read before it. No write precedes
//! it unless the plan asks for one, because that write's fsync could cover for an earlier one that is missing.

use squall_checker::CheckKind;
use squall_model::node::Micros;

use super::{Run, Stop};
use crate::facts::{Check, CheckState, Remedy};
use crate::nemesis::{EndingEvent, TriggerSpec, WRITE_ACKNOWLEDGED};
use crate::trial::phase::RunPhase;

impl Run {
    /// Ends all faults, and steps until an operation on every key has succeeded. Returns the time limit for that.
    pub(super) fn run_recovery(&mut self) -> Result<Micros, Stop> {
        self.end_all_faults()?;
        self.await_shutdowns()?;
        self.chaos_operations = self.clients.operations.borrow().issued();
        self.enter(RunPhase::Liveness);
        if self.await_write_during_outage(EndingEvent::FaultsEnded)? {
            self.end_all_faults()?;
        }
        self.restart_after_reads()?;

        let healed = self.now();
        self.require_recovery();
        let bound = self.recovery_bound();
        self.await_success(bound, Self::has_recovered)?;
        let first = self.clients.shared.progress.borrow().first_recovery.unwrap_or(healed);
        self.recovery_us = Some((first.0 - healed.0, self.now().0 - healed.0));
        Ok(bound)
    }

    /// Steps until the services that are shutting down have ended, so that the checks see them start again.
    fn await_shutdowns(&mut self) -> Result<(), Stop> {
        // A server that has stayed down never takes this step, so the wait ends with the grace periods.
        while self.plan.config.rules.semantics.completes_restarts
            && self.now() <= self.backoff_until
            && self.world.borrow().is_stopping()
        {
            self.step()?;
        }
        Ok(())
    }

    /// Starts the faults that wait for `event`, and steps until a write succeeds in spite of them. They stay active.
    /// Returns false if there are none.
    pub(super) fn await_write_during_outage(&mut self, event: EndingEvent) -> Result<bool, Stop> {
        if !self.reach(event, None)? {
            return Ok(false);
        }
        let active: Vec<String> = self.nemesis.active().map(|planned| planned.fault.to_string()).collect();
        if active.is_empty() {
            self.checks.set(
                Check::Availability,
                CheckState::not_performed(Remedy::MoreSeeds, "the outage was withheld"),
            );
            return Ok(true);
        }
        self.clients.operations.borrow_mut().require_any_write(self.elapsed_ms());
        self.begin_recovery_round();
        self.step_until(
            self.recovery_bound(),
            |run| run.clients.shared.progress.borrow().first_recovery.is_some(),
            CheckKind::Availability,
            &format!("with no other fault than \"{}\", no write succeeded", active.join(", ")),
        )?;
        self.note_held(Check::Availability);
        Ok(true)
    }

    /// Reads the keys at risk through every server, and then injects the faults that wait for that, if there are any.
    fn restart_after_reads(&mut self) -> Result<(), Stop> {
        let events = [EndingEvent::KeysChecked, EndingEvent::LastWriteAcknowledged];
        // The reads are also issued if a counterfactual run omits the fault.
        let is_planned =
            |event| self.plan.faults.iter().any(|planned| EndingEvent::of(planned) == Some(event));
        if !self.plan.config.has_common_ending() || !events.into_iter().any(is_planned) {
            return Ok(());
        }
        self.clients.operations.borrow_mut().require_reads_at_risk(self.clients.servers);
        self.clients.shared.phase.begin_round();
        self.on_each_server(|run| run.await_success(run.final_reads_bound(), Self::has_read_all))?;
        self.compare_replicas()?;

        if self.reach(EndingEvent::KeysChecked, None)? {
            self.finish_faults()?;
        }
        if self.reach(EndingEvent::LastWriteAcknowledged, Some(&TriggerSpec::first(WRITE_ACKNOWLEDGED)))? {
            self.require_recovery();
            let (bound, mut began) = (self.recovery_bound(), self.now().max(self.backoff_until));
            while self.nemesis.is_watching() && !self.has_recovered() {
                if self.now().0 > began.0 + bound.0 {
                    self.hang_or_restart(CheckKind::Recovery, &self.no_success(), bound)?;
                    began = self.backoff_until;
                }
                self.step()?;
                self.tick_ending()?;
            }
            self.finish_faults()?;
        }
        Ok(())
    }

    /// Starts or arms the faults that wait for `event`. Returns false if there are none.
    fn reach(&mut self, event: EndingEvent, trigger: Option<&TriggerSpec>) -> Result<bool, Stop> {
        let has_faults = self.nemesis.reach(event, self.elapsed_ms(), trigger);
        if has_faults {
            self.tick_ending()?;
        }
        Ok(has_faults)
    }

    fn tick_ending(&mut self) -> Result<(), Stop> {
        let now_ms = self.elapsed_ms();
        self.inject(|nemesis, surface| nemesis.tick(now_ms, surface))
    }

    /// Steps until the faults that have begun are over.
    fn finish_faults(&mut self) -> Result<(), Stop> {
        while self.nemesis.active().next().is_some() {
            self.step()?;
            self.tick_ending()?;
        }
        self.end_all_faults()
    }

    fn require_recovery(&mut self) {
        self.clients.operations.borrow_mut().require_recovery(self.elapsed_ms());
        self.begin_recovery_round();
    }

    fn begin_recovery_round(&self) {
        self.clients.shared.progress.borrow_mut().first_recovery = None;
        if self.plan.config.has_common_ending() {
            self.clients.shared.phase.begin_round();
        }
    }

    fn has_recovered(&self) -> bool {
        let progress = self.clients.shared.progress.borrow();
        self.clients.operations.borrow().required() == 0 && progress.repeated == 0 && progress.in_flight == 0
    }

    fn await_success(&mut self, bound: Micros, is_done: impl Fn(&Self) -> bool) -> Result<(), Stop> {
        self.step_until(bound, is_done, CheckKind::Recovery, &self.no_success())
    }

    fn no_success(&self) -> String {
        format!("{}, an operation did not succeed", self.after_faults())
    }

    /// Returns the time since the chaos phase began, in milliseconds.
    fn elapsed_ms(&self) -> u64 {
        self.now().0 / 1_000 - self.clients.shared.progress.borrow().chaos_began.0 / 1_000
    }
}
