//! Weaker variants of faults: shorter, later, or of a kind that does less.
//!
//! Every variant is strictly weaker than what it takes the place of, so that weakening comes to an end.

use squall_model::protocols::EVENT_KINDS;

use squall_engine::nemesis::{Cue, PlannedDisturbance};
use squall_engine::nemesis::{Moment, Target};
use squall_engine::trial::RunSpec;

use super::edits::edited;
use super::timetable::Timetable;

/// Returns plans in which a variant takes the place of one fault.
fn with_variants(
    plan: &RunSpec,
    variants: impl Fn(&PlannedDisturbance) -> Vec<PlannedDisturbance>,
) -> Vec<RunSpec> {
    let mut plans = Vec::new();
    for (at, fault) in plan.faults.iter().enumerate() {
        plans.extend(
            variants(fault).into_iter().map(|variant| edited(plan, |plan| plan.faults[at] = variant)),
        );
    }
    plans
}

/// Returns plans in which one fault is shorter, or of a kind that does less.
pub(super) fn with_a_weaker_fault(plan: &RunSpec) -> Vec<RunSpec> {
    with_variants(plan, weaker)
}

/// Returns plans in which one fault fires at a moment that is easier to describe: the first event of a kind instead of a
/// time, a time instead of a later event or the event of a certain server, an earlier event instead of a later one, after
/// an event instead of within it.
pub(super) fn with_a_plainer_moment(plan: &RunSpec, timetable: &Timetable) -> Vec<RunSpec> {
    with_variants(plan, |fault| plainer(fault, at_its_time(fault, plan, timetable)))
}

/// Returns plans in which one fault fires at a fixed time instead of after a number of events. The time is the one at which
/// it fired. Without some operations there are fewer events, so the same number would mean another moment.
pub(super) fn with_a_time_for_a_count(plan: &RunSpec, timetable: &Timetable) -> Vec<RunSpec> {
    with_variants(plan, |fault| {
        let counts = fault.on.as_ref().is_some_and(|trigger| trigger.nth > 1);
        if counts { at_its_time(fault, plan, timetable) } else { Vec::new() }
    })
}

/// Returns variants of a fault with a trigger that fire at a fixed time, the one at which the fault fired. There are none if
/// it never fired, or if it strikes the server whose event fired it. They end with the chaos phase at the latest.
fn at_its_time(fault: &PlannedDisturbance, plan: &RunSpec, timetable: &Timetable) -> Vec<PlannedDisturbance> {
    let waits = fault.on.is_some() && !fault.fault.targets().contains(&Target::Actor);
    let Some(&fired_ms) = timetable.fired_ms.get(&fault.id).filter(|_| waits) else { return Vec::new() };
    let end_ms = plan.config.duration_ms;
    // A fault with a time fires at the beginning of its millisecond, but the event may have been later in its own.
    let times = (fired_ms..=fired_ms + 1).filter(|at_ms| *at_ms < end_ms);
    let at = |at_ms| PlannedDisturbance {
        at_ms,
        for_ms: fault.for_ms.min(end_ms - at_ms),
        on: None,
        ..fault.clone()
    };
    times.map(at).collect()
}

fn plainer(fault: &PlannedDisturbance, at_its_time: Vec<PlannedDisturbance>) -> Vec<PlannedDisturbance> {
    let on = |trigger: Cue| PlannedDisturbance { at_ms: 0, on: Some(trigger), ..fault.clone() };
    match &fault.on {
        // What happens all the time is no better than a time.
        None => ["leader-elected", "step-down", "candidate", "promise-sent"]
            .into_iter()
            .filter(|event| EVENT_KINDS.contains(event))
            .map(|event| on(Cue::first(event)))
            .collect(),
        Some(trigger) => {
            let mut variants = Vec::new();
            if trigger.nth > 1 {
                variants.push(on(Cue { nth: 1, ..trigger.clone() }));
                variants.push(on(Cue { nth: trigger.nth / 2, ..trigger.clone() }));
                variants.push(on(Cue { nth: trigger.nth - 1, ..trigger.clone() }));
            }
            if trigger.of.is_some() {
                variants.push(on(Cue { of: None, ..trigger.clone() }));
            }
            if trigger.moment != Moment::After {
                variants.push(on(Cue { moment: Moment::After, ..trigger.clone() }));
            }
            if fault.at_ms > 0 {
                variants.push(on(trigger.clone()));
            }
            let is_plain = trigger.nth == 1 && trigger.of.is_none() && fault.at_ms == 0;
            if !is_plain {
                variants.extend(at_its_time);
            }
            variants
        }
    }
}

fn weaker(fault: &PlannedDisturbance) -> Vec<PlannedDisturbance> {
    let mut variants: Vec<PlannedDisturbance> = fault
        .fault
        .milder()
        .into_iter()
        .map(|milder| PlannedDisturbance { fault: milder, ..fault.clone() })
        .collect();
    for part in [8, 4, 2] {
        let for_ms = fault.for_ms / part;
        if for_ms > 0 {
            variants.push(PlannedDisturbance { for_ms, ..fault.clone() });
            if fault.on.is_none() {
                variants.push(PlannedDisturbance { at_ms: fault.end_ms() - for_ms, for_ms, ..fault.clone() });
            }
        }
    }
    variants
}
