//! Chooses the steps of an explanation: at most six events and the writes that a power loss took, each with its time.

use std::collections::BTreeSet;

use squall_checker::{Violation, transactions};

use squall_engine::facts::{Content, Happening, ServerEvent, TraceEvent, TraceStep};
use squall_engine::trial::FaultEpisode;
use squall_engine::trial::StoryStep;

use super::cause::Cause;
use super::events::shown_detail;
use super::machines::names_file;
use super::record::{Answer, Ending, RecordedOperation, RecordedRun, is_execution};

use super::{MissedWrite, fault_in_words, shown_operations};

/// The maximum number of steps.
const STEPS_MAX: usize = 6;
/// The maximum number of earlier events that the steps show because they are about the same thing as a broken invariant.
const RELATED_MAX: usize = 2;
/// The maximum number of faults that the steps show.
const FAULTS_MAX: usize = 2;
/// The maximum number of files whose losses the steps show.
const LOSSES_MAX: usize = 4;
/// The maximum number of places at which the steps show waiting threads.
const LOCK_WAITS_MAX: usize = 4;

/// An event that an explanation may show, with its position in the trace. Events of the same millisecond keep their order.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Event {
    at_us: u64,
    position: usize,
    text: String,
}

/// Returns the steps of an explanation in the order of time.
pub(super) fn find_steps(
    run: &RecordedRun<'_>,
    violation: &Violation,
    missed: Option<MissedWrite>,
    cause: Option<&Cause>,
) -> Vec<StoryStep> {
    // The most important events come first, because later ones are left out if there are too many.
    let placed =
        |position| move |step: &StoryStep| Event { at_us: step.at_us, position, text: step.text.clone() };
    let mut events: Vec<Event> = cause.iter().flat_map(|cause| &cause.evidence).map(placed(1)).collect();
    // A loss follows the last answer of its millisecond.
    events.extend(cause.iter().flat_map(|cause| &cause.losses).map(placed(usize::MAX)));
    // The syncs, stalls and losses of programs must leave room for the operations and a fault.
    let has_spans = run.outcome.node_events.iter().any(|event| matches!(event.what, Happening::Wait(_)));
    let steps_max = if has_spans { STEPS_MAX.max(events.len() + 3) } else { STEPS_MAX };
    // The headline of a cycle of transactions calls them by their numbers.
    let has_numbers = violation.check == transactions::NAME && missed.is_none();
    for id in shown_operations(run, violation).into_iter().rev() {
        let number = if has_numbers { format!(" (T{id})") } else { String::new() };
        let answer = run.operations.get(id).and_then(|operation| answer(run, operation));
        events.extend(answer.map(|event| Event { text: event.text + &number, ..event }));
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
    let is_panic = violation.check == "panic";
    if violation.kind == "hang" {
        events.extend(lock_waits(run));
        events.extend(unanswered(run));
    }
    // A test command may run for seconds, and any fault of that time may have made it fail.
    let commands = shown_operations(run, violation).into_iter().filter(|_| violation.kind == "exit");
    let begun = commands.filter_map(|id| Some(run.operations.get(id)?.invoked_us));
    let from_us =
        events.iter().map(|event| event.at_us).chain(begun).min().filter(|_| !is_panic).unwrap_or(0);
    let to_us = cause.map_or(u64::MAX, |cause| cause.at_us);
    if let Some((write, cause)) = missed_by {
        events.extend(roles(run, write, cause));
        events.extend(move_of_shard(run, write, cause));
    }
    events.extend(faults(run, from_us, to_us));
    events.extend(restart_without_reboot(run, to_us));
    events.extend(change_of_leader(run, from_us, to_us));
    events.extend(cause.and_then(|cause| new_configuration(run, &cause.party, from_us, to_us)));
    // An answer may be both the end of an operation and the broken invariant.
    let mut chosen: Vec<Event> = Vec::new();
    for event in events {
        let is_known = |known: &Event| {
            // `client 0 begins read k3, which gets no answer` says no more than a known beginning that is part of the cause.
            let rest = event.text.strip_prefix(&known.text);
            let is_same =
                known.text.starts_with(&event.text) || rest.is_some_and(|rest| rest.starts_with(','));
            known.at_us == event.at_us && is_same
        };
        if !chosen.iter().any(is_known) && chosen.len() < steps_max {
            chosen.push(event);
        }
    }
    if cause.is_none_or(|cause| cause.losses.is_empty()) {
        chosen.extend(lost_changes(run, violation, cause, (from_us, to_us), missed.is_some()));
    }
    chosen.sort();
    chosen.into_iter().map(|Event { at_us, text, .. }| StoryStep { at_us, text }).collect()
}

/// The answer of a server to an operation.
fn answer(run: &RecordedRun<'_>, operation: &RecordedOperation) -> Option<Event> {
    let result = operation.result.as_deref().unwrap_or("done");
    let Some(Answer { at_us, position, server, request }) = &operation.answer else {
        // The trace does not show which server answered.
        let at_us = operation.ended_us.filter(|_| operation.ending == Ending::Answered)?;
        let text = format!("client {} gets the answer to {}: {result}", operation.client, operation.call);
        return Some(Event { at_us, position: usize::MAX, text });
    };
    // The client may have taken the answer to another request.
    let operation = request.and_then(|request| run.owner(request)).unwrap_or(operation);
    let text = format!("{server} answers {} of client {}: {result}", operation.call, operation.client);
    Some(Event { at_us: *at_us, position: *position, text })
}

/// The execution of a write that comes after the answer which lacks it.
fn late_execution(run: &RecordedRun<'_>, write: &RecordedOperation, cause: &Cause) -> Option<Event> {
    let executions = write.requests.iter().flat_map(|request| run.executions(*request));
    let mut later = executions.filter(|(server, at_us)| *server == cause.party && *at_us >= cause.at_us);
    let (server, at_us) = later.next()?;
    let text = format!("{server} executes {} of client {}", write.call, write.client);
    Some(Event { at_us: *at_us, position: usize::MAX, text })
}

/// Returns the roles in which one server acknowledged a write, and another one answered without it.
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

/// Returns the departure and the arrival of a write's shard, if it left its group between the write and the answer without it.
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
    let departure = next("shard-frozen").filter(|event| event.at_us <= cause.at_us);
    let arrival = next("shard-installed").filter(|_| departure.is_some());
    departure.into_iter().chain(arrival).collect()
}

