//! Generates weaker variants of faults: shorter, later, or of a milder kind.
//!
//! Every variant is strictly weaker than the fault it replaces, so weakening terminates.

use squall_model::protocols::EVENT_KINDS;

use squall_engine::nemesis::{PlannedFaultSpec, TriggerSpec};
use squall_engine::nemesis::{Target, TriggerPhase};
use squall_engine::trial::RunSpec;

use super::edits::edited;
use super::timetable::Timetable;

/// Returns plans in which one fault is replaced by one of its variants.
fn with_variants(
    plan: &RunSpec,
    variants: impl Fn(&PlannedFaultSpec) -> Vec<PlannedFaultSpec>,
) -> Vec<RunSpec> {
    let mut plans = Vec::new();
    for (at, fault) in plan.faults.iter().enumerate() {
        plans.extend(
            variants(fault).into_iter().map(|variant| edited(plan, |plan| plan.faults[at] = variant)),
        );
    }
    plans
}

/// Returns plans in which one fault is shorter or of a milder kind.
pub(super) fn with_a_weaker_fault(plan: &RunSpec) -> Vec<RunSpec> {
    with_variants(plan, weaker)
}

/// Returns plans in which one fault has a start condition that is easier to describe:
/// - the first event of some kind instead of a fixed time
/// - a fixed time instead of a later event or a specific server's event
/// - an earlier occurrence of the event instead of a later one
/// - after the event instead of during it
pub(super) fn with_a_simpler_trigger(plan: &RunSpec, timetable: &Timetable) -> Vec<RunSpec> {
    with_variants(plan, |fault| plainer(fault, at_its_time(fault, plan, timetable)))
}

/// Returns plans in which one fault fires at its observed time instead of after a number of events. Removing operations
/// removes events, so the same count would refer to a different time.
pub(super) fn with_a_time_for_a_count(plan: &RunSpec, timetable: &Timetable) -> Vec<RunSpec> {
    with_variants(plan, |fault| {
        let counts = fault.on.as_ref().is_some_and(|trigger| trigger.nth > 1);
        if counts { at_its_time(fault, plan, timetable) } else { Vec::new() }
    })
}

/// Returns variants of a triggered fault that start at the time it fired and end no later than the chaos phase. Returns
/// none if the fault never fired or targets the server that triggered it.
fn at_its_time(fault: &PlannedFaultSpec, plan: &RunSpec, timetable: &Timetable) -> Vec<PlannedFaultSpec> {
    let waits = fault.on.is_some() && !fault.fault.targets().contains(&Target::Actor);
    if !waits {
        return Vec::new();
    }
    let Some(&fired_ms) = timetable.fired_ms.get(&fault.id) else { return Vec::new() };
    let end_ms = plan.config.duration_ms;
    // A timed fault fires at the start of a millisecond, but the event may have occurred later within that millisecond.
    let times = (fired_ms..=fired_ms + 1).filter(|at_ms| *at_ms < end_ms);
    let at = |at_ms| PlannedFaultSpec {
        at_ms,
        for_ms: fault.for_ms.min(end_ms - at_ms),
        on: None,
        ..fault.clone()
    };
    times.map(at).collect()
}

fn plainer(fault: &PlannedFaultSpec, at_its_time: Vec<PlannedFaultSpec>) -> Vec<PlannedFaultSpec> {
    let on = |trigger: TriggerSpec| PlannedFaultSpec { at_ms: 0, on: Some(trigger), ..fault.clone() };
    match &fault.on {
        // A frequent event would be no clearer than a fixed time.
        None => ["leader-elected", "step-down", "candidate", "promise-sent"]
            .into_iter()
            .filter(|event| EVENT_KINDS.contains(event))
            .map(|event| on(TriggerSpec::first(event)))
            .collect(),
        Some(trigger) => {
            let mut variants = Vec::new();
            if trigger.nth > 1 {
                variants.push(on(TriggerSpec { nth: 1, ..trigger.clone() }));
                variants.push(on(TriggerSpec { nth: trigger.nth / 2, ..trigger.clone() }));
                variants.push(on(TriggerSpec { nth: trigger.nth - 1, ..trigger.clone() }));
            }
            if trigger.delay_ms > 0 {
                let immediate = TriggerSpec { delay_ms: 0, ..trigger.clone() };
                variants.push(PlannedFaultSpec { on: Some(immediate), ..fault.clone() });
            }
            if trigger.of.is_some() {
                variants.push(on(TriggerSpec { of: None, ..trigger.clone() }));
            }
            if trigger.moment != TriggerPhase::After {
                variants.push(on(TriggerSpec { moment: TriggerPhase::After, ..trigger.clone() }));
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

fn weaker(fault: &PlannedFaultSpec) -> Vec<PlannedFaultSpec> {
    let mut variants: Vec<PlannedFaultSpec> = fault
        .fault
        .milder()
        .into_iter()
        .map(|milder| PlannedFaultSpec { fault: milder, ..fault.clone() })
        .collect();
    for part in [8, 4, 2] {
        let for_ms = fault.for_ms / part;
        if for_ms > 0 {
            variants.push(PlannedFaultSpec { for_ms, ..fault.clone() });
            if fault.on.is_none() {
                variants.push(PlannedFaultSpec { at_ms: fault.end_ms() - for_ms, for_ms, ..fault.clone() });
            }
        }
    }
    variants
}
