//! Targets faults at protocol steps, starting with the steps that have been targeted least often.
//!
//! Most recovery bugs need a crash between two steps that are one message or one fsync apart, which random plans rarely
//! hit. Cycling through all events and trigger phases covers each of them within a few dozen plans (Gunawi et al.,
//! "FATE and DESTINI: A framework for cloud recovery testing", NSDI 2011). Some crashes occur while messages are being
//! sent, and some target another participant in the step.

use std::collections::BTreeSet;

use squall_engine::nemesis::{
    ClientSide, DiskLoss, FaultSpec, LinkFaultSpec, Links, Mode, PARTIES, PartitionFaultSpec,
    PlannedFaultSpec, ProcessFaultSpec, Target, TopologySpec, TriggerPhase, TriggerSpec,
};
use squall_workloads::decide::Draw;

/// The maximum duration of a targeted fault, in milliseconds.
const FAULT_MS_MAX: u64 = 600;
/// A targeted fault lasts at most the chaos phase's duration divided by this number.
const FAULT_FRACTION: u64 = 16;
/// The probability that a targeted fault is a single crash, in parts per million.
const CRASH_PPM: u32 = 600_000;
/// The probability that a server loses outgoing messages and then crashes, in parts per million. The remaining faults
/// are partitions and pauses.
const HALF_SENT_PPM: u32 = 200_000;
/// The probability that a fault targets another participant in the step, in parts per million.
const OTHER_PPM: u32 = 400_000;
/// A fault triggered by a rare event fires no later than the event's third occurrence.
const NTH_RARE_MAX: u64 = 3;
/// A fault triggered by a frequent event fires no later than the event's 60th occurrence.
const NTH_FREQUENT_MAX: u64 = 60;

/// The events that every server emits, each paired with whether it is rare.
const SERVER_EVENTS: [(&str, bool); 3] =
    [("sync-begun", false), ("reply-during-sync", true), ("renamed", true)];

/// A protocol step: the event name, whether the event is rare, and the trigger phase.
type ProtocolStep = (&'static str, bool, TriggerPhase);

/// The protocol steps to target with faults. Every step is targeted once before any is repeated.
#[derive(Clone, Debug)]
pub(super) struct FaultTargets {
    steps: BTreeSet<ProtocolStep>,
    /// The steps not yet targeted in this round, sorted.
    left: Vec<ProtocolStep>,
}

impl FaultTargets {
    /// Lists a cluster's protocol steps, including server startup, where recovery begins. Software that reports no
    /// events has no steps, except that servers always have disk events.
    pub(super) fn new(topology: &TopologySpec) -> Self {
        let phases = [TriggerPhase::After, TriggerPhase::BeforeSync, TriggerPhase::BeforeSend];
        let start = (!topology.events().is_empty()).then_some(("booted", true));
        let events = topology.events().iter().copied().chain(start);
        let steps_of = |(event, is_rare)| phases.map(|moment| (event, is_rare, moment));
        let of_disks = SERVER_EVENTS.into_iter().filter(|_| topology.system.has_machines);
        let of_disks = of_disks.map(|(event, is_rare)| (event, is_rare, TriggerPhase::After));
        Self { steps: events.flat_map(steps_of).chain(of_disks).collect(), left: Vec::new() }
    }

    /// Generates one or two faults at one of the least-targeted steps.
    pub(super) fn faults(&mut self, topology: &TopologySpec, draw: &mut Draw) -> Vec<PlannedFaultSpec> {
        if self.steps.is_empty() {
            return Vec::new();
        }
        if self.left.is_empty() {
            self.left.extend(&self.steps);
        }
        let (event, is_rare, moment) = self.left.remove(draw.index(self.left.len()));
        let nth_max = if is_rare { NTH_RARE_MAX } else { NTH_FREQUENT_MAX };
        // Take the smaller of two samples, because an early fault leaves time for its effects to show.
        let nth = u32::try_from(draw.range(1..=nth_max).min(draw.range(1..=nth_max))).expect("below 61");
        let for_ms = draw.range(1..=FAULT_MS_MAX.min(topology.horizon_ms / FAULT_FRACTION).max(1));
        let at_ms = draw.range(0..=topology.horizon_ms.saturating_sub(for_ms) / 2);
        let target = draw_target(topology.mode, draw);
        let planned = |nth, fault: FaultSpec| {
            let on = Some(TriggerSpec { moment, nth, ..TriggerSpec::first(event) });
            PlannedFaultSpec { id: 0, at_ms, for_ms, on, fault }
        };
        match draw.below(1_000_000) {
            choice if choice < CRASH_PPM.into() => vec![planned(nth, draw_crash(target, draw))],
            // From this step on, some of the server's messages are lost. A few steps later it crashes.
            choice if choice < (CRASH_PPM + HALF_SENT_PPM).into() => {
                let ppm = u32::try_from(draw.range(300_000..=900_000)).expect("below a million");
                let loss = LinkFaultSpec::Loss { links: Links::From(target), ppm, kinds: Vec::new() };
                let later = u32::try_from(draw.range(1..=8)).expect("below 9");
                vec![planned(nth, loss.into()), planned(nth + later, draw_crash(target, draw))]
            }
            _ => vec![planned(nth, draw_cut_or_pause(target, draw))],
        }
    }
}

/// Chooses the fault's target: the server that emitted the event or, in a sharded cluster, possibly another
/// participant.
fn draw_target(mode: Mode, draw: &mut Draw) -> Target {
    let is_other = mode == Mode::Sharded && draw.chance(OTHER_PPM);
    if is_other { Target::Role { role: *draw.pick(&PARTIES), group: None } } else { Target::Actor }
}

fn draw_crash(target: Target, draw: &mut Draw) -> FaultSpec {
    let loss = *draw.pick(&[DiskLoss::Unsynced, DiskLoss::Unsynced, DiskLoss::Torn, DiskLoss::Nothing]);
    ProcessFaultSpec::Crash { target, loss }.into()
}

fn draw_cut_or_pause(target: Target, draw: &mut Draw) -> FaultSpec {
    let clients = ClientSide::Follow;
    match draw.below(4) {
        0 => PartitionFaultSpec::Isolate { target, clients }.into(),
        1 => PartitionFaultSpec::Mute { target, clients }.into(),
        2 => PartitionFaultSpec::Deaf { target, clients }.into(),
        _ => ProcessFaultSpec::Pause { target }.into(),
    }
}
