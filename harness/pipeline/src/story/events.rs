//! The events of a recorded run as one list with one clock: operations, faults, messages and the steps of servers.
//!
//! Each event has its words and names the operations that it carries. The picture of a report, the difference between two runs
//! and the export are made from this list.

use std::collections::{BTreeMap, VecDeque};

use serde::{Deserialize, Serialize};
use squall_engine::facts::{Happening, ServerEvent, TraceEvent, TraceStep};
use squall_engine::trial::{RunResult, RunSettings};

use super::fault_in_words;
use super::record::{Ending, RecordedRun, is_execution};

/// The type of an event.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum EventType {
    /// A fault begins.
    Fault,
    /// A client begins an operation.
    Invoke,
    /// An operation ends for its client.
    Complete,
    /// A node sends a message.
    Send,
    /// A message arrives.
    Receive,
    /// A fault loses a message that was under way.
    Drop,
    /// A server does something by itself, or something happens to it.
    #[default]
    Step,
    /// A server breaks an invariant.
    Breach,
}

/// An event of a run.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RunEvent {
    /// The position of the event among all events of the run.
    pub id: usize,
    /// The time of the event, in microseconds.
    pub at_us: u64,
    /// The type of the event.
    #[serde(rename = "type")]
    pub event_type: EventType,
    /// The server or client that has the event, such as `n2` or `client 0`; empty for a fault.
    pub node: String,
    /// The node at the other end of a message.
    pub peer: Option<String>,
    /// The kind of the message or step, such as `accept` or `crash`.
    pub kind: String,
    /// The event in words, beginning with its node.
    pub text: String,
    /// The full content of a sent message, or a fault in the words of a plan.
    pub content: String,
    /// The ids of the operations that the event carries or is about.
    pub operations: Vec<usize>,
    /// The times at which a sent message is due, in microseconds; empty if it is lost at once.
    pub arrivals: Vec<u64>,
    /// The id of the event that sent this message, if it arrives or is dropped.
    pub sent_by: Option<usize>,
    /// The ids of the faults that lost, delayed, doubled or damaged the message.
    pub faults: Vec<u32>,
    /// A part of the server's state that the event changes, and its new value.
    pub shows: Option<(String, String)>,
}

/// The most characters that are shown of a loss.
const LOSS_CHARS_MAX: usize = 180;

/// The part of a server's state that holds the last write which it executed.
pub(crate) const LAST_WRITE: &str = "last write";

/// Returns all events of a run in the order of time. A run without a trace has no messages.
pub fn run_events(config: &RunSettings, outcome: &RunResult) -> Vec<RunEvent> {
    let run = RecordedRun::new(outcome, u64::from(config.clients));
    // Within a millisecond, the parts keep this order: the sort is stable.
    let begun = outcome.faults.iter().filter(|fault| fault.withheld.is_none());
    let mut events: Vec<RunEvent> = begun
        .map(|fault| RunEvent {
            at_us: fault.start_us,
            event_type: EventType::Fault,
            text: fault_in_words(fault, &outcome.nodes),
            content: fault.description.clone(),
            faults: vec![fault.id],
            ..RunEvent::default()
        })
        .collect();
    let of_nodes = outcome.node_events.iter().map(|event| (event.trace_position, of_node(outcome, event)));
    let mut placed: Vec<_> =
        of_nodes.chain(outcome.trace.iter().map(|entry| of_trace(&run, entry)).enumerate()).collect();
    placed.sort_by_cached_key(|(position, _)| *position);
    events.extend(placed.into_iter().filter_map(|(_, event)| event));
    events.extend((0..run.operations.len()).flat_map(|id| of_operation(&run, id)));
    // A client gets an answer, ends its operation, begins the next one, and then sends. A message takes at least a millisecond.
    let is_sent_by_client =
        |event: &RunEvent| event.event_type == EventType::Send && !outcome.nodes.contains(&event.node);
    events.sort_by_cached_key(|event| (event.at_us, is_sent_by_client(event)));
    number_and_link(&mut events);
    events
}

/// Returns the log of a run: one line with the simulated time for each event that is not a message.
pub fn run_log(config: &RunSettings, outcome: &RunResult) -> String {
    let line = |RunEvent { at_us, text, .. }| format!("{:>7} ms  {text}\n", at_us / 1_000);
    run_events(config, outcome).into_iter().filter(|event| event.peer.is_none()).map(line).collect()
}

/// Gives every event its id, and every arrival the id of its sending.
fn number_and_link(events: &mut [RunEvent]) {
    let mut under_way: BTreeMap<_, VecDeque<usize>> = BTreeMap::new();
    for (id, event) in events.iter_mut().enumerate() {
        event.id = id;
        let Some(peer) = event.peer.clone() else { continue };
        if event.event_type == EventType::Send {
            for at_us in &event.arrivals {
                let key =
                    (event.node.clone(), peer.clone(), event.kind.clone(), event.content.clone(), *at_us);
                under_way.entry(key).or_default().push_back(id);
            }
            continue;
        }
        // The first copy that is due. On a connection it may have waited for an earlier message.
        let first = (peer, event.node.clone(), event.kind.clone(), std::mem::take(&mut event.content), 0);
        let mut exact = first.clone();
        exact.4 = event.at_us;
        let due = under_way.range_mut(first..=exact).rev().map(|(_, ids)| ids).find(|ids| !ids.is_empty());
        event.sent_by = due.and_then(VecDeque::pop_front);
    }
}

