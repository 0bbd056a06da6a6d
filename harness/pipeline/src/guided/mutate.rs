//! Mutates plans: moves faults, makes them longer or shorter, adds and removes them, and combines two plans.
//!
//! A mutated plan passes normal plan validation and leaves the service available for as long as generated plans do.

use squall_workloads::decide::Draw;

use crate::experiment::Experiment;
use squall_engine::nemesis::FaultId;
use squall_engine::nemesis::PlannedFaultSpec;
use squall_engine::nemesis::budget::time_without_service_ms;
use squall_engine::nemesis::generate::STOPPED_PERCENT_MAX;
use squall_engine::trial::RunSpec;

/// The maximum number of faults in a mutated plan.
const FAULTS_MAX: usize = 30;
/// The probability that a mutation combines the faults of two plans, in parts per million.
const COMBINED_PPM: u32 = 500_000;
/// The maximum number of attempts to produce a valid mutated plan.
const ATTEMPTS: usize = 8;

/// Mutates the first parent and adds the targeted faults. Without parents, adds them to the generated plan. Returns
/// `None` if no attempt produces a valid plan.
pub(super) fn mutated(
    parents: Option<(&RunSpec, &RunSpec)>,
    drawn: &RunSpec,
    targeted: &[PlannedFaultSpec],
    experiment: &Experiment,
    draw: &mut Draw,
) -> Option<RunSpec> {
    let before = parents.map_or(drawn, |(plan, _)| plan);
    for left in (1..=ATTEMPTS).rev() {
        let mut next = before.clone();
        if let Some((_, other)) = parents {
            if draw.chance(COMBINED_PPM) {
                combine(&mut next, other);
            }
            for _ in 0..draw.range(1..=3) {
                mutate(&mut next, other, experiment, draw);
            }
        }
        // Each retry adds fewer of the targeted faults.
        next.faults.extend(targeted[..targeted.len() * left / ATTEMPTS].iter().cloned());
        renumber(&mut next.faults);
        let topology = next.config.topology();
        let stopped = time_without_service_ms(&next.faults, &topology) * 100;
        let is_within_bounds =
            stopped <= topology.horizon_ms * STOPPED_PERCENT_MAX && next.faults.len() <= FAULTS_MAX;
        if is_within_bounds && !next.faults.is_empty() && next != *before && next.check().is_ok() {
            return Some(next);
        }
    }
    None
}

/// Makes one random change to a plan: to a fault, to the list of faults, or to the operations and random decisions.
fn mutate(plan: &mut RunSpec, other: &RunSpec, experiment: &Experiment, draw: &mut Draw) {
    let horizon_ms = plan.config.duration_ms;
    let fresh = |draw: &mut Draw| experiment.spec(draw.u64() >> 1);
    let at = draw.index(plan.faults.len().max(1));
    match draw.below(8) {
        0 => {
            let more = fresh(draw).faults;
            if !more.is_empty() {
                plan.faults.push(draw.pick(&more).clone());
            }
        }
        1 if plan.faults.len() > 1 => {
            plan.faults.remove(at);
        }
        2 => {
            if let Some(fault) = plan.faults.get_mut(at) {
                let by_ms = draw.range(0..=800);
                let later = fault.at_ms + by_ms;
                fault.at_ms = if draw.chance(500_000) { later } else { fault.at_ms.saturating_sub(by_ms) };
                fault.at_ms = fault.at_ms.min(horizon_ms.saturating_sub(fault.for_ms));
            }
        }
        3 => {
            if let Some(fault) = plan.faults.get_mut(at) {
                let longer = (fault.for_ms * 2).min(horizon_ms - fault.at_ms.min(horizon_ms - 1));
                fault.for_ms = if draw.chance(500_000) { longer } else { fault.for_ms.div_ceil(2) };
            }
        }
        // Adds a fault soon after another one, while its consequences last.
        4 => {
            let more = fresh(draw).faults;
            if let (Some(before), false) = (plan.faults.get(at), more.is_empty()) {
                let mut next = draw.pick(&more).clone();
                let at_ms = before.at_ms + draw.range(0..=before.for_ms + 300);
                next.at_ms = at_ms.min(horizon_ms.saturating_sub(next.for_ms));
                plan.faults.push(next);
            }
        }
        // Takes the early faults of one plan and the late faults of the other.
        5 => {
            let middle_ms = draw.below(horizon_ms);
            plan.faults.retain(|fault| fault.at_ms < middle_ms);
            plan.faults.extend(other.faults.iter().filter(|fault| fault.at_ms >= middle_ms).cloned());
        }
        // Keeps the faults and regenerates everything else: operations, latencies and random decisions.
        6 => {
            let faults = std::mem::take(&mut plan.faults);
            *plan = RunSpec { faults, ..fresh(draw) };
        }
        _ => plan.key = draw.u64(),
    }
}

/// Appends the faults of `other` to `plan`, compressing each plan's faults into half of the duration.
fn combine(plan: &mut RunSpec, other: &RunSpec) {
    let halved = |fault: &PlannedFaultSpec, from_ms: u64| PlannedFaultSpec {
        at_ms: from_ms + fault.at_ms / 2,
        for_ms: fault.for_ms.div_ceil(2),
        ..fault.clone()
    };
    let first = plan.faults.iter().map(|fault| halved(fault, 0));
    let half_ms = plan.config.duration_ms / 2;
    let second = other.faults.iter().filter(|fault| fault.on.is_none()).map(|fault| halved(fault, half_ms));
    // Triggered faults keep their start time, which is when they begin waiting for their event.
    let waiting = other.faults.iter().filter(|fault| fault.on.is_some()).cloned();
    plan.faults = first.chain(second).chain(waiting).collect();
}

/// Makes fault ids unique and nonzero. The first fault with a given id keeps it, because the id keys its random
/// decisions.
fn renumber(faults: &mut [PlannedFaultSpec]) {
    let mut used = std::collections::BTreeSet::from([0]);
    let mut free: FaultId = faults.iter().map(|fault| fault.id).max().unwrap_or(0) + 1;
    for fault in faults.iter_mut() {
        if !used.insert(fault.id) {
            fault.id = free;
            used.insert(free);
            free += 1;
        }
    }
    faults.sort_by_key(|fault| (fault.at_ms, fault.id));
}
