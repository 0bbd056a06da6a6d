//! Draws the seeds in which a server misses hundreds or thousands of operations.
//!
//! A server that lags a little gets the missing entries in one message. Batches, snapshots and full copies come only beyond a
//! threshold, which is 5,000 entries in etcd. Faults then strike at the calls with which the server catches up.
//!
//! A backlog is too expensive to spend on one call. So in most of these seeds, the server crashes after each call that is new to it,
//! and gets one step further with every start.

use squall_engine::nemesis::{AFTER_NEW_CALL, Cue, DiskLoss, Selection};
use squall_engine::trial::{RunSpec, SeedSettings};
use squall_workloads::Decide;

use super::rare_work::{crash, draw_fault_at_call};
use super::{ServerPlans, add_fault, lot, with_lean_minima};

/// The share of these seeds, in parts per million. One of them may cost as much as twenty others.
const BACKLOG_PPM: u32 = 30_000;
/// The numbers of operations. In most workloads, a little more than half of them write.
const OPERATIONS: [u32; 4] = [1_000, 1_000, 3_000, 10_000];
/// The time that is planned for one operation of a client, in milliseconds. Slower servers get a smaller backlog.
const OPERATION_MS: u64 = 25;
/// The longest absence, in milliseconds.
const AWAY_MS_MAX: u64 = 60_000;
/// The time before the server leaves, and the time in which it catches up, in milliseconds.
const CALM_MS: u64 = 300;
const RETURN_MS: u64 = 5_000;
/// The share of these seeds with a crash after each new call, the most such crashes, and the length of each in milliseconds.
const STEPWISE_PPM: u32 = 750_000;
const STEPWISE_CRASHES: u32 = 12;
const DOWN_MS: u64 = 20;
/// The number of operations that each client keeps for the time of the return.
const LATE_STEPS: usize = 50;

impl ServerPlans {
    /// Returns the plan of a seed with a backlog; `None` for other seeds.
    pub(super) fn backlog_plan(&self, settings: &SeedSettings, seed: u64) -> Option<RunSpec> {
        let is_open = settings.open.duration
            && settings.steps_per_client.is_none()
            && settings.nemesis == Selection::All;
        // Fewer than three servers seldom take writes while one is away.
        let mut draw = lot(&Decide::new(seed), "servers.backlog", BACKLOG_PPM)
            .filter(|_| is_open && self.servers > 2)?;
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
                let cue = Cue { of: Some(target), nth, ..Cue::first(AFTER_NEW_CALL) };
                add_fault(&mut plan, (CALM_MS + away_ms, DOWN_MS), Some(cue), crash(target, loss));
            }
        } else if let Some((cue, fault)) = draw_fault_at_call(settings, &mut draw) {
            add_fault(&mut plan, (CALM_MS + away_ms, CALM_MS), Some(Cue { of: Some(target), ..cue }), fault);
        }
        Some(with_lean_minima(plan))
    }
}
