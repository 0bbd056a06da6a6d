//! Edits that remove something from a plan: time, operations, faults, or all operations of a client.
//!
//! An edited plan may be impossible to run, or may no longer fail; the caller finds out by running it. Edits that make a
//! dimension smaller are in [`sizes`](super::sizes).

use std::collections::BTreeSet;
use std::ops::Range;

use squall_engine::trial::RunSpec;
use squall_workloads::Decide;

use super::timetable::{StepTimes, Timetable};

/// A plan with at most this many operations is easy to read and is not thinned out at random.
pub(super) const OPERATIONS_FEW: usize = 8;

/// The times around a proof of which the operations may belong to its cause.
const MARGINS_MS: [u64; 4] = [0, 10, 50, 250];

/// The number of random selections of operations that are tried.
const SELECTIONS: u64 = 200;

/// Returns a copy of a plan to which `edit` was applied.
pub(super) fn edited(plan: &RunSpec, edit: impl FnOnce(&mut RunSpec)) -> RunSpec {
    let mut plan = plan.clone();
    edit(&mut plan);
    plan
}

/// Ends the chaos phase at `end_ms`. Active faults end then, and later ones are removed.
pub(super) fn ended_at(plan: &RunSpec, end_ms: u64) -> RunSpec {
    edited(plan, |plan| {
        plan.config.duration_ms = end_ms;
        plan.faults.retain(|fault| fault.at_ms < end_ms);
        for fault in &mut plan.faults {
            fault.for_ms = fault.for_ms.min(end_ms - fault.at_ms);
        }
    })
}

/// Removes the steps that are far from those which prove the violation. Returns plans that keep more and more around these.
pub(super) fn around_the_proof(plan: &RunSpec, timetable: &Timetable) -> Vec<RunSpec> {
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

/// Removes the faults at these positions of the plan's list.
pub(super) fn without_faults(plan: &RunSpec, range: Range<usize>) -> RunSpec {
    edited(plan, |plan| drop(plan.faults.drain(range)))
}

/// Removes all operations of these clients. The clients keep their numbers, so the decisions of the others do not change.
pub(super) fn with_idle_clients(plan: &RunSpec, range: Range<usize>) -> RunSpec {
    edited(plan, |plan| plan.script[range].iter_mut().for_each(|script| script.steps.clear()))
}

/// Lists all steps as (client, position), in the order of their ids, which is roughly the order of time.
pub(super) fn steps(plan: &RunSpec) -> Vec<(usize, usize)> {
    let mut steps: Vec<(u32, usize, usize)> = Vec::new();
    for (client, script) in plan.script.iter().enumerate() {
        steps.extend(script.steps.iter().enumerate().map(|(at, step)| (step.id, client, at)));
    }
    steps.sort_unstable();
    steps.into_iter().map(|(_, client, at)| (client, at)).collect()
}

/// Removes the steps in a range of [`steps`]. Returns a plan in which the other operations keep their times, and for a
/// single step also one in which they keep their waits.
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

/// Removes steps and adjusts the waits, so that the other operations are invoked at the same times as before.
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
            // A step that still follows the same one keeps its wait.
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

/// Returns plans that keep a random part of the steps and take every other random decision anew; none if the plan is
/// short.
///
/// A coincidence that needs many operations may survive the removal of none of them. A few of them under other decisions
/// may produce it again.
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
