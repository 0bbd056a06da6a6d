//! Write-once keys for the `register` workload of servers, so that a later write cannot mask a lost one.

use serde_json::json;
use squall_engine::nemesis::{REPLY_DURING_SYNC, SYNC_AFTER_STALL};
use squall_engine::trial::RunSpec;

use super::choices::Choices;
use super::weights;

/// The number of key slots in a plan with write-once keys.
pub(crate) const KEYS: u32 = 64;
/// A plan with more operations than this would spend too much time on its final reads.
const STEPS_MAX: usize = 1_100;

/// In some seeds, gives each write its own key. Compare-and-sets and reads stay on a few shared keys.
pub(crate) fn apply(plan: &mut RunSpec, has_fixed_faults: bool) {
    let mut triggers = plan.faults.iter().flat_map(|planned| &planned.on);
    let is_targeted =
        triggers.any(|on| matches!(on.event.name(), Some(REPLY_DURING_SYNC | SYNC_AFTER_STALL)));
    let weight =
        if is_targeted || has_fixed_faults { weights::TARGETED_WRITE_ONCE } else { weights::WRITE_ONCE };
    let steps: usize = plan.script.iter().map(|script| script.steps.len()).sum();
    let is_enabled = Choices { seed: plan.seed }.sample(weight).is_some();
    if !is_enabled || steps > STEPS_MAX || plan.config.rules.keys_per_second.is_some() {
        return;
    }
    let (shared, clients) = (plan.config.keys, plan.config.clients);
    for (client, script) in (0..).zip(&mut plan.script) {
        let writes = script.steps.iter_mut().filter(|scripted| scripted.step["f"] == "write");
        for (nth, scripted) in (0..).zip(writes) {
            scripted.step["slot"] = json!(shared + (nth * clients + client) % (KEYS - shared));
        }
    }
    plan.config.keys = KEYS;
    plan.config.workload_settings.write_once_from = Some(shared);
    // A slot must have a new key by the time it is used again.
    plan.config.rules.key_life_ms = None;
    // This plan tests durability and deliberately avoids conflicting writes.
    plan.minima.iter_mut().for_each(|minima| minima.concurrent_percent = 0);
}
