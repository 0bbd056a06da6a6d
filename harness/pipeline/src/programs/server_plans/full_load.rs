//! Extra faults for full-load seeds: longer faults for clusters with slow failover, and a server that rejoins late.

use squall_engine::nemesis::{self, DiskLoss, ProcessFault};
use squall_engine::trial::{RunSpec, SeedSettings};
use squall_workloads::Decide;
use squall_workloads::decide::Draw;

use super::{ServerPlans, add_fault, cut_leader};

/// The failover time that default fault durations assume, and the minimum window over which faults are generated, in
/// milliseconds.
const USUAL_FAILOVER_MS: u64 = 400;
const HORIZON_MS_MIN: u64 = 2_000;

impl ServerPlans {
    /// Replaces the faults with fewer, longer ones, scaled by the ratio of the measured failover time to the default.
    pub(super) fn stretch_faults(&self, plan: &mut RunSpec, settings: &SeedSettings, decide: &Decide) {
        let (mut topology, factor_max) = (plan.config.topology(), plan.config.duration_ms / HORIZON_MS_MIN);
        if factor_max < 2 || self.servers < 2 || plan.faults.is_empty() {
            return;
        }
        let factor = (self.capped_failover_ms(settings) / USUAL_FAILOVER_MS).clamp(1, factor_max);
        (topology.horizon_ms, topology.recovery_ms) =
            (topology.horizon_ms / factor, topology.recovery_ms / factor);
        let mut faults = nemesis::generate_fault_plan(&settings.nemesis, decide, &topology);
        for planned in &mut faults {
            // A triggered crash does not need to outlast an election to be effective.
            let for_ms = if planned.on.is_some() { planned.for_ms } else { planned.for_ms * factor };
            (planned.at_ms, planned.for_ms) = (planned.at_ms * factor, for_ms);
        }
        if nemesis::check_plan(&faults, &plan.config.topology()).is_ok() {
            plan.faults = faults;
        }
    }

    /// Starts the plan with an election and a restart of all servers. One server rejoins only after the others have
    /// served for a while, and their leader is then isolated. If a restart lost a term or epoch, the stale log now
    /// appears to be the newer one.
    pub(super) fn return_late(&self, plan: &mut RunSpec, settings: &SeedSettings, draw: &mut Draw) {
        let (servers, step_ms_max) = (self.servers, plan.config.duration_ms / 8);
        if servers < 3 || step_ms_max < USUAL_FAILOVER_MS {
            return;
        }
        let tenth_ms = (self.capped_failover_ms(settings) * 5 / 4).clamp(USUAL_FAILOVER_MS, step_ms_max) / 10;
        let target = self.any_server(draw);
        let loss = *draw.pick(&[DiskLoss::Nothing, DiskLoss::Nothing, DiskLoss::Unsynced]);
        // Start times and durations, in tenths of the failover time.
        let parts = [
            (2, 15, cut_leader()),
            (22, 31, ProcessFault::Crash { target, loss }.into()),
            (23, 1, ProcessFault::CrashAll { loss }.into()),
            (52, 20, cut_leader()),
        ];
        plan.faults.retain(|planned| planned.at_ms >= 80 * tenth_ms);
        for (at, length, fault) in parts {
            add_fault(plan, (at * tenth_ms, length * tenth_ms), None, fault);
        }
    }
}

/// Delays the faults until clients have issued a quarter of their operations. A cluster with slow failover may serve
/// nothing after the first fault, and would otherwise have no data to lose.
pub(super) fn begin_calmly(plan: &mut RunSpec) {
    let calm_ms = plan.config.duration_ms / 4;
    plan.faults.iter_mut().for_each(|planned| planned.at_ms += calm_ms);
    plan.config.duration_ms += calm_ms;
}
