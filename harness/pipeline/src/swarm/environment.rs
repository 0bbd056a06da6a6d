//! Conditions that last for much of a run: latency, thread stalls, clock skew and unreliable links.
//!
//! They are faults rather than settings, so that shrinking can remove them and they do not slow down recovery.

use std::ops::Range;

use squall_engine::nemesis::FaultName;
use squall_engine::nemesis::{DiskFaultSpec, LinkFaultSpec, Links, ProcessFaultSpec, Target, log_uniform};

use super::seed::Seed;
use super::triggers::Event;
use super::weights;

/// The choices for the maximum stall duration, in microseconds. Many servers write a checkpoint every 100 ms.
const STALLS_US: [u64; 4] = [30_000, 200_000, 200_000, 200_000];
/// The maximum extra latency of messages and of fsyncs. Operations take several of each, and must not all time out.
const NETWORK_MS_MAX: u64 = 250;
const SYNC_MS_MAX: u64 = 50;
/// An operation of an application takes many round trips, and would time out with more latency than this.
const APPLICATION_NETWORK_MS_MAX: u64 = 40;
/// The maximum number and duration of the faults that occur at random times.
const OTHER_FAULTS_MAX: u64 = 4;
const OTHER_MS_MAX: u64 = 20_000;

/// Adds the seed's conditions for a period, including those without which its `events` would not occur. Returns true
/// if threads stall.
pub(super) fn add(seed: &mut Seed<'_>, period: &Range<u64>, events: &[Event]) -> bool {
    let (at_ms, for_ms) = (period.start, period.end - period.start);
    let (nodes, mut draw) = (0..seed.topology.servers, seed.choices.draw("swarm.environment"));
    // A stall must catch a server in the middle of a write, and latency would leave few of those.
    let needs_load = events.contains(&Event::SyncAfterStall);
    if !needs_load && seed.allows("delay") && nodes.len() > 1 && seed.has(weights::NETWORK_LATENCY) {
        let limit_ms = if seed.facts.is_application { APPLICATION_NETWORK_MS_MAX } else { NETWORK_MS_MAX };
        let max_ms = seed.duration_ms(5..=59, &mut draw).min(limit_ms);
        seed.add(
            at_ms,
            for_ms,
            None,
            LinkFaultSpec::Delay { links: Links::Servers, min_ms: 0, max_ms, kinds: Vec::new() },
        );
    }
    if seed.allows("slow-sync")
        && (!needs_load && seed.has(weights::SYNC_LATENCY) || events.contains(&Event::ReplyDuringSync))
    {
        for target in nodes.clone().map(Target::Server) {
            let sync_ms = log_uniform(&mut draw, 4..=SYNC_MS_MAX);
            seed.add(at_ms, for_ms, None, DiskFaultSpec::SlowSync { target, sync_ms });
        }
    }
    if !needs_load
        && seed.allows("slow-direction")
        && seed.has_spare
        && seed.servers() > 2
        && seed.has(weights::SLOW_LINK)
    {
        let one = seed.any_server(&mut draw);
        let other = *draw.pick(&seed.peers(one));
        for (from, to) in [(one, other), (other, one)] {
            let max_ms = seed.duration_ms(50..=799, &mut draw).min(OTHER_MS_MAX);
            let links = Links::Between { from, to };
            seed.add(
                at_ms,
                for_ms,
                None,
                LinkFaultSpec::Delay { links, min_ms: max_ms / 2, max_ms, kinds: Vec::new() },
            );
        }
    }
    if seed.has(weights::CLOCK_SKEW) {
        for server in nodes.clone() {
            let skews: Vec<_> =
                seed.kinds.iter().filter_map(|kind| kind.sample_skew(server, &mut draw)).collect();
            if !skews.is_empty() {
                seed.add(0, period.end, None, draw.pick(&skews).clone());
            }
        }
    }
    let can_stall = seed.topology.system.has_programs && seed.allows("slow");
    let has_stalls = can_stall && (seed.has(weights::STALLS) || needs_load || stalls_at_functions(seed));
    if has_stalls {
        let cost_us = *draw.pick(&STALLS_US);
        for target in nodes.map(Target::Server) {
            seed.add(at_ms, for_ms, None, ProcessFaultSpec::Slow { target, cost_us });
        }
    }
    if seed.has(weights::OTHER_FAULTS) || seed.faults.is_empty() {
        add_other_faults(seed, period);
    }
    has_stalls
}

/// Returns true if the seed stalls threads at function entries.
pub(super) fn stalls_at_functions(seed: &Seed<'_>) -> bool {
    let is_listed = seed.settings.nemesis.listed().contains(&FaultName::Kind("slow"));
    let has_servers = seed.facts.allows_rules && seed.topology.system.has_machines;
    is_listed && has_servers && seed.has(weights::STALLS_AT_FUNCTIONS)
}

/// Adds faults of the kinds that are not outages, interruptions, holds or resets.
fn add_other_faults(seed: &mut Seed<'_>, period: &Range<u64>) {
    let mut kinds = seed.kinds.clone();
    kinds.retain(|kind| {
        !weights::OUTAGE_KINDS.contains(&kind.name)
            && !weights::INTERRUPTION_KINDS.contains(&kind.name)
            && kind.name != "hold"
            && !super::incidents::RESET_KINDS.contains(&kind.name)
    });
    if kinds.is_empty() {
        return;
    }
    let mut draw = seed.choices.draw("swarm.other-fault");
    for _ in 0..draw.range(2..=OTHER_FAULTS_MAX) {
        let fault = draw.pick(&kinds).sample(&mut draw, &seed.topology);
        let for_ms =
            seed.duration_ms(100..=799, &mut draw).min(OTHER_MS_MAX).min((period.end - period.start) / 2);
        seed.add(draw.range(period.start..=period.end - for_ms.max(1)), for_ms, None, fault);
    }
}
