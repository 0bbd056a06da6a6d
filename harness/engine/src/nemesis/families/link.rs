//! Link faults: message loss, duplication, reordering, delay, corruption and holds, and TCP streams that are reset, sliced
//! or slow.

mod samples;

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use squall_workloads::decide::PPM_ALWAYS;
use strum::{EnumIter, IntoStaticStr};

use self::samples::{
    draw_bandwidth, draw_delay, draw_filter, draw_hold, draw_links, draw_share, draw_slice,
    draw_slow_direction, draw_swizzle,
};
use super::FaultDefinition;
use crate::nemesis::FaultKindSpec;
use crate::nemesis::budget::{Outage, ServiceImpact, cost_of_slowness_ms};
use crate::nemesis::draw::{SHORTEST_MS, small};
use crate::nemesis::fault_spec::FaultSpec;
use crate::nemesis::model::TopologySpec;
use crate::nemesis::steps::{self, Endpoints, FaultStep, SurfaceCall, at_once};
use crate::nemesis::surface::{Endpoint, LinkEffectSpec, StreamEffect};
use crate::nemesis::target::{ClientSide, Links, Target};
use crate::nemesis::trigger::NTH_MAX;
use crate::nemesis::trigger_spec::TriggerSpec;
use crate::nemesis::validate::{BYTES_PER_SECOND, FaultCheck, PIECES, PlanError};
use crate::nemesis::words::FaultField;
use crate::systems::{Capability, SystemDescription};

/// A fault that affects the messages on a set of links. `ppm` is a probability in parts per million. `kinds` restricts
/// the fault to those message kinds; empty means all.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, EnumIter, IntoStaticStr)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
#[strum(serialize_all = "kebab-case")]
pub enum LinkFaultSpec {
    /// Some messages are lost at random.
    Loss {
        /// The links on which messages are lost.
        links: Links,
        /// The probability that a message is lost, in parts per million.
        ppm: u32,
        /// The message kinds to drop. Empty means all.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        kinds: Vec<String>,
    },
    /// Some messages arrive twice.
    Duplication {
        /// The links on which messages are duplicated.
        links: Links,
        /// The probability that a message arrives twice, in parts per million.
        ppm: u32,
        /// The message kinds to duplicate. Empty means all.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        kinds: Vec<String>,
    },
    /// Some messages are held back, so that later ones arrive before them.
    Reordering {
        /// The links on which messages are reordered.
        links: Links,
        /// The probability that a message is held back, in parts per million.
        ppm: u32,
        /// The message kinds to reorder. Empty means all.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        kinds: Vec<String>,
    },
    /// Messages arrive later. Each message gets its own random extra delay.
    Delay {
        /// The links on which messages are delayed.
        links: Links,
        /// The minimum extra delay, in milliseconds.
        min_ms: u64,
        /// The maximum extra delay, in milliseconds.
        max_ms: u64,
        /// The message kinds to delay. Empty means all.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        kinds: Vec<String>,
    },
    /// Some messages are corrupted in flight. The receiver detects the checksum mismatch and drops them.
    Corruption {
        /// The links on which messages are corrupted.
        links: Links,
        /// The probability that a message is corrupted, in parts per million.
        ppm: u32,
        /// The message kinds to corrupt. Empty means all.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        kinds: Vec<String>,
    },
    /// All messages of some kinds are lost.
    Filter {
        /// The links on which messages of these kinds are lost.
        links: Links,
        /// The message kinds to drop. Never empty.
        kinds: Vec<String>,
    },
    /// Servers are isolated one by one, then reconnected in a different order.
    Swizzle {
        /// Zero-based server indices, in the order in which they are isolated during the first half of the fault.
        cut: Vec<u32>,
        /// The same servers, in the order in which they are reconnected during the second half.
        restore: Vec<u32>,
        /// If true, the servers' clients are isolated too.
        clients: ClientSide,
    },
    /// One message on each link waits until the fault ends. The rest of its connection waits behind it.
    Hold {
        /// Which message to hold, counted from 1 at the start of the fault.
        nth: u32,
        /// The links on which a message is held.
        links: Links,
        /// The message kinds that count. Empty means all.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        kinds: Vec<String>,
        /// The event that ends the fault before its time.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        until: Option<Box<TriggerSpec>>,
    },
    /// The TCP connections that are open at the start of the fault are reset, whichever end has opened them.
    Reset {
        /// The links whose connections are reset.
        links: Links,
    },
    /// One TCP connection is reset just as it delivers a message, which is lost.
    ResetOne {
        /// Which message to lose, counted from 1 over all the links at the start of the fault.
        nth: u32,
        /// The links on which messages count.
        links: Links,
    },
    /// The TCP data of each message arrives in pieces, one per millisecond.
    Slice {
        /// The number of pieces of a message that has enough bytes.
        pieces: u32,
        /// The links on which messages are cut.
        links: Links,
    },
    /// Each TCP connection carries data at a limited rate.
    Bandwidth {
        /// The limit in each direction, in bytes per second.
        bytes_per_second: u64,
        /// The links whose connections are limited.
        links: Links,
    },
}

