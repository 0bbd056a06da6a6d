//! Merges a recorded run's operations, faults, messages and server steps into a single timeline.
//!
//! Each event has a description and lists the operations that it involves. The report's sequence diagram, run diffs and
//! exports are all built from this timeline.

use std::collections::{BTreeMap, VecDeque};

use squall_engine::facts::{ServerEvent, ServerEventKind, TraceEvent, TraceKind, TraceStep};
use squall_engine::trial::{FaultEpisode, RunResult, RunSettings};
use squall_report::{EventType, RoleMark, RunEvent};

use super::facts::{Ending, RecordedRun, is_execution};
use super::fault_in_words;
use crate::observed::log_line::{readable, server_line};
use crate::observed::roles::{Role, are_programs, role_marks};

/// The maximum length of a data loss description, in characters.
const LOSS_CHARS_MAX: usize = 180;

/// The name of the server state field that holds the last executed write.
pub(crate) const LAST_WRITE: &str = "last write";

/// Returns all events of a run in chronological order. Messages are included only if the run was traced.
pub fn run_events(config: &RunSettings, outcome: &RunResult) -> Vec<RunEvent> {
    let run = RecordedRun::new(outcome, config);
    let begun = outcome.faults.iter().filter(|fault| fault.withheld.is_none());
    let faults = begun.map(|fault| (run.sequence_of_fault(fault), Some(of_fault(outcome, fault))));
    let of_nodes =
        outcome.node_events.iter().map(|event| (run.sequence_of_event(event), of_node(outcome, event)));
    let traced = outcome.trace.iter().map(|entry| (run.sequence_of_entry(entry), of_trace(&run, entry)));
    let mut placed: Vec<_> = faults
        .chain(of_nodes)
        .chain(traced)
        .filter_map(|(sequence, event)| Some((sequence, event?)))
        .collect();
    if are_programs(outcome) {
        placed.retain(|(_, event)| {
            event.event_type != EventType::Step || Role::of_event_kind(&event.kind).is_none()
        });
    }
    let inferred = role_marks(outcome).into_iter().filter(|mark| !mark.is_traced);
    placed.extend(inferred.map(|mark| (run.sequence_of_role(&mark.node, mark.at_us), of_role(mark))));
    placed.sort_by_cached_key(|(sequence, _)| *sequence);
    let mut events: Vec<RunEvent> = placed.into_iter().map(|(_, event)| event).collect();
    events.extend((0..run.operations.len()).flat_map(|id| of_operation(&run, id)));
    // A client receives a response, completes its operation, invokes the next one and only then sends. Delivery takes
    // at least 1 ms.
    let is_sent_by_client =
        |event: &RunEvent| event.event_type == EventType::Send && !outcome.nodes.contains(&event.node);
    events.sort_by_cached_key(|event| (event.at_us, is_sent_by_client(event)));
    number_and_link(&mut events);
    events
}

/// Formats a run's log: one line per event other than a message, prefixed with the simulated time.
pub fn run_log(config: &RunSettings, outcome: &RunResult) -> String {
    let line = |RunEvent { at_us, text, .. }| format!("{:>7} ms  {text}\n", at_us / 1_000);
    run_events(config, outcome).into_iter().filter(|event| event.peer.is_none()).map(line).collect()
}

/// Assigns event ids, and links each delivery to its send event.
fn number_and_link(events: &mut [RunEvent]) {
    let mut in_flight: BTreeMap<_, VecDeque<usize>> = BTreeMap::new();
    for (id, event) in events.iter_mut().enumerate() {
        event.id = id;
        let Some(peer) = event.peer.clone() else { continue };
        if event.event_type == EventType::Send {
            for at_us in &event.arrivals {
                let key =
                    (event.node.clone(), peer.clone(), event.kind.clone(), event.content.clone(), *at_us);
                in_flight.entry(key).or_default().push_back(id);
            }
            continue;
        }
        // Match the first copy that is due. On a connection, it may have been queued behind an earlier message.
        let first = (peer, event.node.clone(), event.kind.clone(), std::mem::take(&mut event.content), 0);
        let mut exact = first.clone();
        exact.4 = event.at_us;
        let due = in_flight.range_mut(first..=exact).rev().map(|(_, ids)| ids).find(|ids| !ids.is_empty());
        event.sent_by = due.and_then(VecDeque::pop_front);
    }
}

/// Returns an event's description. A data loss description includes the lost bytes, so it is truncated.
pub(crate) fn shown_detail(event: &ServerEvent) -> String {
    let detail = match &event.what {
        ServerEventKind::Output { program, is_of_server: false, line, .. } => {
            format!("{program}: {}", readable(line))
        }
        what => server_line(what).map_or_else(|| what.detail(), readable),
    };
    match detail.char_indices().nth(LOSS_CHARS_MAX).filter(|_| event.what.is_loss()) {
        Some((end, _)) => format!("{} ...", &detail[..end]),
        None => detail,
    }
}

