//! Names the faults of a saved plan that did not fire in its replay.
//!
//! A fix may remove the event that a fault waits for, such as a reply during an fsync, and the replay is then rightly
//! valid. If the fault waits for a file that no server touches, though, the plan no longer tests anything.

use std::collections::BTreeSet;

use squall_engine::facts::{FileOperation, Finding, ServerEventKind};
use squall_engine::nemesis::{FaultId, PlannedFaultSpec};
use squall_engine::trial::{RunResult, RunSpec};

/// Returns the ids of the faults that did not fire in a run of the plan.
#[doc(hidden)]
pub fn unfired_faults<T>(plan: &RunSpec<T>, outcome: &RunResult) -> Vec<FaultId> {
    let has_fired = |planned: &PlannedFaultSpec| {
        outcome.faults.iter().any(|episode| {
            // A message delay may have taken the place of a fault that could not fire.
            let is_same = episode.fault.as_ref().is_none_or(|fault| fault.name() == planned.fault.name());
            episode.id == planned.id && episode.withheld.is_none() && is_same
        })
    };
    plan.faults.iter().filter(|planned| !has_fired(planned)).map(|planned| planned.id).collect()
}

/// Adds a finding for each fault that did not fire in a replay. `original` is the stored run, if its faults are known.
#[doc(hidden)]
pub fn note_unfired_faults<T>(plan: &RunSpec<T>, original: Option<&RunResult>, outcome: &mut RunResult) {
    let idle =
        original.map_or_else(|| plan.config.idle_faults.clone(), |original| unfired_faults(plan, original));
    let (unfired, files) = (unfired_faults(plan, outcome), touched_files(outcome));
    // A generated plan has many faults on the chance that they fire. It is the only kind of plan with minima.
    let are_all_needed = original.is_some() || plan.minima.is_none();
    let has_ended_early = outcome.first_violation().is_some();
    for planned in
        plan.faults.iter().filter(|planned| unfired.contains(&planned.id) && !idle.contains(&planned.id))
    {
        let words = format!("the fault \"{planned}\" did not fire");
        let lacks_file = planned
            .on
            .as_ref()
            .is_some_and(|on| on.event.names_another_file(files.iter().map(String::as_str)));
        outcome.findings.add(if lacks_file && are_all_needed && !has_ended_early {
            let remedy = "no server touches a file that its trigger names. If the file has a new name, change the trigger in the plan";
            Finding::TooLittle { words: format!("vacuous: {words}, and {remedy}") }
        } else {
            Finding::note(words)
        });
    }
}

/// Returns the names of the files and directories at the run's crash points.
fn touched_files(outcome: &RunResult) -> BTreeSet<String> {
    let mut names = BTreeSet::new();
    for event in &outcome.node_events {
        let ServerEventKind::CrashPoint(call) = &event.what else { continue };
        let target = if let FileOperation::Rename { to } = &call.act { Some(to) } else { None };
        names.extend(
            target
                .into_iter()
                .chain([&call.file])
                .filter_map(|path| path.rsplit('/').next())
                .map(String::from),
        );
    }
    names
}
