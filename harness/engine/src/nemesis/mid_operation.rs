//! Generates crashes that disk events trigger, so that they hit a server during a slow fsync or a thread stall.
//!
//! A crash at a random time rarely lands between a reply and the completion of the fsync that should have preceded it.
//! The fsync must also take a few milliseconds before a runtime lets another thread reply. Similarly, a checkpoint
//! captures a half-finished operation only if that operation's thread stalled, and this causes harm only if the server
//! crashes before the next checkpoint.

use std::ops::RangeInclusive;

use squall_workloads::decide::{Decide, Draw};

use super::draw::{SHORTEST_MS, length_ms, small};
use super::fault_spec::FaultSpec;
use super::fault_spec::PlannedFaultSpec;
use super::faults::Fault;
use super::faults::disk::DiskFault;
use super::faults::process::{DiskLoss, ProcessFault};
use super::model::{RENAMED, REPLY_DURING_SYNC, SYNC_AFTER_STALL, SYNC_BEGUN, Topology};
use super::target::Target;
use super::trigger_spec::TriggerSpec;

/// The percentages of seeds that get crashes during slow fsyncs, stalls, and a cluster-wide power loss, respectively.
const SLOW_SYNCS_PERCENT: u64 = 35;
const STALLS_PERCENT: u64 = 30;
const POWER_LOSS_PERCENT: u64 = 20;
/// The range for the number of targeted crashes during slow fsyncs.
const TARGETED_CRASHES: RangeInclusive<u64> = 2..=5;
/// The choices for the extra fsync latency around a targeted crash, in milliseconds.
const SYNC_MS: [u64; 4] = [4, 4, 16, 50];
/// The maximum duration of a period of slow fsyncs, in milliseconds.
const SLOW_MS_MAX: u64 = 1_000;
/// The choices for the maximum stall duration, in microseconds. Many servers checkpoint every 100 ms.
const STALLS_US: [u64; 3] = [30_000, 200_000, 200_000];
/// The choices for the interval between crashes that follow stalls, in milliseconds, and the limit on such crashes.
const BETWEEN_CRASHES_MS: [u64; 3] = [300, 300, 600];
const CRASHES_MAX: usize = 20;
/// The multiplier for the interval between crashes in a cluster that is unavailable while any one server is down.
const WITHOUT_SPARE: u64 = 5;

/// Generates a seed's mid-operation faults, using only the kinds for which `is_selected` returns true.
pub(super) fn draw_faults(
    is_selected: &dyn Fn(&str) -> bool,
    decide: &Decide,
    topology: &Topology,
) -> Vec<PlannedFaultSpec> {
    let mut draw = decide.at("nemesis.inside-steps", &[]);
    match draw.below(100) {
        share if share < SLOW_SYNCS_PERCENT => {
            let crash = |_| crash_during_slow_syncs(is_selected, &mut draw, topology);
            (0..decide.at("nemesis.aimed", &[]).range(TARGETED_CRASHES)).flat_map(crash).collect()
        }
        share if share < SLOW_SYNCS_PERCENT + STALLS_PERCENT && is_selected("slow") => {
            stalls(is_selected("crash"), &mut draw, topology)
        }
        share
            if share < SLOW_SYNCS_PERCENT + STALLS_PERCENT + POWER_LOSS_PERCENT
                && is_selected("crash-all") =>
        {
            // A server that never fsyncs emits no event to trigger on.
            let (at_ms, quarter_ms) =
                (draw.range(0..=topology.horizon_ms / 2), (topology.horizon_ms / 4).max(1));
            let for_ms = length_ms(&mut draw, SHORTEST_MS..=200).min(quarter_ms);
            vec![planned(at_ms, for_ms, None, ProcessFault::CrashAll { loss: DiskLoss::Unsynced })]
        }
        _ => Vec::new(),
    }
}

fn planned(at_ms: u64, for_ms: u64, on: Option<TriggerSpec>, fault: impl Into<Fault>) -> PlannedFaultSpec {
    PlannedFaultSpec { id: 0, at_ms, for_ms, on, fault: FaultSpec::Common(fault.into()) }
}

/// Generates a crash of one or all servers, triggered by a disk event. Fsyncs are slowed while the trigger waits for a
/// premature reply.
fn crash_during_slow_syncs(
    is_selected: &dyn Fn(&str) -> bool,
    draw: &mut Draw,
    topology: &Topology,
) -> Vec<PlannedFaultSpec> {
    let crashes: Vec<&str> =
        ["crash", "crash", "crash-all"].into_iter().filter(|name| is_selected(name)).collect();
    if crashes.is_empty() {
        return Vec::new();
    }
    let events = [(REPLY_DURING_SYNC, 8), (REPLY_DURING_SYNC, 8), (SYNC_BEGUN, 8), (RENAMED, 2)];
    let (event, nth_max) = *draw.pick(&events);
    let trigger = TriggerSpec { nth: small(draw.range(1..=nth_max)), ..TriggerSpec::first(event) };
    // A premature reply causes harm only on power loss.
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

/// Generates stalls on all servers for the first two thirds of the run, and crashes triggered by an fsync after a
/// stall. Most crashes target followers, so that the cluster stays available.
fn stalls(has_crashes: bool, draw: &mut Draw, topology: &Topology) -> Vec<PlannedFaultSpec> {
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
        let trigger = TriggerSpec { of, ..TriggerSpec::first(SYNC_AFTER_STALL) };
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
