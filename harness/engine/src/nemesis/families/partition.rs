//! Network partitions between servers, or between clients and servers. No message crosses a partition.

use serde::{Deserialize, Serialize};
use strum::{EnumIter, IntoStaticStr};

use super::FaultDefinition;
use crate::nemesis::FaultKindSpec;
use crate::nemesis::budget::{ELECTION_MS, Outage, ServiceImpact, cost_of_one_ms};
use crate::nemesis::draw::{FaultSampler, SHORTEST_MS, SampledFault, small};
use crate::nemesis::fault_spec::FaultSpec;
use crate::nemesis::model::TopologySpec;
use crate::nemesis::steps::{
    Endpoints, FaultStep, SurfaceCall, alternate, at_once, cut_both_ways, cut_one_way,
};
use crate::nemesis::surface::Endpoint;
use crate::nemesis::target::{ClientSide, Target};
use crate::nemesis::validate::{FaultCheck, PlanError};
use crate::nemesis::words::FaultField;
use crate::systems::Capability;

/// A network partition between servers, or between clients and servers.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, EnumIter, IntoStaticStr)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
#[strum(serialize_all = "kebab-case")]
pub enum PartitionFaultSpec {
    /// One server is isolated from all others, in both directions.
    Isolate {
        /// The server to isolate.
        target: Target,
        /// If true, the server's clients are isolated too.
        clients: ClientSide,
    },
    /// Two groups of servers are partitioned from each other, in both directions. A server in neither group reaches
    /// both.
    Split {
        /// The servers of one group; never empty.
        left: Vec<Target>,
        /// The servers of the other group. Empty means all servers that are not in `left`.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        right: Vec<Target>,
        /// If true, the servers' clients are partitioned too.
        clients: ClientSide,
    },
    /// Every server reaches a majority, but no two servers reach the same majority.
    Ring {
        /// How clients are affected. With `Follow`, they reach only the servers that their own server reaches.
        clients: ClientSide,
    },
    /// Two halves of the cluster cannot reach each other, but both reach one bridge server.
    Bridge {
        /// The bridge server, which can still communicate with both halves of the partition.
        over: Target,
        /// If true, the servers' clients are partitioned too.
        clients: ClientSide,
    },
    /// One server receives nothing from the others, but they receive what it sends.
    Deaf {
        /// The server that receives nothing.
        target: Target,
        /// How clients are affected. With `Follow`, the target also receives nothing from other servers' clients.
        clients: ClientSide,
    },
    /// One server receives everything from the others, but they receive nothing from it.
    Mute {
        /// The server whose outgoing messages are dropped.
        target: Target,
        /// How clients are affected. With `Follow`, other servers' clients also receive nothing from the target.
        clients: ClientSide,
    },
    /// One server is repeatedly isolated and reconnected.
    Flapping {
        /// The server to isolate.
        target: Target,
        /// The duration of each partition, in milliseconds.
        cut_ms: u64,
        /// The time between two partitions, in milliseconds.
        connected_ms: u64,
        /// If true, the server's clients are isolated too.
        clients: ClientSide,
    },
    /// Some clients are partitioned from one server or from all servers.
    ClientCut {
        /// The zero-based indices of the partitioned clients. Empty means all clients.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        clients: Vec<u32>,
        /// The server that the clients cannot reach, or `None` for all servers.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        server: Option<Target>,
    },
}

