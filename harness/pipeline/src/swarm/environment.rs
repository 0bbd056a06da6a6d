//! The conditions that last for much of a run, such as latency, clock skew and the everyday incidents of a deployment.
//!
//! Most are faults rather than settings, so that shrinking can remove them and they do not slow down recovery.

use std::ops::Range;

use squall_engine::nemesis::{
    DiskFaultSpec, FaultName, LinkFaultSpec, Links, ProcessFaultSpec, ServerFault, Target, TriggerSpec,
    VALUE_RECEIVED, log_uniform,
};
use squall_engine::trial::RunSettings;
use squall_workloads::decide::Draw;

use super::faults::delay;
use super::outline::{Point, Start, Strike};
use super::seed::{Seed, below};
use super::weights;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Condition {
    NetworkLatency,
    SyncLatency,
    SlowLink,
    ClockSkew,
    Stalls,
    StallsAnywhere,
    StallsAtFunctions,
    Duplicates,
    Resets,
    Deployment,
    ResettingPartitions,
    LargeValues,
    DurableBoot,
    /// The fault with this name affects TCP streams.
    Streams(&'static str),
}

/// The conditions that a seed has.
#[derive(Clone, Debug)]
pub(super) struct Environment(Vec<Condition>);

impl Environment {
    /// Returns the conditions that inject no fault.
    pub(super) fn calm(seed: &Seed<'_>, start: &Start) -> Self {
        let is_aged = matches!(start, Start::Aged(_));
        let may_flush = !matches!(start, Start::FirstBoot) && seed.settings.open.duration;
        Self::of([
            (Condition::ResettingPartitions, is_aged || seed.has(weights::RESETTING_PARTITIONS)),
            (Condition::DurableBoot, may_flush && seed.has(weights::DURABLE_BOOT)),
        ])
    }

    /// Samples the conditions, and adds those without which the seed's events would not occur.
    pub(super) fn new(seed: &Seed<'_>, start: &Start, needs_stalls: bool, needs_slow_syncs: bool) -> Self {
        let is_listed = |name| seed.settings.nemesis.listed().contains(&FaultName::Kind(name));
        // These conditions change the boot or the load, whose snapshots aged plans share.
        let is_new = !matches!(start, Start::Aged(_));
        let at_functions = is_new && is_listed("slow") && seed.has(weights::STALLS_AT_FUNCTIONS);
        let has_stalls = seed.topology.system.has_programs
            && seed.allows("slow")
            && (seed.has(weights::STALLS) || needs_stalls || at_functions);
        // A stall must catch a server in the middle of a write, and latency would leave few of those.
        let has_latency = |weight| !needs_stalls && seed.has(weight);
        let has_peers = seed.topology.servers > 1;
        let mut all = Self::of([
            (
                Condition::NetworkLatency,
                has_peers && seed.allows("delay") && has_latency(weights::NETWORK_LATENCY),
            ),
            (
                Condition::SyncLatency,
                seed.allows("slow-sync") && (needs_slow_syncs || has_latency(weights::SYNC_LATENCY)),
            ),
            (
                Condition::SlowLink,
                seed.has_spare
                    && seed.servers() > 2
                    && seed.allows("slow-direction")
                    && has_latency(weights::SLOW_LINK),
            ),
            (Condition::ClockSkew, seed.has(weights::CLOCK_SKEW)),
            (Condition::Stalls, has_stalls),
            (Condition::StallsAnywhere, has_stalls && is_new && seed.has(weights::STALLS_ANYWHERE)),
            (Condition::StallsAtFunctions, has_stalls && at_functions),
            (Condition::Duplicates, has_peers && seed.allows("duplication") && seed.has(weights::DUPLICATES)),
            (
                Condition::Resets,
                seed.has(seed.for_shape(weights::RESETS)) || is_listed("reset") || is_listed("reset-one"),
            ),
            // A restart could interrupt the setup of a cluster that is still booting.
            (
                Condition::Deployment,
                !matches!(start, Start::FirstBoot)
                    && (seed.has(seed.for_shape(weights::DEPLOYMENT)) || is_listed("stop")),
            ),
            (
                Condition::LargeValues,
                is_new && !seed.has_contention(start) && seed.has(weights::LARGE_VALUES),
            ),
        ]);
        all.0.extend(Self::calm(seed, start).0);
        all
    }

    /// Samples only the conditions that keep no server from taking part in a majority.
    pub(super) fn of_latency(seed: &Seed<'_>) -> Self {
        let mut all = Self::new(seed, &Start::Fresh, false, false);
        all.0.retain(|condition| {
            matches!(condition, Condition::NetworkLatency | Condition::SyncLatency | Condition::Duplicates)
        });
        all.0.extend(Self::calm(seed, &Start::Fresh).0);
        all
    }

    /// Adds the faults on TCP streams that are due in the seed with this number, or that the user has named.
    pub(super) fn add_stream_faults(&mut self, seed: &Seed<'_>, number: u64) {
        let due = weights::STREAM_FAULTS
            .iter()
            .filter(|(name, places)| places.include(number) || seed.allows(name));
        self.0.extend(due.map(|(name, _)| Condition::Streams(name)));
    }

    fn of<const N: usize>(all: [(Condition, bool); N]) -> Self {
        Self(all.into_iter().filter_map(|(condition, is_on)| is_on.then_some(condition)).collect())
    }

    pub(super) fn set_rules(&self, config: &mut RunSettings) {
        let has = |condition| self.0.contains(&condition);
        config.workload_settings.large_values = has(Condition::LargeValues);
        config.rules.boot.durable_boot = has(Condition::DurableBoot);
        let rules = &mut config.rules.machines;
        rules.resetting_partitions = has(Condition::ResettingPartitions);
        rules.stalls_anywhere = has(Condition::StallsAnywhere);
        rules.stalls_at_functions = has(Condition::StallsAtFunctions);
    }

    /// Returns the faults that cause the conditions within a period.
    pub(super) fn strikes(&self, seed: &Seed<'_>, period: &Range<u64>) -> Vec<Strike> {
        let (mut strikes, draw) = (Vec::new(), &mut seed.choices.draw("swarm.environment"));
        let (start, for_ms) = (Point::at(period.start), period.end - period.start);
        let nodes = || (0..seed.topology.servers).map(Target::Server);
        for condition in &self.0 {
            match condition {
                Condition::NetworkLatency => {
                    let max_ms =
                        seed.duration_ms(weights::LATENCY, draw).min(seed.for_shape(weights::LATENCY_MS_MAX));
                    strikes.push(start.strike(delay(Links::Servers, 0, max_ms), for_ms));
                }
                Condition::SyncLatency => strikes.extend(nodes().map(|target| {
                    start.strike(
                        DiskFaultSpec::SlowSync { target, sync_ms: log_uniform(draw, weights::SYNC_MS) },
                        for_ms,
                    )
                })),
                Condition::SlowLink => {
                    let one = seed.any_server(draw);
                    let other = *draw.pick(&seed.peers(one));
                    for (from, to) in [(one, other), (other, one)] {
                        let max_ms = seed.duration_ms(weights::SLOW_LINK_LATENCY, draw);
                        strikes.push(
                            start.strike(delay(Links::Between { from, to }, max_ms / 2, max_ms), for_ms),
                        );
                    }
                }
                Condition::ClockSkew => {
                    for server in 0..seed.topology.servers {
                        let mut skews: Vec<_> =
                            seed.kinds.iter().filter_map(|kind| kind.sample_skew(server, draw)).collect();
                        draw.shuffle(&mut skews);
                        strikes.extend(skews.pop().map(|skew| start.strike(skew, for_ms)));
                    }
                }
                Condition::Stalls => {
                    let cost_us = *draw.pick(&weights::STALLS_US);
                    strikes.extend(
                        nodes()
                            .map(|target| start.strike(ProcessFaultSpec::Slow { target, cost_us }, for_ms)),
                    );
                }
                Condition::Duplicates => {
                    let ppm = *draw.pick(&weights::DUPLICATED);
                    strikes.push(start.strike(
                        LinkFaultSpec::Duplication { links: Links::Servers, ppm, kinds: Vec::new() },
                        for_ms,
                    ));
                }
                Condition::Resets => strikes.extend(resets(seed, period, draw)),
                Condition::Deployment => strikes.extend(deployment(seed, period, draw)),
                Condition::Streams(name) => {
                    for kind in seed.stream_kinds.iter().filter(|kind| kind.name == *name) {
                        strikes.extend(kind.strikes(seed, Target::Leader, &start, for_ms, draw));
                    }
                }
                Condition::StallsAnywhere
                | Condition::StallsAtFunctions
                | Condition::ResettingPartitions
                | Condition::LargeValues
                | Condition::DurableBoot => {}
            }
        }
        strikes
    }
}

/// Divides a period into equal parts.
fn parts(period: &Range<u64>, count: u64) -> impl Iterator<Item = Range<u64>> + use<> {
    let (start, length) = (period.start, period.end - period.start);
    let parts = (0..count).map(move |nth| start + length * nth / count..start + length * (nth + 1) / count);
    parts.filter(|part| !part.is_empty())
}

/// Restarts the services in turn, those of an application mostly while they are working on an operation.
fn deployment(seed: &Seed<'_>, period: &Range<u64>, draw: &mut Draw) -> Vec<Strike> {
    let mut nodes = seed.stoppable();
    draw.shuffle(&mut nodes);
    let count = (weights::RESTARTS_PER_SERVICE * nodes.len() as u64).min(weights::RESTARTS_MAX);
    let restart = |(part, node): (Range<u64>, u32)| {
        let target = Target::Server(node);
        let point = if seed.facts.is_application && draw.chance(weights::UNFINISHED_WORK) {
            let (nth, delay_ms) =
                (1 + below(weights::HOPS_MAX, draw), log_uniform(draw, weights::HOP_DELAY_MS) - 1);
            let trigger =
                TriggerSpec { of: Some(target), nth, delay_ms, ..TriggerSpec::first(VALUE_RECEIVED) };
            Point { from_ms: part.start, trigger: Some(trigger) }
        } else {
            Point::at(draw.range(part.start..=part.end - 1))
        };
        point.strike(ServerFault::Stop { target }, seed.duration_ms(weights::LATENCY, draw))
    };
    parts(period, count).zip(nodes.into_iter().cycle()).map(restart).collect()
}

/// A lost reply does the most harm, because its request has taken effect. Counting only one server's messages keeps the
/// polling of others from using up the resets.
fn resets(seed: &Seed<'_>, period: &Range<u64>, draw: &mut Draw) -> Vec<Strike> {
    let reset = |part: Range<u64>| {
        let links = if draw.chance(weights::RESET_ANYWHERE) {
            Links::All
        } else {
            Links::From(seed.any_participant(draw))
        };
        if seed.allows("reset") && (draw.chance(weights::RESET_ALL_CONNECTIONS) || !seed.allows("reset-one"))
        {
            return Some(
                Point::at(draw.range(part.start..=part.end - 1)).strike(LinkFaultSpec::Reset { links }, 1),
            );
        }
        let fault = LinkFaultSpec::ResetOne { nth: 1 + below(weights::RESET_NTH_MAX, draw), links };
        seed.allows("reset-one").then(|| Point::at(part.start).strike(fault, part.end - part.start))
    };
    parts(period, weights::RESETS_PER_RUN).filter_map(reset).collect()
}
