//! Expands a fault into steps: timed calls to the `FaultSurface` trait, which the interpreter executes.
//!
//! Step times are relative to the fault's start, so its timing does not depend on the simulation's step boundaries.
//! Roles have already been resolved to servers.

use super::families::cluster::ClusterChange;
use super::families::disk::DiskEffectSpec;
use super::families::process::DiskLoss;
use super::families::server::ServerFault;
use super::fault_spec::FaultSpec;
use super::surface::{ClockChangeSpec, Endpoint, LinkEffectSpec, StreamEffect};
use super::target::ClientSide;

/// A deferred call to the [`FaultSurface`](super::FaultSurface) method of the same name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum SurfaceCall {
    Cut { from: Endpoint, to: Endpoint },
    Link { from: Endpoint, to: Endpoint, effect: LinkEffectSpec },
    Reset { from: Endpoint, to: Endpoint },
    ResetAtMessage { from: Endpoint, to: Endpoint, nth: u32 },
    Shape { from: Endpoint, to: Endpoint, effect: StreamEffect },
    Crash { server: usize, loss: DiskLoss },
    Start { server: usize },
    Pause { server: usize },
    Slow { server: usize, cost_us: u64 },
    CrashClient { client: usize },
    Clock { server: usize, change: ClockChangeSpec },
    Disk { server: usize, effect: DiskEffectSpec },
    Administer { change: ClusterChange },
    Machine { server: usize, fault: ServerFault },
    Lift,
}

/// A `FaultSurface` call and its offset from the fault's start, in milliseconds.
pub(super) type FaultStep = (u64, SurfaceCall);

/// The servers and clients of a cluster. Clients are assigned to servers round-robin, starting with server 0.
#[derive(Clone, Copy, Debug)]
pub(super) struct Endpoints {
    pub(super) servers: usize,
    pub(super) clients: usize,
}

/// Returns the steps of a fault that lasts `for_ms` milliseconds, in chronological order.
pub(super) fn steps(fault: &FaultSpec, for_ms: u64, endpoints: &Endpoints) -> Vec<FaultStep> {
    assert!(for_ms > 0, "a fault has a length");
    let steps = fault.definition().steps(for_ms, endpoints);
    assert!(!steps.is_empty(), "{fault} does nothing on {} servers", endpoints.servers);
    assert!(steps.is_sorted_by_key(|(offset_ms, _)| *offset_ms), "the steps of {fault} are in order");
    steps
}

/// Schedules all `calls` at the start of the fault.
pub(super) fn at_once(calls: impl IntoIterator<Item = SurfaceCall>) -> Vec<FaultStep> {
    calls.into_iter().map(|call| (0, call)).collect()
}

/// Returns steps that alternate for `for_ms` milliseconds: make the `first` calls, wait `first_ms`, make the `second`
/// calls, and wait `second_ms`.
pub(super) fn alternate(
    for_ms: u64,
    (first_ms, first): (u64, &[SurfaceCall]),
    (second_ms, second): (u64, &[SurfaceCall]),
) -> Vec<FaultStep> {
    assert!(first_ms > 0 && second_ms > 0, "a phase has a length");
    let mut steps = Vec::new();
    let mut begin_ms = 0;
    while begin_ms < for_ms {
        steps.extend(first.iter().map(|call| (begin_ms, call.clone())));
        if begin_ms + first_ms < for_ms {
            steps.extend(second.iter().map(|call| (begin_ms + first_ms, call.clone())));
        }
        begin_ms += first_ms + second_ms;
    }
    steps
}

impl Endpoints {
    /// Iterates over all servers of the cluster.
    pub(super) fn servers(&self) -> impl Iterator<Item = Endpoint> + use<> {
        (0..self.servers).map(Endpoint::Server)
    }

    /// Iterates over all clients of the cluster.
    pub(super) fn clients(&self) -> impl Iterator<Item = Endpoint> + use<> {
        (0..self.clients).map(Endpoint::Client)
    }

    /// Returns one side of a partition: `servers`, plus their assigned clients if `clients` is `Follow`.
    pub(super) fn side(&self, servers: &[usize], clients: ClientSide) -> Vec<Endpoint> {
        let mut members: Vec<Endpoint> = servers.iter().copied().map(Endpoint::Server).collect();
        if clients == ClientSide::Follow {
            let is_bound = |client: &usize| servers.contains(&(client % self.servers));
            members.extend((0..self.clients).filter(is_bound).map(Endpoint::Client));
        }
        members
    }

    /// Returns both sides of a partition between one server and all others.
    pub(super) fn sides_of(&self, server: usize, clients: ClientSide) -> (Vec<Endpoint>, Vec<Endpoint>) {
        let others: Vec<usize> = (0..self.servers).filter(|other| *other != server).collect();
        (self.side(&[server], clients), self.side(&others, clients))
    }

    /// Isolates one server from all others, in both directions.
    pub(super) fn isolate(&self, server: usize, clients: ClientSide) -> Vec<SurfaceCall> {
        let (alone, others) = self.sides_of(server, clients);
        cut_both_ways(&alone, &others)
    }
}

/// Blocks every link from `senders` to `receivers`.
pub(super) fn cut_one_way(senders: &[Endpoint], receivers: &[Endpoint]) -> Vec<SurfaceCall> {
    links(senders, receivers).map(|(from, to)| SurfaceCall::Cut { from, to }).collect()
}

/// Blocks every link between two groups, in both directions.
pub(super) fn cut_both_ways(left: &[Endpoint], right: &[Endpoint]) -> Vec<SurfaceCall> {
    let mut calls = cut_one_way(left, right);
    calls.extend(cut_one_way(right, left));
    calls
}

/// Iterates over the one-way network links from each sender to each receiver. Clients have no links to each other, and an
/// endpoint has none to itself.
pub(crate) fn links(
    senders: &[Endpoint],
    receivers: &[Endpoint],
) -> impl Iterator<Item = (Endpoint, Endpoint)> {
    let is_link = |from: Endpoint, to: Endpoint| {
        from != to && !matches!((from, to), (Endpoint::Client(_), Endpoint::Client(_)))
    };
    senders
        .iter()
        .flat_map(move |from| receivers.iter().map(move |to| (*from, *to)))
        .filter(move |(from, to)| is_link(*from, *to))
}
