//! Guided search: a source of plans that aims extra faults at the steps of a protocol.
//!
//! A plan depends only on its seed. Mutating the plans that reached new states never found a bug sooner than new seeds did,
//! so coverage is only counted.

mod targeting;

use std::ops::RangeInclusive;

use squall_checker::Verdict;
use squall_engine::nemesis::budget::time_without_service_ms;
use squall_engine::nemesis::generate::STOPPED_PERCENT_MAX;
use squall_engine::nemesis::{FaultSelection, PlannedFaultSpec};
use squall_engine::trial::RunSpec;
use squall_pipeline::experiment::Experiment;
use squall_workloads::Decide;

use targeting::FaultTargets;

pub use crate::migrate::guided_runs::GuidedRun;

/// The share of plans that get extra faults, in parts per million.
const TARGETED_PPM: u32 = 750_000;
/// How many protocol steps those faults aim at.
const TARGETED_STEPS: RangeInclusive<u64> = 4..=16;

/// Returns a seed's plan, mostly with extra faults, and true if it has any. Those leave the service available for as long
/// as generated faults do.
pub fn plan(experiment: &Experiment, seed: u64) -> (RunSpec, bool) {
    let (mut plan, mut draw) = (experiment.spec(seed), Decide::new(seed).at("guided", &[]));
    let (topology, usual) = (plan.config.topology(), plan.faults.len());
    let steps = if draw.chance(TARGETED_PPM) { draw.range(TARGETED_STEPS) } else { 0 };
    let mut targets = FaultTargets::new(&topology);
    let mut targeted: Vec<_> = (0..steps).flat_map(|_| targets.faults(&topology, &mut draw)).collect();
    if let Ok(selection) = plan.config.nemesis.parse::<FaultSelection>() {
        selection.restrict(&mut targeted);
    }
    let first_id = plan.faults.iter().map(|planned| planned.id).max().unwrap_or(0) + 1;
    plan.faults.extend((first_id..).zip(targeted).map(|(id, planned)| PlannedFaultSpec { id, ..planned }));
    let is_too_much = |plan: &RunSpec| {
        time_without_service_ms(&plan.faults, &topology) * 100 > topology.horizon_ms * STOPPED_PERCENT_MAX
            || plan.check().is_err()
    };
    while plan.faults.len() > usual && is_too_much(&plan) {
        plan.faults.pop();
    }
    plan.faults.sort_by_key(|planned| (planned.at_ms, planned.id));
    let is_changed = plan.faults.len() > usual;
    (plan, is_changed)
}

/// Returns how many runs it takes to find a failure, using guided search or consecutive seeds. Returns `None` if it
/// takes more than `runs_max`.
pub fn runs_to_find(experiment: &Experiment, seed_first: u64, runs_max: u64, is_guided: bool) -> Option<u64> {
    let is_found = |nth: &u64| {
        let seed = seed_first.wrapping_add(*nth);
        let plan = if is_guided { plan(experiment, seed).0 } else { experiment.spec(seed) };
        experiment.execute(&plan).verdict() == Verdict::Invalid
    };
    (0..runs_max).find(is_found).map(|nth| nth + 1)
}

#[cfg(test)]
pub(crate) mod tests;
