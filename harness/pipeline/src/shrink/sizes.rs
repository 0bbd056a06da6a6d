//! Edits that make one dimension of a plan smaller: clients, servers, keys, steps, logs, batches, latencies, waiting time.
//!
//! An edited plan may be invalid or may pass; the caller finds out by running it. Edits that remove operations and
//! faults are in [`edits`](super::edits).

use std::collections::BTreeSet;

use squall_model::protocols::Mode;
use squall_workloads::Decide;

use squall_engine::nemesis::PlannedFaultSpec;
use squall_engine::nemesis::{FaultSpec, PRIMARY_BACKUP_NODES_MIN, PartitionFaultSpec, SHARDED_NODES_MIN};
use squall_engine::trial::RunSpec;

use super::edits::{OPERATIONS_FEW, edited, steps, without_steps_at_same_times};
use super::timetable::Timetable;

/// The smallest number of clients whose operations can be concurrent.
pub(super) const CLIENTS_MIN: usize = 2;

/// The number of alternative RNG keys to try with a smaller cluster.
const OTHER_KEYS: u64 = 8;

/// The number of offsets to try when removing evenly spaced operations.
const PHASES: u64 = 6;

/// Returns `plans`, followed by copies with different RNG keys. Renumbering servers or clients changes the random
/// decisions anyway.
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

/// Sets the client count to the number of scripts. A fault that isolated a removed client isolates all clients instead.
pub(super) fn fit_to_scripts(plan: &mut RunSpec) {
    plan.config.clients = u32::try_from(plan.script.len()).expect("few clients");
    for fault in &mut plan.faults {
        if let FaultSpec::Partition(PartitionFaultSpec::ClientCut { clients, .. }) = &mut fault.fault
            && clients.iter().any(|client| *client >= plan.config.clients)
        {
            clients.clear();
        }
    }
}

/// Returns plans that keep only the first n clients and their operations, for increasing n.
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

/// Returns plans with one idle client removed, starting from the last client, whose removal renumbers no others.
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

/// Returns a plan without most idle clients, if that halves their number. The others keep their servers, which are
/// assigned in turn.
pub(super) fn without_idle_clients(plan: &RunSpec) -> Vec<RunSpec> {
    let servers = plan.config.nodes as usize;
    let Some(mut idle) = plan.script.first().cloned() else { return Vec::new() };
    idle.steps.clear();
    let mut scripts = vec![idle.clone(); servers.max(CLIENTS_MIN)];
    for (client, script) in plan.script.iter().enumerate().filter(|(_, script)| !script.steps.is_empty()) {
        let is_free = |place: &usize| scripts.get(*place).is_none_or(|other| other.steps.is_empty());
        let place = (client % servers..=client).step_by(servers).find(is_free).unwrap_or(client);
        scripts.resize(scripts.len().max(place + 1), idle.clone());
        scripts[place] = script.clone();
    }
    if 2 * scripts.len() > plan.script.len() {
        return Vec::new();
    }
    vec![edited(plan, |plan| {
        plan.script = scripts;
        fit_to_scripts(plan);
    })]
}

/// Returns plans with fewer servers, smallest first. Faults that targeted removed servers are retargeted.
pub(super) fn with_fewer_nodes(plan: &RunSpec) -> Vec<RunSpec> {
    if plan.config.mode.description().protocol == Some(Mode::Single) {
        return Vec::new();
    }
    let smaller = |nodes: u32| with_nodes(plan, nodes);
    if plan.config.mode.description().protocol == Some(Mode::PrimaryBackup) {
        return and_with_other_keys((PRIMARY_BACKUP_NODES_MIN..plan.config.nodes).map(smaller).collect());
    }
    and_with_other_keys((1..plan.config.nodes).step_by(2).map(smaller).collect())
}

/// Returns copies of a sharded plan with one replica per group, using several RNG keys.
pub(super) fn without_replication(plan: &RunSpec) -> Vec<RunSpec> {
    if plan.config.mode.description().protocol != Some(Mode::Sharded) || plan.config.tuning.unreplicated {
        return Vec::new();
    }
    let plan = edited(plan, |plan| {
        plan.config.tuning.unreplicated = true;
        plan.faults.retain(|planned| !planned.fault.needs_replication());
    });
    // The server count determines which groups share a server.
    and_with_other_keys(
        (SHARDED_NODES_MIN..=plan.config.nodes).map(|nodes| with_nodes(&plan, nodes)).collect(),
    )
}

