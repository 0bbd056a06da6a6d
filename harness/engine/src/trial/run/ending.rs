//! The final reads, and the waits after them for code that no client reaches.

use std::task::Poll;
use std::time::Duration;

use squall_checker::CheckKind;
use squall_model::node::Micros;
use squall_workloads::workload::FinalRound;

use super::Run;
use super::deadlines::{TimeLimit, final_reads_bound};
use super::stop::Stop;
use super::time::SimulatedTime;
use crate::facts::{Check, Finding};
use crate::trial::phase::RunPhase;
use crate::trial::rules::FinalHealth;

/// How long a node runs after its last restart, even if the recovery timeout is shorter.
const AFTER_RESTART_MS_MIN: u64 = 1_000;

impl Run<'_> {
    /// Performs the checks that need a system which has recovered.
    pub(super) fn run_final_checks(&mut self) -> Result<(), Stop> {
        assert_eq!(self.phases.current(), RunPhase::Liveness);
        assert!(!self.faults.is_any_active(), "a fault would excuse what these checks find");
        self.await_named_clients()?;
        self.run_final_reads()?;
        self.run_final_rounds()?;
        self.checks.note_held(Check::Recovery);
        self.await_end_of_storm()?;
        self.await_final_health()?;
        self.compare_replicas()?;
        self.run_restarted_nodes()
    }

    /// Steps until the system's named clients have returned.
    fn await_named_clients(&mut self) -> Result<(), Stop> {
        for client in self.hosts.system.running_clients() {
            let limit = TimeLimit {
                check: CheckKind::Recovery,
                complaint: &format!("{}, the client {client} did not return", self.after_faults()),
                bound: self.bound_for_queued_operations(),
            };
            self.step_until(limit, |run| !run.hosts.system.running_clients().contains(&client))?;
        }
        Ok(())
    }

    fn run_final_reads(&mut self) -> Result<(), Stop> {
        // An eventually consistent system may return old values until it has had this time.
        let convergence = Micros::from_millis(self.clients.operations().convergence_ms());
        if convergence > Micros(0) {
            let end = self.faults.deadline(self.now(), convergence);
            self.step_while(|run| run.now() < end)?;
        }
        self.clients.queue_final_reads();
        self.phases.enter(RunPhase::Quiet, self.now());
        self.on_each_server(Self::await_final_reads)?;
        self.checks.note_held(Check::EveryServer);
        Ok(())
    }

    /// Calls `read` while the clients stay with their servers, if the plan requires an answer from each.
    pub(super) fn on_each_server(
        &mut self,
        read: impl FnOnce(&mut Self) -> Result<(), Stop>,
    ) -> Result<(), Stop> {
        if !self.plan.config.rules.checks.every_server_answers {
            return read(self);
        }
        let servers = self.servers_that_must_answer();
        if servers.is_empty() {
            let reason = "every server was excused for a corrupt disk or an operator's action";
            self.checks.note_prevented(Check::EveryServer, reason);
            return read(self);
        }
        self.clients.pin_to(servers);
        let result = read(self);
        if let Err(stop) = &result {
            self.checks.blame(Check::EveryServer, stop);
        }
        self.clients.pin_to(Vec::new());
        result
    }

    /// Returns the servers without an excuse for silence: a corrupt disk, or an operator who has not added them again.
    fn servers_that_must_answer(&self) -> Vec<usize> {
        let world = self.hosts.world.borrow();
        let is_excused = |server: usize| world.has_corrupt_disk(server) || world.is_operator_busy(server);
        (0..self.clients.servers).filter(|server| !is_excused(*server)).collect()
    }

    fn await_final_reads(&mut self) -> Result<(), Stop> {
        self.await_queued_operations(final_reads_bound(&self.plan.config, &self.clients))
    }

    fn await_queued_operations(&mut self, bound: Micros) -> Result<(), Stop> {
        let complaint = format!("{}, the final reads did not complete", self.after_faults());
        let limit = TimeLimit { check: CheckKind::Recovery, complaint: &complaint, bound };
        self.step_until(limit, |run| run.clients.have_read_all())
    }

    /// Issues the workload's rounds after the final reads, one after another.
    fn run_final_rounds(&mut self) -> Result<(), Stop> {
        let mut servers = self.hosts.system.nodes();
        servers.truncate(self.clients.servers);
        // Every workload has finitely many rounds.
        for nth in 0.. {
            let Some(round) = self.clients.queue_final_round(nth, &servers) else { break };
            let must_answer =
                if matches!(round, FinalRound::RecoveryOnEachServer) { servers.len() } else { 0 };
            // The last round leaves its pin in place.
            self.clients.pin_to((0..must_answer).collect());
            self.phases.begin_round();
            match round {
                FinalRound::Pause(pause_ms) => (0..pause_ms).try_for_each(|_| self.step())?,
                FinalRound::Reads => self.await_final_reads()?,
                FinalRound::Recovery | FinalRound::RecoveryOnEachServer => {
                    let bound_ms = self.plan.config.recovery_ms + self.clients.rules.probe_timeout_ms;
                    self.await_queued_operations(Micros::from_millis(bound_ms))?;
                }
            }
        }
        Ok(())
    }

    /// Steps until a storm has subsided, or has gone on for so long that it ends the run.
    fn await_end_of_storm(&mut self) -> Result<(), Stop> {
        let began = self.faults.quiet_from(self.now());
        self.step_while(|run| run.storms.is_undecided(began, run.now()))
    }

    /// Steps until the health of all services is decided.
    fn await_final_health(&mut self) -> Result<(), Stop> {
        self.await_check(self.context.rules.final_health.as_deref())?;
        if !self.clients.operations().has_failed() {
            self.checks.note_held(Check::Health);
        }
        Ok(())
    }

    /// Steps until the replicas agree, or have had their time to do so.
    pub(super) fn compare_replicas(&mut self) -> Result<(), Stop> {
        let replicas = self.context.rules.replicas.as_deref();
        let result = self.await_check(replicas);
        // The other endings have already read every key through every server.
        if let Some(key) = replicas.and_then(FinalHealth::disputed_key)
            && self.plan.config.has_common_ending()
        {
            // The difference is the run's failure, whatever ends these reads. A panic during them is not reported.
            let _ = self.read_disputed_key(&key);
        }
        // A replica that never catches up is a hang too.
        if replicas.is_some() && result.is_err() {
            self.hosts.note_hang(&self.plan.config.names);
        }
        result
    }

    /// Has the clients read a key through every server. If they see the difference between the replicas, the history
    /// shows which write is missing, and the explanation can trace it.
    fn read_disputed_key(&mut self, key: &str) -> Result<(), Stop> {
        // Concurrent reads may rightly disagree about a write whose outcome is unknown. A second round may not.
        for _ in 0..2 {
            self.clients.queue_reads_of(key);
            self.phases.begin_round();
            self.on_each_server(Self::await_final_reads)?;
        }
        Ok(())
    }

    /// Steps until a check of the servers has its result. The check has its own time limit.
    fn await_check(&mut self, check: Option<&dyn FinalHealth>) -> Result<(), Stop> {
        let Some(check) = check else { return Ok(()) };
        // The workload's failure is the better evidence, and a second one would only follow from it.
        if self.clients.operations().has_failed() {
            return Ok(());
        }
        let faults_ended = self.phases.start_of(RunPhase::Liveness).expect("these checks follow the faults");
        let healed = self.faults.quiet_from(faults_ended).max(self.faults.last_restart().unwrap_or_default());
        loop {
            match check.poll(Duration::from_micros(healed.0)) {
                Poll::Pending => self.step()?,
                Poll::Ready(None) => return Ok(()),
                Poll::Ready(Some(violation)) => return Err(Finding::from(violation).into()),
            }
        }
    }

    /// Gives the nodes that have only just restarted time to recover, or to fail.
    fn run_restarted_nodes(&mut self) -> Result<(), Stop> {
        let config = &self.plan.config;
        // This selects the Rust systems, whose recovery code fails by a panic that no client may see.
        if !(config.needs_its_test() && config.system().has_thorough_ending) {
            return Ok(());
        }
        let recovery = Micros::from_millis(config.recovery_ms.max(AFTER_RESTART_MS_MIN));
        self.step_while(|run| run.faults.last_restart().is_some_and(|at| run.now() < at.plus(recovery)))
    }
}
