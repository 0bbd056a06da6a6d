//! Generates link faults with random parameters.

use std::ops::RangeInclusive;

use squall_model::protocols::message_kinds;
use squall_workloads::decide::PPM_ALWAYS;

use super::LinkFaultSpec;
use crate::nemesis::draw::{FaultSampler, SHORTEST_MS, SampledFault, small};
use crate::nemesis::target::Links;

/// The duration range of most generated link faults, in milliseconds.
const LINK_FAULT_MS: RangeInclusive<u64> = 200..=4_000;

/// Samples a set of links and, rarely, message kinds. Every link fault samples these first, even if unused.
pub(super) fn draw_links(draw: &mut FaultSampler<'_>) -> (Links, Vec<String>) {
    let target = draw.target();
    let is_outward = draw.random.chance(500_000);
    // Favour lost and delayed replies, because they make clients retry operations that already took effect.
    let links = match draw.random.below(if draw.topology.servers > 1 { 7 } else { 5 }) {
        0 | 1 => Links::All,
        2 => Links::Requests,
        3 | 4 => Links::Replies,
        5 => Links::Servers,
        _ if is_outward => Links::From(target),
        _ => Links::To(target),
    };
    (links, draw_message_kinds(draw, 150_000, links))
}

/// With probability `ppm`, picks one or two message kinds sent on `links`. Otherwise returns an empty list, which means
/// all kinds.
fn draw_message_kinds(draw: &mut FaultSampler<'_>, ppm: u32, links: Links) -> Vec<String> {
    let is_sent = |kind: &&str| match links {
        Links::Requests => *kind == "request",
        Links::Replies => *kind == "reply",
        Links::Servers | Links::Between { .. } => *kind != "request" && *kind != "reply",
        Links::From(_) => *kind != "request",
        Links::To(_) => *kind != "reply",
        Links::All => true,
    };
    let mut sent = message_kinds(draw.topology.mode);
    sent.retain(is_sent);
    assert!(!sent.is_empty(), "messages are sent on {links:?}");
    let random = &mut *draw.random;
    let (is_some, first, second) = (random.chance(ppm), *random.pick(&sent), *random.pick(&sent));
    let mut kinds = vec![first.to_owned(), second.to_owned()];
    kinds.sort_unstable();
    kinds.dedup();
    if is_some && draw.topology.system.is_protocol_known { kinds } else { Vec::new() }
}

/// Generates a fault that affects 1 to 8 % of messages, multiplied by `factor` and, for some seeds, by 2 or 4.
pub(super) fn draw_share(
    draw: &mut FaultSampler<'_>,
    factor: u64,
    fault: fn(Links, u32, Vec<String>) -> LinkFaultSpec,
) -> SampledFault {
    let (links, kinds) = draw_links(draw);
    let ppm = small((draw.random.range(10_000..=80_000) * factor) << draw.style.doublings);
    draw.lasting(fault(links, ppm, kinds), LINK_FAULT_MS)
}

pub(super) fn draw_delay(draw: &mut FaultSampler<'_>) -> SampledFault {
    let (links, kinds) = draw_links(draw);
    let max_ms = draw.length_ms(4..=60) << draw.style.doublings;
    let min_ms = draw.random.below(max_ms);
    draw.lasting(LinkFaultSpec::Delay { links, min_ms, max_ms, kinds }, LINK_FAULT_MS)
}

pub(super) fn draw_slow_direction(draw: &mut FaultSampler<'_>) -> SampledFault {
    draw_links(draw);
    let (target, is_outward) = (draw.target(), draw.random.chance(600_000));
    let links = if is_outward { Links::From(target) } else { Links::To(target) };
    let max_ms = draw.length_ms(10..=100) << draw.style.doublings;
    draw.lasting(LinkFaultSpec::Delay { links, min_ms: max_ms / 2, max_ms, kinds: Vec::new() }, LINK_FAULT_MS)
}

pub(super) fn draw_filter(draw: &mut FaultSampler<'_>) -> SampledFault {
    let (links, _) = draw_links(draw);
    let kinds = draw_message_kinds(draw, PPM_ALWAYS, links);
    draw.lasting(LinkFaultSpec::Filter { links, kinds }, SHORTEST_MS..=600)
}

pub(super) fn draw_hold(draw: &mut FaultSampler<'_>) -> SampledFault {
    let (links, nth) = (Links::From(draw.target()), small(draw.random.range(1..=4)));
    draw.lasting(LinkFaultSpec::Hold { nth, links, kinds: Vec::new(), until: None }, 100..=1_000)
}

pub(super) fn draw_swizzle(draw: &mut FaultSampler<'_>) -> SampledFault {
    draw_links(draw);
    let servers = draw.topology.servers;
    let count = draw.random.range(1..=u64::from(servers));
    let mut cut: Vec<u32> = (0..servers).collect();
    draw.random.shuffle(&mut cut);
    cut.truncate(usize::try_from(count).expect("servers are few"));
    let mut restore = cut.clone();
    draw.random.shuffle(&mut restore);
    let clients = draw.client_side();
    draw.lasting(LinkFaultSpec::Swizzle { cut, restore, clients }, 200..=1_500)
}

/// Cuts messages into few pieces, because each one costs its receiver a wakeup.
pub(super) fn draw_slice(draw: &mut FaultSampler<'_>) -> SampledFault {
    let pieces = small(draw.random.range(2..=4));
    draw.lasting(LinkFaultSpec::Slice { pieces, links: Links::All }, LINK_FAULT_MS)
}

/// At these rates, heartbeats and small requests still get through, while a snapshot or a backlog takes seconds.
pub(super) fn draw_bandwidth(draw: &mut FaultSampler<'_>) -> SampledFault {
    let bytes_per_second = 16_000 << draw.random.below(5);
    let spares_clients = draw.random.chance(500_000) && draw.topology.servers > 1;
    let links = if spares_clients { Links::Servers } else { Links::All };
    draw.lasting(LinkFaultSpec::Bandwidth { bytes_per_second, links }, LINK_FAULT_MS)
}
