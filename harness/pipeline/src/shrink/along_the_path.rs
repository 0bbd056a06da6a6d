//! Plans in which one fault interrupts one operation of an application, at each stage of its way through the services.
//!
//! An application often fails because a fault came between two steps of a job. Removing other operations changes when
//! that job runs, so the fault would miss it. These plans start the fault when a service receives the operation's id.

use squall_checker::SharedSort;
use squall_engine::nemesis::{Family, PlannedFaultSpec, TriggerSpec, VALUE_RECEIVED};
use squall_engine::trial::RunSpec;
use squall_workloads::ScriptedStep;

use super::edits::edited;
use super::timetable::Timetable;

/// The number of different faults to try, unless more families have fired.
const FAULTS_MAX: usize = 4;
/// The messages with the id at which to start a fault. The first two usually only queue the job.
const MESSAGES: [u32; 6] = [3, 4, 2, 5, 1, 6];
/// When the operation starts, and how long its messages may take, in milliseconds.
const START_MS: u32 = 100;
const PATH_MS: u64 = 1_500;

/// Returns the plans for the first operation that a failed assertion concerns, and the faults that followed it.
pub(super) fn candidates(plan: &RunSpec, timetable: &Timetable) -> Vec<RunSpec> {
    let Some((client, at)) = timetable.traced else { return Vec::new() };
    let invoked_ms = timetable.operations[client][at].invoked_ms;
    let mut fired: Vec<_> = plan
        .faults
        .iter()
        .filter_map(|planned| Some((*timetable.fired_ms.get(&planned.id)?, planned.clone())))
        .filter(|(at_ms, _)| (invoked_ms..=timetable.failed_ms).contains(at_ms))
        .collect();
    fired.sort_shared_by_key(|(at_ms, planned)| (planned.fault.family() == Family::Disk, *at_ms));
    let mut faults: Vec<PlannedFaultSpec> = Vec::new();
    for (_, mut planned) in fired {
        planned.fault = timetable.resolved.get(&planned.id).cloned().unwrap_or(planned.fault);
        if faults.iter().all(|other| other.fault != planned.fault) {
            faults.push(planned);
        }
    }
    // Every family gets a turn before any gets a second one.
    let mut families = Vec::new();
    let (mut faults, repeated): (Vec<_>, Vec<_>) = faults.into_iter().partition(|planned| {
        let is_new = !families.contains(&planned.fault.family());
        families.push(planned.fault.family());
        is_new
    });
    faults.extend(repeated.into_iter().take(FAULTS_MAX.saturating_sub(faults.len())));
    let candidate = |fault: &PlannedFaultSpec, nth| {
        edited(plan, |small| {
            small.script.iter_mut().for_each(|script| script.steps.clear());
            let step = ScriptedStep { pause_ms: START_MS, ..plan.script[client].steps[at].clone() };
            small.script[client].steps.push(step);
            let on = Some(TriggerSpec { nth, ..TriggerSpec::first(VALUE_RECEIVED) });
            small.faults = vec![PlannedFaultSpec { at_ms: 0, on, ..fault.clone() }];
            small.config.duration_ms = PATH_MS + fault.for_ms;
        })
    };
    let pairs = MESSAGES.into_iter().flat_map(|nth| faults.iter().map(move |fault| (fault, nth)));
    pairs.map(|(fault, nth)| candidate(fault, nth)).collect()
}
