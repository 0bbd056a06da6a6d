//! Checks that running a plan is deterministic, and locates the first diverging event if it is not.
//!
//! A failing plan is rerun to record a full trace. The recording is accepted only if the rerun has the same event
//! digest or fails in the same way. Runs of programs are compared by their system calls.

use std::fmt;

use squall_checker::Verdict;

use squall_engine::facts::{TraceEvent, TraceStep};
use squall_engine::trial::{Actor, CallRecord, HistoryLine, RecordedCall, RunOptions};
use squall_engine::trial::{RunContext, RunResult};

#[doc(hidden)]
pub use crate::compat::{names::in_determinism::*, runs::rerun};

/// The maximum number of preceding events that a [`Divergence`] keeps as context.
const EVENTS_BEFORE: usize = 5;
/// How many pairs of fully traced runs to compare. Rare nondeterminism may not show up in the first pair.
const ATTEMPTS: usize = 3;
/// The prefix that marks an event description as a system call.
const CALL: &str = "call: ";

/// The error returned when two runs of the same plan differ.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "not deterministic: one plan produced digest {first}, then {second}; {difference}\nusual suspects: {}",
    usual_suspects(difference)
)]
pub struct NotDeterministic {
    /// The digest of all events in the first run.
    pub first: String,
    /// The digest of all events in the second run.
    pub second: String,
    /// The first event that differs between the runs, if one was found.
    pub difference: Difference,
}

/// Lists the common reasons why two runs of a plan differ.
fn usual_suspects(difference: &Difference) -> String {
    if matches!(difference, Difference::At(event) if event.is_call()) {
        return "a system call result that depends on the host, a host file that changes, the RDRAND \
         instruction in JIT-compiled code"
            .into();
    }
    let suspects = "an unbiased select! (deterministic with `squall test`), another thread, a static \
                    variable";
    match squall_libc_shim::self_check() {
        Ok(()) => suspects.into(),
        Err(reason) => format!("{suspects}, the order of a HashMap, thread_rng, a wall clock ({reason})"),
    }
}

/// The result of searching for the first event that differs between two runs of one plan.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Difference {
    /// The first event that differs.
    At(Box<Divergence>),
    /// No diverging event was found: either only the digests differ, or later reruns were identical.
    Hidden,
}

/// The first event at which two runs differ.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Divergence {
    /// The simulated time of the event, in microseconds.
    pub time_us: u64,
    /// The node or process on which the event occurred, or `nemesis`.
    pub node: String,
    /// The event in the first run; `None` if that run has no more events.
    pub one: Option<String>,
    /// The event in the second run; `None` if that run has no more events.
    pub other: Option<String>,
    /// The events just before the divergence, which are identical in both runs.
    pub before: Vec<String>,
}

impl Divergence {
    fn is_call(&self) -> bool {
        self.one.iter().chain(&self.other).any(|event| event.starts_with(CALL))
    }
}

impl fmt::Display for Difference {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self::At(event) = self else {
            return f
                .write_str("two more runs with a full trace did not differ, so the difference is rare or leaves no trace");
        };
        let Divergence { time_us, node, one, other, before } = &**event;
        let text = |event: &Option<String>| event.clone().unwrap_or_else(|| "nothing more".into());
        let what = if event.is_call() { "system call" } else { "event" };
        write!(f, "the first {what} that differs is at {} on {node}:", seconds(*time_us))?;
        write!(f, "\n  in one run     {}\n  in the other   {}", text(one), text(other))?;
        if !before.is_empty() {
            write!(f, "\n  before it      {}", before.join("\n                 "))?;
        }
        Ok(())
    }
}

/// A run result, plus the nondeterminism error if the rerun differed.
pub type ConfirmedRun = (RunResult, Option<Box<NotDeterministic>>);

