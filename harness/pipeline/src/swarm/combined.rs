//! Runs in which several servers get different faults at one event.
//!
//! Rounds give all their targets the same fault. A quorum is more often lost because one server forgets, another is
//! unreachable, and a third has never heard.

use std::num::NonZeroU32;
use std::ops::{Range, RangeInclusive};

use squall_engine::nemesis::validate::SPAN_MS_MAX;
use squall_engine::nemesis::{DiskFaultSpec, DiskLoss, ProcessFaultSpec, Target, TriggerSpec};
use squall_engine::trial::RunSpec;
use squall_workloads::decide::Draw;

use super::schedule::nth_in_cycle;
use super::seed::Seed;
use super::short_run::{LEAD_MS, Scripts, ShortRun};
use super::triggers::Event;

const EVENTS_PER_RUN: u32 = 4;
/// With many clients, some are free while the others wait for a server that does not respond.
const CLIENTS_PER_SERVER: u32 = 15;
/// The extra latency of the fsync that a power loss interrupts, in milliseconds.
const SYNC_MS: u64 = 30;
/// The kinds of outage that a server may get, some of them more often.
const OUTAGES: [&str; 8] = ["isolate", "isolate", "isolate", "isolate", "crash", "crash", "pause", "deaf"];
/// How long a server stays down in a brief crash, in percent of the time unit.
const BRIEF: RangeInclusive<u64> = 1..=15;

/// How one of the servers that hold a write may fail to store it.
#[derive(Clone, Copy)]
struct Weakness {
    is_of_leader: bool,
    /// The kind of disk error, or `None` for a power loss.
    error: Option<&'static str>,
}

const WEAKNESSES: [Weakness; 6] = [
    Weakness { is_of_leader: false, error: None },
    Weakness { is_of_leader: true, error: None },
    Weakness { is_of_leader: false, error: Some("failed-sync") },
    Weakness { is_of_leader: true, error: Some("disk-full") },
    Weakness { is_of_leader: false, error: Some("disk-full") },
    Weakness { is_of_leader: true, error: Some("failed-sync") },
];

/// The fault of one server.
#[derive(Clone, Copy)]
enum Treatment {
    Spared,
    BriefCrash,
    DiskError,
    Outage,
    OutageThenCrash,
}

/// The first two leave a server available.
const TREATMENTS: [Treatment; 8] = [
    Treatment::Spared,
    Treatment::BriefCrash,
    Treatment::BriefCrash,
    Treatment::BriefCrash,
    Treatment::DiskError,
    Treatment::Outage,
    Treatment::Outage,
    Treatment::OutageThenCrash,
];

/// Returns the nth plan with combined faults.
pub(super) fn plan(seed: Seed<'_>, nth: u64, scripts: &dyn Scripts) -> RunSpec {
    let (draw, unit_ms) = (&mut seed.choices.draw("combined"), seed.unit_ms);
    // Each event has its own clients, which no earlier timeout has delayed.
    let (per_server, repeats) = if seed.facts.has_client_programs { (1, 3) } else { (CLIENTS_PER_SERVER, 1) };
    let clients = (per_server * seed.servers()).min(seed.topology.system.clients_max / EVENTS_PER_RUN);
    let mut run = ShortRun::new(seed, None);
    for event in 0..EVENTS_PER_RUN {
        let (at_ms, own) = (run.now_ms + LEAD_MS, event * clients..(event + 1) * clients);
        let (operations, period) = if event % 2 == 0 {
            let (weakness, _) =
                nth_in_cycle(&WEAKNESSES, nth.wrapping_mul(2).wrapping_add(u64::from(event / 2)));
            remove_support(&mut run.seed, at_ms, *weakness, draw);
            run.writers.extend(own.clone());
            (1, at_ms + 2..at_ms + unit_ms / 2)
        } else {
            (2, treat_each_server(&mut run.seed, at_ms, event == EVENTS_PER_RUN - 1, draw))
        };
        run.add_operations(own, operations * repeats, &period);
        run.now_ms += 6 * unit_ms + run.restart_ms();
    }
    let mut plan = run.into_plan(scripts);
    plan.config.rules.sticky_clients = NonZeroU32::new(plan.config.clients);
    plan
}