impl FaultDefinition for PartitionFaultSpec {
    fn kinds(&self) -> Vec<FaultKindSpec> {
        let kind =
            |name, servers_min, summary, draw| FaultKindSpec::new(self, name, servers_min, summary, draw);
        match self {
            Self::Isolate { .. } => vec![
                kind("isolate", 2, "one server is isolated from the others", |draw| {
                    draw_cut(draw, |target, clients| Self::Isolate { target, clients })
                }),
                kind("leader-alone", 2, "the leader is isolated along with its clients", |draw| {
                    draw_cut(draw, |_, clients| Self::Isolate { target: Target::Leader, clients })
                }),
            ],
            Self::Split { .. } => vec![
                kind("halves", 2, "servers are partitioned into two halves, by position", draw_halves),
                kind(
                    "random-halves",
                    2,
                    "servers are partitioned into two random groups",
                    draw_random_halves,
                ),
                kind(
                    "majority-minority",
                    3,
                    "a minority, often including the leader, is partitioned from the rest",
                    draw_minority,
                ),
            ],
            Self::Ring { .. } => {
                vec![kind("ring", 4, "each server reaches a different majority", |draw| {
                    draw_cut(draw, |_, clients| Self::Ring { clients })
                })]
            }
            Self::Bridge { .. } => {
                vec![kind(
                    "bridge",
                    3,
                    "two halves cannot reach each other, but both reach one server",
                    |draw| draw_cut(draw, |over, clients| Self::Bridge { over, clients }),
                )]
            }
            Self::Deaf { .. } => {
                vec![kind(
                    "deaf",
                    2,
                    "one server can send to the others, but receives nothing from them",
                    |draw| draw_cut(draw, |target, clients| Self::Deaf { target, clients }),
                )]
            }
            Self::Mute { .. } => {
                vec![kind(
                    "mute",
                    2,
                    "one server receives from the others, but cannot send to them",
                    |draw| draw_cut(draw, |target, clients| Self::Mute { target, clients }),
                )]
            }
            Self::Flapping { .. } => {
                vec![kind("flapping", 2, "one server is repeatedly isolated and reconnected", draw_flapping)]
            }
            Self::ClientCut { .. } => {
                vec![kind("client-cut", 1, "clients cannot reach one server, or any server", draw_client_cut)]
            }
        }
    }

