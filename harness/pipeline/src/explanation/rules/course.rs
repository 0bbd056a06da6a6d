//! Finds the earlier events and messages that belong to an event of the built-in cluster: those about the same slot, view,
//! shard, configuration or request.

use std::collections::BTreeSet;

use squall_engine::facts::{Content, Topic, TraceEvent, TraceKind, TraceStep};
use squall_model::ids::{GroupId, Slot, TransactionId};

use crate::explanation::facts::protocol::{ballot, group, is_event, is_same_replica, slots};
use crate::explanation::facts::{RecordedRun, is_execution};
use crate::explanation::step::Step;

/// The maximum number of steps about one topic, and about the requests of one operation.
const TOPIC_STEPS_MAX: usize = 5;
const REQUEST_STEPS_MAX: usize = 8;
/// The maximum number of messages that together prompted an event, such as the votes of a quorum.
const MESSAGES_MAX: usize = 4;

/// The events of two-phase commit, and the messages that carry its decisions.
const TRANSACTION_EVENTS: [TraceKind; 5] = [
    TraceKind::TransactionBegun,
    TraceKind::TransactionPrepared,
    TraceKind::TransactionDecided,
    TraceKind::TransactionFinished,
    TraceKind::TransactionForgotten,
];
const TRANSACTION_MESSAGES: [TraceKind; 3] =
    [TraceKind::TransactionVote, TraceKind::TransactionDecision, TraceKind::TransactionFinished];
const SNAPSHOT_EVENTS: [TraceKind; 3] =
    [TraceKind::SnapshotWritten, TraceKind::SnapshotInstalled, TraceKind::SnapshotRestored];

/// Returns the steps that led to an event. `others` are the servers whose state it contradicts.
pub(super) fn of_event(run: &RecordedRun<'_>, event: &TraceEvent, others: &[&str]) -> Vec<Step> {
    let (earlier, prompt) = (run.before(event), run.prompt_of(event));
    let mut steps = Vec::new();
    // A forwarded operation may have been executed under another number.
    let forwarded =
        prompt.iter().flat_map(|prompt| &prompt.topics).filter(|one| matches!(one, Topic::Operation(_)));
    for topic in event.topics.iter().chain(forwarded) {
        let related = earlier.iter().filter(|entry| is_related(entry, *topic, event, others));
        steps.extend(latest(run, related, TOPIC_STEPS_MAX).into_iter().map(|entry| step(run, entry, None)));
    }
    let focus = slots(event).next();
    steps.extend(counted_messages(run, event).into_iter().map(|message| step(run, message, focus)));
    let in_log = run.log_entry(event).and_then(|entry| entry.request);
    let requests: Vec<_> = event.requests.iter().copied().chain(in_log).collect();
    steps.extend(of_requests(run, &requests, earlier));
    if !event.requests.is_empty() {
        steps.extend(earlier_executions(run, event));
    }
    // A refusal is the only thing that one replica can have done with a request and another not.
    if !others.is_empty() {
        let refusals = earlier.iter().filter(|entry| is_refusal(entry, &event.node, &requests));
        steps.extend(latest(run, refusals, 1).into_iter().map(|entry| step(run, entry, None)));
    }
    steps
}

/// Returns a replica's earlier executions of the request of an event, and its proposals if it has several slots.
fn earlier_executions(run: &RecordedRun<'_>, event: &TraceEvent) -> Vec<Step> {
    let earlier = run.before(event);
    let executions = earlier.iter().filter(|entry| is_execution(entry) && entry.requests == event.requests);
    let mut entries: Vec<_> =
        executions.filter(|entry| entry.node == event.node).take(MESSAGES_MAX).collect();
    let proposals = earlier.iter().filter(|entry| {
        is_event(entry, &[TraceKind::ProposalSent])
            && run
                .log_entry(entry)
                .and_then(|entry| entry.request)
                .is_some_and(|own| event.requests.contains(&own))
    });
    let proposed_slots: BTreeSet<_> = proposals.clone().flat_map(slots).collect();
    if event.kind == TraceKind::Executed && proposed_slots.len() > 1 {
        entries.extend(latest(run, proposals, TOPIC_STEPS_MAX));
    }
    entries.into_iter().map(|entry| Step::traced(run, entry)).collect()
}

/// Returns what the servers did with a slot before the end of `earlier`, as far as it concerns `node`.
pub(super) fn of_slot(run: &RecordedRun<'_>, earlier: &[TraceEvent], node: &str, slot: Slot) -> Vec<Step> {
    let related = earlier.iter().filter(|entry| {
        let is_own = entry.node == node && is_event(entry, &[TraceKind::AcceptedSent, TraceKind::Applied]);
        slots(entry).any(|own| own == slot)
            && (is_own || is_event(entry, &[TraceKind::ProposalSent, TraceKind::Chosen]))
    });
    latest(run, related, TOPIC_STEPS_MAX).into_iter().map(|entry| Step::traced(run, entry)).collect()
}