/// Returns the words of an event. Those of a loss end with all text in the lost bytes, of which this leaves the beginning.
pub(crate) fn shown_detail(event: &ServerEvent) -> String {
    let detail = event.what.detail();
    match detail.char_indices().nth(LOSS_CHARS_MAX).filter(|_| event.what.is_loss()) {
        Some((end, _)) => format!("{} ...", &detail[..end]),
        None => detail,
    }
}

/// Describes an event of a server. Returns `None` for one that the trace has, too.
fn of_node(outcome: &RunResult, event: &ServerEvent) -> Option<RunEvent> {
    let (node, detail) = (outcome.nodes.get(event.server)?.clone(), shown_detail(event));
    let text = match &event.what {
        Happening::Boot { .. } => format!("{node} is started"),
        Happening::Crash { .. } => format!("{node} crashes"),
        Happening::Pause => format!("{node} stands still"),
        Happening::Resume => format!("{node} continues"),
        Happening::StoppedByDisk { .. } => format!("{node} stops, because its disk failed"),
        Happening::RestartAfterFailedSync => format!("{node} is started again {detail}"),
        Happening::Lost(_) | Happening::LostChange { .. } => format!("{node} loses {detail}"),
        Happening::LockWait { .. } => format!("on {node}, {detail}"),
        Happening::RareCall(_) => format!("{node} {detail}"),
        Happening::Wait(_) => format!("{node} waits: {detail}"),
        Happening::DiskError(_)
        | Happening::DiskDamage { .. }
        | Happening::Output { .. }
        | Happening::Log { .. } => format!("{node} logs: {detail}"),
        Happening::Show { .. } => format!("{node} shows: {detail}"),
        Happening::Reported { .. } => return None,
    };
    let shows = if let Happening::Show { name, value } = &event.what {
        Some((name.clone(), value.clone()))
    } else {
        None
    };
    Some(RunEvent {
        at_us: event.time_us,
        text,
        node,
        kind: event.what.kind().into(),
        shows,
        ..RunEvent::default()
    })
}

fn of_trace(run: &RecordedRun<'_>, entry: &TraceEvent) -> Option<RunEvent> {
    let (node, peer) = (run.name(&entry.node), entry.peer.as_deref().map(|peer| run.name(peer)));
    let operations: Vec<usize> = entry.requests.iter().filter_map(|request| run.owner_id(*request)).collect();
    let message = match operations.as_slice() {
        [] => entry.kind.to_string(),
        [one] => format!("{} ({})", entry.kind, run.operations[*one].call.trim_matches(['(', ')'])),
        many => format!("{} ({} operations)", entry.kind, many.len()),
    };
    let other = peer.as_deref().unwrap_or_default();
    let (event_type, text) = match entry.what {
        TraceStep::Send if entry.arrivals.is_empty() => {
            (EventType::Send, format!("{node} sends {message} to {other}, which is lost"))
        }
        TraceStep::Send => (EventType::Send, format!("{node} sends {message} to {other}")),
        TraceStep::Receive => (EventType::Receive, format!("{node} receives {message} from {other}")),
        TraceStep::Drop => (EventType::Drop, format!("{node} does not get {message} from {other}")),
        TraceStep::Event => (EventType::Step, run.in_words(entry)),
        TraceStep::Breach => (EventType::Breach, entry.detail.clone()),
        TraceStep::Answer => return None,
    };
    let executed = operations.first().filter(|_| is_execution(entry)).map(|id| &run.operations[*id]);
    let written = executed.map(|operation| (LAST_WRITE.to_owned(), operation.call.clone()));
    Some(RunEvent {
        at_us: entry.time,
        event_type,
        kind: entry.kind.to_string(),
        content: if peer.is_some() { entry.detail.clone() } else { String::new() },
        arrivals: entry.arrivals.clone(),
        faults: entry.faults.clone(),
        shows: written.or_else(|| entry.shows.clone()),
        node,
        peer,
        text,
        operations,
        ..RunEvent::default()
    })
}

/// Returns the invocation of an operation, and its completion if it has one.
fn of_operation(run: &RecordedRun<'_>, id: usize) -> Vec<RunEvent> {
    let operation = &run.operations[id];
    let (node, call) = (format!("client {}", operation.client), &operation.call);
    let event = |event_type, at_us, text| RunEvent {
        at_us,
        event_type,
        node: node.clone(),
        text,
        operations: vec![id],
        ..RunEvent::default()
    };
    let result = match operation.ending {
        Ending::Answered => operation.result.as_deref().unwrap_or("done"),
        Ending::Failed => "failed",
        Ending::Unknown => "no answer",
    };
    let invocation = event(EventType::Invoke, operation.invoked_us, format!("{node} begins {call}"));
    let completion = |at_us| event(EventType::Complete, at_us, format!("{node} ends {call}: {result}"));
    [invocation].into_iter().chain(operation.ended_us.map(completion)).collect()
}
