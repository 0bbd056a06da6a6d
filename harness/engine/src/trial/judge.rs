//! Decides the verdict of a run, by the workload's checks and by the least activity that the plan requires.
//!
//! A violation makes a run invalid. A valid run with too little activity is vacuous: it shows nothing about the system.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use cpu_time::ThreadTime;
use squall_checker::{Bounds, CheckOutcome, Completion, History, Operation, Verdict};
use squall_workloads::Workload;

use super::outcome::{FaultRecord, OperationCounts, Outcome};
use super::plan::Minima;
use super::recorder::{EVENTS_MAX, OpOf, Recorder, RetOf};
use super::rules::TrialRules;

type OperationOf<W> = Operation<OpOf<W>, RetOf<W>>;

/// Checks the history of a run, and adds the result to an outcome that has everything else. Without `minima`, no run is
/// vacuous. Only the first `chaos_operations` operations count as activity under faults.
pub(crate) fn judge<W: Workload>(
    workload: &W,
    recorder: Recorder<W>,
    minima: Option<Minima>,
    chaos_operations: usize,
    trial: &TrialRules,
    outcome: &mut Outcome,
) {
    let Outcome { verdict, remarks, violations, .. } = outcome;
    let is_full = recorder.is_full();
    if is_full {
        remarks.push(format!("the history reached its bound of {EVENTS_MAX} events; clients stopped there"));
    }
    let (lines, history) = recorder.finish();
    let (checks, is_late) = check(workload, &history, trial);
    let violations_inside = std::mem::take(violations);
    for check in checks {
        *verdict = check.verdict.max(*verdict);
        remarks.extend(check.reason.iter().map(|reason| format!("{}: {reason}", check.check)));
        violations.extend(check.violations.iter().cloned());
        outcome.checks.push(check);
    }
    if let Some(time) = trial.check_max.filter(|_| *verdict == Verdict::Unknown) {
        let bound = if is_late {
            format!("within {} CPU seconds", time.as_secs())
        } else {
            "within its bounds".into()
        };
        remarks.push(format!(
            "the checker's search for an order of {} operations did not end {bound}. Use fewer .clients(…) or a shorter \
             .duration_ms(…), let results reveal the state soon (a queue needs more removals than additions), give the Spec \
             partitions, or raise .check_s(…)",
            history.operations().len()
        ));
        outcome.is_repeatable &= !is_late;
    }
    violations.extend(violations_inside);
    if !violations.is_empty() {
        *verdict = Verdict::Invalid;
    }
    if *verdict == Verdict::Valid
        && let Some(minima) = minima
    {
        let chaos = &history.operations()[..chaos_operations];
        let reasons = reasons_for_vacuity(workload, chaos, &outcome.faults, minima);
        if !reasons.is_empty() {
            *verdict = Verdict::Vacuous;
            remarks.extend(reasons);
        }
    }
    if is_full {
        *verdict = Verdict::Unknown.max(*verdict);
    }
    outcome.operations = count_by_outcome(workload, history.operations());
    outcome.lines = lines;
}

/// Runs the checks of a workload. Also returns true if their time has run out.
fn check<W: Workload>(
    workload: &W,
    history: &History<OpOf<W>, RetOf<W>>,
    trial: &TrialRules,
) -> (Vec<CheckOutcome>, bool) {
    let used = || ThreadTime::try_now().map_or(Duration::ZERO, |now| now.as_duration());
    let (end, is_late) = (trial.check_max.map(|time| used().saturating_add(time)), AtomicBool::new(false));
    let should_stop = || {
        squall_still::beat();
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

/// Lists the reasons why a valid run had too little activity to count. Empty: it counts.
fn reasons_for_vacuity<W: Workload>(
    workload: &W,
    chaos: &[OperationOf<W>],
    faults: &[FaultRecord],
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
    let (overlapping, completed) = overlapping(workload, chaos);
    require(
        "percent of operations that overlapped another on their key",
        percent(overlapping, completed),
        minima.concurrent_percent,
    );
    let effective = faults.iter().filter(|fault| fault.effective > 0).count() as u64;
    require("faults that changed something", effective, minima.effective_faults);
    reasons
}

fn percent(part: u64, whole: u64) -> u64 {
    (part * 100).checked_div(whole).unwrap_or(100)
}

/// Returns the number of completed operations that overlap another one on the same object, and of all completed
/// operations.
fn overlapping<W: Workload>(workload: &W, operations: &[OperationOf<W>]) -> (u64, u64) {
    let mut ends: BTreeMap<String, (u64, bool)> = BTreeMap::new();
    let (mut overlapping, mut completed) = (0, 0);
    for operation in operations {
        let Some(returned) = operation.returned else { continue };
        completed += 1;
        let key = workload.object(&operation.op).unwrap_or_default().into_owned();
        // Operations are sorted by invocation: one overlaps an earlier one that has not returned yet.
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
