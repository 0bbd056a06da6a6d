//! Finds the first message or operation that differs between two runs.

use squall_engine::facts::{TraceEvent, TraceStep};
use squall_engine::trial::{Actor, HistoryLine, RunResult};

use super::report::{DifferingEvent, EVENTS_BEFORE, seconds};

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
    let detail = if detail.is_empty() { entry.kind.name() } else { detail };
    let what = what.name();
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
pub(super) fn divergence(one: &RunResult, other: &RunResult) -> Option<DifferingEvent> {
    let are_traced = !one.trace.is_empty() && !other.trace.is_empty();
    let in_traces = first_difference(&one.trace, &other.trace, traced_event).filter(|_| are_traced);
    let in_histories = first_difference(&one.lines, &other.lines, history_event);
    // On a tie, the trace event wins, because `min_by_key` returns the first minimum.
    in_traces.into_iter().chain(in_histories).min_by_key(|event| event.time_us)
}

fn first_difference<T: PartialEq>(
    one: &[T],
    other: &[T],
    describe: impl Copy + Fn(&T) -> DescribedEvent,
) -> Option<DifferingEvent> {
    let at = one.iter().zip(other).take_while(|(one, other)| one == other).count();
    let (here, there) = (one.get(at).map(describe), other.get(at).map(describe));
    // The earlier of the two events is the one missing from the other run.
    let first = [&here, &there].into_iter().flatten().min_by_key(|event| event.time_us)?;
    let (time_us, node) = (first.time_us, first.node.clone());
    let before = one[at.saturating_sub(EVENTS_BEFORE)..at].iter().map(|event| describe(event).text).collect();
    Some(DifferingEvent {
        time_us,
        node,
        one: here.map(|event| event.text),
        other: there.map(|event| event.text),
        before,
    })
}
