//! Seed profiles that let a lagging or corrupted server become leader. While it is a follower, the other servers mask
//! its missing data.

use squall_engine::nemesis::{AFTER_CRASH_POINT, DiskFault, DiskLoss, FaultSpec, Target, TriggerSpec};
use squall_engine::trial::limits::WAIT_MS_MAX;
use squall_engine::trial::{RunSpec, SeedSettings};
use squall_workloads::decide::Draw;

use super::crash_points::crash;
use super::survey::Occasion;
use super::{LIGHT_LOAD_WARMUP_MS, LONG_STEPS_MAX, ServerPlans, add_fault, cut_leader, is_selected, scripts};

/// The bounds to which the measured failover time is clamped, in milliseconds.
const UNIT_MS_MIN: u64 = 700;
const UNIT_MS_MAX: u64 = 30_000;
/// How long the affected server stays down after each fault, in milliseconds.
const DOWN_MS: u64 = 100;
/// The bit flip counts to choose from. Several are needed, because most server files contain no client data.
const FLIPS: [u64; 3] = [2, 4, 8];

impl ServerPlans {
    /// Returns a quorum-handover plan. One server misses writes and rejoins while half of the others are down. It
    /// crashes while catching up, together with the other half. The next majority consists of this server and the first
    /// half.
    pub(super) fn quorum_handover_plan(
        &self,
        settings: &SeedSettings,
        seed: u64,
        draw: &mut Draw,
    ) -> Option<RunSpec> {
        let unit_ms = self.unit_ms(settings)?;
        let first = u32::try_from(draw.below(self.servers.into())).expect("few servers");
        let server = |nth: u32| Target::Server((first + nth) % self.servers);
        let any = TriggerSpec { of: Some(server(0)), ..TriggerSpec::first(AFTER_CRASH_POINT) };
        let trigger = TriggerSpec { nth: 1, ..self.survey(settings).aim(&Occasion::Restart, &any, draw)? };
        // The times at which the first half goes down, the lagging server rejoins, and the first half rejoins.
        let [left_ms, back_ms, joined_ms, end_ms] =
            [2, 3, 5, 7].map(|units| LIGHT_LOAD_WARMUP_MS + units * unit_ms);
        let mut plan = self.idle_plan(settings, seed, (end_ms, unit_ms));
        add_fault(
            &mut plan,
            (LIGHT_LOAD_WARMUP_MS, back_ms - LIGHT_LOAD_WARMUP_MS),
            None,
            crash(server(0), DiskLoss::Nothing),
        );
        add_fault(&mut plan, (back_ms, DOWN_MS), Some(trigger.clone()), crash(server(0), DiskLoss::Unsynced));
        for nth in 1..self.servers {
            let (times, on) = if nth <= (self.servers - 1) / 2 {
                ((left_ms, joined_ms - left_ms), None)
            } else {
                ((back_ms, end_ms - back_ms), Some(trigger.clone()))
            };
            add_fault(&mut plan, times, on, crash(server(nth), DiskLoss::Nothing));
        }
        Some(plan)
    }

    /// Returns a plan that corrupts one server's disk and then forces two elections. Returns `None` if the servers do
    /// not guarantee to survive corruption.
    pub(super) fn corruption_plan(
        &self,
        settings: &SeedSettings,
        seed: u64,
        draw: &mut Draw,
    ) -> Option<RunSpec> {
        let target = self.any_server(draw);
        let kinds = [
            (DiskFault::BitFlip { target }, *draw.pick(&FLIPS)),
            (DiskFault::Truncate { target, records: 8 }, 1),
            (DiskFault::Wipe { target }, 1),
        ];
        let mut kinds = Vec::from(kinds.map(|(fault, count)| (FaultSpec::from(fault), count)));
        kinds.retain(|(fault, _)| is_selected(settings, fault));
        if kinds.is_empty() {
            return None;
        }
        let (unit_ms, (fault, count)) = (self.unit_ms(settings)?, draw.pick(&kinds));
        let corrupted_ms = 2 * unit_ms + count * 2 * DOWN_MS;
        let mut plan = self.idle_plan(settings, seed, (corrupted_ms + 6 * unit_ms, unit_ms));
        for nth in 0..*count {
            add_fault(&mut plan, (2 * unit_ms + nth * 2 * DOWN_MS, DOWN_MS), None, fault.clone());
        }
        for units in [1, 4] {
            add_fault(&mut plan, (corrupted_ms + units * unit_ms, 2 * unit_ms), None, cut_leader());
        }
        Some(plan)
    }

    /// Returns the clamped failover time, or `None` if there are too few servers to fail over.
    fn unit_ms(&self, settings: &SeedSettings) -> Option<u64> {
        (self.servers > 2).then(|| self.failover_ms(settings).unwrap_or(0).clamp(UNIT_MS_MIN, UNIT_MS_MAX))
    }

    /// Returns a plan with few operations and no faults.
    fn idle_plan(&self, settings: &SeedSettings, seed: u64, (duration_ms, unit_ms): (u64, u64)) -> RunSpec {
        let mut plan = self.usual_plan(&self.with_few_clients(settings, duration_ms), seed);
        scripts::spread(&mut plan, LONG_STEPS_MAX);
        plan.faults.clear();
        plan.config.recovery_ms = (plan.config.recovery_ms + unit_ms).min(WAIT_MS_MAX);
        plan
    }
}
