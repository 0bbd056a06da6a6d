//! The everyday incidents of a deployed application: connection resets and graceful restarts.

use std::ops::Range;

use squall_engine::nemesis::{FaultName, FaultSpec, LinkFaultSpec, Links, ServerFault, Target, TriggerSpec};
use squall_workloads::decide::Draw;

use super::age::Age;
use super::seed::{Seed, below};
use super::triggers::Event;
use super::weights;

/// The kinds of fault that only this module generates.
pub(super) const RESET_KINDS: [&str; 2] = ["reset", "reset-one"];
/// The number of resets in a run. Most hit a message that is harmless to lose, and each costs only a reconnection.
const RESETS: u64 = 16;
/// A reset of one connection hits one of this many next messages, which covers a TLS handshake, a request and its reply.
const NTH_MAX: u32 = 6;
/// The share of resets that hit all connections on their links.
const ALL_CONNECTIONS_PPM: u32 = 250_000;
/// Each service is restarted this often in a deployment, up to a total. Every start costs CPU time.
const RESTARTS_PER_SERVICE: u64 = 3;
const RESTARTS_MAX: u64 = 9;
/// The share of an application's restarts that begin while the service is working on an operation.
const UNFINISHED_WORK_PPM: u32 = 750_000;

/// Adds the seed's incidents within a period.
pub(super) fn add(seed: &mut Seed<'_>, period: &Range<u64>, age: &Age) {
    let weight = if seed.facts.is_application { weights::APPLICATION_RESETS } else { weights::RESETS };
    let is_listed = |name| seed.settings.nemesis.listed().contains(&FaultName::Kind(name));
    if seed.has(weight) || RESET_KINDS.into_iter().any(is_listed) {
        add_resets(seed, period);
    }
    // A restart could interrupt the setup of a cluster that is still booting.
    if age.boot_ms.is_none() {
        add_deployment(seed, period);
    }
}

/// Returns the nodes that the seed restarts gracefully.
fn restarted_nodes(seed: &Seed<'_>) -> Vec<u32> {
    let (selection, facts) = (&seed.settings.nemesis, seed.facts);
    let stop = ServerFault::Stop { target: Target::Leader };
    let is_named = selection.named_server_faults().contains(&stop);
    let weight = if facts.is_application { weights::APPLICATION_DEPLOYMENT } else { weights::DEPLOYMENT };
    let is_default = selection.starts_from_all() && seed.has(weight) && !selection.excludes(&stop.into());
    // Rust nodes that run as processes have no roles.
    if is_named && seed.topology.system.has_machines && !facts.allows_rules {
        return (0..seed.topology.servers).collect();
    }
    // A user who excludes crashes may be testing servers without durable state.
    let is_restarted = |is_configured| is_named || is_default && (is_configured || seed.allows("crash"));
    facts
        .restartable
        .iter()
        .filter(|(_, is_configured)| is_restarted(*is_configured))
        .map(|(node, _)| *node)
        .collect()
}

/// Restarts the services in turn.
fn add_deployment(seed: &mut Seed<'_>, period: &Range<u64>) {
    let (mut nodes, mut draw) = (restarted_nodes(seed), seed.choices.draw("swarm.restarts"));
    draw.shuffle(&mut nodes);
    let count = (RESTARTS_PER_SERVICE * nodes.len() as u64).min(RESTARTS_MAX);
    for (part, node) in parts(period, count).zip(nodes.into_iter().cycle()) {
        let target = Target::Server(node);
        let is_aimed = seed.facts.is_application && draw.chance(UNFINISHED_WORK_PPM);
        let trigger = Event::Value.trigger(seed, None, &mut draw).filter(|_| is_aimed);
        let trigger = trigger.map(|trigger| TriggerSpec { of: Some(target), ..trigger });
        let at_ms = if is_aimed { part.start } else { draw.range(part.start..=part.end - 1) };
        let for_ms = seed.duration_ms(5..=59, &mut draw);
        seed.add(at_ms, for_ms, trigger, FaultSpec::Server(ServerFault::Stop { target }));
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
