//! Write-once keys for the `register` workload of servers, so that a later write cannot mask a lost one.

use std::num::NonZeroU32;

use serde_json::json;
use squall_engine::nemesis::{REPLY_DURING_SYNC, SYNC_AFTER_STALL};
use squall_engine::trial::RunSpec;
use squall_workloads::Decide;

use super::choices::Choices;
use super::weights;

/// The number of key slots in a plan with write-once keys.
pub(crate) const KEYS: u32 = 64;
/// The number of key slots in a visit or an aged run, whose keys are never replaced.
pub(crate) const SPREAD_KEYS: u32 = 10_000;

/// In some seeds, gives each write its own key, up to a limit. Later writes and compare-and-sets stay on a few shared
/// keys, and most reads follow the writes.
pub(crate) fn apply(plan: &mut RunSpec, has_fixed_faults: bool) {
    let mut triggers = plan.faults.iter().flat_map(|planned| &planned.on);
    let is_targeted =
        triggers.any(|on| matches!(on.event.name(), Some(REPLY_DURING_SYNC | SYNC_AFTER_STALL)));
    let weight =
        if is_targeted || has_fixed_faults { weights::TARGETED_WRITE_ONCE } else { weights::WRITE_ONCE };
    let is_enabled = Choices { seed: plan.seed }.sample(weight).is_some();
    if !is_enabled || plan.config.rules.clients.keys_per_second.is_some() || plan.config.keys == SPREAD_KEYS {
        return;
    }
    let (shared, clients) = (plan.config.keys, plan.config.clients);
    for (client, script) in (0..).zip(&mut plan.script) {
        let writes = script.steps.iter_mut().filter(|scripted| scripted.step["f"] == "write");
        let numbers = (client..weights::WRITE_ONCE_WRITES_MAX).step_by(clients as usize);
        for (number, scripted) in numbers.zip(writes) {
            scripted.step["slot"] = json!(shared + number % (KEYS - shared));
        }
    }
    follow_writes(plan, shared);
    plan.config.rules.clients.targeted_reads = true;
    plan.config.keys = KEYS;
    plan.config.workload_settings.write_once_from = Some(shared);
    // A slot must have a new key by the time it is used again.
    plan.config.rules.clients.key_life_ms = None;
    // This plan tests durability and deliberately avoids conflicting writes.
    plan.minima.iter_mut().for_each(|minima| minima.concurrent_percent = 0);
}

/// Points each read at the key of the write that is due last before it, unless the shared keys get values too.
fn follow_writes(plan: &mut RunSpec, shared: u32) {
    let mut steps = Vec::new();
    for script in &mut plan.script {
        let mut due_ms = 0;
        for scripted in &mut script.steps {
            due_ms += u64::from(scripted.pause_ms);
            steps.push((due_ms, &mut scripted.step));
        }
    }
    if steps.iter().any(|(_, step)| step["f"] != "read" && step["slot"].as_u64() < Some(shared.into())) {
        return;
    }
    steps.sort_by_key(|(due_ms, _)| *due_ms);
    let mut written = None;
    for (_, step) in steps {
        if step["f"] != "read" {
            written = Some(step["slot"].clone());
        } else if let Some(slot) = &written {
            step["slot"] = slot.clone();
        }
    }
}

/// Returns the highest key that the nth step may use. Every key costs a final read, so a long load adds few.
fn newest_key(nth: u64) -> u64 {
    nth.min(weights::FIRST_KEYS) + nth.saturating_sub(weights::FIRST_KEYS) / weights::WRITES_PER_LATER_KEY
}

/// Gives most of the first writes a new key. A step's key depends only on its place, so equal loads stay equal.
pub(crate) fn spread(plan: &mut RunSpec) {
    let clients = u64::from(plan.config.clients);
    let steps: u64 = plan.script.iter().map(|script| script.steps.len() as u64).sum();
    for (client, script) in (0..).zip(&mut plan.script) {
        for (nth, scripted) in (0..).zip(&mut script.steps) {
            let own = nth * clients + client;
            let mut draw = Decide::new(0).at("short.key", &[own]);
            let slot = if scripted.step["f"] == "read" {
                draw.range(0..=newest_key(steps))
            } else {
                scripted.step["f"] = json!("write");
                let (newest, has_turn) = (newest_key(own), newest_key(own + 1) > newest_key(own));
                if has_turn && !draw.chance(weights::OVERWRITES) { newest } else { draw.range(0..=newest) }
            };
            scripted.step["slot"] = json!(slot % u64::from(SPREAD_KEYS));
        }
    }
    let config = &mut plan.config;
    (config.keys, config.rules.clients.key_life_ms) = (SPREAD_KEYS, Some(NonZeroU32::MAX));
}
