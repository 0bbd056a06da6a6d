//! Checks that a plan gives the same run twice, and finds the first event that differs if it does not.
//!
//! A failing run is repeated to record its full trace. The recording counts only if it is the same run, to the last
//! event of the digest, or if it fails in the same way. Runs of programs are compared by their system calls.

use std::fmt;

use squall_checker::Verdict;

use squall_engine::facts::{TraceEvent, TraceStep};
use squall_engine::trial::{Actor, CallRecord, HistoryLine, RecordedCall, RunOptions};
use squall_engine::trial::{RunContext, RunResult};

#[doc(hidden)]
pub use crate::compat::{names::in_determinism::*, runs::rerun};

/// The largest number of equal events that a [`Divergence`] keeps from before the first different one.
const EVENTS_BEFORE: usize = 5;
/// The number of pairs of fully recorded runs that are compared. A rare difference may not show in the first pair.
const ATTEMPTS: usize = 3;
/// The beginning of an event that is a system call.
const CALL: &str = "call: ";

/// The error for two runs of one plan that differ.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "not deterministic: one plan gave digest {first}, then {second}; {difference}\nusual suspects: {}",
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
        return "a result of one of these calls that shows the host, a file of the host that changes, the instruction RDRAND in code that is made at run time".into();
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
    /// No event differs: only the digests do, or later runs of the plan were equal.
    Hidden,
}

/// The first event at which two runs differ.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Divergence {
    /// The simulated time of the event, in microseconds.
    pub time_us: u64,
    /// The node or process of the event, or `nemesis`.
    pub node: String,
    /// The event in the first run; `None` if that run has no more events.
    pub one: Option<String>,
    /// The event in the second run; `None` if that run has no more events.
    pub other: Option<String>,
    /// The last events before the different one, which are the same in both runs.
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

/// The outcome of a plan, and the difference from its second run if there is one.
pub type ConfirmedRun = (RunResult, Option<Box<NotDeterministic>>);

/// Runs a plan a second time if its first run has failed, with every message and event recorded, or if `is_repeated`. Returns
/// the second outcome if both runs are equal or fail in the same way, and otherwise the first one.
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

/// Returns false for a run of programs in real time, which has no digest of calls. Other runs can be repeated, at least nearly.
pub(crate) fn has_simulated_time(outcome: &RunResult) -> bool {
    outcome.is_repeatable || outcome.calls_digest != 0
}

/// Returns true if both runs fail the same check first.
fn fail_alike(one: &RunResult, other: &RunResult) -> bool {
    let check = |outcome: &RunResult| {
        outcome
            .first_violation()
            .filter(|_| outcome.verdict() == Verdict::Invalid)
            .map(|first| first.check.clone())
    };
    check(one).is_some() && check(one) == check(other)
}

/// Repeats a run by calling `run`, and compares both runs to the last event. Runs that are not repeatable are not compared.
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
        // A run that is not repeatable says so itself, and shows nothing about the first one.
        None => Ok(if second.is_repeatable { second } else { first.clone() }),
    }
}

/// Returns the difference between two repeatable runs of a plan, for which it makes further runs. `None` if they are equal.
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
        // In runs that are equal, a call that differs has done no harm.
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

/// Returns a copy of an outcome without its trace, because only one of two runs may have one.
fn without_trace(outcome: &RunResult) -> RunResult {
    RunResult { trace: Vec::new(), ..outcome.clone() }
}

/// An event of a trace or of a history, as the description of a difference needs it.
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
    // Without bytes, only its kind tells a message from another.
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
    // Of two events at the same time, the event in the trace wins: `min_by_key` returns the first minimum.
    in_traces.into_iter().chain(in_histories).min_by_key(|event| event.time_us)
}

fn first_difference<T: PartialEq>(
    one: &[T],
    other: &[T],
    describe: impl Copy + Fn(&T) -> DescribedEvent,
) -> Option<Divergence> {
    let at = one.iter().zip(other).take_while(|(one, other)| one == other).count();
    let (here, there) = (one.get(at).map(describe), other.get(at).map(describe));
    // The other run lacks the earlier of the two events.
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