/// The bandwidth below which a heartbeat may take as long as an election timeout, in bytes per second.
const OUTAGE_BYTES_PER_SECOND: u64 = 2_000;
/// The message loss rate at which almost no operation completes, in parts per million.
const OUTAGE_LOSS_PPM: u32 = 400_000;
/// The average extra message delay at which elections fail, in milliseconds.
const OUTAGE_DELAY_MS: u64 = 150;

impl LinkFaultSpec {
    /// Returns true if the fault is severe enough to stop healthy servers while it lasts.
    pub fn can_cause_outage(&self) -> bool {
        match self {
            Self::Loss { ppm, .. } | Self::Corruption { ppm, .. } => *ppm >= OUTAGE_LOSS_PPM,
            Self::Delay { min_ms, max_ms, .. } => (min_ms + max_ms) / 2 >= OUTAGE_DELAY_MS,
            Self::Bandwidth { bytes_per_second, .. } => *bytes_per_second < OUTAGE_BYTES_PER_SECOND,
            Self::Filter { .. } | Self::Swizzle { .. } | Self::Hold { .. } => true,
            Self::Reordering { .. }
            | Self::Slice { .. }
            | Self::Duplication { .. }
            | Self::Reset { .. }
            | Self::ResetOne { .. } => false,
        }
    }
}

