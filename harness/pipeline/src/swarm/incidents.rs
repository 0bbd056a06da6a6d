//! The everyday incidents of a deployed application: connection resets and graceful restarts.

use std::ops::Range;

use squall_engine::nemesis::{FaultName, LinkFaultSpec, Links};
use squall_workloads::decide::Draw;

use super::seed::{Seed, below};
use super::weights;

/// The kinds of fault that only this module generates.
pub(super) const RESET_KINDS: [&str; 2] = ["reset", "reset-one"];
/// The number of resets in a run. Most hit a message that is harmless to lose, and each costs only a reconnection.
const RESETS: u64 = 16;
/// A reset of one connection hits one of this many next messages, which covers a TLS handshake, a request and its reply.
const NTH_MAX: u32 = 6;
/// The share of resets that hit all connections on their links.
const ALL_CONNECTIONS_PPM: u32 = 250_000;

/// Adds the seed's incidents within a period.
pub(super) fn add(seed: &mut Seed<'_>, period: &Range<u64>) {
    let weight = if seed.facts.is_application { weights::APPLICATION_RESETS } else { weights::RESETS };
    let is_listed = |name| seed.settings.nemesis.listed().contains(&FaultName::Kind(name));
    if seed.has(weight) || RESET_KINDS.into_iter().any(is_listed) {
        add_resets(seed, period);
    }
}

/// Divides a period into equal parts.
fn parts(period: &Range<u64>, count: u64) -> impl Iterator<Item = Range<u64>> + use<> {
    let (start, length) = (period.start, period.end - period.start);
    let parts = (0..count).map(move |nth| start + length * nth / count..start + length * (nth + 1) / count);
    parts.filter(|part| !part.is_empty())
}

fn add_resets(seed: &mut Seed<'_>, period: &Range<u64>) {
    let mut draw = seed.choices.draw("swarm.reset");
    for part in parts(period, RESETS) {
        let (at_ms, links) = (draw.range(part.start..=part.end - 1), links(seed, &mut draw));
        if seed.allows("reset") && (draw.chance(ALL_CONNECTIONS_PPM) || !seed.allows("reset-one")) {
            seed.add(at_ms, 1, None, LinkFaultSpec::Reset { links });
        } else if seed.allows("reset-one") {
            let fault = LinkFaultSpec::ResetOne { nth: 1 + below(NTH_MAX, &mut draw), links };
            seed.add(part.start, part.end - part.start, None, fault);
        }
    }
}

/// Returns the links for a reset. A lost reply does the most harm, because its request has taken effect. Counting only
/// one server's messages keeps the polling of others from using up the resets.
fn links(seed: &Seed<'_>, draw: &mut Draw) -> Links {
    let from = Links::From(seed.any_participant(draw));
    *draw.pick(&[from, from, from, Links::All])
}
