//! The first-boot seed profile, which injects a fault while a server creates its initial files.

use squall_engine::nemesis::{Target, TriggerSpec};
use squall_engine::trial::limits::{DURATION_MS_MAX, WAIT_MS_MAX};
use squall_engine::trial::{RunSpec, SeedSettings};
use squall_workloads::decide::Draw;

use super::crash_points::draw_fault_at_call;
use super::survey::Occasion;
use super::{LIGHT_LOAD_MS_MIN, ServerPlans, add_fault};

/// The length of the fault, in milliseconds.
const FAULT_MS: u64 = 200;

impl ServerPlans {
    /// Returns a first-boot plan, or `None` if no server may be targeted or none writes a file.
    pub(super) fn first_boot_plan(
        &self,
        settings: &SeedSettings,
        seed: u64,
        draw: &mut Draw,
    ) -> Option<RunSpec> {
        let targets: Vec<Target> = self.boot_targets.clone().map(Target::Server).collect();
        let (any, fault) = draw_fault_at_call(settings, draw).filter(|_| !targets.is_empty())?;
        let survey = self.survey(settings);
        let trigger =
            survey.aim(&Occasion::Boot, &TriggerSpec { of: Some(*draw.pick(&targets)), ..any }, draw)?;
        // The boot may have to restart just before it would have finished.
        let boot_ms = (2 * survey.boot_ms + FAULT_MS).min(DURATION_MS_MAX - LIGHT_LOAD_MS_MIN);
        let mut plan = self.usual_plan(&self.with_few_clients(settings, LIGHT_LOAD_MS_MIN), seed);
        plan.config.rules.from_boot = true;
        plan.config.duration_ms += boot_ms;
        // A cluster that must bootstrap again gets the normal startup timeout.
        plan.config.recovery_ms = WAIT_MS_MAX;
        for first in plan.script.iter_mut().filter_map(|script| script.steps.first_mut()) {
            first.pause_ms += u32::try_from(boot_ms).expect("a part of the duration");
        }
        plan.faults.clear();
        add_fault(&mut plan, (0, FAULT_MS), Some(trigger), fault);
        Some(plan)
    }
}