/// Reruns a plan if the first run failed (with full tracing) or if `is_repeated` is set. Returns the second result if
/// both runs are identical or fail in the same way, and the first result otherwise.
pub fn confirm(
    run: &dyn Fn(&RunContext) -> RunResult,
    options: RunOptions,
    first: RunResult,
    is_repeated: bool,
) -> ConfirmedRun {
    let has_failed = first.verdict() == Verdict::Invalid;
    let is_worth_a_run =
        if has_failed { has_simulated_time(&first) } else { is_repeated && first.is_repeatable };
    if !is_worth_a_run {
        return (first, None);
    }
    let options = if has_failed { options.traced() } else { options };
    let second = run(&options.into());
    let difference = compare(run, &first, &second, options);
    let is_equal = difference.is_none() && first.is_repeatable && second.is_repeatable;
    (if is_equal || fail_alike(&first, &second) { second } else { first }, difference)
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

/// Reruns a plan by calling `run` and compares the two runs event by event. Runs marked as not reproducible are not
/// compared.
pub(crate) fn rerun_with(
    run: &dyn Fn(&RunContext) -> RunResult,
    first: &RunResult,
    options: RunOptions,
) -> Result<RunResult, Box<NotDeterministic>> {
    if !first.is_repeatable {
        return Ok(first.clone());
    }
    let second = run(&options.into());
    match compare(run, first, &second, options) {
        Some(difference) => Err(difference),
        // A rerun that is marked as not reproducible says nothing about the first run.
        None => Ok(if second.is_repeatable { second } else { first.clone() }),
    }
}

/// Compares two reproducible runs of a plan and reruns it to locate any difference. Returns `None` if they are
/// identical.
fn compare(
    run: &dyn Fn(&RunContext) -> RunResult,
    first: &RunResult,
    second: &RunResult,
    options: RunOptions,
) -> Option<Box<NotDeterministic>> {
    let is_equal = second.digest == first.digest && second.verdict() == first.verdict();
    if is_equal || !first.is_repeatable || !second.is_repeatable {
        return None;
    }
    let recorded = || {
        let calls = CallRecord::default();
        let outcome = run(&RunContext { calls: Some(calls.clone()), ..options.traced().into() });
        (outcome, calls.take())
    };
    let event = (0..ATTEMPTS).find_map(|_| {
        let ((one, calls), (other, other_calls)) = (recorded(), recorded());
        let event = divergence(&one, &other);
        // A diverging syscall is harmless if the runs are otherwise identical.
        let is_harmful = event.is_some() || one.digest != other.digest;
        first_difference(&calls, &other_calls, |call| call_event(call, &one.nodes))
            .filter(|_| is_harmful)
            .or(event)
    });
    // The traced runs may be equal by chance. Then the histories of the first two runs may still show the difference.
    let event = event.or_else(|| divergence(&without_trace(first), &without_trace(second)));
    let difference = event.map_or(Difference::Hidden, |event| Difference::At(Box::new(event)));
    Some(Box::new(NotDeterministic {
        first: first.digest.clone(),
        second: second.digest.clone(),
        difference,
    }))
}

/// Returns a copy of `outcome` without its trace, so that a traced run can be compared with an untraced one.
fn without_trace(outcome: &RunResult) -> RunResult {
    RunResult { trace: Vec::new(), ..outcome.clone() }
}

/// A trace or history event, formatted for a divergence report.
struct DescribedEvent {
    time_us: u64,
    node: String,
    text: String,
}

fn traced_event(entry: &TraceEvent) -> DescribedEvent {
    let TraceEvent { time, node, what, detail, faults, .. } = entry;
    let link = match &entry.peer {
        Some(peer) if *what == TraceStep::Send => {
            let after_ms: Vec<u64> = entry.arrivals.iter().map(|arrival| (arrival - time) / 1_000).collect();
            format!("to {peer}, arriving after {after_ms:?} ms, faults {faults:?}: ")
        }
        Some(peer) => format!("from {peer}: "),
        None => String::new(),
    };
    // A message without a payload can only be identified by its kind.
    let detail = if detail.is_empty() { &*entry.kind } else { detail };
    let what = what.name();
    let text = format!("{} {node} {what} {link}{detail}", seconds(*time));
    DescribedEvent { time_us: entry.time, node: entry.node.clone(), text }
}

fn call_event(call: &RecordedCall, servers: &[String]) -> DescribedEvent {
    let node = squall_engine::nemesis::ServerNames(servers.to_vec()).of(call.node);
    DescribedEvent {
        time_us: call.time_us,
        text: format!("{CALL}{node} {} at {}", call.text, seconds(call.time_us)),
        node,
    }
}

fn history_event(line: &HistoryLine) -> DescribedEvent {
    let node = match line.process {
        Actor::Nemesis(name) => name.into(),
        Actor::Process(process) => format!("p{process}"),
    };
    let text = line.text().split_whitespace().skip(1).collect::<Vec<_>>().join(" ");
    DescribedEvent { time_us: line.time / 1_000, node, text }
}

/// Returns the first event that differs between two runs, in the traces or in the histories, whichever is earlier.
fn divergence(one: &RunResult, other: &RunResult) -> Option<Divergence> {
    let in_traces = first_difference(&one.trace, &other.trace, traced_event);
    let in_histories = first_difference(&one.lines, &other.lines, history_event);
    // On a tie, the trace event wins, because `min_by_key` returns the first minimum.
    in_traces.into_iter().chain(in_histories).min_by_key(|event| event.time_us)
}

fn first_difference<T: PartialEq>(
    one: &[T],
    other: &[T],
    describe: impl Copy + Fn(&T) -> DescribedEvent,
) -> Option<Divergence> {
    let at = one.iter().zip(other).take_while(|(one, other)| one == other).count();
    let (here, there) = (one.get(at).map(describe), other.get(at).map(describe));
    // The earlier of the two events is the one missing from the other run.
    let first = [&here, &there].into_iter().flatten().min_by_key(|event| event.time_us)?;
    let (time_us, node) = (first.time_us, first.node.clone());
    let before = one[at.saturating_sub(EVENTS_BEFORE)..at].iter().map(|event| describe(event).text).collect();
    Some(Divergence {
        time_us,
        node,
        one: here.map(|event| event.text),
        other: there.map(|event| event.text),
        before,
    })
}

fn seconds(time_us: u64) -> String {
    format!("{}.{:06} s", time_us / 1_000_000, time_us % 1_000_000)
}
