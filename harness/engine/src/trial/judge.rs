//! Checks a run's history against the workload's checkers and the plan's minimum activity.
//!
//! A run without violations but with too little activity is vacuous, because it proves nothing about the system.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use cpu_time::ThreadTime;
use squall_checker::{
    Bounds, CheckOutcome, Completion, History, Operation, Verdict, Violation, ViolationKind,
};
use squall_workloads::Workload;

use super::plan::Minima;
use super::recorder::{EVENTS_MAX, OpOf, Recorded, Recorder, RetOf};
use super::result::{FaultEpisode, OperationCounts, RunResult};
use super::rules::TrialRules;
use crate::facts::{Check, CheckResult, CheckState, Finding, Remedy};

type OperationOf<W> = Operation<OpOf<W>, RetOf<W>>;

/// Checks a run's history and adds the findings to `outcome`. Without `minima`, no run is vacuous. The operations
/// before the range `under_faults` belong to the warm-up, and those after it do not count as activity.
pub(crate) fn judge<W: Workload>(
    workload: &W,
    recorder: Recorder<W>,
    minima: Option<Minima>,
    under_faults: Range<usize>,
    trial: &TrialRules,
    outcome: &mut RunResult,
) {
    let is_full = recorder.is_full();
    let Recorded { lines, write_lines, history } = recorder.finish();
    let (checks, is_late) = check(workload, &history, trial);
    outcome.operations = count_by_outcome(workload, history.operations());
    add_checks(
        outcome,
        checks,
        &CheckedHistory { operations: history.operations().len(), is_full, is_late },
        trial,
    );
    if let Some(minima) = minima {
        let chaos = &history.operations()[..under_faults.end];
        let reasons = reasons_for_vacuity(workload, chaos, under_faults.start, &outcome.faults, minima);
        outcome.findings.0.extend(reasons.into_iter().map(|words| Finding::TooLittle { words }));
    }
    outcome.lines = lines;
    outcome.write_lines = Some(write_lines);
}

/// Returns true if a history that is still growing has a violation already.
pub(super) fn has_violation<W: Workload>(workload: &W, recorder: &Recorder<W>, trial: &TrialRules) -> bool {
    let (checks, _) = check(workload, &recorder.history_so_far(), trial);
    checks.iter().any(|check| check.verdict == Verdict::Invalid)
}

/// The size of a checked history, and the limits that it reached.
struct CheckedHistory {
    operations: usize,
    /// True if clients have stopped because the history was full.
    is_full: bool,
    /// True if the checks timed out.
    is_late: bool,
}

/// Inserts the history checks' findings before the run's findings about internal invariants.
fn add_checks(
    outcome: &mut RunResult,
    checks: Vec<CheckOutcome>,
    history: &CheckedHistory,
    trial: &TrialRules,
) {
    let mut found = Vec::new();
    if history.is_full {
        let words = format!("the history reached its limit of {EVENTS_MAX} events, so clients stopped");
        found.push(Finding::Undecided { words });
    }
    found.extend(checks.iter().flat_map(findings_of));
    let worst = checks.iter().map(|check| check.verdict).max();
    if let Some(time) = trial.check_max.filter(|_| worst == Some(Verdict::Unknown)) {
        let bound = if history.is_late {
            format!("within {} CPU seconds", time.as_secs())
        } else {
            "within its limits".into()
        };
        found.push(Finding::note(format!(
            "the checker's search for an order of {} operations did not finish {bound}. Use fewer \
             .clients(…) or a shorter .duration(…), let results reveal the state soon (a queue needs \
             more removals than additions), give the Spec partitions, or raise .check_limit(…)",
            history.operations
        )));
        outcome.is_repeatable &= !history.is_late;
    }
    outcome.findings.0.splice(0..0, found);
    let has_successes = outcome.operations.ok > 0;
    outcome.check_results.0.splice(0..0, checks.iter().map(|check| result_of(check, has_successes)));
    outcome.checks = checks;
}

fn result_of(outcome: &CheckOutcome, has_successes: bool) -> CheckResult {
    let state = match outcome.verdict {
        Verdict::Invalid => CheckState::Failed,
        Verdict::Valid if has_successes => CheckState::Held,
        Verdict::Valid => CheckState::not_performed(Remedy::MoreSeeds, "no operation succeeded"),
        Verdict::Unknown | Verdict::Vacuous => CheckState::not_performed(
            Remedy::MoreSeeds,
            outcome.reason.as_deref().unwrap_or("it gave no reason"),
        ),
    };
    CheckResult { check: Check::History(outcome.check.clone()), state }
}