impl FaultDefinition for LinkFaultSpec {
    fn kinds(&self) -> Vec<FaultKindSpec> {
        let kind =
            |name, servers_min, summary, draw| FaultKindSpec::new(self, name, servers_min, summary, draw);
        match self {
            Self::Loss { .. } => vec![kind("loss", 1, "messages are lost", |draw| {
                draw_share(draw, 1, |links, ppm, kinds| Self::Loss { links, ppm, kinds })
            })],
            Self::Duplication { .. } => vec![kind("duplication", 1, "messages arrive twice", |draw| {
                draw_share(draw, 3, |links, ppm, kinds| Self::Duplication { links, ppm, kinds })
            })],
            Self::Reordering { .. } => vec![kind("reordering", 1, "messages arrive out of order", |draw| {
                draw_share(draw, 2, |links, ppm, kinds| Self::Reordering { links, ppm, kinds })
            })],
            Self::Delay { .. } => vec![
                kind("delay", 1, "messages are delayed", draw_delay),
                kind("slow-direction", 2, "messages are delayed in one direction only", draw_slow_direction),
            ],
            Self::Corruption { .. } => {
                vec![kind("corruption", 1, "messages are corrupted in flight", |draw| {
                    draw_share(draw, 1, |links, ppm, kinds| Self::Corruption { links, ppm, kinds })
                })]
            }
            Self::Filter { .. } => {
                vec![kind("filter", 1, "messages of some kinds never arrive", draw_filter)]
            }
            Self::Swizzle { .. } => {
                let summary = "servers are isolated one by one, then reconnected in a different order";
                vec![kind("swizzle", 2, summary, draw_swizzle)]
            }
            Self::Hold { .. } => {
                vec![kind("hold", 2, "one message or connection is held while others pass", draw_hold)]
            }
            Self::Reset { .. } => vec![kind("reset", 1, "open TCP connections are reset", |draw| {
                let (links, _) = draw_links(draw);
                draw.lasting(Self::Reset { links }, SHORTEST_MS..=SHORTEST_MS)
            })],
            Self::ResetOne { .. } => {
                vec![kind("reset-one", 1, "one TCP connection is reset, and loses a message", |draw| {
                    let ((links, _), nth) = (draw_links(draw), small(draw.random.range(1..=4)));
                    draw.lasting(Self::ResetOne { nth, links }, 100..=1_000)
                })]
            }
            Self::Slice { .. } => vec![kind("slice", 1, "TCP data arrives in pieces", draw_slice)],
            Self::Bandwidth { .. } => {
                vec![kind("bandwidth", 1, "TCP connections have little bandwidth", draw_bandwidth)]
            }
        }
    }

