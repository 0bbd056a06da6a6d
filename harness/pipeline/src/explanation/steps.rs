//! Selects the timestamped steps of an explanation: at most six events, plus any writes discarded by a power loss.

use std::collections::BTreeSet;

use squall_checker::{CheckKind, SharedSort, Violation, ViolationKind};

use squall_engine::facts::{Content, ServerEvent, ServerEventKind, TraceEvent, TraceStep};

use super::cause::Cause;
use super::machines::names_file;
use super::record::{Answer, Ending, RecordedOperation, RecordedRun, is_execution};
use super::step::Step;
use super::writes::responder;

use super::{MissedWrite, shown_operations};

/// The maximum number of steps in an explanation.
const STEPS_MAX: usize = 6;
/// The maximum number of earlier, related events shown for an invariant violation.
const RELATED_MAX: usize = 2;
/// The maximum number of faults shown in an explanation.
const FAULTS_MAX: usize = 2;
/// The maximum number of files for which lost data is shown.
const LOSSES_MAX: usize = 4;
/// The maximum number of code locations shown for threads blocked on a lock.
const LOCK_WAITS_MAX: usize = 4;

/// A candidate step, after the trace index that orders the events within one millisecond.
type Event = (usize, Step);

/// Returns the steps of an explanation in chronological order.
pub(super) fn find_steps(
    run: &RecordedRun<'_>,
    violation: &Violation,
    missed: Option<MissedWrite>,
    cause: Option<&Cause>,
) -> Vec<Step> {
    // The most important events come first, because later ones are left out if there are too many.
    let placed = |position| move |step: &Step| (position, step.clone());
    let mut events: Vec<Event> = cause.iter().flat_map(|cause| &cause.steps).map(placed(1)).collect();
    // Data loss is ordered after the last response in the same millisecond.
    events.extend(cause.iter().flat_map(|cause| &cause.losses).map(placed(usize::MAX)));
    // For programs, leave room for the operations and a fault after the fsyncs, stalls and losses.
    let has_spans =
        run.outcome.node_events.iter().any(|event| matches!(event.what, ServerEventKind::Wait(_)));
    let steps_max = if has_spans { STEPS_MAX.max(events.len() + 3) } else { STEPS_MAX };
    // The headline for a transaction cycle refers to transactions by number.
    let has_numbers = violation.is_from(CheckKind::Transactions) && missed.is_none();
    for id in shown_operations(run, violation).into_iter().rev() {
        let number = if has_numbers { format!(" (T{id})") } else { String::new() };
        let answer = run.operations.get(id).and_then(|operation| answer(run, operation));
        events.extend(answer.map(|(position, step)| (position, step.with_suffix(&number))));
    }
    let breach = run.breach().filter(|(_, breach)| cause.is_some_and(|cause| cause.at_us == breach.time));
    if let Some((position, breach)) = breach {
        events.push(event(run, position, breach));
        events.extend(related_events(run, position, breach));
    }
    let missed_by = missed.and_then(|missed| run.operations.get(missed.write)).zip(cause);
    if let Some((write, cause)) = missed_by {
        events.extend(late_execution(run, write, cause));
    }
    let is_panic = violation.is_from(CheckKind::Panic);
    if violation.is(ViolationKind::Hang) {
        events.extend(lock_waits(run));
        events.extend(
            run.unanswered()
                .map(|waiting| (0, Step::begins(waiting).with_suffix(", which gets no response"))),
        );
    }
    let from_us = events.iter().map(|(_, step)| step.at_us).min().filter(|_| !is_panic).unwrap_or(0);
    let to_us = cause.map_or(u64::MAX, |cause| cause.at_us);
    if let Some((write, cause)) = missed_by {
        events.extend(roles(run, write, cause));
        events.extend(move_of_shard(run, write, cause));
    }
    // If the cause is confirmed, a fault with no known effect would only mislead.
    let faults =
        run.faults(from_us, to_us).filter(|fault| fault.effective > 0 || run.outcome.proof.is_none());
    events.extend(faults.rev().take(FAULTS_MAX).map(|fault| (0, Step::fault(run, fault))));
    events.extend(change_of_leader(run, from_us, to_us));
    events.extend(cause.and_then(|cause| new_configuration(run, &cause.party, from_us, to_us)));
    // Deduplicate, because one response can both complete an operation and violate an invariant.
    let mut chosen: Vec<Event> = Vec::new();
    for (position, event) in events {
        let is_known = |(_, known): &Event| {
            // `client 0 begins read k3, which gets no response` adds nothing if the cause already includes that
            // invocation.
            let rest = event.text.strip_prefix(&known.text);
            let is_same =
                known.text.starts_with(&event.text) || rest.is_some_and(|rest| rest.starts_with(','));
            known.at_us == event.at_us && is_same
        };
        if !chosen.iter().any(is_known) && chosen.len() < steps_max {
            chosen.push((position, event));
        }
    }
    if cause.is_none_or(|cause| cause.losses.is_empty()) {
        chosen.extend(lost_changes(run, violation, cause, (from_us, to_us), missed.is_some()));
    }
    chosen.sort_shared_by_key(|(position, step)| (step.at_us, *position, step.text.clone()));
    chosen.into_iter().map(|(_, step)| step).collect()
}

