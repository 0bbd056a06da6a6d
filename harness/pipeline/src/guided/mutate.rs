//! Mutates plans: moves faults, makes them longer or shorter, adds and removes them, and combines two plans.
//!
//! A mutated plan passes the checks of all plans and leaves the service undisturbed for as long as drawn plans do.

use squall_workloads::decide::Draw;

use crate::experiment::Experiment;
use squall_engine::nemesis::FaultId;
use squall_engine::nemesis::PlannedDisturbance;
use squall_engine::nemesis::budget::time_without_service_ms;
use squall_engine::nemesis::generate::STOPPED_PERCENT_MAX;
use squall_engine::trial::RunSpec;

/// The largest number of faults in a mutated plan.
const FAULTS_MAX: usize = 30;
/// The probability that a mutated plan has the faults of two plans, in parts per million.
const COMBINED_PPM: u32 = 500_000;
/// The number of times that a mutation is tried until it gives a plan that can run.
const ATTEMPTS: usize = 8;

/// Mutates the first of two kept plans and adds the aimed faults. Without kept plans, adds them to the drawn plan. Returns
/// `None` if no attempt gives a plan that can run.
pub(super) fn mutated(
    parents: Option<(&RunSpec, &RunSpec)>,
    drawn: &RunSpec,
    aimed: &[PlannedDisturbance],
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
        // Each further attempt adds fewer of the aimed faults.
        next.faults.extend(aimed[..aimed.len() * left / ATTEMPTS].iter().cloned());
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
        // Keeps the faults and draws everything else anew: operations, latencies and random decisions.
        6 => {
            let faults = std::mem::take(&mut plan.faults);
            *plan = RunSpec { faults, ..fresh(draw) };
        }
        _ => plan.key = draw.u64(),
    }
}

/// Adds the faults of another plan after those of the first, both in half of their time.
fn combine(plan: &mut RunSpec, other: &RunSpec) {
    let halved = |fault: &PlannedDisturbance, from_ms: u64| PlannedDisturbance {
        at_ms: from_ms + fault.at_ms / 2,
        for_ms: fault.for_ms.div_ceil(2),
        ..fault.clone()
    };
    let first = plan.faults.iter().map(|fault| halved(fault, 0));
    let half_ms = plan.config.duration_ms / 2;
    let second = other.faults.iter().filter(|fault| fault.on.is_none()).map(|fault| halved(fault, half_ms));
    // Faults with triggers keep their time, from which they wait for their event.
    let waiting = other.faults.iter().filter(|fault| fault.on.is_some()).cloned();
    plan.faults = first.chain(second).chain(waiting).collect();
}

/// Gives each fault an id of its own, from 1. The first fault with an id keeps it, because its random decisions depend on it.
fn renumber(faults: &mut [PlannedDisturbance]) {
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
