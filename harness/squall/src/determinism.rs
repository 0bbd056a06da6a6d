//! Checks that a plan gives the same run twice, and finds the first event that differs if it does not.
//!
//! A failing run is repeated to record its full trace. The recording counts only if it is the same run, to the last
//! event of the digest.

use std::fmt;

use squall_checker::Verdict;
use squall_workloads::Workload;

use crate::sim::TraceEntry;
use crate::trial::{Actor, HistoryLine, Outcome, Plan, RunOptions, SystemUnderTest};

#[doc(hidden)]
pub use crate::released::in_determinism::*;

/// The largest number of equal events that a [`Divergence`] keeps from before the first different one.
const EVENTS_BEFORE: usize = 5;
/// The number of pairs of fully recorded runs that are compared. A rare difference may not show in the first pair.
const ATTEMPTS: usize = 3;

/// The error for two runs of one plan that differ.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "not deterministic: one plan gave digest {first}, then {second}; {difference}\nusual suspects: {}",
    usual_suspects()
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
fn usual_suspects() -> String {
    let suspects = "an unbiased select! (repeatable with `squall test`), another thread, a static \
                    variable";
    match squall_still::self_check() {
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

impl fmt::Display for Difference {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self::At(event) = self else {
            return f
                .write_str("recorded runs show no difference, so what differs is rare or leaves no trace");
        };
        let Divergence { time_us, node, one, other, before } = &**event;
        let text = |event: &Option<String>| event.clone().unwrap_or_else(|| "nothing more".into());
        write!(f, "the first event that differs is at {} on {node}:", seconds(*time_us))?;
        write!(f, "\n  in one run     {}\n  in the other   {}", text(one), text(other))?;
        if !before.is_empty() {
            write!(f, "\n  before it      {}", before.join("\n                 "))?;
        }
        Ok(())
    }
}

/// Runs a plan again with these options. Returns the second outcome if both runs are equal.
///
/// # Errors
///
/// The first event that differs between the runs.
pub fn rerun<S: SystemUnderTest<W>, W: Workload>(
    system: &S,
    workload: &W,
    plan: &Plan<W::Step>,
    first: &Outcome,
    options: RunOptions,
) -> Result<Outcome, Box<NotDeterministic>> {
    rerun_with(&|options| system.run(workload, plan, options), first, options)
}

/// The outcome of a plan, and the difference from its second run if there is one.
pub(crate) type ConfirmedRun = (Outcome, Option<Box<NotDeterministic>>);

/// Runs a plan a second time if its first run has failed, with every message and event recorded, or if `is_repeated`. Returns
/// the second outcome if both runs are equal, and otherwise the first one.
pub(crate) fn confirm(
    run: &dyn Fn(RunOptions) -> Outcome,
    options: RunOptions,
    first: Outcome,
    is_repeated: bool,
) -> ConfirmedRun {
    let has_failed = first.verdict == Verdict::Invalid;
    if !has_failed && !is_repeated {
        return (first, None);
    }
    match rerun_with(run, &first, if has_failed { options.traced() } else { options }) {
        Ok(second) => (second, None),
        Err(difference) => (first, Some(difference)),
    }
}

/// Repeats a run by calling `run`, and compares both runs like [`rerun`]. Runs that are not repeatable are not compared.
pub(crate) fn rerun_with(
    run: &dyn Fn(RunOptions) -> Outcome,
    first: &Outcome,
    options: RunOptions,
) -> Result<Outcome, Box<NotDeterministic>> {
    if !first.is_repeatable {
        return Ok(first.clone());
    }
    let second = run(options);
    if !second.is_repeatable {
        // It says so itself, and shows nothing about the first run.
        return Ok(first.clone());
    }
    if second.digest == first.digest && second.verdict == first.verdict {
        return Ok(second);
    }
    let traced = || run(options.traced());
    let event = (0..ATTEMPTS).find_map(|_| divergence(&traced(), &traced()));
    // The traced runs may be equal by chance. Then the histories of the first two runs may still show the difference.
    let event = event.or_else(|| divergence(&without_trace(first), &without_trace(&second)));
    let difference = event.map_or(Difference::Hidden, |event| Difference::At(Box::new(event)));
    Err(Box::new(NotDeterministic { first: first.digest.clone(), second: second.digest, difference }))
}

/// Returns a copy of an outcome without its trace, because only one of two runs may have one.
fn without_trace(outcome: &Outcome) -> Outcome {
    Outcome { trace: Vec::new(), ..outcome.clone() }
}

/// An event of a trace or of a history, as the description of a difference needs it.
struct DescribedEvent {
    time_us: u64,
    node: String,
    text: String,
}

fn traced_event(entry: &TraceEntry) -> DescribedEvent {
    let TraceEntry { time, node, what, detail, faults, .. } = entry;
    let link = match &entry.peer {
        Some(peer) if *what == "send" => {
            let after_ms: Vec<u64> = entry.arrivals.iter().map(|arrival| (arrival - time) / 1_000).collect();
            format!("to {peer}, arriving after {after_ms:?} ms, faults {faults:?}: ")
        }
        Some(peer) => format!("from {peer}: "),
        None => String::new(),
    };
    let text = format!("{} {node} {what} {link}{detail}", seconds(*time));
    DescribedEvent { time_us: entry.time, node: entry.node.clone(), text }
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
fn divergence(one: &Outcome, other: &Outcome) -> Option<Divergence> {
    let in_traces = first_difference(&one.trace, &other.trace, traced_event);
    let in_histories = first_difference(&one.lines, &other.lines, history_event);
    // Of two events at the same time, the event in the trace wins: `min_by_key` returns the first minimum.
    in_traces.into_iter().chain(in_histories).min_by_key(|event| event.time_us)
}

fn first_difference<T: PartialEq>(
    one: &[T],
    other: &[T],
    describe: fn(&T) -> DescribedEvent,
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