/// Returns the step for the server's response to an operation.
fn answer(run: &RecordedRun<'_>, operation: &RecordedOperation) -> Option<Event> {
    let result = operation.result.as_deref().unwrap_or("done");
    let Some(Answer { position, request, .. }) = &operation.answer else {
        // The trace does not show which server responded.
        let text = format!("client {} gets the response to {}: {result}", operation.client, operation.call);
        return Some((
            usize::MAX,
            Step::ends(operation, text).filter(|_| operation.ending == Ending::Answered)?,
        ));
    };
    // The client may have accepted the response to a different request.
    let answered = request.and_then(|request| run.owner(request)).unwrap_or(operation);
    Some((*position, Step::answer(responder(run, operation)?, answered, Some(result))))
}

/// Returns the step in which a server executes a write only after sending the response that missed it.
fn late_execution(run: &RecordedRun<'_>, write: &RecordedOperation, cause: &Cause) -> Option<Event> {
    write.requests.iter().find_map(|request| {
        let late = run
            .executions(*request)
            .iter()
            .find(|(server, at_us)| *server == cause.party && *at_us >= cause.at_us)?;
        Some((usize::MAX, Step::executes(*late, *request, write)))
    })
}

/// Returns the latest role changes of the server that acknowledged a write and of the server whose response missed it.
fn roles(run: &RecordedRun<'_>, write: &RecordedOperation, cause: &Cause) -> Vec<Event> {
    let Some(writer) = write.answer.as_ref().filter(|answer| answer.server != cause.party) else {
        return Vec::new();
    };
    let role = |server: &str, at_us: u64| {
        let times = run.last_start(server, at_us)..=at_us;
        last_event(run, |entry| {
            entry.node == server
                && times.contains(&entry.time)
                && entry.shows.as_ref().is_some_and(|(part, _)| part == "role")
        })
    };
    role(&cause.party, cause.at_us).into_iter().chain(role(&writer.server, writer.at_us)).collect()
}

/// Returns the freeze and install events of a write's shard, if it moved between the write and the response that missed
/// it.
fn move_of_shard(run: &RecordedRun<'_>, write: &RecordedOperation, cause: &Cause) -> Vec<Event> {
    let shard_of = |entry: &TraceEvent| {
        if let Some(Content::Shard { number }) = entry.content { Some(number) } else { None }
    };
    let mut later = run.outcome.trace.iter().enumerate();
    let execution = later.find(|(_, entry)| is_execution(entry) && entry.requests == write.requests);
    let Some(shard) = execution.and_then(|(_, entry)| shard_of(entry)) else { return Vec::new() };
    let mut next = |kind: &str| {
        let (position, entry) =
            later.find(|(_, entry)| entry.kind == kind && shard_of(entry) == Some(shard))?;
        Some(event(run, position, entry))
    };
    let departure = next("shard-frozen").filter(|(_, step)| step.at_us <= cause.at_us);
    let arrival = next("shard-installed").filter(|_| departure.is_some());
    departure.into_iter().chain(arrival).collect()
}

/// Returns the last trace event that satisfies `matches`.
fn last_event(run: &RecordedRun<'_>, matches: impl Fn(&TraceEvent) -> bool) -> Option<Event> {
    let position = run.outcome.trace.iter().rposition(matches)?;
    Some(event(run, position, &run.outcome.trace[position]))
}

/// Returns the steps for threads blocked on locks that they never acquire.
fn lock_waits(run: &RecordedRun<'_>) -> Vec<Event> {
    let waits =
        run.outcome.node_events.iter().filter(|event| matches!(event.what, ServerEventKind::LockWait { .. }));
    waits.take(LOCK_WAITS_MAX).map(|wait| (wait.trace_position, Step::event(run, wait))).collect()
}

