//! Edits that make one dimension of a plan smaller: clients, servers, keys, steps, logs, batches, latencies, waiting time.
//!
//! An edited plan may be impossible to run, or may no longer fail; the caller finds out by running it. Edits that remove
//! operations and faults are in [`edits`](super::edits).

use std::collections::BTreeSet;

use squall_model::protocols::Mode;
use squall_workloads::Decide;

use squall_engine::nemesis::{Disturbance, PlannedDisturbance};
use squall_engine::nemesis::{Fault, PRIMARY_BACKUP_NODES_MIN, PartitionFault, SHARDED_NODES_MIN};
use squall_engine::trial::RunSpec;

use super::edits::{OPERATIONS_FEW, edited, steps, without_steps_at_same_times};
use super::timetable::Timetable;

/// The smallest number of clients whose operations can be concurrent.
pub(super) const CLIENTS_MIN: usize = 2;

/// The number of other random keys that are tried with a smaller cluster.
const OTHER_KEYS: u64 = 8;

/// The number of ways to thin out operations evenly that are tried.
const PHASES: u64 = 6;

/// Returns the plans, followed by copies with other random keys. Renumbered servers or clients change the random decisions
/// in any case.
fn and_with_other_keys(plans: Vec<RunSpec>) -> Vec<RunSpec> {
    let other = |nth: u64| {
        let anew = move |plan: &RunSpec| RunSpec {
            key: Decide::new(plan.key).derive("shrink.key", &[nth]).key,
            ..plan.clone()
        };
        plans.iter().map(anew)
    };
    plans.iter().cloned().chain((0..OTHER_KEYS).flat_map(other)).collect()
}

/// Sets the number of clients to that of the scripts. A fault that cut off a removed client cuts off all clients instead.
pub(super) fn fit_to_scripts(plan: &mut RunSpec) {
    plan.config.clients = u32::try_from(plan.script.len()).expect("few clients");
    for fault in &mut plan.faults {
        if let Disturbance::Common(Fault::Partition(PartitionFault::ClientCut { clients, .. })) =
            &mut fault.fault
            && clients.iter().any(|client| *client >= plan.config.clients)
        {
            clients.clear();
        }
    }
}

/// Keeps only the first clients with all their operations, the smallest number first.
pub(super) fn with_the_first_clients(plan: &RunSpec) -> Vec<RunSpec> {
    let first = |clients: usize| {
        edited(plan, |plan| {
            plan.script.truncate(clients);
            fit_to_scripts(plan);
        })
    };
    let counts = [CLIENTS_MIN, 3, 5].into_iter().filter(|clients| *clients < plan.script.len());
    and_with_other_keys(counts.map(first).collect())
}

/// Removes one idle client. The last ones come first, because removing them renumbers no other client.
pub(super) fn with_fewer_clients(plan: &RunSpec) -> Vec<RunSpec> {
    if plan.script.len() <= CLIENTS_MIN {
        return Vec::new();
    }
    let idle = (0..plan.script.len()).rev().filter(|client| plan.script[*client].steps.is_empty());
    let without = |client: usize| {
        edited(plan, |plan| {
            plan.script.remove(client);
            fit_to_scripts(plan);
        })
    };
    and_with_other_keys(idle.map(without).collect())
}

/// Reduces the number of servers, the smallest number first. Faults of removed servers move to others.
pub(super) fn with_fewer_nodes(plan: &RunSpec) -> Vec<RunSpec> {
    if plan.config.mode.protocol() == Some(Mode::Single) {
        return Vec::new();
    }
    let smaller = |nodes: u32| with_nodes(plan, nodes);
    if plan.config.mode.protocol() == Some(Mode::PrimaryBackup) {
        return and_with_other_keys((PRIMARY_BACKUP_NODES_MIN..plan.config.nodes).map(smaller).collect());
    }
    and_with_other_keys((1..plan.config.nodes).step_by(2).map(smaller).collect())
}

/// Returns copies of a plan with different keys, in which each group of a sharded cluster has a single replica.
pub(super) fn without_replication(plan: &RunSpec) -> Vec<RunSpec> {
    if plan.config.mode.protocol() != Some(Mode::Sharded) || plan.config.unreplicated {
        return Vec::new();
    }
    let plan = edited(plan, |plan| {
        plan.config.unreplicated = true;
        plan.faults.retain(|planned| !planned.fault.needs_replication());
    });
    // The number of servers decides which groups share one.
    and_with_other_keys(
        (SHARDED_NODES_MIN..=plan.config.nodes).map(|nodes| with_nodes(&plan, nodes)).collect(),
    )
}

/// Sets the number of servers. Faults of removed servers move to others.
pub(super) fn with_nodes(plan: &RunSpec, nodes: u32) -> RunSpec {
    let struck = |fault: &PlannedDisturbance| {
        let mut value = serde_json::to_value(fault).expect("plain data");
        wrap(&mut value, &["server"], nodes);
        wrap(&mut value, &["follower"], (nodes - 1).max(1));
        let mut moved: PlannedDisturbance =
            serde_json::from_value(value).expect("the same fault of another server");
        // Two servers may have become one, which can be on one side only.
        if let Disturbance::Common(Fault::Partition(PartitionFault::Split { left, right, .. })) =
            &mut moved.fault
        {
            let mut seen = BTreeSet::new();
            left.retain(|target| seen.insert(*target));
            right.retain(|target| seen.insert(*target));
        }
        moved
    };
    edited(plan, |plan| {
        plan.config.nodes = nodes;
        plan.faults = plan.faults.iter().map(struck).collect();
    })
}