    fn fields(&mut self) -> Vec<FaultField<'_>> {
        use FaultField as Field;
        match self {
            Self::Isolate { target, clients }
            | Self::Deaf { target, clients }
            | Self::Mute { target, clients } => vec![Field::Target(target), Field::ClientSide(clients)],
            Self::Split { left, right, clients } => {
                vec![Field::Sides(left, right), Field::ClientSide(clients)]
            }
            Self::Ring { clients } => vec![Field::EveryServer, Field::ClientSide(clients)],
            Self::Bridge { over, clients } => {
                vec![Field::Word("over"), Field::Target(over), Field::ClientSide(clients)]
            }
            Self::Flapping { target, cut_ms, connected_ms, clients } => vec![
                Field::Target(target),
                Field::Word("cut"),
                Field::Time(cut_ms),
                Field::Word("connected"),
                Field::Time(connected_ms),
                Field::ClientSide(clients),
            ],
            Self::ClientCut { clients, server } => {
                vec![Field::Clients(clients), Field::Word("from"), Field::TargetOrAll(server)]
            }
        }
    }

    fn check(&self, check: &FaultCheck<'_>) -> Result<(), PlanError> {
        match self {
            Self::Isolate { .. } | Self::Deaf { .. } | Self::Mute { .. } => check.servers_min(2),
            Self::Split { left, right, .. } => {
                check.servers_min(2)?;
                if left.is_empty() {
                    return Err(check
                        .problem("one side of the partition (`left`) is empty: name at least one server"));
                }
                if left.iter().any(|target| right.contains(target)) {
                    return Err(check.problem("a server is on both sides of the partition: name it once"));
                }
                Ok(())
            }
            // In a ring of three, every server is adjacent to both others, so no link would be blocked.
            Self::Ring { .. } => check.servers_min(4),
            Self::Bridge { .. } => check.servers_min(3),
            Self::Flapping { cut_ms, connected_ms, .. } => {
                check.servers_min(2)?;
                check.time("cut_ms", *cut_ms, 1)?;
                check.time("connected_ms", *connected_ms, 1)?;
                check.repetitions(cut_ms + connected_ms)
            }
            Self::ClientCut { clients, .. } => {
                check.distinct(clients)?;
                clients.iter().try_for_each(|client| check.client(*client))
            }
        }
    }

    fn impact(&self, for_ms: u64, topology: &TopologySpec) -> ServiceImpact {
        match self {
            Self::Isolate { target, .. }
            | Self::Deaf { target, .. }
            | Self::Mute { target, .. }
            | Self::Flapping { target, .. } => ServiceImpact {
                outage: Outage::Servers(1),
                cost_ms: cost_of_one_ms(Some(*target), for_ms, topology),
            },
            Self::Split { left, right, .. } => {
                let left = small(left.len() as u64);
                let right = if right.is_empty() {
                    topology.servers.saturating_sub(left)
                } else {
                    small(right.len() as u64)
                };
                let outage = Outage::Servers(left.min(right));
                ServiceImpact { outage, cost_ms: for_ms / 2 + ELECTION_MS / 2 }
            }
            // Every server still reaches a majority, until one more server is lost.
            Self::Ring { .. } | Self::Bridge { .. } => ServiceImpact {
                outage: Outage::Servers(topology.minority()),
                cost_ms: for_ms / 2 + ELECTION_MS / 2,
            },
            Self::ClientCut { clients, server } => {
                let all = if clients.is_empty() { 1 } else { u64::from(topology.clients) };
                let cut = clients.len().max(1) as u64;
                let cost_ms = for_ms * cut / all / if server.is_some() { 2 } else { 1 };
                let is_total = clients.is_empty() && (server.is_none() || !topology.protocol().is_replicated);
                if is_total { ServiceImpact::total(cost_ms) } else { ServiceImpact::slows(cost_ms) }
            }
        }
    }

    fn steps(&self, for_ms: u64, endpoints: &Endpoints) -> Vec<FaultStep> {
        at_once(match self {
            Self::Isolate { target, clients } => endpoints.isolate(target.server(), *clients),
            Self::Split { left, right, clients } => {
                let side = |targets: &[Target]| {
                    let servers: Vec<usize> = targets.iter().map(|target| target.server()).collect();
                    endpoints.side(&servers, *clients)
                };
                cut_both_ways(&side(left), &side(right))
            }
            Self::Ring { clients } => ring(*clients, endpoints),
            Self::Bridge { over, clients } => {
                let others: Vec<usize> =
                    (0..endpoints.servers).filter(|server| *server != over.server()).collect();
                let (left, right) = others.split_at(others.len() / 2);
                cut_both_ways(&endpoints.side(left, *clients), &endpoints.side(right, *clients))
            }
            Self::Deaf { target, clients } => {
                let (alone, others) = endpoints.sides_of(target.server(), *clients);
                cut_one_way(&others, &alone)
            }
            Self::Mute { target, clients } => {
                let (alone, others) = endpoints.sides_of(target.server(), *clients);
                cut_one_way(&alone, &others)
            }
            Self::Flapping { target, cut_ms, connected_ms, clients } => {
                let cut = endpoints.isolate(target.server(), *clients);
                return alternate(for_ms, (*cut_ms, &cut), (*connected_ms, &[SurfaceCall::Lift]));
            }
            Self::ClientCut { clients, server } => {
                let clients: Vec<Endpoint> = if clients.is_empty() {
                    endpoints.clients().collect()
                } else {
                    clients.iter().map(|client| Endpoint::Client(*client as usize)).collect()
                };
                let servers: Vec<Endpoint> = match server {
                    Some(target) => vec![Endpoint::Server(target.server())],
                    None => endpoints.servers().collect(),
                };
                cut_both_ways(&clients, &servers)
            }
        })
    }

    fn capability(&self) -> Capability {
        if matches!(self, Self::ClientCut { .. }) { Capability::Hosts } else { Capability::Basic }
    }

    fn milder(&self) -> Vec<FaultSpec> {
        let reach_all = ClientSide::ReachAll;
        let milder = match self {
            Self::Isolate { target, clients } => {
                let (target, clients) = (*target, *clients);
                let mut milder = vec![Self::Mute { target, clients }, Self::Deaf { target, clients }];
                if clients == ClientSide::Follow {
                    milder.push(Self::Isolate { target, clients: reach_all });
                }
                milder
            }
            Self::Mute { target, clients: ClientSide::Follow } => {
                vec![Self::Mute { target: *target, clients: reach_all }]
            }
            Self::Deaf { target, clients: ClientSide::Follow } => {
                vec![Self::Deaf { target: *target, clients: reach_all }]
            }
            Self::Flapping { target, clients, .. } | Self::Bridge { over: target, clients } => {
                vec![Self::Isolate { target: *target, clients: *clients }]
            }
            Self::Split { left, right, clients } if right.is_empty() && left.len() == 1 => {
                vec![Self::Isolate { target: left[0], clients: *clients }]
            }
            Self::Mute { .. }
            | Self::Deaf { .. }
            | Self::Split { .. }
            | Self::Ring { .. }
            | Self::ClientCut { .. } => Vec::new(),
        };
        milder.into_iter().map(FaultSpec::from).collect()
    }
}

/// Blocks links so that each server reaches only enough of its nearest neighbours to form a majority.
fn ring(clients: ClientSide, endpoints: &Endpoints) -> Vec<SurfaceCall> {
    let count = endpoints.servers;
    // To form a majority, each server must reach `count / 2` others: half of them (rounded up) on each side of the
    // ring.
    let reach = (count / 2).div_ceil(2);
    let mut calls = Vec::new();
    for server in 0..count {
        let is_far = |other: &usize| {
            let distance = (count + other - server) % count;
            distance.min(count - distance) > reach
        };
        let far: Vec<Endpoint> = (0..count).filter(is_far).map(Endpoint::Server).collect();
        calls.extend(cut_one_way(&[Endpoint::Server(server)], &far));
        if clients == ClientSide::Follow {
            let with_clients = endpoints.side(&[server], clients);
            calls.extend(cut_both_ways(&with_clients[1..], &far));
        }
    }
    calls
}

