//! The crash-point seed profile, which injects faults during infrequent server activity: maintenance, crash recovery
//! and background tasks.
//!
//! Such activity takes milliseconds, so a randomly timed fault would miss it. Each round provokes the activity on a
//! server and waits for one of its crash points.

use squall_engine::nemesis::{
    AFTER_CRASH_POINT, BEFORE_CRASH_POINT, DiskFault, DiskLoss, FaultSpec, ProcessFault, ServerFault, Target,
    TriggerSpec,
};
use squall_engine::trial::{RunSpec, SeedSettings};
use squall_workloads::decide::Draw;

use super::survey::Occasion;
use super::{ServerPlans, add_fault, is_selected};

/// The fraction of faults that wait for a specific kind of syscall. The rest can hit crash points that the survey run
/// missed.
const BY_KIND_PPM: u32 = 600_000;

/// The number of rounds per run. They follow a fault-free period of half a round.
const ROUNDS: u64 = 3;
/// The minimum duration of one fault injection round, in milliseconds.
const ROUND_MS_MIN: u64 = 100;
/// Upper bounds on which crash point in sequence triggers the fault. Most activities have few; an etcd defragmentation
/// has about ten.
const NTH_MAX: [u64; 3] = [3, 6, 12];
/// The fraction of rounds that run a maintenance task, if there is one, and the fraction of other rounds that restart a
/// server, in parts per million.
const MAINTENANCE_PPM: u32 = 800_000;
const RESTART_PPM: u32 = 750_000;
/// The fraction of rounds whose fault fires after the activity has finished and clients have written more data.
const AFTERWARDS_PPM: u32 = 200_000;

impl ServerPlans {
    /// Adds the crash-point rounds to a plan. `tasks` lists the available maintenance commands.
    pub(super) fn add_crash_point_rounds(
        &self,
        plan: &mut RunSpec,
        settings: &SeedSettings,
        tasks: &[String],
        draw: &mut Draw,
    ) {
        let round_ms = plan.config.duration_ms * 2 / (2 * ROUNDS + 1);
        if round_ms < ROUND_MS_MIN {
            return;
        }
        let short_ms = (round_ms / 10).min(200);
        let mut aims = squall_workloads::Decide::new(plan.seed).at("servers.aims", &[]);
        for round in 0..ROUNDS {
            let (at_ms, target) = (round_ms / 2 + round * round_ms, self.any_server(draw));
            let restart = crash(target, *draw.pick(&[DiskLoss::Nothing, DiskLoss::Unsynced]));
            // The first round always provokes some activity, so that every run exercises something.
            let is_first = round == 0;
            let mut occasion = None;
            if !tasks.is_empty() && (is_first || draw.chance(MAINTENANCE_PPM)) {
                let task = draw.pick(tasks);
                occasion = Some(Occasion::Task(task.clone()));
                let maintain = ServerFault::Maintain { target, task: task.clone() };
                add_fault(plan, (at_ms, 1), None, FaultSpec::Server(maintain));
            } else if is_selected(settings, &restart) && (is_first || draw.chance(RESTART_PPM)) {
                add_fault(plan, (at_ms, draw.range(short_ms..=round_ms / 2)), None, restart);
                occasion = Some(Occasion::Restart);
            }

            let power_loss = crash(target, DiskLoss::Unsynced);
            if is_selected(settings, &power_loss) && draw.chance(AFTERWARDS_PPM) {
                add_fault(plan, (at_ms + round_ms * 3 / 4, short_ms), None, power_loss);
            } else if let Some((trigger, fault)) = draw_fault_at_call(settings, draw) {
                let any = TriggerSpec { of: occasion.is_some().then_some(target), ..trigger };
                let occasion = occasion.filter(|_| settings.open.duration && aims.chance(BY_KIND_PPM));
                let targeted =
                    occasion.and_then(|occasion| self.survey(settings).aim(&occasion, &any, &mut aims));
                add_fault(plan, (at_ms, short_ms), Some(targeted.unwrap_or(any)), fault);
            }
        }
    }
}

pub(super) fn crash(target: Target, loss: DiskLoss) -> FaultSpec {
    ProcessFault::Crash { target, loss }.into()
}

/// Picks a random fault for the server that reaches a crash point. Returns `None` if no suitable fault is selected.
pub(super) fn draw_fault_at_call(
    settings: &SeedSettings,
    draw: &mut Draw,
) -> Option<(TriggerSpec, FaultSpec)> {
    let target = Target::Actor;
    let mut choices = vec![
        (BEFORE_CRASH_POINT, crash(target, DiskLoss::Nothing)),
        (BEFORE_CRASH_POINT, crash(target, DiskLoss::Torn)),
        (AFTER_CRASH_POINT, crash(target, DiskLoss::Nothing)),
        (AFTER_CRASH_POINT, crash(target, DiskLoss::Unsynced)),
        (BEFORE_CRASH_POINT, DiskFault::DiskFull { target }.into()),
        (BEFORE_CRASH_POINT, DiskFault::FailedSync { target }.into()),
    ];
    choices.retain(|(_, fault)| is_selected(settings, fault));
    if choices.is_empty() {
        return None;
    }
    let (event, fault) = draw.pick(&choices).clone();
    let nth_max = *draw.pick(&NTH_MAX);
    let nth = u32::try_from(draw.range(1..=nth_max)).expect("a small number");
    Some((TriggerSpec { nth, ..TriggerSpec::first(event) }, fault))
}
