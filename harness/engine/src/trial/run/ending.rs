//! The final reads, and the waits after them for code that no client reaches.

use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use squall_checker::CheckKind;
use squall_model::node::Micros;
use squall_workloads::workload::FinalRound;

use super::{Run, Stop};
use crate::facts::{Check, CheckState, Finding, Remedy};
use crate::trial::phase::RunPhase;
use crate::trial::rules::FinalHealth;

/// How long a node runs after its last restart, even if the recovery timeout is shorter.
const AFTER_RESTART_MS_MIN: u64 = 1_000;

impl Run {
    /// Steps until the system's named clients have returned.
    pub(super) fn await_named_clients(&mut self) -> Result<(), Stop> {
        for client in self.system.running_clients() {
            let complaint = format!("{}, the client {client} did not return", self.after_faults());
            let has_returned = |run: &Self| !run.system.running_clients().contains(&client);
            self.step_until(self.recovery_bound(), has_returned, CheckKind::Recovery, &complaint)?;
        }
        Ok(())
    }

    pub(super) fn run_final_reads(&mut self) -> Result<(), Stop> {
        let convergence = Micros::from_millis(self.clients.operations.borrow().convergence_ms());
        let began = self.now().max(self.backoff_until);
        while convergence.0 > 0 && self.now().0 < began.0 + convergence.0 {
            self.step()?;
        }
        self.clients.operations.borrow_mut().require_final_reads(self.clients.servers);
        self.enter(RunPhase::Quiet);
        self.on_each_server(|run| run.await_final_reads(run.final_reads_bound()))?;
        self.note_held(Check::EveryServer);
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
            self.checks.set(Check::EveryServer, CheckState::not_performed(Remedy::MoreSeeds, reason));
            return read(self);
        }
        self.clients.shared.progress.borrow_mut().must_answer = servers;
        let result = self.blaming(Check::EveryServer, read);
        self.clients.shared.progress.borrow_mut().must_answer.clear();
        result
    }

    /// Returns the servers without an excuse for silence: a corrupt disk, or an operator who has not added them again.
    fn servers_that_must_answer(&self) -> Vec<usize> {
        let world = self.world.borrow();
        let is_excused = |server: usize| {
            if self.plan.config.rules.semantics.excuses_single_servers {
                world.has_corrupt_disk(server) || world.is_operator_busy(server)
            } else {
                self.is_operator_busy()
            }
        };
        (0..self.clients.servers).filter(|server| !is_excused(*server)).collect()
    }

    fn await_final_reads(&mut self, bound: Micros) -> Result<(), Stop> {
        let complaint = format!("{}, the final reads did not complete", self.after_faults());
        self.step_until(bound, Self::has_read_all, CheckKind::Recovery, &complaint)
    }

    pub(super) fn has_read_all(&self) -> bool {
        !self.clients.operations.borrow().has_final_reads()
            && self.clients.shared.progress.borrow().repeated == 0
    }

    /// Returns the time limit for the final reads. They are the first to revisit old keys, which may be slow to
    /// recover. Rust systems have a setting for this limit, and programs get at least their recovery time limit.
    pub(super) fn final_reads_bound(&self) -> Micros {
        let config = &self.plan.config;
        let recovery_ms = if config.system().has_programs { config.recovery_ms } else { 0 };
        let servers_per_client =
            self.clients.servers.div_ceil(self.clients.crash_signals.len()).max(1) as u64;
        let allowed_ms = config.rules.final_reads_ms().max(recovery_ms) * servers_per_client;
        Micros::from_millis(allowed_ms + self.clients.rules.final_reads_extra_ms)
    }

    /// Issues the workload's rounds after the final reads, one after another.
    pub(super) fn run_final_rounds(&mut self) -> Result<(), Stop> {
        let mut servers = self.system.nodes();
        servers.truncate(self.clients.servers);
        for nth in 0.. {
            let round = self.clients.operations.borrow_mut().require_final_round(nth, &servers);
            let Some(round) = round else { break };
            let must_answer =
                if matches!(round, FinalRound::RecoveryOnEachServer) { servers.len() } else { 0 };
            self.clients.shared.progress.borrow_mut().must_answer = (0..must_answer).collect();
            self.clients.shared.phase.begin_round();
            match round {
                FinalRound::Pause(pause_ms) => (0..pause_ms).try_for_each(|_| self.step())?,
                FinalRound::Reads => self.await_final_reads(self.final_reads_bound())?,
                FinalRound::Recovery | FinalRound::RecoveryOnEachServer => {
                    let bound_ms = self.plan.config.recovery_ms + self.clients.rules.probe_timeout_ms;
                    self.await_final_reads(Micros::from_millis(bound_ms))?;
                }
            }
        }
        Ok(())
    }

    /// Steps until the health of all services is decided.
    pub(super) fn await_final_health(&mut self) -> Result<(), Stop> {
        self.await_check(self.trial.final_health.clone())?;
        if !self.clients.operations.borrow().has_failed() {
            self.note_held(Check::Health);
        }
        Ok(())
    }

    /// Steps until the replicas agree, or have had their time to do so.
    pub(super) fn compare_replicas(&mut self) -> Result<(), Stop> {
        let result = self.await_check(self.trial.replicas.clone());
        let key = self.trial.replicas.as_ref().and_then(|replicas| replicas.disputed_key());
        // The other endings have already read every key through every server.
        if let Some(key) = key.filter(|_| self.plan.config.has_common_ending()) {
            // The difference is the run's failure even if these reads fail too.
            let _ = self.read_disputed_key(&key);
        }
        result
    }

    /// Has the clients read a key through every server. If they see the difference between the replicas, the history
    /// shows which write is missing, and the explanation can trace it.
    fn read_disputed_key(&mut self, key: &str) -> Result<(), Stop> {
        // Concurrent reads may rightly disagree about a write whose outcome is unknown. A second round may not.
        for _ in 0..2 {
            self.clients.operations.borrow_mut().require_reads_of(key, self.clients.servers);
            self.clients.shared.phase.begin_round();
            self.on_each_server(|run| run.await_final_reads(run.final_reads_bound()))?;
        }
        Ok(())
    }

    fn await_check(&mut self, check: Option<Arc<dyn FinalHealth>>) -> Result<(), Stop> {
        if self.clients.operations.borrow().has_failed() {
            return Ok(());
        }
        let healed = self.phases.iter().find(|(phase, _)| *phase == RunPhase::Liveness);
        let Some((check, &(_, healed_us))) = check.zip(healed) else { return Ok(()) };
        let healed = Micros(healed_us).max(self.backoff_until).max(self.last_restart.unwrap_or_default());
        loop {
            match check.poll(Duration::from_micros(healed.0)) {
                Poll::Pending => self.step()?,
                Poll::Ready(None) => return Ok(()),
                Poll::Ready(Some(violation)) => return Err(Finding::from(violation).into()),
            }
        }
    }

    /// Gives the nodes that have only just restarted time to recover, or to fail.
    pub(super) fn run_restarted_nodes(&mut self) -> Result<(), Stop> {
        let config = &self.plan.config;
        if !(config.needs_its_test() && config.ends_with_every_node()) {
            return Ok(());
        }
        let recovery = Micros::from_millis(config.recovery_ms.max(AFTER_RESTART_MS_MIN));
        while self.last_restart.is_some_and(|at| self.now().0 < at.0 + recovery.0) {
            self.step()?;
        }
        Ok(())
    }
}
