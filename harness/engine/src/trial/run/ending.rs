//! The waits at the end of a Rust system's run, for code that no operation of a client would reach.

use squall_checker::CheckKind;
use squall_model::node::Micros;

use super::{Run, Stop};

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