/// Converts a check's outcome to findings at least as severe as its verdict, even if it reports no reason.
fn findings_of(check: &CheckOutcome) -> Vec<Finding> {
    let mut found: Vec<Finding> = check.violations.iter().cloned().map(Finding::from).collect();
    let reason = check.reason.as_deref().unwrap_or("the check gives no reason for its verdict");
    let words = format!("{}: {reason}", check.check);
    match check.verdict {
        Verdict::Invalid if found.is_empty() => {
            found.push(Violation::new(&check.check, ViolationKind::Invalid.name(), words).into())
        }
        Verdict::Unknown => found.push(Finding::Undecided { words }),
        Verdict::Vacuous => found.push(Finding::TooLittle { words }),
        Verdict::Valid | Verdict::Invalid => {
            found.extend(check.reason.is_some().then_some(Finding::Note { words }))
        }
    }
    found
}

/// Runs a workload's checks. The returned flag is true if they timed out.
fn check<W: Workload>(
    workload: &W,
    history: &History<OpOf<W>, RetOf<W>>,
    trial: &TrialRules,
) -> (Vec<CheckOutcome>, bool) {
    let used = || ThreadTime::try_now().map_or(Duration::ZERO, |now| now.as_duration());
    let (end, is_late) = (trial.check_max.map(|time| used().saturating_add(time)), AtomicBool::new(false));
    let should_stop = || {
        squall_libc_shim::heartbeat();
        is_late.fetch_or(end.is_some_and(|end| used() > end), Relaxed);
        is_late.load(Relaxed)
    };
    let mut bounds =
        Bounds { should_stop: &should_stop, progress: Some(&trial.activity.search), ..Bounds::default() };
    if end.is_some() {
        bounds.steps_max = u64::MAX / 2;
    }
    let spec = workload.spec();
    trial.activity.checks.fetch_add(1, Relaxed);
    let checks = workload.checks().iter().map(|check| check.check(&spec, history, &bounds)).collect();
    trial.activity.checks.fetch_sub(1, Relaxed);
    (checks, is_late.into_inner())
}

fn count_by_outcome<W: Workload>(workload: &W, operations: &[OperationOf<W>]) -> OperationCounts {
    let mut counts = OperationCounts::default();
    for operation in operations {
        match &operation.completion {
            Completion::Ok(ret) if workload.is_mismatch(ret) => counts.fail += 1,
            Completion::Ok(_) => counts.ok += 1,
            Completion::Fail => counts.fail += 1,
            Completion::Info => counts.info += 1,
        }
    }
    counts
}

/// Returns the reasons why a run is vacuous, or an empty list if it had enough activity.
fn reasons_for_vacuity<W: Workload>(
    workload: &W,
    chaos: &[OperationOf<W>],
    warm_up_operations: usize,
    faults: &[FaultEpisode],
    minima: Minima,
) -> Vec<String> {
    let mut reasons = Vec::new();
    let mut require = |what: &str, value: u64, least: u64| {
        if value < least {
            reasons.push(format!("vacuous: {what}: {value}, at least {least} needed"));
        }
    };
    let ok = count_by_outcome(workload, chaos).ok;
    require("operations that succeeded", ok, minima.ok);
    require("percent of operations that succeeded", percent(ok, chaos.len() as u64), minima.ok_percent);
    let (warm_up, under_faults) = chaos.split_at(warm_up_operations);
    if !warm_up.is_empty() && !under_faults.is_empty() && minima.ok_percent > 0 {
        let ok = count_by_outcome(workload, under_faults).ok;
        require("operations that succeeded after the warm-up", ok, 1);
    }
    let (overlapping, completed) = overlapping(workload, chaos);
    require(
        "percent of operations that overlapped another on their key",
        percent(overlapping, completed),
        minima.concurrent_percent,
    );
    let effective = faults.iter().filter(|fault| fault.effective > 0).count() as u64;
    require("faults that had an effect", effective, minima.effective_faults);
    reasons
}

fn percent(part: u64, whole: u64) -> u64 {
    (part * 100).checked_div(whole).unwrap_or(100)
}

/// Returns the number of completed operations that overlap another on the same object, and the total number completed.
fn overlapping<W: Workload>(workload: &W, operations: &[OperationOf<W>]) -> (u64, u64) {
    let mut ends: BTreeMap<String, (u64, bool)> = BTreeMap::new();
    let (mut overlapping, mut completed) = (0, 0);
    for operation in operations {
        let Some(returned) = operation.returned else { continue };
        completed += 1;
        let key = workload.object(&operation.op).unwrap_or_default().into_owned();
        // Operations are sorted by invocation time, so an operation overlaps if an earlier one has not returned yet.
        let (end, counted) = ends.entry(key).or_insert((0, true));
        if operation.invoked <= *end {
            overlapping += 1 + u64::from(!*counted);
            *counted = true;
        } else {
            *counted = false;
        }
        *end = returned.max(*end);
    }
    (overlapping, completed)
}