/// Keeps a minority from receiving a write, so that the servers that hold it are known. One of those has a disk error or
/// loses power, and the others become unavailable once the write is acknowledged (Alvaro et al., SIGMOD 2015).
fn remove_support(seed: &mut Seed<'_>, at_ms: u64, weakness: Weakness, draw: &mut Draw) {
    let mut holders = seed.peers(Target::Leader);
    draw.shuffle(&mut holders);
    for absent in holders.split_off(holders.len().div_ceil(2)) {
        // After any other outage, the server could receive the write from a queue.
        let crash = ProcessFaultSpec::Crash { target: absent, loss: DiskLoss::Nothing };
        seed.add(at_ms, 3 * seed.unit_ms / 2, None, crash);
    }
    // The leader comes last, because the followers are counted from it.
    holders.push(Target::Leader);
    let (at_ms, forgetful) = (at_ms + 1, if weakness.is_of_leader { Target::Leader } else { holders[0] });
    let acknowledged =
        Event::Reply.trigger(seed, None, draw).map(|trigger| TriggerSpec { nth: 1, delay_ms: 0, ..trigger });
    let error = weakness.error.filter(|kind| seed.allows(kind)).map(|kind| seed.fault(kind, forgetful, draw));
    if error.is_none() && seed.allows("slow-sync") {
        seed.add(at_ms, seed.unit_ms, None, DiskFaultSpec::SlowSync { target: forgetful, sync_ms: SYNC_MS });
    }
    let loss = seed.settings.nemesis.limit_loss(DiskLoss::Unsynced);
    for target in holders {
        match error.clone() {
            Some(error) if target == forgetful => seed.add(at_ms, seed.unit_ms, None, error),
            // A correct cluster may acknowledge nothing during the error, and a trigger would then fire in the next event.
            Some(_) => add_outage(seed, (at_ms + 3 * seed.unit_ms / 4, 5 * seed.unit_ms), None, target, draw),
            None if target != forgetful => {
                add_outage(seed, (at_ms, 5 * seed.unit_ms), acknowledged.clone(), target, draw)
            }
            None => seed.add(
                at_ms,
                seed.duration_ms(BRIEF, draw),
                acknowledged.clone(),
                ProcessFaultSpec::Crash { target, loss },
            ),
        }
    }
}

/// Draws each server's fault independently, at the election that follows an outage or else at an acknowledgement.
/// Returns the period in which clients are most likely to see the effect.
fn treat_each_server(seed: &mut Seed<'_>, at_ms: u64, follows_outage: bool, draw: &mut Draw) -> Range<u64> {
    let event = if follows_outage {
        add_outage(seed, (at_ms, seed.duration_ms(100..=250, draw)), None, Target::Leader, draw);
        if Event::Election.is_possible(seed) { Event::Election } else { Event::Reply }
    } else {
        Event::Reply
    };
    let on = event.trigger(seed, None, draw).expect("these events have a trigger");
    let targets = if follows_outage {
        (0..seed.servers()).map(Target::Server).collect()
    } else {
        seed.peers(Target::Leader)
    };
    for target in targets {
        let (brief_ms, long_ms) =
            (seed.duration_ms(BRIEF, draw), seed.duration_ms(50..=250, draw).min(SPAN_MS_MAX / 2));
        let crash = ProcessFaultSpec::Crash { target, loss: seed.loss };
        // Only a majority that stays available can replace the leader.
        let treatments = if follows_outage { &TREATMENTS[..] } else { &TREATMENTS[..2] };
        match draw.pick(treatments) {
            Treatment::Spared => {}
            Treatment::DiskError => {
                let kind = *draw.pick(&["failed-sync", "disk-full"]);
                if seed.allows(kind) {
                    seed.add(at_ms, long_ms, Some(on.clone()), seed.fault(kind, target, draw));
                }
            }
            Treatment::BriefCrash => seed.add(at_ms, brief_ms, Some(on.clone()), crash),
            Treatment::Outage => add_outage(seed, (at_ms, long_ms), Some(on.clone()), target, draw),
            Treatment::OutageThenCrash => {
                add_outage(seed, (at_ms, long_ms), Some(on.clone()), target, draw);
                let delay_ms = (on.delay_ms + long_ms).min(SPAN_MS_MAX);
                seed.add(at_ms, brief_ms, Some(TriggerSpec { delay_ms, ..on.clone() }), crash);
            }
        }
    }
    if follows_outage {
        return at_ms + seed.failover_ms.min(seed.unit_ms) / 2..at_ms + 3 * seed.unit_ms;
    }
    // Otherwise nothing would cause an election.
    add_outage(seed, (at_ms, seed.duration_ms(150..=300, draw)), Some(on), Target::Leader, draw);
    at_ms..at_ms + seed.unit_ms
}

fn add_outage(
    seed: &mut Seed<'_>,
    (at_ms, for_ms): (u64, u64),
    on: Option<TriggerSpec>,
    target: Target,
    draw: &mut Draw,
) {
    let kind = Some(*draw.pick(&OUTAGES)).filter(|kind| seed.allows(kind)).unwrap_or("crash");
    seed.add(at_ms, for_ms, on, seed.fault(kind, target, draw));
}