    fn fields(&mut self) -> Vec<FaultField<'_>> {
        use FaultField as Field;
        match self {
            Self::Loss { links, ppm, kinds }
            | Self::Duplication { links, ppm, kinds }
            | Self::Reordering { links, ppm, kinds }
            | Self::Corruption { links, ppm, kinds } => {
                vec![Field::Share(ppm), Field::Links(links), Field::OnlyMessageKinds(kinds)]
            }
            Self::Delay { links, min_ms, max_ms, kinds } => {
                vec![Field::TimeRange(min_ms, max_ms), Field::Links(links), Field::OnlyMessageKinds(kinds)]
            }
            Self::Filter { links, kinds } => vec![Field::MessageKinds(kinds), Field::Links(links)],
            Self::Swizzle { cut, restore, clients } => vec![
                Field::Servers(cut),
                Field::Word("restore"),
                Field::Servers(restore),
                Field::ClientSide(clients),
            ],
            Self::Hold { nth, links, kinds, until } => vec![
                Field::Word("message"),
                Field::Position(nth),
                Field::Links(links),
                Field::OnlyMessageKinds(kinds),
                Field::Until(until),
            ],
            Self::Reset { links } => vec![Field::Links(links)],
            Self::ResetOne { nth, links } => {
                vec![Field::Word("message"), Field::Position(nth), Field::Links(links)]
            }
            Self::Slice { pieces, links } => {
                vec![Field::Word("into"), Field::Count(pieces, "pieces"), Field::Links(links)]
            }
            Self::Bandwidth { bytes_per_second, links } => {
                vec![Field::Bandwidth(bytes_per_second), Field::Links(links)]
            }
        }
    }

    fn check(&self, check: &FaultCheck<'_>) -> Result<(), PlanError> {
        match self {
            Self::Loss { links, ppm, kinds }
            | Self::Duplication { links, ppm, kinds }
            | Self::Reordering { links, ppm, kinds }
            | Self::Corruption { links, ppm, kinds } => {
                check.number("ppm", u64::from(*ppm), 1, u64::from(PPM_ALWAYS))?;
                check.links(*links, kinds)
            }
            Self::Delay { links, min_ms, max_ms, kinds } => {
                check.time("max_ms", *max_ms, 1)?;
                check.number("min_ms", *min_ms, 0, *max_ms)?;
                check.links(*links, kinds)
            }
            Self::Hold { nth, links, kinds, .. } => {
                check.number("nth", u64::from(*nth), 1, NTH_MAX.into())?;
                check.links(*links, kinds)
            }
            Self::Reset { links } => check.links(*links, &[]),
            Self::ResetOne { nth, links } => {
                check.number("nth", u64::from(*nth), 1, NTH_MAX.into())?;
                check.links(*links, &[])
            }
            Self::Slice { pieces, links } => {
                check.number("pieces", (*pieces).into(), (*PIECES.start()).into(), (*PIECES.end()).into())?;
                check.links(*links, &[])
            }
            Self::Bandwidth { bytes_per_second, links } => {
                let (lowest, highest) = BYTES_PER_SECOND.into_inner();
                check.number("bytes_per_second", *bytes_per_second, lowest, highest)?;
                check.links(*links, &[])
            }
            Self::Filter { links, kinds } if !kinds.is_empty() => check.links(*links, kinds),
            Self::Filter { .. } => {
                Err(check.problem("the fault's list `kinds` is empty: list the message kinds to drop"))
            }
            Self::Swizzle { cut, restore, .. } => {
                check.servers_min(2)?;
                cut.iter().chain(restore).try_for_each(|server| check.server(*server))?;
                check.distinct(cut)?;
                let sorted = |servers: &[u32]| {
                    let mut servers = servers.to_vec();
                    servers.sort_unstable();
                    servers
                };
                if cut.is_empty() || sorted(cut) != sorted(restore) {
                    return Err(check.problem(
                        "the fault's lists `cut` and `restore` must name the same servers, once each",
                    ));
                }
                Ok(())
            }
        }
    }

    fn impact(&self, for_ms: u64, topology: &TopologySpec) -> ServiceImpact {
        // A fault on one server's links affects only some operations, unless that server is the leader.
        let share = |links: &Links| {
            let is_of_leader = matches!(links, Links::From(Target::Leader) | Links::To(Target::Leader));
            if links.is_of_one_server() && !is_of_leader { u64::from(topology.servers.min(3)) } else { 1 }
        };
        let impact = |links: &Links, cost_ms: u64| {
            if !self.can_cause_outage() {
                ServiceImpact::slows(cost_ms)
            } else if links.is_of_one_server() {
                ServiceImpact { outage: Outage::Servers(1), cost_ms }
            } else {
                ServiceImpact::total(cost_ms)
            }
        };
        match self {
            Self::Loss { links, ppm, .. } | Self::Corruption { links, ppm, .. } => {
                // An operation takes several messages, and each lost message is retransmitted.
                let slowed_ppm = (u64::from(*ppm) * 3 / share(links)).min(u64::from(PPM_ALWAYS));
                impact(links, for_ms * slowed_ppm / u64::from(PPM_ALWAYS))
            }
            Self::Filter { links, .. } | Self::Hold { links, .. } => impact(links, for_ms / share(links)),
            Self::Delay { links, min_ms, max_ms, .. } => {
                let cost_ms = cost_of_slowness_ms((min_ms + max_ms) * 2 / share(links), for_ms);
                impact(links, cost_ms)
            }
            Self::Bandwidth { links, .. } => impact(links, for_ms / 2 / share(links)),
            Self::Reordering { .. } | Self::Slice { .. } => ServiceImpact::slows(for_ms / 10),
            Self::Duplication { .. } | Self::Reset { .. } | Self::ResetOne { .. } => ServiceImpact::NONE,
            // At its peak, a swizzle has isolated all of its servers.
            Self::Swizzle { .. } => ServiceImpact::total(for_ms * 3 / 4),
        }
    }

    fn steps(&self, for_ms: u64, endpoints: &Endpoints) -> Vec<FaultStep> {
        let none = LinkEffectSpec::default();
        let (links, kinds, effect) = match self {
            Self::Loss { links, ppm, kinds } => (links, kinds, LinkEffectSpec { loss_ppm: *ppm, ..none }),
            Self::Duplication { links, ppm, kinds } => {
                (links, kinds, LinkEffectSpec { duplicate_ppm: *ppm, ..none })
            }
            Self::Reordering { links, ppm, kinds } => {
                (links, kinds, LinkEffectSpec { reorder_ppm: *ppm, ..none })
            }
            Self::Delay { links, min_ms, max_ms, kinds } => {
                (links, kinds, LinkEffectSpec { delay_min_ms: *min_ms, delay_max_ms: *max_ms, ..none })
            }
            Self::Corruption { links, ppm, kinds } => {
                (links, kinds, LinkEffectSpec { corrupt_ppm: *ppm, ..none })
            }
            Self::Hold { nth, links, kinds, .. } => {
                (links, kinds, LinkEffectSpec { held_message: Some(*nth), ..none })
            }
            Self::Filter { links, kinds } => (links, kinds, LinkEffectSpec { loss_ppm: PPM_ALWAYS, ..none }),
            Self::Swizzle { cut, restore, clients } => {
                return swizzle(cut, restore, *clients, for_ms, endpoints);
            }
            Self::Reset { links } => {
                let (one, other) = ends(*links, endpoints);
                let both_ways: BTreeSet<_> =
                    steps::links(&one, &other).chain(steps::links(&other, &one)).collect();
                return at_once(both_ways.into_iter().map(|(from, to)| SurfaceCall::Reset { from, to }));
            }
            Self::ResetOne { nth, links } => {
                let (senders, receivers) = ends(*links, endpoints);
                let call = |(from, to)| SurfaceCall::ResetAtMessage { from, to, nth: *nth };
                return at_once(steps::links(&senders, &receivers).map(call));
            }
            &Self::Slice { pieces, links } => return shape(links, StreamEffect::Slice { pieces }, endpoints),
            &Self::Bandwidth { bytes_per_second, links } => {
                return shape(links, StreamEffect::Bandwidth { bytes_per_second }, endpoints);
            }
        };
        let effect = LinkEffectSpec { kinds: kinds.clone(), ..effect };
        let (senders, receivers) = ends(*links, endpoints);
        let call = |(from, to)| SurfaceCall::Link { from, to, effect: effect.clone() };
        at_once(steps::links(&senders, &receivers).map(call))
    }

    fn capability(&self) -> Capability {
        match self {
            Self::Swizzle { .. } => Capability::Basic,
            Self::Delay { kinds, .. } if kinds.is_empty() => Capability::Basic,
            Self::Filter { .. } => Capability::MessageKinds,
            Self::Reset { .. } | Self::ResetOne { .. } | Self::Slice { .. } | Self::Bandwidth { .. } => {
                Capability::Connections
            }
            Self::Loss { .. }
            | Self::Duplication { .. }
            | Self::Reordering { .. }
            | Self::Delay { .. }
            | Self::Hold { .. }
            | Self::Corruption { .. } => Capability::Hosts,
        }
    }

    fn is_opt_in(&self, system: &SystemDescription) -> bool {
        matches!(self, Self::Hold { .. }) && !system.has_swarm_plans
    }

    fn for_whole_run(&self) -> Option<FaultSpec> {
        let mut fault = self.clone();
        match &mut fault {
            Self::Loss { links, ppm, kinds } | Self::Corruption { links, ppm, kinds } => {
                // One server's links may have a higher loss rate than the whole network.
                *ppm = (*ppm).min(if links.is_of_one_server() { 100_000 } else { 50_000 });
                kinds.clear();
            }
            Self::Duplication { kinds, .. } | Self::Reordering { kinds, .. } => kinds.clear(),
            Self::Delay { min_ms, max_ms, kinds, .. } => {
                *max_ms = (*max_ms).min(20);
                *min_ms = (*min_ms).min(*max_ms / 2);
                kinds.clear();
            }
            Self::Filter { .. }
            | Self::Hold { .. }
            | Self::Swizzle { .. }
            | Self::Reset { .. }
            | Self::ResetOne { .. }
            | Self::Slice { .. }
            | Self::Bandwidth { .. } => return None,
        }
        Some(fault.into())
    }

    fn milder(&self) -> Vec<FaultSpec> {
        let narrower = |links| match links {
            Links::All => vec![Links::Requests, Links::Replies, Links::Servers],
            Links::Servers
            | Links::Requests
            | Links::Replies
            | Links::From(_)
            | Links::To(_)
            | Links::Between { .. } => Vec::new(),
        };
        let mut faults = Vec::new();
        if let Self::Corruption { links, ppm, kinds } = self {
            faults.push(Self::Loss { links: *links, ppm: *ppm, kinds: kinds.clone() });
        } else if let Self::Slice { pieces, links } = *self {
            faults.extend(narrower(links).into_iter().map(|links| Self::Slice { pieces, links }));
            let fewer = BTreeSet::from([*PIECES.start(), pieces / 2]);
            let fewer = fewer.into_iter().filter(|fewer| (*PIECES.start()..pieces).contains(fewer));
            faults.extend(fewer.map(|pieces| Self::Slice { pieces, links }));
        } else if let Self::Bandwidth { bytes_per_second, links } = *self {
            faults
                .extend(narrower(links).into_iter().map(|links| Self::Bandwidth { bytes_per_second, links }));
            let faster = [10, 2].map(|factor| bytes_per_second.saturating_mul(factor));
            let faster = faster.into_iter().filter(|faster| BYTES_PER_SECOND.contains(faster));
            faults.extend(faster.map(|bytes_per_second| Self::Bandwidth { bytes_per_second, links }));
        }
        faults.into_iter().map(FaultSpec::from).collect()
    }
}

