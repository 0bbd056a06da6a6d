//! Estimates a plan's impact on the service: downtime and lost throughput.
//!
//! Downtime has a hard limit: at least 40 % of the chaos phase is free of faults that stop the service. Lost throughput
//! is a heuristic that leaves most runs enough operations; no verdict depends on it.

use super::fault_spec::PlannedFaultSpec;
use super::model::{Tolerance, TopologySpec};
use super::target::Target;

/// The approximate time to detect a leader failure and elect a new leader, in milliseconds.
pub(super) const ELECTION_MS: u64 = 400;
/// A client's approximate think time between operations, in milliseconds.
const THINK_MS: u64 = 100;

/// How much of the service is unavailable while the fault is active.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Outage {
    /// The whole service.
    Total,
    /// This many servers. The service stays available while a majority remains.
    Servers(u32),
}

/// A fault's estimated impact on the service.
#[derive(Clone, Copy, Debug)]
pub(super) struct ServiceImpact {
    /// How much of the service is unavailable while the fault is active.
    pub(super) outage: Outage,
    /// The lost throughput, expressed as milliseconds of normal service.
    pub(super) cost_ms: u64,
}

impl ServiceImpact {
    /// The impact of a fault that does not affect the service.
    pub(super) const NONE: Self = Self::slows(0);

    /// The impact of a fault that reduces throughput but stops no server.
    pub(super) const fn slows(cost_ms: u64) -> Self {
        Self { outage: Outage::Servers(0), cost_ms }
    }

    /// Returns the impact of a fault that makes the whole service unavailable.
    pub(super) const fn total(cost_ms: u64) -> Self {
        Self { outage: Outage::Total, cost_ms }
    }
}

/// Estimates the service time lost while one server is down for `for_ms`. Losing the only server costs the full
/// duration, and losing the leader adds an election.
pub(super) fn cost_of_one_ms(target: Option<Target>, for_ms: u64, topology: &TopologySpec) -> u64 {
    match (topology.servers, target) {
        (1, _) => for_ms,
        (_, Some(Target::Leader)) => for_ms / 3 + ELECTION_MS,
        (servers, _) => (for_ms / 3 + ELECTION_MS) / u64::from(servers.min(3)),
    }
}

/// Estimates the service time lost to a fault that slows each operation by `slower_ms`.
pub(super) fn cost_of_slowness_ms(slower_ms: u64, for_ms: u64) -> u64 {
    for_ms * slower_ms / (THINK_MS + slower_ms)
}

/// Estimates the throughput lost to a fault, expressed as milliseconds of normal service.
pub(super) fn cost_ms(planned: &PlannedFaultSpec, topology: &TopologySpec) -> u64 {
    let impact = planned.fault.definition().impact(planned.for_ms, topology);
    impact.cost_ms.min(planned.for_ms + ELECTION_MS)
}

fn outage(planned: &PlannedFaultSpec, topology: &TopologySpec) -> Outage {
    planned.fault.definition().impact(planned.for_ms, topology).outage
}

/// Returns how long faults may make the service unavailable during the chaos phase, in milliseconds. Causes include a
/// server that is down, paused or out of disk space, isolated clients, total message loss, and loss of quorum.
pub fn time_without_service_ms(faults: &[PlannedFaultSpec], topology: &TopologySpec) -> u64 {
    // A trigger may fire at any time, so count its fault's full duration.
    let (triggered, faults): (Vec<&PlannedFaultSpec>, Vec<&PlannedFaultSpec>) =
        faults.iter().partition(|planned| planned.on.is_some());
    let loses_voter = |planned: &&&PlannedFaultSpec| is_corrupting(planned, topology);
    let losing_voters = u32::try_from(triggered.iter().filter(loses_voter).count()).expect("faults are few");
    let mut edges: Vec<u64> = faults.iter().flat_map(|planned| [planned.at_ms, planned.end_ms()]).collect();
    edges.push(topology.horizon_ms);
    edges.sort_unstable();
    edges.dedup();
    let mut stopped_ms = 0;
    for pair in edges.windows(2) {
        let (from_ms, to_ms) = (pair[0], pair[1].min(topology.horizon_ms));
        if from_ms < to_ms && is_stopped(&faults, losing_voters, topology, from_ms) {
            stopped_ms += to_ms - from_ms;
        }
    }
    assert!(stopped_ms <= topology.horizon_ms, "the service cannot stop for longer than the run");
    let stops = |planned: &&&PlannedFaultSpec| outage(planned, topology) != Outage::Servers(0);
    stopped_ms += triggered.iter().filter(stops).map(|planned| planned.for_ms).sum::<u64>();
    stopped_ms.min(topology.horizon_ms)
}

/// Returns true if `faults` may make the service unavailable at `now_ms`.
fn is_stopped(
    faults: &[&PlannedFaultSpec],
    losing_voters: u32,
    topology: &TopologySpec,
    now_ms: u64,
) -> bool {
    let mut gone = 0;
    let mut corrupted = losing_voters;
    for planned in faults.iter().filter(|planned| planned.at_ms <= now_ms) {
        corrupted += u32::from(is_corrupting(planned, topology));
        if now_ms >= planned.end_ms() {
            continue;
        }
        match outage(planned, topology) {
            Outage::Total => return true,
            Outage::Servers(count) => gone += count,
        }
    }
    // At most a minority is ever corrupted, because the interpreter withholds further faults.
    gone + corrupted.min(topology.minority()) > topology.minority()
}

/// Returns true if the fault leaves a server unable to vote for the rest of the run.
fn is_corrupting(planned: &PlannedFaultSpec, topology: &TopologySpec) -> bool {
    planned.fault.definition().tolerance(topology.guarantees()) == Tolerance::Minority
}
