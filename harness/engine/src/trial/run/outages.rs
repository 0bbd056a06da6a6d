//! Decides whether the system is disturbed, and requires a write during every outage that the cluster tolerates.
//!
//! The server's return often repairs a cluster that is stuck without it. So if writes have stopped or a storm has begun,
//! the plan's clock stops too, until a write succeeds or the recovery timeout passes.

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

/// What the faults excuse right now. The checks of storms, outages and liveness all go by this.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Disturbance {
    /// The system must serve all its clients.
    #[default]
    None,
    /// Servers are away that the cluster can spare. Their clients may starve, but a write must succeed.
    ToleratedOutage,
    /// Another fault is active, or one that has ended still has an effect.
    Fault,
}

/// Why an outage has not shown whether writes succeed. A later variant is closer to a check.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Unchecked {
    NoOutage,
    NotTolerated,
    ClientsCutOff,
    OtherFault,
    LostServer,
    NotRecovered,
    Undecided,
}

impl Unchecked {
    pub(super) fn reason(self) -> &'static str {
        match self {
            Self::NoOutage => "no single server was crashed, paused or isolated",
            Self::NotTolerated => "each outage took away more servers or other servers than may be down",
            Self::ClientsCutOff => "an isolation may have cut off all clients together with its server",
            Self::OtherFault => "another fault was active during the outage",
            Self::LostServer => "a corrupt disk, a shutdown or an operator may have cost another server",
            Self::NotRecovered => "no write had succeeded since the fault before the outage",
            Self::Undecided => "the outage ended before a write had succeeded, or had failed for long enough",
        }
    }
}

/// What the clients' writes have shown so far about the current outage.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Writes {
    Unchecked(Unchecked),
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
    /// True if the active faults are an outage of the run's ending, which only a cluster that tolerates it gets.
    is_of_ending: bool,
    /// The last time at which a fault was active that is no part of the current outage.
    last_disturbed: Micros,
    /// The closest that the run has come to a check.
    closest: Unchecked,
    /// The number of milliseconds for which the plan's clock has stood still.
    prolonged_ms: u64,
}

impl Outages {
    pub(super) fn new(config: &RunSettings) -> Self {
        Self {
            tolerated: config.rules.checks.tolerated_outages,
            current: None,
            is_of_ending: false,
            last_disturbed: Micros(0),
            closest: Unchecked::NoOutage,
            prolonged_ms: 0,
        }
    }

    pub(super) fn prolonged_ms(&self) -> u64 {
        self.prolonged_ms
    }

    /// Records that an outage of the run's ending has begun.
    pub(super) fn begin_for_ending(&mut self) {
        self.is_of_ending = true;
    }

    /// Records that all faults have ended.
    pub(super) fn end(&mut self) {
        (self.current, self.is_of_ending) = (None, false);
    }

    pub(super) fn disturbance(
        &self,
        hosts: &RunHosts,
        clients: &RunClients,
        faults: &RunFaults,
    ) -> Disturbance {
        // A fault may have begun since the last call of `watch`.
        let is_current = || {
            self.tolerated.zip(self.current.as_ref()).is_some_and(|(tolerated, (servers, _))| {
                absent_servers(tolerated, hosts, clients, faults).as_ref() == Ok(servers)
            })
        };
        if faults.is_excused(hosts.now()) {
            Disturbance::Fault
        } else if !faults.is_any_active() {
            Disturbance::None
        } else if self.is_of_ending || is_current() {
            Disturbance::ToleratedOutage
        } else {
            Disturbance::Fault
        }
    }

    /// Looks at the faults and the writes after a step.
    fn watch(&mut self, hosts: &RunHosts, clients: &RunClients, faults: &RunFaults) -> Writes {
        let Some(tolerated) = self.tolerated else { return Writes::Unchecked(Unchecked::NoOutage) };
        let (now, latest) = (hosts.now(), clients.progress().outcomes.of(None));
        let absent = absent_servers(tolerated, hosts, clients, faults);
        if absent.as_ref().ok() != self.current.as_ref().map(|(servers, _)| servers) {
            if self.current.take().is_some() {
                self.last_disturbed = now;
            }
            // Without quorums, a server may need all its peers until it has recovered from the previous fault.
            let is_ready = tolerated.has_quorums || latest.write_began > self.last_disturbed;
            if is_ready {
                self.current = absent.clone().ok().map(|servers| (servers, now));
            }
        }
        let Some((_, began)) = self.current else {
            if faults.is_any_active() {
                self.last_disturbed = now;
            }
            return Writes::Unchecked(absent.err().unwrap_or(Unchecked::NotRecovered));
        };
        let waiting_since = began.max(latest.write_ended);
        if latest.failure_began >= waiting_since
            && now.since(waiting_since).as_millis() >= tolerated.patience_ms
        {
            Writes::Stopped
        } else if latest.write_began >= began {
            Writes::Succeeded
        } else {
            Writes::Unchecked(Unchecked::Undecided)
        }
    }
}