/// Sets the number of servers. Faults that targeted removed servers are retargeted.
pub(super) fn with_nodes(plan: &RunSpec, nodes: u32) -> RunSpec {
    let retargeted = |fault: &PlannedFaultSpec| {
        let mut value = serde_json::to_value(fault).expect("plain data");
        wrap(&mut value, &["server"], nodes);
        wrap(&mut value, &["follower"], (nodes - 1).max(1));
        let mut moved: PlannedFaultSpec =
            super::edits::fault_from_json(&value).expect("the same fault of another server");
        // Two servers may now map to the same one, which can only be on one side of the partition.
        if let FaultSpec::Partition(PartitionFaultSpec::Split { left, right, .. }) = &mut moved.fault {
            let mut seen = BTreeSet::new();
            left.retain(|target| seen.insert(*target));
            right.retain(|target| seen.insert(*target));
        }
        moved
    };
    edited(plan, |plan| {
        plan.config.nodes = nodes;
        plan.faults = plan.faults.iter().map(retargeted).collect();
    })
}

/// Recursively reduces the numbers in the JSON fields listed in `names` modulo `count`.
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

/// Returns plans with one sub-operation removed from a multi-operation step.
pub(super) fn with_shorter_steps(plan: &RunSpec) -> Vec<RunSpec> {
    let mut plans = Vec::new();
    for (client, script) in plan.script.iter().enumerate() {
        for (at, step) in script.steps.iter().enumerate() {
            let parts = step.step.get("steps").and_then(serde_json::Value::as_array).map_or(0, Vec::len);
            if parts > 1 {
                for part in 0..parts {
                    let mut plan = plan.clone();
                    let step = &mut plan.script[client].steps[at].step;
                    step["steps"].as_array_mut().expect("it was one").remove(part);
                    plans.push(plan);
                }
            }
        }
    }
    plans
}

/// Returns the plan without its quiet period, which is most of the cost of a small candidate that passes.
pub(super) fn without_quiet_period(plan: &RunSpec) -> RunSpec {
    let mut plan = plan.clone();
    plan.config.rules.checks.quiet_ms = plan.config.rules.checks.quiet_ms.and(Some(0));
    plan
}

/// Returns plans with fewer keys, smallest first. Steps that used removed keys are remapped.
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

/// Returns plans that take snapshots more often, so that fewer operations are needed to fill the log.
///
/// The first variants keep all operations. The others remove operations in proportion, so that each snapshot is taken at
/// the same time as before.
pub(super) fn with_more_snapshots(plan: &RunSpec, timetable: &Timetable) -> Vec<RunSpec> {
    let steps = steps(plan);
    if steps.len() <= OPERATIONS_FEW {
        return Vec::new();
    }
    let now = plan.config.tuning.compaction_slots;
    let after = |slots, plan: &RunSpec| edited(plan, |plan| plan.config.tuning.compaction_slots = slots);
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

/// Returns plans with smaller batches, smallest first, so that even a few operations span several messages.
pub(super) fn with_smaller_batches(plan: &RunSpec) -> Vec<RunSpec> {
    if steps(plan).len() <= OPERATIONS_FEW {
        return Vec::new();
    }
    let smaller = |entries| edited(plan, |plan| plan.config.tuning.batch_entries = entries);
    let counts = [1, 2, 4, 16, 64].into_iter().filter(|entries| *entries < plan.config.tuning.batch_entries);
    counts.map(smaller).collect()
}

/// Returns plans in which all message latencies, or all fsync latencies, are 1 ms.
pub(super) fn with_a_simpler_network(plan: &RunSpec) -> Vec<RunSpec> {
    let network = |plan: &mut RunSpec| (plan.config.latency_min_ms, plan.config.latency_max_ms) = (1, 1);
    let disk = |plan: &mut RunSpec| (plan.config.sync_min_ms, plan.config.sync_max_ms) = (1, 1);
    vec![edited(plan, network), edited(plan, disk)]
}

/// Returns plans with all or half of the initial idle time removed.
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
