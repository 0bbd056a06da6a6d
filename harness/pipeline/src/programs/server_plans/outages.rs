//! Draws the faults of long seeds: outages of one server, from far below the time of a failover to several times it.
//!
//! Leases expire, and slow failovers happen, only if a fault lasts that long. Simulated time is cheap while clients are idle.

use squall_engine::nemesis::{
    ClientSide, DiskFault, DiskLoss, Disturbance, PartitionFault, ProcessFault, Target,
};
use squall_engine::trial::limits::WAIT_MS_MAX;
use squall_engine::trial::{RunSpec, SeedSettings};
use squall_workloads::decide::Draw;

use super::{ServerPlans, add_fault, is_selected};

/// The least time that counts as that of a failover, in milliseconds. It is also that of servers which have none.
const UNIT_MS_MIN: u64 = 1_000;
/// The lengths of the first outage, which outlasts a failover, and of the second one, in tenths of a failover.
const TENTHS: [&[u64]; 2] = [&[15, 25, 40, 60], &[1, 5, 9, 12, 20]];
/// The longest outage, in milliseconds.
const OUTAGE_MS_MAX: u64 = 150_000;
/// The share of the outages that strike the leader, in parts per million.
const LEADER_PPM: u32 = 800_000;

/// The outages of one seed.
pub(super) struct Outages {
    /// The beginning and the length of each, in milliseconds.
    faults: Vec<((u64, u64), Disturbance)>,
    /// The length of a run that holds them.
    pub(super) duration_ms: u64,
    /// The time for which the servers may still be busy with an outage after its fault has ended.
    aftermath_ms: u64,
}

impl ServerPlans {
    /// Draws the outages of a seed. Returns `None` if none of their faults is selected.
    pub(super) fn draw_outages(&self, settings: &SeedSettings, draw: &mut Draw) -> Option<Outages> {
        let selected = |target, length_ms| -> Vec<Disturbance> {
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
            // A sync that has begun hangs for its whole time, also after its fault.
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
    /// Makes these the faults of a plan.
    pub(super) fn replace_faults(self, plan: &mut RunSpec) {
        plan.faults.clear();
        plan.config.recovery_ms = (plan.config.recovery_ms + self.aftermath_ms).min(WAIT_MS_MAX);
        for (times, fault) in self.faults {
            add_fault(plan, times, None, fault);
        }
    }
}

/// Lists the ways in which a server can be away for a time.
fn outages_of(target: Target, length_ms: u64) -> [Disturbance; 5] {
    [
        PartitionFault::Isolate { target, clients: ClientSide::Follow }.into(),
        PartitionFault::Isolate { target, clients: ClientSide::ReachAll }.into(),
        ProcessFault::Pause { target }.into(),
        ProcessFault::Crash { target, loss: DiskLoss::Nothing }.into(),
        hanging_syncs(target, length_ms),
    ]
}

/// Returns a fault whose syncs take so long, or as long as leaves the servers half of the longest time for their recovery.
fn hanging_syncs(target: Target, length_ms: u64) -> Disturbance {
    DiskFault::SlowSync { target, sync_ms: length_ms.min(WAIT_MS_MAX / 2) }.into()
}