/// Returns the course of the transactions among some requests.
pub(super) fn of_requests(
    run: &RecordedRun<'_>,
    requests: &[TransactionId],
    earlier: &[TraceEvent],
) -> Vec<Step> {
    let is_own = |entry: &TraceEvent| entry.requests.iter().any(|request| requests.contains(request));
    let of_transaction = earlier.iter().filter(|entry| {
        let is_message = entry.what == TraceStep::Receive && entry.is_one_of(&TRANSACTION_MESSAGES);
        is_own(entry)
            && (is_event(entry, &TRANSACTION_EVENTS) || is_message && run.traffic.is_received(entry))
    });
    latest(run, of_transaction, REQUEST_STEPS_MAX).into_iter().map(|entry| step(run, entry, None)).collect()
}

/// Returns true if `entry` is an event about a `topic` of a later `event`, and may explain that one.
fn is_related(entry: &TraceEvent, topic: Topic, event: &TraceEvent, others: &[&str]) -> bool {
    if entry.what != TraceStep::Event || !entry.topics.contains(&topic) {
        return false;
    }
    let (is_own, is_same_group) = (entry.node == event.node, group(entry) == group(event));
    let is_involved = is_own || others.contains(&entry.node.as_str());
    match topic {
        // Diverged state is a matter of applying entries, and all else one of choosing them.
        Topic::Slot(_) if !others.is_empty() => {
            is_same_group
                && is_involved
                && (entry.kind == TraceKind::Applied || entry.is_one_of(&SNAPSHOT_EVENTS))
        }
        Topic::Slot(_) => {
            is_same_group
                && (entry.is_one_of(&[TraceKind::ProposalSent, TraceKind::Chosen])
                    || is_own && entry.kind == TraceKind::AcceptedSent)
        }
        Topic::Ballot(_) => is_same_replica(entry, event) && entry.kind == TraceKind::LeaderElected,
        Topic::View(_) => {
            entry.is_one_of(&[TraceKind::ViewChosen, TraceKind::StateInstalled])
                || is_own && entry.kind == TraceKind::ViewEntered
        }
        Topic::Operation(_) => entry.kind == TraceKind::OperationPerformed,
        Topic::Shard(_) => !entry.is_one_of(&[TraceKind::ShardExecuted, TraceKind::ShardServed]),
        Topic::Configuration(_) => group(entry) == Some(GroupId::CONTROLLER),
        Topic::Group(_) | Topic::Entry(_) | Topic::ChosenUpTo(_) => false,
    }
}

/// Returns the messages that a server counted towards an event: the votes of a quorum, the pings behind a new view, or
/// the copies of one message.
fn counted_messages<'a>(run: &RecordedRun<'a>, event: &TraceEvent) -> Vec<&'a TraceEvent> {
    let received = run
        .before(event)
        .iter()
        .rev()
        .filter(|entry| entry.node == event.node && run.traffic.is_received(entry));
    if let Some(Content::View { members }) = &event.content {
        let last_ping = |member: &String| {
            received
                .clone()
                .find(|entry| entry.kind == TraceKind::Ping && entry.peer.as_ref() == Some(member))
        };
        return members.iter().filter_map(last_ping).collect();
    }
    let Some(prompt) = run.prompt_of(event).filter(|prompt| run.traffic.is_between_servers(prompt)) else {
        return Vec::new();
    };
    let is_counted = |entry: &&TraceEvent| match event.kind {
        TraceKind::Chosen => slots(event).any(|slot| entry.topics.contains(&Topic::Slot(slot))),
        TraceKind::ProposalSent => entry.kind == TraceKind::Promise && ballot(entry) == ballot(event),
        _ => {
            entry.is_one_of(&[TraceKind::Forward, TraceKind::Transfer, TraceKind::InstallSnapshot])
                && entry.detail == prompt.detail
        }
    };
    let alike = received.filter(|entry| entry.kind == prompt.kind && group(entry) == group(event));
    alike.filter(is_counted).take(MESSAGES_MAX).collect()
}

/// Returns true if `node` refers one of the requests elsewhere.
fn is_refusal(entry: &TraceEvent, node: &str, requests: &[TransactionId]) -> bool {
    entry.what == TraceStep::Send
        && entry.node == node
        && entry.is_one_of(&[TraceKind::NotLeader, TraceKind::WrongGroup, TraceKind::Locked])
        && entry.requests.iter().any(|request| requests.contains(request))
}

/// Returns the last `count_max` entries. Every replica of a group reports the effects of the log, so only the first counts.
fn latest<'a>(
    run: &RecordedRun<'_>,
    entries: impl Iterator<Item = &'a TraceEvent>,
    count_max: usize,
) -> Vec<&'a TraceEvent> {
    let mut seen = BTreeSet::new();
    let is_new = |entry: &&'a TraceEvent| {
        let is_effect_of_log =
            entry.what == TraceStep::Event && group(entry).is_some() && slots(entry).next().is_none();
        if is_effect_of_log {
            seen.insert((
                &entry.detail,
                None,
                run.application_behind(entry).and_then(|applied| slots(applied).next()),
            ))
        } else {
            seen.insert((&entry.detail, Some(&entry.node), None))
        }
    };
    let mut distinct: Vec<_> = entries.filter(is_new).collect();
    distinct.split_off(distinct.len().saturating_sub(count_max))
}

fn step(run: &RecordedRun<'_>, entry: &TraceEvent, focus: Option<Slot>) -> Step {
    if entry.peer.is_some() { Step::by_kind(run, entry, focus) } else { Step::traced(run, entry) }
}
