//! Edits that remove something from a plan: time, operations, faults, or all operations of a client.
//!
//! An edited plan may be invalid or may pass; the caller finds out by running it. Edits that reduce a size parameter
//! are in [`sizes`](super::sizes).

use std::collections::BTreeSet;
use std::ops::Range;

use squall_engine::nemesis::EndingEvent;
use squall_engine::trial::RunSpec;
use squall_workloads::Decide;

use super::timetable::{StepTimes, Timetable};

/// A plan with at most this many operations is readable enough to skip random subsampling.
pub(super) const OPERATIONS_FEW: usize = 8;

/// The time margins around the witness operations within which other operations are kept, in milliseconds.
const MARGINS_MS: [u64; 4] = [0, 10, 50, 250];

/// The number of random subsets of operations to try.
const SELECTIONS: u64 = 200;

/// Returns a copy of `plan` with `edit` applied.
pub(super) fn edited(plan: &RunSpec, edit: impl FnOnce(&mut RunSpec)) -> RunSpec {
    let mut plan = plan.clone();
    edit(&mut plan);
    plan
}

/// Ends the chaos phase at `end_ms`. Active faults end then, and later ones are removed.
pub(super) fn ended_at(plan: &RunSpec, end_ms: u64) -> RunSpec {
    edited(plan, |plan| {
        plan.config.duration_ms = end_ms;
        for fault in plan.faults.iter_mut().filter(|fault| EndingEvent::of(fault).is_some()) {
            fault.at_ms = end_ms.saturating_sub(fault.for_ms);
        }
        plan.faults.retain(|fault| fault.at_ms < end_ms);
        for fault in &mut plan.faults {
            fault.for_ms = fault.for_ms.min(end_ms - fault.at_ms);
        }
    })
}

/// Returns plans that keep only the steps near the violation's witness operations, with increasing margins.
pub(super) fn around_the_witness(plan: &RunSpec, timetable: &Timetable) -> Vec<RunSpec> {
    let times =
        |(client, at): &(usize, usize)| timetable.operations.get(*client).and_then(|steps| steps.get(*at));
    let span = |times: &StepTimes| (times.invoked_ms, times.completed_ms.unwrap_or(times.invoked_ms));
    let proof: Vec<(u64, u64)> = timetable.proof.iter().filter_map(times).map(span).collect();
    let all = steps(plan);
    let around = |margin_ms: &u64| {
        let is_near = |(from, to): (u64, u64)| {
            proof.iter().any(|(first, last)| from <= last + margin_ms && *first <= to + margin_ms)
        };
        let is_far = |step: &&(usize, usize)| !times(step).is_some_and(|times| is_near(span(times)));
        without_steps_at_same_times(plan, timetable, &all.iter().filter(is_far).copied().collect())
    };
    if proof.is_empty() { Vec::new() } else { MARGINS_MS.iter().map(around).collect() }
}

/// Removes the steps that were never invoked in the run.
pub(super) fn without_idle_steps(plan: &RunSpec, timetable: &Timetable) -> RunSpec {
    edited(plan, |plan| {
        for (client, script) in plan.script.iter_mut().enumerate() {
            script.steps.truncate(timetable.invoked(client));
        }
    })
}

/// Removes the faults in the given index range.
pub(super) fn without_faults(plan: &RunSpec, range: Range<usize>) -> RunSpec {
    edited(plan, |plan| drop(plan.faults.drain(range)))
}

/// Removes all operations of the given clients. Client numbers are preserved, so other clients' random decisions do not
/// change.
pub(super) fn with_idle_clients(plan: &RunSpec, range: Range<usize>) -> RunSpec {
    edited(plan, |plan| plan.script[range].iter_mut().for_each(|script| script.steps.clear()))
}

/// Lists all steps as (client, position), sorted by id, which is roughly chronological.
pub(super) fn steps(plan: &RunSpec) -> Vec<(usize, usize)> {
    let mut steps: Vec<(u32, usize, usize)> = Vec::new();
    for (client, script) in plan.script.iter().enumerate() {
        steps.extend(script.steps.iter().enumerate().map(|(at, step)| (step.id, client, at)));
    }
    steps.sort_unstable();
    steps.into_iter().map(|(_, client, at)| (client, at)).collect()
}

/// Removes a range of [`steps`]. Returns a plan in which the remaining operations keep their start times and, if a
/// single step is removed, also one in which they keep their pauses.
pub(super) fn without_steps(plan: &RunSpec, timetable: &Timetable, range: Range<usize>) -> Vec<RunSpec> {
    let is_single = range.len() == 1;
    let removed: BTreeSet<(usize, usize)> = steps(plan)[range].iter().copied().collect();
    let same_times = without_steps_at_same_times(plan, timetable, &removed);
    if !is_single {
        return vec![same_times];
    }
    let mut same_waits = plan.clone();
    for (client, at) in removed {
        same_waits.script[client].steps.remove(at);
    }
    if same_waits == same_times { vec![same_times] } else { vec![same_times, same_waits] }
}

/// Removes steps and adjusts the pauses so that the remaining operations keep their start times.
pub(super) fn without_steps_at_same_times(
    plan: &RunSpec,
    timetable: &Timetable,
    removed: &BTreeSet<(usize, usize)>,
) -> RunSpec {
    let mut plan = plan.clone();
    for (client, script) in plan.script.iter_mut().enumerate() {
        let old = std::mem::take(&mut script.steps);
        let mut before = None;
        for (at, mut step) in old.into_iter().enumerate().filter(|(at, _)| !removed.contains(&(client, *at)))
        {
            // A step whose predecessor is unchanged keeps its pause.
            let follows = before.map_or(at == 0, |before: usize| before + 1 == at);
            if !follows && let Some(wait_ms) = timetable.wait_ms(client, before, at) {
                step.pause_ms = wait_ms;
            }
            script.steps.push(step);
            before = Some(at);
        }
    }
    plan
}

/// Returns plans with a random subset of the steps and new random decisions, or none if the plan is already short.
///
/// A failure that depends on the timing of many operations may vanish when any one is removed, yet reappear with a few
/// operations and different random decisions.
pub(super) fn with_random_steps(plan: &RunSpec, timetable: &Timetable) -> Vec<RunSpec> {
    let steps = steps(plan);
    if steps.len() <= OPERATIONS_FEW {
        return Vec::new();
    }
    let decide = Decide::new(plan.key).derive("shrink.some", &[steps.len() as u64]);
    let selected = |nth: u64| {
        let mut draw = decide.at("pick", &[nth]);
        let removed_ppm = *draw.pick(&[250_000, 500_000, 750_000, 900_000]);
        let removed = steps.iter().copied().filter(|_| draw.chance(removed_ppm)).collect();
        let key = draw.u64();
        RunSpec { key, ..without_steps_at_same_times(plan, timetable, &removed) }
    };
    (0..SELECTIONS).map(selected).filter(|plan| self::steps(plan).len() < steps.len()).collect()
}

/// Converts an edited JSON value back to a fault. Going through text reuses the parser of plans, where `from_value` would
/// compile a second one.
pub(super) fn fault_from_json<T: serde::de::DeserializeOwned>(
    value: &serde_json::Value,
) -> serde_json::Result<T> {
    serde_json::from_slice(value.to_string().as_bytes())
}