/// Returns the last event of the trace that matches.
fn last_event(run: &RecordedRun<'_>, matches: impl Fn(&TraceEvent) -> bool) -> Option<Event> {
    let position = run.outcome.trace.iter().rposition(matches)?;
    Some(event(run, position, &run.outcome.trace[position]))
}

/// Returns the places at which threads wait for locks that they never get.
fn lock_waits(run: &RecordedRun<'_>) -> Vec<Event> {
    let waits =
        run.outcome.node_events.iter().filter(|event| matches!(event.what, Happening::LockWait { .. }));
    let event = |wait: &ServerEvent| Event {
        at_us: wait.time_us,
        position: wait.trace_position,
        text: format!("on {}, {}", run.outcome.nodes[wait.server], wait.what.detail()),
    };
    waits.take(LOCK_WAITS_MAX).map(event).collect()
}

/// The first operation after the end of all faults that never got an answer.
fn unanswered(run: &RecordedRun<'_>) -> Option<Event> {
    let waiting = run.unanswered()?;
    let text = format!("client {} begins {}, which gets no answer", waiting.client, waiting.call);
    Some(Event { at_us: waiting.invoked_us, position: 0, text })
}

/// An event of a server, with the operation that it is about.
fn event(run: &RecordedRun<'_>, position: usize, entry: &TraceEvent) -> Event {
    Event { at_us: entry.time, position, text: run.in_words(entry) }
}

/// Returns the last faults that were active between these times.
fn faults(run: &RecordedRun<'_>, from_us: u64, to_us: u64) -> Vec<Event> {
    let is_active = |fault: &&FaultEpisode| {
        fault.withheld.is_none()
            // Beside a proved cause, a fault without a known effect only misleads.
            && (fault.effective > 0 || run.outcome.proof.is_none())
            && fault.start_us <= to_us
            && fault.end_us.is_none_or(|end_us| end_us >= from_us)
    };
    let active = run.outcome.faults.iter().filter(is_active);
    let event = |fault: &FaultEpisode| Event {
        at_us: fault.start_us,
        position: 0,
        text: fault_in_words(fault, &run.outcome.nodes),
    };
    active.rev().take(FAULTS_MAX).map(event).collect()
}