/// Returns the servers that the active faults take away, provided that the cluster must work without them.
fn absent_servers(
    tolerated: ToleratedOutages,
    hosts: &RunHosts,
    clients: &RunClients,
    faults: &RunFaults,
) -> Result<BTreeSet<u32>, Unchecked> {
    let active = || faults.active().map(|planned| &planned.fault);
    let servers: BTreeSet<_> = active().filter_map(absent_server).collect();
    let takes_clients = |fault: &FaultSpec| {
        matches!(fault, FaultSpec::Partition(PartitionFaultSpec::Isolate { clients: ClientSide::Follow, .. }))
    };
    if servers.is_empty() {
        Err(Unchecked::NoOutage)
    } else if servers.len() > tolerated.count as usize || !servers.iter().all(|one| tolerated.includes(*one))
    {
        Err(Unchecked::NotTolerated)
    } else if active().any(takes_clients) && clients.count().min(clients.servers) <= servers.len() {
        Err(Unchecked::ClientsCutOff)
    } else if active().any(|fault| absent_server(fault).is_none()) {
        Err(Unchecked::OtherFault)
    } else if may_have_lost_a_server(hosts, faults) {
        Err(Unchecked::LostServer)
    } else {
        Ok(servers)
    }
}

fn absent_server(fault: &FaultSpec) -> Option<u32> {
    match fault {
        FaultSpec::Process(
            ProcessFaultSpec::Crash { target: Target::Server(server), .. }
            | ProcessFaultSpec::Pause { target: Target::Server(server) },
        )
        | FaultSpec::Partition(PartitionFaultSpec::Isolate { target: Target::Server(server), .. }) => {
            Some(*server)
        }
        _ => None,
    }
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
    pub(super) fn disturbance(&self) -> Disturbance {
        self.outages.disturbance(&self.hosts, &self.clients, &self.faults)
    }

    /// Checks the current outage after a step, and prolongs it if writes have stopped.
    pub(super) fn check_outage(&mut self, chaos_ms: u64) -> Result<(), Stop> {
        // All aged plans share the steps of the load.
        if !self.branches.is_aging() && self.watch_outage() == Writes::Stopped {
            self.prolong_outage(chaos_ms, |run, writes| {
                writes == Writes::Stopped && !run.storms.has_begun()
            })?;
        }
        Ok(())
    }

    /// Ends all faults but a tolerated outage, and prolongs that until a write succeeds in spite of the storm.
    pub(super) fn keep_only_outage(&mut self, chaos_ms: u64) -> Result<(), Stop> {
        let Some(tolerated) = self.outages.tolerated else { return Ok(()) };
        let absent = absent_servers(tolerated, &self.hosts, &self.clients, &self.faults);
        if !matches!(absent, Ok(_) | Err(Unchecked::OtherFault)) {
            return Ok(());
        }
        self.faults.end_all_but(|fault| absent_server(fault).is_some(), &self.hosts)?;
        self.survivors().watch()?;
        let since = self.now();
        self.watch_outage();
        self.prolong_outage(chaos_ms, |run, _| {
            run.outages.current.is_some() && run.clients.progress().outcomes.of(None).write_ended <= since
        })
    }

    /// Records what the last step has shown about the current outage.
    fn watch_outage(&mut self) -> Writes {
        let writes = self.outages.watch(&self.hosts, &self.clients, &self.faults);
        match writes {
            Writes::Succeeded => self.checks.note_write_during_outage(),
            Writes::Unchecked(why) if why > self.outages.closest => {
                self.outages.closest = why;
                self.checks.note_unchecked_outage(why);
            }
            Writes::Unchecked(_) | Writes::Stopped => {}
        }
        writes
    }

    /// Demands a write, and steps as long as `goes_on` returns true. No fault begins or ends by the clock.
    fn prolong_outage(&mut self, chaos_ms: u64, goes_on: impl Fn(&Self, Writes) -> bool) -> Result<(), Stop> {
        let complaint = self.no_write_during_outage();
        let limit = TimeLimit {
            check: CheckKind::Availability,
            complaint: &complaint,
            bound: self.deadlines.recovery_bound(),
        };
        self.clients.demand_write(true);
        self.phases.begin_round();
        let (mut began, mut writes) = (self.now(), Writes::Stopped);
        while goes_on(self, writes) {
            if self.disturbance() == Disturbance::Fault || self.clients.has_operation_in_progress() {
                began = self.now();
            }
            if self.now().since(began) > limit.bound {
                self.hang_or_restart(limit)?;
            }
            self.tick_faults(chaos_ms)?;
            self.step()?;
            self.outages.prolonged_ms += 1;
            writes = self.watch_outage();
        }
        self.clients.demand_write(false);
        Ok(())
    }

    /// Returns the words of a violation of availability under the active faults.
    pub(super) fn no_write_during_outage(&self) -> String {
        let mut active: Vec<String> = self.faults.active().map(|planned| planned.fault.to_string()).collect();
        active.dedup();
        format!("with no other fault than \"{}\", no write succeeded", active.join(", "))
    }
}