fn of_fault(outcome: &RunResult, fault: &FaultEpisode) -> RunEvent {
    RunEvent {
        at_us: outcome.acting_times(fault).0,
        event_type: EventType::Fault,
        text: fault_in_words(fault, &outcome.nodes),
        content: fault.description.clone(),
        faults: vec![fault.id],
        ..RunEvent::default()
    }
}

/// Converts a server event to a timeline event. Returns `None` if the trace already contains it.
fn of_node(outcome: &RunResult, event: &ServerEvent) -> Option<RunEvent> {
    let (node, detail) = (outcome.nodes.get(event.server)?.clone(), shown_detail(event));
    let text = match &event.what {
        ServerEventKind::Boot { .. } => format!("{node} is started"),
        ServerEventKind::Crash { .. } => format!("{node} crashes"),
        ServerEventKind::Pause => format!("{node} is paused"),
        ServerEventKind::Resume => format!("{node} resumes"),
        ServerEventKind::StoppedByDisk { .. } => format!("{node} stops, because its disk failed"),
        ServerEventKind::RestartAfterFailedSync => format!("{node} is restarted {detail}"),
        ServerEventKind::Lost(_) | ServerEventKind::LostChange { .. } => format!("{node} loses {detail}"),
        ServerEventKind::LockWait { .. }
        | ServerEventKind::Waiting(_)
        | ServerEventKind::ReadError { .. }
        | ServerEventKind::Output { is_of_server: false, .. } => format!("on {node}, {detail}"),
        ServerEventKind::CrashPoint(_) => format!("{node} {detail}"),
        ServerEventKind::Wait(_) => format!("{node} waits: {detail}"),
        ServerEventKind::DiskError(_)
        | ServerEventKind::DiskDamage { .. }
        | ServerEventKind::Output { .. }
        | ServerEventKind::Log { .. } => format!("{node} logs: {detail}"),
        ServerEventKind::Show { .. } => format!("{node} shows: {detail}"),
        ServerEventKind::Reported { .. } => return None,
    };
    let shows = if let ServerEventKind::Show { name, value } = &event.what {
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

fn of_role(mark: RoleMark) -> RunEvent {
    let RoleMark { at_us, node, kind, text, label, .. } = mark;
    RunEvent {
        at_us,
        node,
        kind: kind.into(),
        text,
        shows: Some(("role".into(), label)),
        ..RunEvent::default()
    }
}

fn of_trace(run: &RecordedRun<'_>, entry: &TraceEvent) -> Option<RunEvent> {
    let (node, peer) = (run.name(&entry.node), entry.peer.as_deref().map(|peer| run.name(peer)));
    let operations: Vec<usize> = entry.requests.iter().filter_map(|request| run.owner_id(*request)).collect();
    let message = match operations.as_slice() {
        [] => entry.label().unwrap_or(entry.kind.name()).to_owned(),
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
        TraceStep::Drop => (EventType::Drop, format!("{node} does not receive {message} from {other}")),
        TraceStep::Event if entry.kind == TraceKind::Log => {
            (EventType::Step, format!("{node} logs: {}", readable(&entry.detail)))
        }
        TraceStep::Event => (EventType::Step, run.in_words(entry)),
        TraceStep::Breach => (EventType::Breach, run.breach_in_words(entry)),
        TraceStep::Answer => return None,
    };
    let executed = operations.first().filter(|_| is_execution(entry)).map(|id| &run.operations[*id]);
    let written = executed.map(|operation| (LAST_WRITE.to_owned(), operation.call.clone()));
    Some(RunEvent {
        at_us: entry.time,
        event_type,
        kind: entry.kind.to_string(),
        content: match entry.peer {
            Some(_) if run.is_built_in => run.content_in_words(entry, None),
            Some(_)
                if entry.is_one_of(&[TraceKind::Request, TraceKind::Reply]) && !entry.requests.is_empty() =>
            {
                exchange_in_words(run, entry)
            }
            Some(_) => entry.detail.clone(),
            None => String::new(),
        },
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

/// Describes a client's request, or the reply to it, in the words of its operation.
fn exchange_in_words(run: &RecordedRun<'_>, message: &TraceEvent) -> String {
    let request = message.requests[0];
    let (call, operation) = (run.naming("a request", Some(&request)), run.owner(request));
    if message.kind == TraceKind::Request {
        return call;
    }
    let answered =
        operation.filter(|one| one.answer.as_ref().is_some_and(|answer| answer.request == Some(request)));
    let result = match answered {
        _ if !message.words.is_empty() => &message.words,
        Some(operation) => operation.result.as_deref().unwrap_or("done"),
        None => "a result that is not in the history",
    };
    format!("{call}: {result}")
}

/// Returns an operation's invocation event and, if it completed, its completion event.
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
        Ending::Unknown => "no response",
    };
    let invocation = event(EventType::Invoke, operation.invoked_us, format!("{node} begins {call}"));
    let completion = |at_us| event(EventType::Complete, at_us, format!("{node} ends {call}: {result}"));
    [invocation].into_iter().chain(operation.ended_us.map(completion)).collect()
}
