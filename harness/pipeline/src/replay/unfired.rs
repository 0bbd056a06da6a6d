//! Names what the replay of a saved plan has not tested: faults that did not fire, and checks that were not performed.
//!
//! A fix may remove the event that a fault waits for, such as a reply during an fsync, and the replay is then rightly
//! valid. If the fault waits for a file or a log line that no longer exists, though, the plan no longer tests anything.

use std::collections::BTreeSet;

use squall_engine::facts::{Check, CheckState, FileOperation, Finding, ServerEventKind};
use squall_engine::nemesis::{FaultId, PlannedFaultSpec};
use squall_engine::trial::{RunResult, RunSpec};

/// The advice for a saved plan that tests nothing any more.
const RETIRE: &str = "or delete the plan if it no longer applies";

/// Returns the checks that have failed in a run of servers. Those of other systems need nothing that could be removed.
pub fn failed_checks<T>(plan: &RunSpec<T>, outcome: &RunResult) -> Vec<Check> {
    let failed = outcome.check_results.0.iter().filter(|result| result.state == CheckState::Failed);
    if plan.config.system().has_machines {
        failed.map(|result| result.check.clone()).collect()
    } else {
        Vec::new()
    }
}

/// Returns the ids of the faults that did not fire in a run of the plan.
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

/// Adds a finding for each fault that did not fire in a replay, and for each check that once failed and was not performed.
/// `original` is the stored run, if its faults are known.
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
        let event = planned.on.as_ref().map(|on| &on.event);
        let missing = if event.is_some_and(|event| event.names_another_file(files.iter().map(String::as_str)))
        {
            Some("no server touches a file that its trigger names. If the file has a new name")
        } else if event.is_some_and(|event| event.names_another_line(logged_lines(outcome))) {
            Some("no server logs a line that its trigger matches. If the line has new words")
        } else {
            None
        };
        outcome.findings.add(match missing {
            Some(missing) if are_all_needed && !has_ended_early => Finding::TooLittle {
                words: format!("vacuous: {words}, and {missing}, change the trigger in the plan, {RETIRE}"),
            },
            _ => Finding::note(words),
        });
    }
    let failed =
        original.map_or_else(|| plan.config.failed_checks.clone(), |original| failed_checks(plan, original));
    for check in failed {
        let reason = match outcome.check_results.get(&check) {
            Some(CheckState::NotPerformed(omission)) => &omission.reason,
            None => "the cluster file no longer has it",
            Some(CheckState::Held | CheckState::Failed) => continue,
        };
        if !has_ended_early {
            let words = format!(
                "vacuous: this plan was saved for a failure of {check}, which was not tested, because {reason}. Restore that \
                 check, {RETIRE}"
            );
            outcome.findings.add(Finding::TooLittle { words });
        }
    }
}

fn logged_lines(outcome: &RunResult) -> impl Iterator<Item = &str> {
    outcome.node_events.iter().filter_map(|event| {
        if let ServerEventKind::Output { line, .. } = &event.what { Some(line.as_str()) } else { None }
    })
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
