//! The contention seed profile, in which all clients compete for newly created keys and no faults are injected.
//!
//! The first write to a key takes a different code path than later writes. A client's statements take no simulated
//! time, so its transactions overlap with others only if it stalls between statements.

use std::num::NonZeroU8;

use squall_engine::nemesis::Selection;
use squall_engine::trial::{RunSpec, SeedSettings};
use squall_workloads::decide::Draw;

use super::ServerPlans;

/// The run duration in milliseconds, and the maximum number of operations per client.
const DURATION_MS: u64 = 1_500;
const STEPS: u32 = 100;
const KEYS_PER_SECOND: [u8; 3] = [25, 50, 75];

impl ServerPlans {
    /// Returns a contention plan, or `None` if the workload depends on timing.
    pub(super) fn contention_plan(
        &self,
        settings: &SeedSettings,
        seed: u64,
        draw: &mut Draw,
    ) -> Option<RunSpec> {
        if self.needs_clocks {
            return None;
        }
        let mut sized = SeedSettings {
            steps_per_client: Some(STEPS),
            nemesis: Selection::None,
            swarm: false,
            ..settings.clone()
        };
        sized.config.duration_ms = DURATION_MS;
        let mut plan = self.usual_plan(&sized, seed);
        plan.config.nemesis.clone_from(&settings.config.nemesis);
        plan.config.rules.slow_clients = true;
        plan.config.rules.keys_per_second = NonZeroU8::new(*draw.pick(&KEYS_PER_SECOND));
        plan.script.iter_mut().flat_map(|script| &mut script.steps).for_each(|step| step.pause_ms = 0);
        Some(plan)
    }
}
