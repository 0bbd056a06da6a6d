//! Draws the faults that strike a server inside one of its steps: crashes at an event of its disk, during slow syncs or stalls.
//!
//! A crash at a random time seldom falls between an answer and the end of the sync that should have come before it. A sync must
//! also take some milliseconds until a runtime lets another thread answer. Likewise, a checkpoint holds half of a step only if the
//! thread of that step has stalled, and it does harm only if the server crashes before the next checkpoint.

use std::ops::RangeInclusive;

use squall_workloads::decide::{Decide, Draw};

use super::cue::Cue;
use super::disturbance::Disturbance;
use super::disturbance::PlannedDisturbance;
use super::draw::{SHORTEST_MS, length_ms, small};
use super::faults::Fault;
use super::faults::disk::DiskFault;
use super::faults::process::{DiskLoss, ProcessFault};
use super::model::{RENAMED, REPLY_DURING_SYNC, SYNC_AFTER_STALL, SYNC_BEGUN, Topology};
use super::target::Target;

/// The shares of the seeds with crashes during slow syncs, with stalls, and with a power loss of all servers, in per cent.
const SLOW_SYNCS_PERCENT: u64 = 35;
const STALLS_PERCENT: u64 = 30;
const POWER_LOSS_PERCENT: u64 = 20;
/// The number of crashes during slow syncs.
const AIMED: RangeInclusive<u64> = 2..=5;
/// The extra times of the syncs around such a crash, in milliseconds.
const SYNC_MS: [u64; 4] = [4, 4, 16, 50];
/// The longest time for which syncs are slow, in milliseconds.
const SLOW_MS_MAX: u64 = 1_000;
/// The longest stalls, in microseconds. Many servers make a checkpoint every 100 ms.
const STALLS_US: [u64; 3] = [30_000, 200_000, 200_000];
/// The time between two crashes after stalls, in milliseconds, and the most such crashes.
const BETWEEN_CRASHES_MS: [u64; 3] = [300, 300, 600];
const CRASHES_MAX: usize = 20;
/// The factor for that time in a cluster that cannot spare a server, and so serves no client until the crashed one has started again.
const WITHOUT_SPARE: u64 = 5;

/// Draws the faults inside steps that a seed has, of the kinds for which `is_selected` returns true.
pub(super) fn draw_faults(
    is_selected: &dyn Fn(&str) -> bool,
    decide: &Decide,
    topology: &Topology,
) -> Vec<PlannedDisturbance> {
    let mut draw = decide.at("nemesis.inside-steps", &[]);
    match draw.below(100) {
        share if share < SLOW_SYNCS_PERCENT => {
            let crash = |_| crash_during_slow_syncs(is_selected, &mut draw, topology);
            (0..decide.at("nemesis.aimed", &[]).range(AIMED)).flat_map(crash).collect()
        }
        share if share < SLOW_SYNCS_PERCENT + STALLS_PERCENT && is_selected("slow") => {
            stalls(is_selected("crash"), &mut draw, topology)
        }
        share
            if share < SLOW_SYNCS_PERCENT + STALLS_PERCENT + POWER_LOSS_PERCENT
                && is_selected("crash-all") =>
        {
            // A server that never syncs shows no event to aim at.
            let (at_ms, quarter_ms) =
                (draw.range(0..=topology.horizon_ms / 2), (topology.horizon_ms / 4).max(1));
            let for_ms = length_ms(&mut draw, SHORTEST_MS..=200).min(quarter_ms);
            vec![planned(at_ms, for_ms, None, ProcessFault::CrashAll { loss: DiskLoss::Unsynced })]
        }
        _ => Vec::new(),
    }
}

fn planned(at_ms: u64, for_ms: u64, on: Option<Cue>, fault: impl Into<Fault>) -> PlannedDisturbance {
    PlannedDisturbance { id: 0, at_ms, for_ms, on, fault: Disturbance::Common(fault.into()) }
}

/// Draws a crash, of one server or of all, at an event of a disk. Syncs are slow while an early answer is awaited.
fn crash_during_slow_syncs(
    is_selected: &dyn Fn(&str) -> bool,
    draw: &mut Draw,
    topology: &Topology,
) -> Vec<PlannedDisturbance> {
    let crashes: Vec<&str> =
        ["crash", "crash", "crash-all"].into_iter().filter(|name| is_selected(name)).collect();
    if crashes.is_empty() {
        return Vec::new();
    }
    let events = [(REPLY_DURING_SYNC, 8), (REPLY_DURING_SYNC, 8), (SYNC_BEGUN, 8), (RENAMED, 2)];
    let (event, nth_max) = *draw.pick(&events);
    let trigger = Cue { nth: small(draw.range(1..=nth_max)), ..Cue::first(event) };
    // An early answer does harm only if the power fails.
    let losses = [DiskLoss::Unsynced, DiskLoss::Unsynced, DiskLoss::Torn, DiskLoss::Nothing];
    let loss = *draw.pick(&losses[..if event == REPLY_DURING_SYNC { 3 } else { 4 }]);
    let crash = match *draw.pick(&crashes) {
        "crash" => ProcessFault::Crash { target: Target::Actor, loss },
        _ => ProcessFault::CrashAll { loss },
    };
    let (quarter_ms, at_ms) = ((topology.horizon_ms / 4).max(1), draw.range(0..=topology.horizon_ms * 3 / 4));
    let mut faults =
        vec![planned(at_ms, length_ms(draw, SHORTEST_MS..=200).min(quarter_ms), Some(trigger), crash)];
    if event == REPLY_DURING_SYNC && is_selected("slow-sync") {
        let (sync_ms, for_ms) = (*draw.pick(&SYNC_MS), quarter_ms.min(SLOW_MS_MAX));
        let slow = |server| DiskFault::SlowSync { target: Target::Server(server), sync_ms };
        faults.extend((0..topology.servers).map(|server| planned(at_ms, for_ms, None, slow(server))));
    }
    faults
}

/// Draws stalls on all servers for the first two thirds of the run, and crashes when a sync follows a stall. Most of these strike
/// followers, because the cluster then goes on.
fn stalls(has_crashes: bool, draw: &mut Draw, topology: &Topology) -> Vec<PlannedDisturbance> {
    let (cost_us, for_ms) = (*draw.pick(&STALLS_US), (topology.horizon_ms * 2 / 3).max(1));
    let slow = |server| ProcessFault::Slow { target: Target::Server(server), cost_us };
    let mut faults: Vec<_> =
        (0..topology.servers).map(|server| planned(0, for_ms, None, slow(server))).collect();
    let between_ms = *draw.pick(&BETWEEN_CRASHES_MS) * if topology.servers < 3 { WITHOUT_SPARE } else { 1 };
    let times =
        (1..).map(|nth| nth * between_ms).take_while(|at_ms| has_crashes && at_ms + SHORTEST_MS < for_ms);
    for at_ms in times.take(CRASHES_MAX) {
        let is_follower = topology.servers > 1 && draw.chance(900_000);
        let of = is_follower.then(|| Target::Follower(small(draw.below((topology.servers - 1).into()))));
        let trigger = Cue { of, ..Cue::first(SYNC_AFTER_STALL) };
        let loss = *draw.pick(&[DiskLoss::Nothing, DiskLoss::Nothing, DiskLoss::Unsynced]);
        faults.push(planned(
            at_ms,
            SHORTEST_MS,
            Some(trigger),
            ProcessFault::Crash { target: Target::Actor, loss },
        ));
    }
    faults
}
