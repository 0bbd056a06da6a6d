//! Runs candidate plans in parallel and finds the first one in list order that still fails in the same way.
//!
//! All earlier candidates are also run, so the result does not depend on the thread count. Runs are counted as if there
//! were a single thread.

use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering};

use squall_checker::ViolationKind;
use squall_engine::facts::ServerEventKind;
use squall_engine::trial::{RunResult, RunSpec};
use squall_model::machine::path_pattern;
use squall_report::PlanSize;

use super::edits::edited;
use super::{Cause, ShrinkOptions};
use crate::experiment::Experiment;
use crate::explanation::{Culprit, explain, traceable_values};
use crate::shrink::plan_size;

/// The maximum number of plans in the cache of passing plans.
const PASSED_MAX: usize = 64;
/// A run of programs is abandoned after this many times the system calls of the failing run, plus the second number.
const STOPS_MAX: (u64, u64) = (3, 20_000);
/// While a hang of programs is shrunk, the recovery timeout is divided by the first number, but stays at least the
/// second, in milliseconds. Most of a failing candidate's time would otherwise go to waiting.
const SHORT_RECOVERY: (u64, u64) = (4, 1_000);

/// Runs candidate plans, and counts the runs until a limit is reached.
pub(super) struct CandidateRunner<'a> {
    experiment: Experiment,
    cause: Cause,
    limits: &'a ShrinkOptions<'a>,
    runs: u64,
    stopped: bool,
    /// For programs, the plans that have passed since the last failing one. Cached because different edits often
    /// produce the same plan.
    passed: Vec<RunSpec>,
    /// True if plans without steps are rejected. Probes number their values from the last step, so without any, the
    /// explanation could no longer trace the write.
    needs_step: bool,
    /// The texts that identify the exit of a server. An exit with other last log lines is another bug.
    exit_message: Vec<String>,
    stops_max: u64,
    /// The recovery timeout that candidates get instead of their own if they remove no fault, in milliseconds.
    pub(super) recovery_ms: Option<u64>,
}

impl<'a> CandidateRunner<'a> {
    /// Creates a runner. The run count starts at one, to include the `original` run that identified `cause`.
    pub(super) fn new(
        experiment: Experiment,
        cause: Cause,
        (plan, original): (&RunSpec, &RunResult),
        limits: &'a ShrinkOptions<'a>,
    ) -> Self {
        assert!(limits.jobs > 0, "candidates need at least one thread");
        let needs_step = original.first_violation().is_some_and(|violation| !violation.operations.is_empty())
            && original
                .lines
                .iter()
                .any(|line| line.kind == "invoke" && !traceable_values(&line.value).is_empty());
        let explained =
            experiment.system().has_programs().then(|| explain(&plan.config, original, None)).flatten();
        let exit_message = match explained.and_then(|checked| checked.conclusion.culprit) {
            Some(Culprit::Exit { quotation, .. }) => {
                quotation.lines().filter(|text| says(original, text)).map(String::from).collect()
            }
            _ => Vec::new(),
        };
        let stops_max = original.stops * STOPS_MAX.0 + STOPS_MAX.1;
        let is_hang = original.first_violation().is_some_and(|violation| violation.is(ViolationKind::Hang));
        let short_ms = (plan.config.recovery_ms / SHORT_RECOVERY.0).max(SHORT_RECOVERY.1);
        let can_shorten = is_hang && experiment.system().has_programs() && short_ms < plan.config.recovery_ms;
        Self {
            recovery_ms: can_shorten.then_some(short_ms),
            experiment,
            cause,
            limits,
            runs: 1,
            stopped: false,
            passed: Vec::new(),
            needs_step,
            exit_message,
            stops_max,
        }
    }

    /// Returns true if a limit is reached, so that no further candidate may run.
    pub(super) fn is_exhausted(&self) -> bool {
        self.stopped || self.runs >= self.limits.runs_max
    }

