//! Runs in which several servers get different faults at one event.
//!
//! Rounds give all their targets the same fault. A quorum is more often lost because one server forgets, another is
//! unreachable, and a third has never heard.

use squall_engine::nemesis::validate::SPAN_MS_MAX;
use squall_engine::nemesis::{DiskLoss, FaultSpec, ProcessFaultSpec, Target, TriggerSpec};
use squall_workloads::decide::Draw;

use super::seed::Seed;
use super::triggers::Event;

const EVENTS_PER_RUN: u32 = 5;
/// The kinds of outage that a server may get, some of them more often.
const OUTAGES: [&str; 7] = ["isolate", "isolate", "crash", "crash", "pause", "deaf", "mute"];
/// How long a server stays down in a brief crash, in percent of the time unit.
const BRIEF: std::ops::RangeInclusive<u64> = 1..=15;

/// What happens to one server.
#[derive(Clone, Copy)]
enum Treatment {
    Spared,
    BriefCrash,
    DiskError,
    Outage,
    OutageThenCrash,
}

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

/// Adds the faults from `at_ms` on. Returns the run's duration in milliseconds.
pub(super) fn add_all(seed: &mut Seed<'_>, mut at_ms: u64) -> u64 {
    let draw = &mut seed.choices.draw("combined");
    for nth in 0..EVENTS_PER_RUN {
        if nth % 2 == 0 {
            remove_support(seed, at_ms, draw);
        } else {
            treat_each_server(seed, at_ms, draw);
        }
        at_ms += 5 * seed.unit_ms + seed.measurements.survey().map_or(0, |survey| survey.late_recovery_ms);
    }
    at_ms
}

/// Keeps a minority from receiving a write, so that the servers that hold it are known. One of those has a disk error or
/// loses power, and the others become unavailable once the write is acknowledged (Alvaro et al., SIGMOD 2015).
fn remove_support(seed: &mut Seed<'_>, at_ms: u64, draw: &mut Draw) {
    let mut holders = seed.peers(Target::Leader);
    draw.shuffle(&mut holders);
    for absent in holders.split_off(holders.len().div_ceil(2)) {
        add_outage(seed, (at_ms, 2 * seed.unit_ms), None, absent, draw);
    }
    // The leader comes last, because the followers are counted from it.
    holders.push(Target::Leader);
    let (at_ms, forgetful) = (at_ms + seed.unit_ms / 10, *draw.pick(&holders));
    let acknowledged =
        Event::Reply.trigger(seed, None, draw).map(|trigger| TriggerSpec { delay_ms: 0, ..trigger });
    let error = disk_error(seed, forgetful, draw).filter(|_| draw.chance(400_000));
    let loss = seed.settings.nemesis.limit_loss(DiskLoss::Unsynced);
    for target in holders {
        match error.clone() {
            _ if target != forgetful => {
                add_outage(seed, (at_ms, 4 * seed.unit_ms), acknowledged.clone(), target, draw)
            }
            Some(error) => seed.add(at_ms, 3 * seed.unit_ms / 2, None, error),
            None => seed.add(
                at_ms,
                seed.duration_ms(BRIEF, draw),
                acknowledged.clone(),
                ProcessFaultSpec::Crash { target, loss },
            ),
        }
    }
}

fn disk_error(seed: &Seed<'_>, target: Target, draw: &mut Draw) -> Option<FaultSpec> {
    let kind = *draw.pick(&["failed-sync", "disk-full"]);
    seed.allows(kind).then(|| seed.fault(kind, target, draw))
}

/// Draws each server's fault at an election or an acknowledgement independently.
fn treat_each_server(seed: &mut Seed<'_>, at_ms: u64, draw: &mut Draw) {
    let follows_outage = draw.chance(500_000);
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
        match draw.pick(&TREATMENTS) {
            Treatment::Spared => {}
            Treatment::DiskError => {
                if let Some(error) = disk_error(seed, target, draw) {
                    seed.add(at_ms, long_ms, Some(on.clone()), error);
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
    // Otherwise nothing would cause an election.
    if !follows_outage {
        add_outage(seed, (at_ms, seed.duration_ms(150..=300, draw)), Some(on), Target::Leader, draw);
    }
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
