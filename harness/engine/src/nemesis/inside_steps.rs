//! Draws the faults that strike a server inside one of its steps: crashes at an event of its disk, during slow syncs.
//!
//! A crash at a random time seldom falls between an answer and the end of the sync that should have come before it. A sync must
//! also take some milliseconds until a runtime lets another thread answer.

use squall_workloads::decide::Draw;

use super::draw::{SHORTEST_MS, length_ms, small};
use super::faults::Fault;
use super::faults::disk::DiskFault;
use super::faults::process::{DiskLoss, ProcessFault};
use super::model::{RENAMED, REPLY_DURING_SYNC, SYNC_BEGUN, Topology};
use super::patterns::PatternPart;
use super::target::Target;
use super::trigger::Trigger;

/// The extra times of the syncs around an aimed crash, in milliseconds.
const SYNC_MS: [u64; 4] = [4, 4, 16, 50];
/// The longest time for which syncs are slow, in milliseconds.
const SLOW_MS_MAX: u64 = 1_000;

/// Draws a crash, of one server or of all, with its length and the event that fires it.
pub(super) fn draw_aimed_crash(
    draw: &mut Draw,
    strikes_all: bool,
    topology: &Topology,
) -> (PatternPart, Trigger) {
    let events = [(REPLY_DURING_SYNC, 8), (REPLY_DURING_SYNC, 8), (SYNC_BEGUN, 8), (RENAMED, 2)];
    let (event, nth_max) = *draw.pick(&events);
    let trigger = Trigger { nth: small(draw.range(1..=nth_max)), ..Trigger::first(event) };
    let loss = *draw.pick(&[DiskLoss::Unsynced, DiskLoss::Unsynced, DiskLoss::Torn, DiskLoss::Nothing]);
    let crash = if strikes_all {
        ProcessFault::CrashAll { loss }
    } else {
        ProcessFault::Crash { target: Target::Actor, loss }
    };
    let for_ms = length_ms(draw, SHORTEST_MS..=200).min((topology.horizon_ms / 4).max(1));
    ((0, for_ms, crash.into()), trigger)
}

/// Draws slow syncs on all servers, for the time in which the event of a crash is awaited.
pub(super) fn draw_slow_syncs(draw: &mut Draw, topology: &Topology) -> Vec<PatternPart> {
    let (sync_ms, for_ms) = (*draw.pick(&SYNC_MS), (topology.horizon_ms / 4).clamp(1, SLOW_MS_MAX));
    let slow = |server| Fault::from(DiskFault::SlowSync { target: Target::Server(server), sync_ms });
    (0..topology.servers).map(|server| (0, for_ms, slow(server))).collect()
}