/// Replaces every number in a JSON field with one of these names by its remainder modulo `count`.
fn wrap(value: &mut serde_json::Value, names: &[&str], count: u32) {
    match value {
        serde_json::Value::Object(fields) => {
            for (name, field) in fields.iter_mut() {
                match field.as_u64() {
                    Some(number) if names.contains(&name.as_str()) => {
                        *field = (number % u64::from(count)).into();
                    }
                    _ => wrap(field, names, count),
                }
            }
        }
        serde_json::Value::Array(items) => items.iter_mut().for_each(|item| wrap(item, names, count)),
        _ => {}
    }
}

/// Removes one part of a step that consists of several operations.
pub(super) fn with_shorter_steps(plan: &RunSpec) -> Vec<RunSpec> {
    let mut plans = Vec::new();
    for (client, script) in plan.script.iter().enumerate() {
        for (at, step) in script.steps.iter().enumerate() {
            let parts = step.step.get("steps").and_then(serde_json::Value::as_array).map_or(0, Vec::len);
            for part in (0..parts).filter(|_| parts > 1) {
                let mut plan = plan.clone();
                let step = &mut plan.script[client].steps[at].step;
                step["steps"].as_array_mut().expect("it was one").remove(part);
                plans.push(plan);
            }
        }
    }
    plans
}

/// Reduces the number of keys, the smallest number first. Steps on removed keys use others.
pub(super) fn with_fewer_keys(plan: &RunSpec) -> Vec<RunSpec> {
    let smaller = |keys: u32| {
        edited(plan, |plan| {
            plan.config.keys = keys;
            let settings = &mut plan.config.workload_settings;
            settings.write_once_from = settings.write_once_from.filter(|first| *first < keys);
            let steps = plan.script.iter_mut().flat_map(|script| &mut script.steps);
            steps.for_each(|step| wrap(&mut step.step, &["slot", "other"], keys));
        })
    };
    (1..plan.config.keys).filter(|keys| *keys <= 8 || keys.is_power_of_two()).map(smaller).collect()
}

/// Takes snapshots more often, so that fewer operations fill a log.
///
/// The first variants keep all operations. The others remove operations in proportion, so that each snapshot is taken at
/// the same time as before.
pub(super) fn with_more_snapshots(plan: &RunSpec, timetable: &Timetable) -> Vec<RunSpec> {
    let steps = steps(plan);
    if steps.len() <= OPERATIONS_FEW {
        return Vec::new();
    }
    let now = plan.config.compaction_slots;
    let after = |slots, plan: &RunSpec| edited(plan, |plan| plan.config.compaction_slots = slots);
    let powers = std::iter::successors(Some(1), |slots| Some(slots * 2));
    let mut plans: Vec<RunSpec> =
        powers.take_while(|slots| *slots < now).map(|slots| after(slots, plan)).collect();
    let shares = [(1, 8), (1, 4), (1, 2), (3, 4), (7, 8)].map(|(part, of)| now * part / of);
    let fewer: BTreeSet<u64> =
        shares.into_iter().chain([now - 1]).filter(|slots| (1..now).contains(slots)).collect();
    for slots in fewer {
        for phase in 0..PHASES {
            // Removes `now - slots` of every `now` operations, spread evenly; the phase shifts the selection.
            let is_removed = |nth: u64| (nth * (now - slots) + phase * now / PHASES) % now < now - slots;
            let removed =
                (0..).zip(&steps).filter(|(nth, _)| is_removed(*nth)).map(|(_, step)| *step).collect();
            plans.push(after(slots, &without_steps_at_same_times(plan, timetable, &removed)));
        }
    }
    plans
}

/// Reduces the number of entries per message, the smallest number first, so that few operations need several messages.
pub(super) fn with_smaller_batches(plan: &RunSpec) -> Vec<RunSpec> {
    if steps(plan).len() <= OPERATIONS_FEW {
        return Vec::new();
    }
    let smaller = |entries| edited(plan, |plan| plan.config.batch_entries = entries);
    let counts = [1, 2, 4, 16, 64].into_iter().filter(|entries| *entries < plan.config.batch_entries);
    counts.map(smaller).collect()
}

/// Sets the latency of all messages, or of all syncs, to one millisecond.
pub(super) fn with_a_simpler_network(plan: &RunSpec) -> Vec<RunSpec> {
    let network = |plan: &mut RunSpec| (plan.config.latency_min_ms, plan.config.latency_max_ms) = (1, 1);
    let disk = |plan: &mut RunSpec| (plan.config.sync_min_ms, plan.config.sync_max_ms) = (1, 1);
    vec![edited(plan, network), edited(plan, disk)]
}

/// Removes the idle time at the beginning, or half of it.
pub(super) fn begun_earlier(plan: &RunSpec) -> Vec<RunSpec> {
    let first_steps = plan.script.iter().filter_map(|script| script.steps.first());
    let waits = first_steps.map(|step| u64::from(step.pause_ms));
    let timed = plan.faults.iter().filter(|fault| fault.on.is_none());
    let idle_ms = waits.chain(timed.map(|fault| fault.at_ms)).min().unwrap_or(0);
    let earlier = |by_ms: u64| {
        let mut plan = plan.clone();
        plan.config.duration_ms -= by_ms;
        plan.faults.iter_mut().for_each(|fault| fault.at_ms = fault.at_ms.saturating_sub(by_ms));
        for step in plan.script.iter_mut().filter_map(|script| script.steps.first_mut()) {
            step.pause_ms -= u32::try_from(by_ms).expect("no more than the wait");
        }
        plan
    };
    let times =
        [idle_ms, idle_ms / 2].into_iter().filter(|by_ms| (1..plan.config.duration_ms).contains(by_ms));
    times.map(earlier).collect()
}