    /// Returns the number of runs that were used so far.
    pub(super) fn runs(&self) -> u64 {
        self.runs
    }

    /// Returns the index, plan and result of the first candidate that is no larger than `size`, and fails with the
    /// original cause.
    pub(super) fn first_failing(
        &mut self,
        mut plans: Vec<RunSpec>,
        size: PlanSize,
    ) -> Option<(usize, RunSpec, RunResult)> {
        if self.is_exhausted() {
            return None;
        }
        let left = usize::try_from(self.limits.runs_max - self.runs).unwrap_or(usize::MAX);
        plans.truncate(left);
        let next = AtomicUsize::new(0);
        let found: Mutex<Option<(usize, RunResult)>> = Mutex::new(None);
        let first = || found.lock().expect("no panic while it is held").as_ref().map(|(at, _)| *at);
        let should_stop = self.limits.should_stop;
        let (experiment, cause, exit_message, stops_max) =
            (&self.experiment, &self.cause, &self.exit_message, self.stops_max);
        let recovery_ms = self.recovery_ms;
        let failing_run = |plan: &RunSpec| {
            // Without one of its faults, a server may only be slow to recover. If that passed for the hang, the
            // remaining runs would go to the wrong plan.
            let short_ms = if plan_size(plan).faults < size.faults { None } else { recovery_ms };
            let short = short_ms.map(|time_ms| edited(plan, |plan| plan.config.recovery_ms = time_ms));
            let plan = short.as_ref().unwrap_or(plan);
            let outcome = experiment.for_spec(plan).ok()?.execute_within(plan, Some(stops_max));
            (cause.is_in(&outcome) && exit_message.iter().all(|text| says(&outcome, text))).then_some(outcome)
        };
        let (passed, needs_step) = (&self.passed, self.needs_step);
        let is_skipped = |plan: &RunSpec| {
            plan_size(plan).order() > size.order()
                || passed.contains(plan)
                || needs_step && plan.script.iter().all(|script| script.steps.is_empty())
        };
        let work = || {
            loop {
                let at = next.fetch_add(1, Ordering::Relaxed);
                let Some(plan) = plans.get(at) else { return };
                if first().is_some_and(|first| first < at) || should_stop() {
                    return;
                }
                if is_skipped(plan) {
                    continue;
                }
                let Some(outcome) = failing_run(plan) else { continue };
                let mut found = found.lock().expect("no panic while it is held");
                if found.as_ref().is_none_or(|(first, _)| at < *first) {
                    *found = Some((at, outcome));
                }
            }
        };
        std::thread::scope(|scope| {
            for _ in 1..self.limits.jobs.min(plans.len()) {
                scope.spawn(work);
            }
            work();
        });
        self.stopped = should_stop();
        let found = found.into_inner().expect("no panic while it was held");
        let tried = &plans[..found.as_ref().map_or(plans.len(), |(at, _)| at + 1)];
        self.runs += tried.iter().filter(|plan| !is_skipped(plan)).count() as u64;
        let Some((at, outcome)) = found else {
            if self.experiment.system().has_programs() {
                self.passed.extend(plans.into_iter().take(PASSED_MAX - self.passed.len()));
            }
            return None;
        };
        self.passed.clear();
        Some((at, plans.swap_remove(at), outcome))
    }
}

/// Returns true if a violation of a run quotes `text`, whose numbers may be masked. So may an exit that a disk fault has
/// excused, if the outage after it is the violation.
fn says(outcome: &RunResult, text: &str) -> bool {
    let has_exit = outcome.first_violation().is_some_and(|first| first.is(ViolationKind::Exit));
    let excused = outcome.node_events.iter().filter_map(|event| match &event.what {
        ServerEventKind::StoppedByDisk { reason } if !has_exit => Some(reason),
        _ => None,
    });
    let mut messages = outcome.findings.violations().map(|violation| &violation.message).chain(excused);
    messages.any(|message| message.contains(text) || path_pattern(message).contains(text))
}
