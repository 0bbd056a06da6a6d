//! Transforms a plan's client scripts to use bursts, write-once keys or long pauses.

use serde_json::json;
use squall_engine::trial::RunSpec;

/// The number of key slots in a plan where every write uses a fresh key. Each slot gets a new key every second.
pub(in crate::programs) const WRITE_ONCE_KEYS: u32 = 64;

/// Groups each client's operations into bursts that start at about the same time on all clients.
pub(super) fn gather_in_bursts(plan: &mut RunSpec, length: usize) {
    let steps = || plan.script.iter().flat_map(|script| &script.steps);
    let all_ms: usize = steps().map(|step| step.pause_ms as usize).sum();
    let pause_ms = u32::try_from(all_ms * length / steps().count().max(1)).expect("a few pauses");
    for (nth, step) in plan.script.iter_mut().flat_map(|script| script.steps.iter_mut().enumerate()) {
        step.pause_ms = if nth % length == 0 { pause_ms } else { 0 };
    }
}

/// Gives each write its own key, so that a later write cannot mask its loss. Compare-and-sets and reads stay on a few
/// shared keys.
pub(super) fn write_once(plan: &mut RunSpec) {
    let (shared, clients) = (plan.config.keys, plan.config.clients);
    for (client, script) in (0..).zip(&mut plan.script) {
        let writes = script.steps.iter_mut().filter(|scripted| scripted.step["f"] == "write");
        for (nth, scripted) in (0..).zip(writes) {
            scripted.step["slot"] = json!(shared + (nth * clients + client) % (WRITE_ONCE_KEYS - shared));
        }
    }
    plan.config.keys = WRITE_ONCE_KEYS;
    plan.config.workload_settings.write_once_from = Some(shared);
    // This plan tests durability and deliberately avoids conflicting writes.
    plan.minima.iter_mut().for_each(|minima| minima.concurrent_percent = 0);
}

/// Truncates each client's script to `steps_max` operations and spreads them over the whole run.
pub(super) fn spread(plan: &mut RunSpec, steps_max: usize) {
    for script in &mut plan.script {
        script.steps.truncate(steps_max);
        let all_ms: u64 = script.steps.iter().map(|step| u64::from(step.pause_ms)).sum();
        for step in &mut script.steps {
            let pause_ms = u64::from(step.pause_ms) * plan.config.duration_ms / all_ms.max(1);
            step.pause_ms = u32::try_from(pause_ms).expect("a part of the duration");
        }
    }
}