fn shape(links: Links, effect: StreamEffect, endpoints: &Endpoints) -> Vec<FaultStep> {
    let (senders, receivers) = ends(links, endpoints);
    at_once(steps::links(&senders, &receivers).map(|(from, to)| SurfaceCall::Shape { from, to, effect }))
}

/// Returns the senders and receivers of a set of links.
fn ends(links: Links, endpoints: &Endpoints) -> (Vec<Endpoint>, Vec<Endpoint>) {
    let (servers, clients) = (|| endpoints.servers().collect(), || endpoints.clients().collect());
    let all = || endpoints.servers().chain(endpoints.clients()).collect();
    let one = |target: Target| vec![Endpoint::Server(target.server())];
    match links {
        Links::All => (all(), all()),
        Links::Servers => (servers(), servers()),
        Links::Requests => (clients(), servers()),
        Links::Replies => (servers(), clients()),
        Links::From(target) => (one(target), all()),
        Links::To(target) => (all(), one(target)),
        Links::Between { from, to } => (one(from), one(to)),
    }
}

fn swizzle(
    cut: &[u32],
    restore: &[u32],
    clients: ClientSide,
    for_ms: u64,
    endpoints: &Endpoints,
) -> Vec<FaultStep> {
    assert!(cut.len() == restore.len() && !cut.is_empty(), "a swizzle restores what it cuts");
    let count = cut.len() as u64;
    let half_ms = for_ms / 2;
    let isolate = |server: &u32, at_ms: u64| {
        endpoints.isolate(*server as usize, clients).into_iter().map(move |call| (at_ms, call))
    };
    let mut steps = Vec::new();
    for (nth, server) in (0..).zip(cut) {
        steps.extend(isolate(server, half_ms * nth / count));
    }
    for (nth, position) in (0..).zip(1..=restore.len()) {
        let at_ms = half_ms + (for_ms - half_ms) * nth / count;
        // A link stays down while either end is isolated, so heal everything and re-isolate the remaining servers.
        steps.push((at_ms, SurfaceCall::Lift));
        steps.extend(restore[position..].iter().flat_map(|server| isolate(server, at_ms)));
    }
    steps
}
