//! Checks that running a plan is deterministic, and locates the first difference if it is not.
//!
//! A failing plan is rerun to record a full trace. The recording is accepted only if the rerun has the same event
//! digest or fails in the same way. An explicit check also compares the programs' system calls and output. It records
//! them from the first run on, because a rare difference may never occur again.

mod calls;
mod events;
pub(crate) mod report;

use squall_checker::Verdict;
use squall_engine::facts::{Check, CheckState, Remedy};
use squall_engine::trial::{CallLog, CallRecord, RunContext, RunOptions, RunResult};

use calls::CallComparison;
pub use report::Mismatch;
use report::Place;
pub(crate) use report::Subject;

/// How many pairs of fully traced runs to compare. Rare nondeterminism may not show up in the first pair.
const ATTEMPTS: usize = 3;

/// A run result, plus the nondeterminism error if the rerun differed.
pub type ConfirmedRun = (RunResult, Option<Box<Mismatch>>);

/// A function that runs one plan.
type Run<'a> = &'a dyn Fn(&RunContext) -> RunResult;

/// A run result, plus the system calls and output of its programs if they were recorded.
#[derive(Debug)]
#[non_exhaustive]
pub struct ObservedRun {
    pub outcome: RunResult,
    calls: Option<CallLog>,
}

impl From<RunResult> for ObservedRun {
    fn from(outcome: RunResult) -> Self {
        Self { outcome, calls: None }
    }
}

impl ObservedRun {
    pub(crate) fn new(run: Run<'_>, context: RunContext, records_calls: bool) -> Self {
        let context = RunContext { calls: records_calls.then(CallRecord::default), ..context };
        let outcome = run(&context);
        Self { outcome, calls: context.calls.map(|record| record.take_log()) }
    }

    /// Runs the plan again from boot and observes it in the same way, with a full trace if this run has failed.
    pub(crate) fn repeat(&self, run: Run<'_>, options: RunOptions) -> Self {
        let options = if self.outcome.verdict() == Verdict::Invalid { options.traced() } else { options };
        let context = RunContext { violation_us: self.outcome.violation_us(), ..options.into() };
        Self::new(run, context, self.calls.is_some())
    }

    /// Frees the record of system calls.
    pub(crate) fn into_outcome(self) -> RunResult {
        self.outcome
    }

    pub(crate) fn is_same_run(&self, other: &Self) -> bool {
        let key = |run: &Self| (run.outcome.verdict(), run.calls.as_ref().map(|calls| calls.digest));
        self.outcome.digest == other.outcome.digest && key(self) == key(other)
    }

    /// Returns false if one of the runs was interrupted or depended on real time.
    pub(crate) fn is_comparable(&self, other: &Self) -> bool {
        self.outcome.is_repeatable && other.outcome.is_repeatable
    }

    /// Describes how `other` differs from this run, as far as the two have recorded it.
    pub(crate) fn mismatch(&self, other: &Self) -> Mismatch {
        let logs = self.calls.as_ref().zip(other.calls.as_ref());
        let calls = logs.map(|logs| CallComparison::new(logs.into(), &self.outcome.nodes));
        let place = match (
            calls.as_ref().and_then(CallComparison::first_action),
            events::divergence(&self.outcome, &other.outcome),
        ) {
            (None | Some(Place::BeyondRecord), Some(event)) => Place::Event(event),
            (place, _) => place.unwrap_or(Place::Unknown),
        };
        Mismatch {
            digests: [self, other].map(|run| run.outcome.digest.clone()),
            place,
            inputs: calls.iter().flat_map(CallComparison::last_inputs).collect(),
            subject: if self.outcome.calls_digest == 0 { Subject::RustNodes } else { Subject::Programs },
        }
    }
}

/// Reruns a plan if the first run failed (with full tracing) or if `is_repeated` is set. Returns the second result if
/// both runs are identical or fail in the same way, and the first result otherwise.
pub fn confirm(
    run: Run<'_>,
    options: RunOptions,
    first: impl Into<ObservedRun>,
    is_repeated: bool,
) -> ConfirmedRun {
    let first = first.into();
    let is_worth_a_run = match first.outcome.verdict() {
        Verdict::Invalid => has_simulated_time(&first.outcome),
        _ => is_repeated && first.outcome.is_repeatable,
    };
    if !is_worth_a_run {
        let mut outcome = first.outcome;
        if is_repeated && !outcome.is_repeatable {
            let state = CheckState::not_performed(Remedy::Configuration, "the run is not reproducible");
            outcome.check_results.set(Check::Determinism, state);
        }
        return (outcome, None);
    }
    let second = first.repeat(run, options);
    conclude(run, options, first, second)
}

/// Compares two runs of a plan from boot, and selects the result as [`confirm`] does.
pub(crate) fn conclude(
    run: Run<'_>,
    options: RunOptions,
    first: ObservedRun,
    second: ObservedRun,
) -> ConfirmedRun {
    let is_requested = first.calls.is_some();
    let difference = compare(run, &first, &second, options);
    let is_equal = difference.is_none() && first.is_comparable(&second);
    let (first, second) = (first.outcome, second.outcome);
    let mut outcome = if is_equal || fail_alike(&first, &second) { second } else { first };
    if is_requested {
        let state = match difference {
            Some(_) => CheckState::Failed,
            None if is_equal => CheckState::Held,
            None => CheckState::not_performed(Remedy::MoreSeeds, "one of the two runs was interrupted"),
        };
        outcome.check_results.set(Check::Determinism, state);
    }
    (outcome, difference.map(Box::new))
}

/// Returns true if the run used simulated time and is therefore at least nearly reproducible. Programs run in real time
/// have no syscall digest.
pub(crate) fn has_simulated_time(outcome: &RunResult) -> bool {
    outcome.is_repeatable || outcome.calls_digest != 0
}

/// Returns true if both runs are invalid and their first violations come from the same check.
fn fail_alike(one: &RunResult, other: &RunResult) -> bool {
    let check = |outcome: &RunResult| {
        outcome
            .first_violation()
            .filter(|_| outcome.verdict() == Verdict::Invalid)
            .map(|first| first.check.clone())
    };
    check(one).is_some() && check(one) == check(other)
}

/// Compares two runs of a plan, and reruns it if they do not show where they first differ. Returns `None` if they are
/// identical or cannot be compared.
fn compare(run: Run<'_>, first: &ObservedRun, second: &ObservedRun, options: RunOptions) -> Option<Mismatch> {
    if first.is_same_run(second) || !first.is_comparable(second) {
        return None;
    }
    let mut found = first.mismatch(second);
    if !matches!(found.place, Place::Event(_) | Place::Unknown) {
        return Some(found);
    }
    let recorded =
        || Some(ObservedRun::new(run, options.traced().into(), true)).filter(|run| run.outcome.is_repeatable);
    for _ in 0..ATTEMPTS {
        // An interrupted run differs from any other, which says nothing about the system.
        let Some((one, other)) = recorded().and_then(|one| Some((one, recorded()?))) else {
            return Some(found);
        };
        let Mismatch { place, inputs, .. } = one.mismatch(&other);
        if !matches!(place, Place::Unknown) {
            return Some(Mismatch { place, inputs, ..found });
        }
    }
    // The traced runs may be equal by chance. Then the histories of the first two runs may still show the difference.
    if matches!(found.place, Place::Unknown) {
        found.place = Place::Hidden;
    }
    Some(found)
}
