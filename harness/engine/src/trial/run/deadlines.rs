//! The time limits within which a system must serve its clients.
//!
//! A deadline of the chaos phase runs only while the system owes an answer. It begins again while a fault excuses the
//! silence, or while no client is waiting.

use squall_checker::{CheckKind, Violation, ViolationKind};
use squall_model::node::Micros;

use super::clients::RunClients;
use super::faults::RunFaults;
use super::hosts::RunHosts;
use super::outages::Disturbance;
use super::time::SimulatedTime;
use crate::trial::settings::RunSettings;

/// The extra recovery time allowed for each operation that a client must issue, in milliseconds.
const RECOVERY_PER_OPERATION_MS: u64 = 50;

/// How long something may take, and the violation if it takes longer.
#[derive(Clone, Copy, Debug)]
pub(super) struct TimeLimit<'a> {
    pub(super) check: CheckKind,
    /// What did not happen, as a clause that "within 10 ms" can follow.
    pub(super) complaint: &'a str,
    pub(super) bound: Micros,
}

impl TimeLimit<'_> {
    /// Returns the violation of this limit, given a description of each node's state.
    pub(super) fn violation(self, node_states: Vec<String>) -> Violation {
        let message = format!("{} within {} ms", self.complaint, self.bound.as_millis());
        Violation { steps: node_states, ..Violation::of(self.check, ViolationKind::Hang, message) }
    }
}

/// A limit on the time between two successful operations.
#[derive(Debug)]
struct Deadline {
    bound: Micros,
    /// The last time at which the system was excused.
    due_since: Micros,
}

impl Deadline {
    fn new(bound_ms: u64) -> Self {
        Self { bound: Micros::from_millis(bound_ms), due_since: Micros(0) }
    }

    fn restart(&mut self, now: Micros) {
        assert!(now >= self.due_since, "a deadline only moves forward");
        self.due_since = now;
    }

    fn is_missed(&self, now: Micros, last_success: Micros) -> bool {
        now.since(self.due_since.max(last_success)) > self.bound
    }
}

/// The deadlines of the chaos phase. Later phases wait for specific operations instead.
pub(super) struct ServiceDeadlines {
    /// Runs even during faults. Only a plan whose faults leave a majority working has it.
    availability: Option<Deadline>,
    /// Runs between faults.
    recovery: Deadline,
    /// True if successful reads do not make up for failing writes.
    requires_writes: bool,
}

impl ServiceDeadlines {
    pub(super) fn new(config: &RunSettings) -> Self {
        // A client with a long timeout may still be waiting for a request that a fault has dropped.
        let extra_ms = config.script_timeout_ms().saturating_sub(config.timeout_ms);
        Self {
            availability: (config.gap_max_ms > 0).then(|| Deadline::new(config.gap_max_ms)),
            recovery: Deadline::new(config.recovery_ms + extra_ms),
            requires_writes: config.system().has_thorough_ending,
        }
    }

    /// Returns the recovery timeout, extended by the time for which an earlier request may still occupy a client.
    pub(super) fn recovery_bound(&self) -> Micros {
        self.recovery.bound
    }

    /// Excuses the time until `now`.
    pub(super) fn restart(&mut self, now: Micros) {
        if let Some(availability) = &mut self.availability {
            availability.restart(now);
        }
        self.recovery.restart(now);
    }

    /// Advances the deadline for a success during faults. Returns its limit if the system has missed it.
    pub(super) fn missed_availability(
        &mut self,
        now: Micros,
        clients: &RunClients,
        faults: &RunFaults,
    ) -> Option<TimeLimit<'static>> {
        let deadline = self.availability.as_mut()?;
        if clients.are_idle() || faults.is_excused(now) {
            deadline.restart(now);
        }
        deadline.is_missed(now, clients.progress().last_success).then_some(TimeLimit {
            check: CheckKind::Availability,
            complaint: "the faults left a majority working, but no operation succeeded",
            bound: deadline.bound,
        })
    }

    /// Advances the deadline for a success, and for a successful write, while no fault is active. Returns the limit
    /// that the system has missed.
    pub(super) fn missed_recovery(
        &mut self,
        hosts: &RunHosts,
        clients: &mut RunClients,
        disturbance: Disturbance,
    ) -> Option<TimeLimit<'static>> {
        let (now, bound) = (hosts.now(), self.recovery.bound);
        let missed = |complaint| Some(TimeLimit { check: CheckKind::Recovery, complaint, bound });
        // All clients may be those of an absent server, so a tolerated outage has its own check, which demands a write.
        let is_excused = disturbance != Disturbance::None || clients.has_operation_in_progress();
        if is_excused || clients.are_idle() {
            self.recovery.restart(now);
        }
        if self.recovery.is_missed(now, clients.progress().last_success) {
            return missed("no fault was active and clients waited, but no operation succeeded");
        }
        if !self.requires_writes {
            return None;
        }
        // A cluster may refuse writes while an operator changes its members.
        if is_excused || hosts.has_programs && hosts.is_operator_busy() {
            clients.excuse_writes(now);
        }
        if clients.progress().writes.is_stuck(clients.servers, bound) {
            return missed("no fault was active, but no write succeeded");
        }
        None
    }
}

/// Returns the time limit for the recovery operations that are queued right now: the plan's limit plus an allowance for each.
pub(super) fn bound_for_queued_operations(config: &RunSettings, clients: &RunClients) -> Micros {
    let per_client = clients.operations().required() / clients.count().max(1);
    Micros::from_millis(config.recovery_ms + RECOVERY_PER_OPERATION_MS * per_client as u64)
}

/// Returns the time limit for the final reads. They are the first to revisit old keys, which may be slow to recover.
/// Rust systems have a setting for this limit, and programs get at least their recovery time limit.
pub(super) fn final_reads_bound(config: &RunSettings, clients: &RunClients) -> Micros {
    let recovery_ms = if config.system().has_programs { config.recovery_ms } else { 0 };
    let servers_per_client = clients.servers.div_ceil(clients.count()).max(1) as u64;
    let allowed_ms = config.rules.final_reads_ms().max(recovery_ms) * servers_per_client;
    Micros::from_millis(allowed_ms + clients.rules.final_reads_extra_ms)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_deadline_runs_from_the_later_of_an_excuse_and_a_success() {
        let (mut deadline, ms) = (Deadline::new(100), Micros::from_millis);
        deadline.restart(ms(50));
        assert!(!deadline.is_missed(ms(150), ms(10)));
        assert!(deadline.is_missed(ms(151), ms(10)));
        assert!(!deadline.is_missed(ms(160), ms(60)));
        assert!(deadline.is_missed(ms(161), ms(60)));
    }
}
