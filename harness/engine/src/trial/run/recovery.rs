//! The steps between the chaos phase and the final reads, and the faults that wait for them.
//!
//! A restart can repair a replica that has diverged in memory, so the keys at risk are read before it. No write precedes
//! it unless the plan asks for one, because that write's fsync could cover for an earlier one that is missing.

use squall_checker::CheckKind;
use squall_model::node::Micros;

use super::Run;
use super::deadlines::{TimeLimit, final_reads_bound};
use super::stop::Stop;
use super::time::SimulatedTime;
use crate::facts::Check;
use crate::nemesis::{EndingEvent, TriggerSpec, WRITE_ACKNOWLEDGED};
use crate::trial::phase::RunPhase;

impl Run<'_> {
    /// Ends all faults, and steps until an operation on every key has succeeded. Returns the time limit for that.
    pub(super) fn run_recovery(&mut self) -> Result<Micros, Stop> {
        assert_eq!(self.phases.current(), RunPhase::Chaos);
        self.end_all_faults()?;
        self.await_shutdowns()?;
        self.activity.end_chaos(self.clients.issued());
        self.phases.enter(RunPhase::Liveness, self.now());
        if self.await_write_during_outage(EndingEvent::FaultsEnded)? {
            self.end_all_faults()?;
        }
        self.restart_after_reads()?;

        assert!(!self.faults.is_any_active(), "a system must recover only once it is left alone");
        let healed = self.now();
        let bound = self.require_recovery();
        self.await_success(bound, |run| run.clients.have_recovered())?;
        let first = self.clients.progress().first_recovery.unwrap_or(healed);
        self.phases.note_recovery(healed, first, self.now());
        Ok(bound)
    }

    /// Steps until the services that are shutting down have ended, so that the checks see them start again.
    fn await_shutdowns(&mut self) -> Result<(), Stop> {
        // A server that has stayed down never takes this step, so the wait ends with the grace periods.
        self.step_while(|run| {
            run.now() <= run.faults.excused_until() && run.hosts.world.borrow().is_stopping()
        })
    }

    /// Starts the faults that wait for `event`, and steps until a write succeeds in spite of them. They stay active.
    /// Returns false if there are none.
    pub(super) fn await_write_during_outage(&mut self, event: EndingEvent) -> Result<bool, Stop> {
        assert!(!self.faults.is_any_active(), "the system need not tolerate a second fault");
        if !self.reach(event, None)? {
            return Ok(false);
        }
        if !self.faults.is_any_active() {
            self.checks.note_prevented(Check::Availability, "the outage was withheld");
            return Ok(true);
        }
        self.outages.begin_for_ending();
        self.clients.queue_any_write(self.chaos_ms());
        self.begin_recovery_round();
        let limit = TimeLimit {
            check: CheckKind::Availability,
            complaint: &self.no_write_during_outage(),
            bound: self.bound_for_queued_operations(),
        };
        self.step_until(limit, |run| run.clients.progress().first_recovery.is_some())?;
        self.checks.note_write_during_outage();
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
        self.clients.queue_reads_at_risk();
        self.phases.begin_round();
        let bound = final_reads_bound(&self.plan.config, &self.clients);
        self.on_each_server(|run| run.await_success(bound, |run| run.clients.have_read_all()))?;
        self.compare_replicas()?;

        if self.reach(EndingEvent::KeysChecked, None)? {
            self.finish_faults()?;
        }
        if self.reach(EndingEvent::LastWriteAcknowledged, Some(&TriggerSpec::first(WRITE_ACKNOWLEDGED)))? {
            self.write_until_triggered()?;
            self.finish_faults()?;
        }
        Ok(())
    }

    /// Has the clients write until an acknowledgment triggers the armed faults, or until they have no more to write.
    fn write_until_triggered(&mut self) -> Result<(), Stop> {
        let bound = self.require_recovery();
        let mut began = self.faults.quiet_from(self.now());
        // This is not `step_until`: the fault must follow its trigger at once, and the limit begins again only after a
        // restart.
        while self.faults.is_watching() && !self.clients.have_recovered() {
            if self.now() > began.plus(bound) {
                let complaint = self.no_success();
                self.hang_or_restart(TimeLimit { check: CheckKind::Recovery, complaint: &complaint, bound })?;
                began = self.faults.excused_until();
            }
            self.step_then_tick_faults()?;
        }
        Ok(())
    }

    /// Starts or arms the faults that wait for `event`. Returns false if there are none.
    fn reach(&mut self, event: EndingEvent, trigger: Option<&TriggerSpec>) -> Result<bool, Stop> {
        assert!(self.phases.current() > RunPhase::Chaos, "these faults belong to the run's ending");
        self.faults.reach(event, trigger, self.chaos_ms(), &self.hosts)
    }

    /// Steps until the faults that have begun are over.
    fn finish_faults(&mut self) -> Result<(), Stop> {
        // This loop terminates because every fault has a length.
        while self.faults.is_any_active() {
            self.step_then_tick_faults()?;
        }
        self.end_all_faults()
    }

    fn step_then_tick_faults(&mut self) -> Result<(), Stop> {
        self.step()?;
        self.faults.tick(self.chaos_ms(), &self.hosts)
    }

    /// Has the clients issue an operation on every key, and returns the time limit for all of them.
    fn require_recovery(&mut self) -> Micros {
        self.clients.queue_recovery(self.chaos_ms());
        self.begin_recovery_round();
        self.bound_for_queued_operations()
    }

    fn begin_recovery_round(&self) {
        // Other plans have only one round, for which the start of the phase wakes the clients.
        if self.plan.config.has_common_ending() {
            self.phases.begin_round();
        }
    }

    fn await_success(&mut self, bound: Micros, is_done: impl Fn(&Self) -> bool) -> Result<(), Stop> {
        let complaint = self.no_success();
        self.step_until(TimeLimit { check: CheckKind::Recovery, complaint: &complaint, bound }, is_done)
    }

    fn no_success(&self) -> String {
        format!("{}, an operation did not succeed", self.after_faults())
    }

    /// Returns the words with which a liveness violation describes the time after the chaos phase.
    pub(super) fn after_faults(&self) -> &'static str {
        if self.faults.episodes().is_empty() { "without any fault" } else { "after all faults had ended" }
    }

    /// Returns the time since the chaos phase began, in milliseconds. The nemesis and the workload keep this clock.
    fn chaos_ms(&self) -> u64 {
        self.now().since(self.clients.progress().chaos_began).as_millis()
    }
}