/// Returns the last time that a server has started again with pages that were never written.
fn restart_without_reboot(run: &RecordedRun<'_>, to_us: u64) -> Option<Event> {
    let mut earlier = run.outcome.node_events.iter().filter(|event| event.time_us <= to_us);
    let restart = earlier.rfind(|event| event.what == Happening::RestartAfterFailedSync)?;
    let text = format!("{} is started again {}", run.outcome.nodes[restart.server], restart.what.detail());
    Some(Event { at_us: restart.time_us, position: usize::MAX, text })
}

/// Returns the changes of files that one power loss between these times has undone: the first such loss, or the last.
fn lost_changes(
    run: &RecordedRun<'_>,
    violation: &Violation,
    cause: Option<&Cause>,
    (from_us, to_us): (u64, u64),
    is_first: bool,
) -> Vec<Event> {
    let all = run.outcome.node_events.iter().filter(|event| event.what.is_loss());
    // A loss has the time of the step at whose end the power fails.
    let during = all.clone().filter(|event| (from_us.saturating_sub(1_000)..=to_us).contains(&event.time_us));
    // If the program that has failed has lost something, the losses of the others only mislead.
    let is_own =
        |event: &ServerEvent| cause.is_none_or(|cause| cause.party == run.outcome.nodes[event.server]);
    let shows_own = violation.kind == "exit"
        || during.clone().any(|event| matches!(event.what, Happening::Lost(_)) && is_own(event));
    let mut lost = during.filter(|event| !shows_own || is_own(event));
    let Some(chosen) = (if is_first { lost.next() } else { lost.next_back() }) else { return Vec::new() };
    let node = &run.outcome.nodes[chosen.server];
    let mut own: Vec<_> = (2..)
        .zip(all.filter(|event| (event.time_us, event.server) == (chosen.time_us, chosen.server)))
        .collect();
    // The last words of a server may name the file that it misses.
    let is_named = |path: &str| names_file(&violation.message, path);
    own.sort_by_key(
        |(_, event)| !matches!(&event.what, Happening::Lost(loss) if loss.name().is_some_and(is_named)),
    );
    own.into_iter()
        .take(LOSSES_MAX)
        .map(|(position, event)| Event {
            at_us: event.time_us.max(from_us),
            position,
            text: format!("{node} loses {}", shown_detail(event)),
        })
        .collect()
}

/// Returns the last change of the leader between these times.
fn change_of_leader(run: &RecordedRun<'_>, from_us: u64, to_us: u64) -> Option<Event> {
    last_event(run, |entry| {
        entry.is_one_of(&["leader-elected", "view-acknowledged"]) && (from_us..=to_us).contains(&entry.time)
    })
}

/// Returns the last configuration of shards that a server took up between these times.
fn new_configuration(run: &RecordedRun<'_>, server: &str, from_us: u64, to_us: u64) -> Option<Event> {
    last_event(run, |entry| {
        entry.kind == "configured" && entry.node == server && (from_us..=to_us).contains(&entry.time)
    })
}

/// Returns earlier events that are about the same things as a broken invariant: the same request, slot or ballot.
fn related_events(run: &RecordedRun<'_>, position: usize, breach: &TraceEvent) -> Vec<Event> {
    let things = things_in(&breach.detail);
    let relation = |entry: &TraceEvent| {
        let shared = things_in(&entry.words).intersection(&things).count();
        let is_executed =
            entry.requests.iter().any(|request| breach.requests.contains(request)) && is_execution(entry);
        shared + usize::from(is_executed)
    };
    // The event just before the breach is the one that breaks the invariant.
    let earlier = run.outcome.trace.iter().enumerate().take(position.saturating_sub(1)).rev();
    let events = earlier.filter(|(_, entry)| entry.what == TraceStep::Event);
    let related = events.map(|(at, entry)| (relation(entry), entry.node == breach.node, at, entry));
    let mut related: Vec<_> = related.filter(|(relation, ..)| *relation > 0).collect();
    related.sort_by_key(|(relation, is_same_node, ..)| std::cmp::Reverse((*relation, *is_same_node)));
    let mut seen = BTreeSet::new();
    related.retain(|(.., entry)| seen.insert(&entry.words));
    related.into_iter().take(RELATED_MAX).map(|(_, _, at, entry)| event(run, at, entry)).collect()
}

/// Returns the things that a text names by numbers: `slot 3`, `2.n1`. Names of nodes do not count.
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