/// Converts a server's trace event into a step, including the operation that it concerns.
fn event(run: &RecordedRun<'_>, position: usize, entry: &TraceEvent) -> Event {
    (position, Step::traced(run, entry))
}

/// Returns the file changes discarded by one power loss within a time range: the first power loss if `is_first` is set,
/// otherwise the last.
pub(super) fn lost_changes(
    run: &RecordedRun<'_>,
    violation: &Violation,
    cause: Option<&Cause>,
    (from_us, to_us): (u64, u64),
    is_first: bool,
) -> Vec<Event> {
    let all = run.outcome.node_events.iter().filter(|event| event.what.is_loss());
    // A loss is timestamped with the simulation step at whose end the power fails.
    let during = all.clone().filter(|event| (from_us.saturating_sub(1_000)..=to_us).contains(&event.time_us));
    // If the failing program lost data itself, other servers' losses would only mislead.
    let is_own =
        |event: &ServerEvent| cause.is_none_or(|cause| cause.party == run.outcome.nodes[event.server]);
    let shows_own = violation.is(ViolationKind::Exit)
        || during.clone().any(|event| matches!(event.what, ServerEventKind::Lost(_)) && is_own(event));
    let mut lost = during.filter(|event| !shows_own || is_own(event));
    let Some(chosen) = (if is_first { lost.next() } else { lost.next_back() }) else { return Vec::new() };
    let mut own: Vec<_> = (2..)
        .zip(all.filter(|event| (event.time_us, event.server) == (chosen.time_us, chosen.server)))
        .collect();
    // The server's last log lines may mention the missing file.
    let is_named = |path: &str| names_file(&violation.message, path);
    own.sort_shared_by_key(
        |(_, event)| !matches!(&event.what, ServerEventKind::Lost(loss) if loss.name().is_some_and(is_named)),
    );
    own.into_iter().take(LOSSES_MAX).map(|(position, event)| (position, Step::event(run, event))).collect()
}

/// Returns the last leader change within a time range.
fn change_of_leader(run: &RecordedRun<'_>, from_us: u64, to_us: u64) -> Option<Event> {
    last_event(run, |entry| {
        entry.is_one_of(&["leader-elected", "view-acknowledged"]) && (from_us..=to_us).contains(&entry.time)
    })
}

/// Returns the last shard configuration that a server adopted within a time range.
fn new_configuration(run: &RecordedRun<'_>, server: &str, from_us: u64, to_us: u64) -> Option<Event> {
    last_event(run, |entry| {
        entry.kind == "configured" && entry.node == server && (from_us..=to_us).contains(&entry.time)
    })
}

/// Returns earlier events that concern the same request, slot or ballot as an invariant violation.
fn related_events(run: &RecordedRun<'_>, position: usize, breach: &TraceEvent) -> Vec<Event> {
    let things = things_in(&breach.detail);
    let relation = |entry: &TraceEvent| {
        let shared = things_in(&entry.words).intersection(&things).count();
        let is_executed =
            entry.requests.iter().any(|request| breach.requests.contains(request)) && is_execution(entry);
        shared + usize::from(is_executed)
    };
    // Skip the immediately preceding event, which is the one that violates the invariant.
    let earlier = run.outcome.trace.iter().enumerate().take(position.saturating_sub(1)).rev();
    let events = earlier.filter(|(_, entry)| entry.what == TraceStep::Event);
    let related = events.map(|(at, entry)| (relation(entry), entry.node == breach.node, at, entry));
    let mut related: Vec<_> = related.filter(|(relation, ..)| *relation > 0).collect();
    related.sort_shared_by_key(|(relation, is_same_node, ..)| std::cmp::Reverse((*relation, *is_same_node)));
    let mut seen = BTreeSet::new();
    related.retain(|(.., entry)| seen.insert(&entry.words));
    related.into_iter().take(RELATED_MAX).map(|(_, _, at, entry)| event(run, at, entry)).collect()
}

/// Extracts numbered identifiers such as `slot 3` or `2.n1` from a string, ignoring node names.
fn things_in(text: &str) -> BTreeSet<String> {
    let mut things = BTreeSet::new();
    let mut last = "";
    for word in text.split([' ', ',', ';', ':']) {
        if !word.is_empty() && word.chars().all(|letter| letter.is_ascii_digit()) {
            things.insert(format!("{last} {word}"));
        } else if word.contains('.') && word.contains(|letter: char| letter.is_ascii_digit()) {
            things.insert(word.to_owned());
        }
        last = word;
    }
    things
}
