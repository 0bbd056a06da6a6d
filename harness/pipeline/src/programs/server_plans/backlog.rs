//! The backlog seed profile, in which a server misses hundreds or thousands of operations.
//!
//! A slightly lagging server receives the missing entries in one message. Batching, snapshots and full resyncs only
//! occur beyond a threshold, which is 5,000 entries in etcd. Faults are then injected at the syscalls that the server
//! makes while catching up.
//!
//! Building a backlog is too expensive to test only one crash point. In most of these seeds, the server therefore
//! crashes after each new crash point and gets one step further with every restart.

use squall_engine::nemesis::{AFTER_NEW_CRASH_POINT, DiskLoss, Selection, TriggerSpec};
use squall_engine::trial::{RunSpec, SeedSettings};
use squall_workloads::Decide;

use super::crash_points::{crash, draw_fault_at_call};
use super::{ServerPlans, add_fault, weights, with_light_load_minima};

/// The backlog sizes to choose from, in operations. In most workloads, slightly more than half are writes.
const OPERATIONS: [u32; 4] = [1_000, 1_000, 3_000, 10_000];
/// The time budgeted per client operation, in milliseconds. Slower servers accumulate a smaller backlog.
const OPERATION_MS: u64 = 25;
/// The maximum time that the lagging server is unavailable, in milliseconds.
const AWAY_MS_MAX: u64 = 60_000;
/// The time before the server's outage, and the time it gets to catch up afterwards, in milliseconds.
const CALM_MS: u64 = 300;
const RETURN_MS: u64 = 5_000;
/// The fraction of backlog seeds that crash after each new crash point, the maximum number of such crashes, and the
/// downtime per crash in milliseconds.
const STEPWISE_PPM: u32 = 750_000;
const STEPWISE_CRASHES: u32 = 12;
const DOWN_MS: u64 = 20;
/// The number of operations that each client saves until the server rejoins.
const LATE_STEPS: usize = 50;

impl ServerPlans {
    /// Returns a backlog plan, or `None` if the seed has a different profile.
    pub(super) fn backlog_plan(&self, settings: &SeedSettings, seed: u64) -> Option<RunSpec> {
        let is_open = settings.open.duration
            && settings.steps_per_client.is_none()
            && settings.nemesis == Selection::All;
        // Clusters of fewer than three servers rarely accept writes while one server is down.
        let mut draw = weights::BACKLOG.sample(&Decide::new(seed)).filter(|_| is_open && self.servers > 2)?;
        let steps = draw.pick(&OPERATIONS).div_ceil(settings.config.clients);
        let failover_ms = self.capped_failover_ms(settings);
        let away_ms = (failover_ms + u64::from(steps) * OPERATION_MS).min(AWAY_MS_MAX);

        let mut sized = SeedSettings { steps_per_client: Some(steps), swarm: false, ..settings.clone() };
        sized.config.duration_ms = CALM_MS + away_ms + RETURN_MS;
        let mut plan = self.usual_plan(&sized, seed);
        let late_pause_ms = (away_ms / 2 + RETURN_MS) / LATE_STEPS as u64;
        for script in &mut plan.script {
            let late = script.steps.len().saturating_sub(LATE_STEPS);
            for (nth, step) in script.steps.iter_mut().enumerate() {
                let pause_ms = match nth {
                    // Operations that fail at once would use up the script during the election.
                    1 => CALM_MS + failover_ms,
                    _ if nth < late => 0,
                    _ => late_pause_ms,
                };
                step.pause_ms = u32::try_from(pause_ms).expect("a part of the duration");
            }
        }

        let target = self.any_server(&mut draw);
        plan.faults.clear();
        add_fault(&mut plan, (CALM_MS, away_ms), None, crash(target, DiskLoss::Nothing));
        if draw.chance(STEPWISE_PPM) {
            let loss = *draw.pick(&[DiskLoss::Nothing, DiskLoss::Unsynced]);
            for nth in 1..=STEPWISE_CRASHES {
                let trigger =
                    TriggerSpec { of: Some(target), nth, ..TriggerSpec::first(AFTER_NEW_CRASH_POINT) };
                add_fault(&mut plan, (CALM_MS + away_ms, DOWN_MS), Some(trigger), crash(target, loss));
            }
        } else if let Some((trigger, fault)) = draw_fault_at_call(settings, &mut draw) {
            add_fault(
                &mut plan,
                (CALM_MS + away_ms, CALM_MS),
                Some(TriggerSpec { of: Some(target), ..trigger }),
                fault,
            );
        }
        Some(with_light_load_minima(plan))
    }
}
