//! Requires a write during every outage that the cluster tolerates, as long as no other fault is active.
//!
//! The server's return often repairs a cluster that is stuck without it. So if writes have stopped, the plan's clock
//! stops too, until a write succeeds or the recovery timeout passes.

use std::collections::BTreeSet;

use squall_checker::CheckKind;
use squall_model::node::Micros;

use super::Run;
use super::clients::RunClients;
use super::deadlines::TimeLimit;
use super::faults::RunFaults;
use super::hosts::RunHosts;
use super::stop::Stop;
use super::time::SimulatedTime;
use crate::nemesis::{ClientSide, FaultSpec, PartitionFaultSpec, ProcessFaultSpec, ServerFault, Target};
use crate::trial::settings::RunSettings;
use crate::trial::system_rules::ToleratedOutages;

/// What the clients' writes have shown so far about the current outage.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Writes {
    /// None is due, because there is no outage, or another fault is active too.
    Excused,
    Undecided,
    /// One has begun and succeeded during the outage.
    Succeeded,
    /// Operations have failed, and no write has succeeded for longer than a failover takes.
    Stopped,
}

/// The tolerated outage that is the run's only fault right now, if there is one.
pub(super) struct Outages {
    tolerated: Option<ToleratedOutages>,
    /// The servers that are away, and the time since which they alone are.
    current: Option<(BTreeSet<u32>, Micros)>,
    /// The last time at which a fault was active that is no part of the current outage.
    last_disturbed: Micros,
    /// The number of milliseconds for which the plan's clock has stood still.
    prolonged_ms: u64,
}

impl Outages {
    pub(super) fn new(config: &RunSettings) -> Self {
        let tolerated = config.rules.checks.tolerated_outages;
        Self { tolerated, current: None, last_disturbed: Micros(0), prolonged_ms: 0 }
    }

    pub(super) fn prolonged_ms(&self) -> u64 {
        self.prolonged_ms
    }

    /// Looks at the faults and the writes after a step.
    fn watch(&mut self, hosts: &RunHosts, clients: &RunClients, faults: &RunFaults) -> Writes {
        let Some(tolerated) = self.tolerated else { return Writes::Excused };
        let (now, latest) = (hosts.now(), clients.progress().outcomes.of(None));
        let absent = absent_servers(tolerated, hosts, faults);
        if absent.as_ref() != self.current.as_ref().map(|(servers, _)| servers) {
            if self.current.take().is_some() {
                self.last_disturbed = now;
            }
            // Without quorums, a server may need all its peers until it has recovered from the previous fault.
            let is_ready = tolerated.has_quorums || latest.write_began > self.last_disturbed;
            if is_ready {
                self.current = absent.map(|servers| (servers, now));
            }
        }
        let Some((_, began)) = self.current else {
            if faults.is_any_active() {
                self.last_disturbed = now;
            }
            return Writes::Excused;
        };
        let waiting_since = began.max(latest.write_ended);
        if latest.failure_began >= waiting_since
            && now.since(waiting_since).as_millis() >= tolerated.patience_ms
        {
            Writes::Stopped
        } else if latest.write_began >= began {
            Writes::Succeeded
        } else {
            Writes::Undecided
        }
    }
}

/// Returns the servers that the active faults take away, provided that the cluster must work without them.
fn absent_servers(
    tolerated: ToleratedOutages,
    hosts: &RunHosts,
    faults: &RunFaults,
) -> Option<BTreeSet<u32>> {
    let servers = faults.active().map(|planned| absent_server(&planned.fault, tolerated));
    let servers = servers.collect::<Option<BTreeSet<_>>>()?;
    let is_tolerated = (1..=tolerated.count as usize).contains(&servers.len())
        && servers.iter().all(|server| tolerated.includes(*server));
    (is_tolerated && !may_have_lost_a_server(hosts, faults)).then_some(servers)
}

fn absent_server(fault: &FaultSpec, tolerated: ToleratedOutages) -> Option<u32> {
    let target = match fault {
        FaultSpec::Process(ProcessFaultSpec::Crash { target, .. }) => target,
        // Only a cluster that fails over has shown that it notices a silent server.
        FaultSpec::Process(ProcessFaultSpec::Pause { target })
        | FaultSpec::Partition(PartitionFaultSpec::Isolate { target, clients: ClientSide::ReachAll })
            if tolerated.has_quorums =>
        {
            target
        }
        _ => return None,
    };
    if let Target::Server(server) = target { Some(*server) } else { None }
}

/// Returns true if an earlier fault may have cost the cluster a server. One that an operator has replaced may not vote yet.
fn may_have_lost_a_server(hosts: &RunHosts, faults: &RunFaults) -> bool {
    let mut begun = faults.episodes().iter().filter_map(|episode| episode.fault.as_ref());
    let world = hosts.world.borrow();
    begun.any(|fault| matches!(fault, FaultSpec::Server(ServerFault::Rejoin { .. })))
        || (0..hosts.names.len()).any(|server| world.has_corrupt_disk(server))
        || world.is_stopping()
        || hosts.is_operator_busy()
}

impl Run<'_> {
    /// Checks the current outage after a step, and prolongs it if writes have stopped.
    pub(super) fn check_outage(&mut self, chaos_ms: u64) -> Result<(), Stop> {
        // All aged plans share the steps of the load.
        if self.branches.is_aging() {
            return Ok(());
        }
        let mut writes = self.outages.watch(&self.hosts, &self.clients, &self.faults);
        if writes == Writes::Stopped {
            writes = self.prolong_outage(chaos_ms)?;
        }
        if writes == Writes::Succeeded {
            self.checks.note_write_during_outage();
        }
        Ok(())
    }

    /// Steps until a write succeeds, or until an event triggers another fault. No fault begins or ends by the clock.
    fn prolong_outage(&mut self, chaos_ms: u64) -> Result<Writes, Stop> {
        let complaint = self.no_write_during_outage();
        let limit = TimeLimit {
            check: CheckKind::Availability,
            complaint: &complaint,
            bound: self.deadlines.recovery_bound(),
        };
        self.clients.demand_write(true);
        self.phases.begin_round();
        let (mut began, mut writes) = (self.now(), Writes::Stopped);
        while writes == Writes::Stopped && !self.storms.has_begun() {
            if self.faults.is_excused(self.now()) || self.clients.has_operation_in_progress() {
                began = self.now();
            }
            if self.now().since(began) > limit.bound {
                self.hang_or_restart(limit)?;
            }
            self.tick_faults(chaos_ms)?;
            self.step()?;
            self.outages.prolonged_ms += 1;
            writes = self.outages.watch(&self.hosts, &self.clients, &self.faults);
        }
        self.clients.demand_write(false);
        Ok(writes)
    }

    /// Returns the words of a violation of availability under the active faults.
    pub(super) fn no_write_during_outage(&self) -> String {
        let mut active: Vec<String> = self.faults.active().map(|planned| planned.fault.to_string()).collect();
        active.dedup();
        format!("with no other fault than \"{}\", no write succeeded", active.join(", "))
    }
}