/// The duration range of a generated partition, in milliseconds.
const CUT_MS: std::ops::RangeInclusive<u64> = SHORTEST_MS..=2_500;

/// Samples the clients' side and a target server. Every partition samples these first, even if unused.
fn draw_side_and_target(draw: &mut FaultSampler<'_>) -> (ClientSide, Target) {
    (draw.client_side(), draw.target())
}

/// Generates a partition whose only parameters are the clients' side and at most one server.
fn draw_cut(
    draw: &mut FaultSampler<'_>,
    fault: fn(Target, ClientSide) -> PartitionFaultSpec,
) -> SampledFault {
    let (clients, target) = draw_side_and_target(draw);
    draw.lasting(fault(target, clients), CUT_MS)
}

/// Creates a partition between `left` and all other servers, listing both sides explicitly.
fn split(left: Vec<Target>, clients: ClientSide, topology: &TopologySpec) -> PartitionFaultSpec {
    let right = (0..topology.servers).map(Target::Server).filter(|target| !left.contains(target)).collect();
    PartitionFaultSpec::Split { left, right, clients }
}

/// Picks `count` distinct random servers, sorted by index. `count` must be less than the cluster size.
fn draw_servers(draw: &mut FaultSampler<'_>, count: u32) -> Vec<Target> {
    assert!(count < draw.topology.servers, "some server is left");
    let mut servers: Vec<u32> = (0..draw.topology.servers).collect();
    draw.random.shuffle(&mut servers);
    servers.truncate(count as usize);
    servers.sort_unstable();
    servers.into_iter().map(Target::Server).collect()
}

fn draw_halves(draw: &mut FaultSampler<'_>) -> SampledFault {
    let (clients, _) = draw_side_and_target(draw);
    let left = (0..draw.topology.servers / 2).map(Target::Server).collect();
    draw.lasting(split(left, clients, draw.topology), CUT_MS)
}

fn draw_random_halves(draw: &mut FaultSampler<'_>) -> SampledFault {
    let (clients, _) = draw_side_and_target(draw);
    let count = small(draw.random.range(1..=u64::from(draw.topology.servers / 2)));
    let left = draw_servers(draw, count);
    draw.lasting(split(left, clients, draw.topology), CUT_MS)
}

fn draw_minority(draw: &mut FaultSampler<'_>) -> SampledFault {
    let (clients, _) = draw_side_and_target(draw);
    let minority = draw.topology.minority();
    if !draw.random.chance(draw.style.leader_ppm) {
        let left = draw_servers(draw, minority);
        return draw.lasting(split(left, clients, draw.topology), CUT_MS);
    }
    let left = std::iter::once(Target::Leader).chain((0..minority - 1).map(Target::Follower)).collect();
    draw.lasting(PartitionFaultSpec::Split { left, right: Vec::new(), clients }, CUT_MS)
}

fn draw_flapping(draw: &mut FaultSampler<'_>) -> SampledFault {
    let (clients, target) = draw_side_and_target(draw);
    let (cut_ms, connected_ms) = (draw.length_ms(30..=400), draw.length_ms(30..=400));
    draw.lasting(PartitionFaultSpec::Flapping { target, cut_ms, connected_ms, clients }, CUT_MS)
}

fn draw_client_cut(draw: &mut FaultSampler<'_>) -> SampledFault {
    draw_side_and_target(draw);
    if draw.random.chance(200_000) {
        // Partitioning all clients stops the service, so keep it short.
        let all = PartitionFaultSpec::ClientCut { clients: Vec::new(), server: None };
        return draw.lasting(all, SHORTEST_MS..=400);
    }
    let count = draw.topology.clients;
    let mut clients: Vec<u32> = (0..count).collect();
    draw.random.shuffle(&mut clients);
    clients.truncate(small(draw.random.range(1..=u64::from(count).div_ceil(2))) as usize);
    clients.sort_unstable();
    let server = draw.random.chance(400_000).then(|| draw.target());
    draw.lasting(PartitionFaultSpec::ClientCut { clients, server }, SHORTEST_MS..=1_500)
}
