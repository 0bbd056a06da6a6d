//! The waits at the end of a run, for code that the clients' operations and final reads would not reach.

use std::task::Poll;
use std::time::Duration;

use squall_checker::CheckKind;
use squall_model::node::Micros;
use squall_workloads::workload::FinalRound;

use super::{Run, Stop};
use crate::facts::Finding;
use crate::trial::phase::RunPhase;

/// How long a node runs after its last restart, at least.
const AFTER_RESTART: Micros = Micros::from_millis(1_000);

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

    /// Issues the workload's rounds after the final reads, one after another.
    pub(super) fn run_final_rounds(&mut self) -> Result<(), Stop> {
        let mut servers = self.system.nodes();
        servers.truncate(self.clients.servers);
        for nth in 0.. {
            let round = self.clients.operations.borrow_mut().require_final_round(nth, &servers);
            let Some(round) = round else { break };
            self.clients.shared.progress.borrow_mut().forbids_failover =
                matches!(round, FinalRound::RecoveryOnEachServer);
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
        if self.clients.operations.borrow().has_failed() {
            return Ok(());
        }
        let healed = self.phases.iter().find(|(phase, _)| *phase == RunPhase::Liveness);
        let Some((health, &(_, healed_us))) = self.trial.final_health.clone().zip(healed) else {
            return Ok(());
        };
        loop {
            match health.poll(Duration::from_micros(healed_us.max(self.backoff_until.0))) {
                Poll::Pending => self.step()?,
                Poll::Ready(None) => return Ok(()),
                Poll::Ready(Some(violation)) => return Err(Finding::from(violation).into()),
            }
        }
    }

    /// Gives the nodes that have only just restarted time to recover, or to fail.
    pub(super) fn run_restarted_nodes(&mut self) -> Result<(), Stop> {
        let config = &self.plan.config;
        let is_unobserved = config.rules.scripted || self.clients.rules.has_no_clients;
        if !(is_unobserved && config.needs_its_test() && config.has_schema_4()) {
            return Ok(());
        }
        while self.last_restart.is_some_and(|at| self.now().0 < at.0 + AFTER_RESTART.0) {
            self.step()?;
        }
        Ok(())
    }
}
