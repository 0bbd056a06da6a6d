//! The long-outage seed profile: single-server outages lasting from a fraction of the failover time to several times
//! that.
//!
//! Leases expire and slow failovers complete only if a fault lasts long enough. Simulated time is cheap while clients
//! are idle.

use squall_engine::nemesis::{
    ClientSide, DiskFault, DiskLoss, FaultSpec, PartitionFault, ProcessFault, Target,
};
use squall_engine::trial::limits::WAIT_MS_MAX;
use squall_engine::trial::{RunSpec, SeedSettings};
use squall_workloads::decide::Draw;

use super::{ServerPlans, add_fault, is_selected};

/// The minimum assumed failover time, in milliseconds. Also used for clusters that never fail over.
const UNIT_MS_MIN: u64 = 1_000;
/// The possible durations of the first outage, which outlasts a failover, and of the second, in tenths of the failover
/// time.
const TENTHS: [&[u64]; 2] = [&[15, 25, 40, 60], &[1, 5, 9, 12, 20]];
/// The longest outage, in milliseconds.
const OUTAGE_MS_MAX: u64 = 150_000;
/// The fraction of outages that target the leader, in parts per million.
const LEADER_PPM: u32 = 800_000;

/// The outages of one seed.
pub(super) struct Outages {
    /// Each outage's start time and duration in milliseconds, and its fault.
    faults: Vec<((u64, u64), FaultSpec)>,
    /// The run duration needed to fit all outages.
    pub(super) duration_ms: u64,
    /// How long the servers may remain affected after the faults have ended.
    aftermath_ms: u64,
}

impl ServerPlans {
    /// Generates a seed's outages. Returns `None` if no outage fault is selected.
    pub(super) fn draw_outages(&self, settings: &SeedSettings, draw: &mut Draw) -> Option<Outages> {
        let selected = |target, length_ms| -> Vec<FaultSpec> {
            outages_of(target, length_ms).into_iter().filter(|fault| is_selected(settings, fault)).collect()
        };
        if selected(Target::Leader, 1).is_empty() {
            return None;
        }
        let unit_ms = self.failover_ms(settings).unwrap_or(0).max(UNIT_MS_MIN);
        let mut all =
            Outages { faults: Vec::new(), duration_ms: UNIT_MS_MIN + unit_ms / 2, aftermath_ms: unit_ms };
        for tenths in TENTHS {
            let length_ms = (unit_ms * draw.pick(tenths) / 10).min(OUTAGE_MS_MAX);
            let is_of_leader = self.servers > 1 && draw.chance(LEADER_PPM);
            let target = if is_of_leader { Target::Leader } else { self.any_server(draw) };
            let fault = draw.pick(&selected(target, length_ms)).clone();
            // An fsync that has started hangs for its full delay, even after the fault ends.
            let hangs = fault == hanging_syncs(target, length_ms);
            let for_ms = if hangs { length_ms.min(unit_ms) } else { length_ms };
            all.aftermath_ms += if hangs { length_ms } else { 0 };
            all.faults.push(((all.duration_ms, for_ms), fault));
            all.duration_ms += length_ms + unit_ms;
        }
        Some(all)
    }
}

impl Outages {
    /// Replaces the plan's faults with these outages.
    pub(super) fn replace_faults(self, plan: &mut RunSpec) {
        plan.faults.clear();
        plan.config.recovery_ms = (plan.config.recovery_ms + self.aftermath_ms).min(WAIT_MS_MAX);
        for (times, fault) in self.faults {
            add_fault(plan, times, None, fault);
        }
    }
}

/// Lists the faults that make a server temporarily unavailable.
fn outages_of(target: Target, length_ms: u64) -> [FaultSpec; 5] {
    [
        PartitionFault::Isolate { target, clients: ClientSide::Follow }.into(),
        PartitionFault::Isolate { target, clients: ClientSide::ReachAll }.into(),
        ProcessFault::Pause { target }.into(),
        ProcessFault::Crash { target, loss: DiskLoss::Nothing }.into(),
        hanging_syncs(target, length_ms),
    ]
}

/// Returns a fault that delays fsyncs by `length_ms`, capped at half of the maximum recovery time.
fn hanging_syncs(target: Target, length_ms: u64) -> FaultSpec {
    DiskFault::SlowSync { target, sync_ms: length_ms.min(WAIT_MS_MAX / 2) }.into()
}
