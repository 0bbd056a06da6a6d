//! Sentences about the decisive event behind a wrong result of the built-in cluster, which the result alone does not show.
//!
//! Each one states only what the trace has, and cites it.

use squall_engine::facts::{Content, Prompt, Topic, TraceEvent, TraceKind, TraceStep};
use squall_model::breach::breach_name;

use super::{repetitions, transactions};
use crate::explanation::facts::protocol::{group, is_event, is_same_replica, slots};
use crate::explanation::facts::{RecordedOperation, RecordedRun, is_execution};
use crate::explanation::statement::{Statement, say};
use crate::explanation::step::Step;

/// Describes what led a replica to the `event` that violates an invariant.
pub(super) fn of_breach<'a>(
    run: &RecordedRun<'a>,
    event: &'a TraceEvent,
    breach: &TraceEvent,
) -> Option<Statement> {
    match breach_name(breach.kind.name())? {
        "executed-twice" => repetitions::of_execution(run, event),
        "two-results-of-a-request" => repetitions::of_answer(run, event),
        "transaction-decided-twice" => repetitions::of_decision(run, event),
        "log-out-of-order" if event.kind == TraceKind::Applied => skipped_slot(run, event),
        "shard-served-by-wrong-group" if is_execution(event) => unlogged_configuration(run, event),
        "shard-deleted-too-early" => deletion(run, event),
        "replicas-differ" => different_effect(run, event, run.contradicted_state(breach)?),
        "decision-not-followed" => transactions::of_conflicting_abort(run, event),
        "answered-before-executed" => reconfiguration(run, event),
        _ if event.kind == TraceKind::OperationPerformed => empty_backup(run, event),
        _ => None,
    }
}

/// Returns a clause about what is wrong with the state that a message has brought.
pub(super) fn flaw_of_state(run: &RecordedRun<'_>, message: &TraceEvent) -> Option<Statement> {
    if let Some(Content::State { writes: 1.., sessions: 0 }) = message.content {
        return Some(say!(". The message had data, but no client sessions"));
    }
    let last = slots(message).next()?;
    let mut of_sender = run.before(message).iter().filter(|entry| {
        Some(&entry.node) == message.peer.as_ref()
            && group(entry) == group(message)
            && slots(entry).eq([last])
    });
    let snapshot =
        of_sender.find(|entry| is_event(entry, &[TraceKind::SnapshotWritten, TraceKind::Applied]))?;
    let (application, slot) = (of_sender.find(|entry| is_event(entry, &[TraceKind::Applied]))?, last.0);
    let clause = say!(", which had taken that snapshot before it applied slot {slot}");
    (snapshot.kind == TraceKind::SnapshotWritten)
        .then(|| clause.citing([snapshot, application].map(|entry| Step::traced(run, entry))))
}

/// Says whether a replica knew the entry of the slot that it has skipped.
fn skipped_slot<'a>(run: &RecordedRun<'a>, event: &'a TraceEvent) -> Option<Statement> {
    let own = run.before(event).iter().rev().filter(|entry| is_same_replica(entry, event));
    let positions =
        [TraceKind::Applied, TraceKind::SnapshotInstalled, TraceKind::SnapshotRestored, TraceKind::Booted];
    let previous = own.clone().find(|entry| is_event(entry, &positions))?;
    let skipped = slots(previous).next().unwrap_or_default().next();
    if slots(event).next()? <= skipped {
        return None;
    }
    let (node, slot) = (&event.node, skipped.0);
    let is_late = |entry: &&TraceEvent| {
        is_event(entry, &[TraceKind::Applied]) && is_same_replica(entry, event) && slots(entry).eq([skipped])
    };
    if let Some(late) = run.rest_of_step(event).find(is_late) {
        let sentence = say!(
            "both were in one batch of chosen slots with slot {slot}, which {node} applied in another order"
        );
        return Some(sentence.citing([Step::traced(run, late)]));
    }
    let is_known = own.clone().any(|entry| {
        is_event(entry, &[TraceKind::Committed]) && slots(entry).any(|last| last >= skipped)
            || is_event(entry, &[TraceKind::Chosen]) && slots(entry).eq([skipped])
    });
    (!is_known).then(|| say!("{node} did not wait for slot {slot}, which it did not yet know to be chosen"))
}

/// Detects a replica that serves a shard although no configuration has come through its group's log.
fn unlogged_configuration(run: &RecordedRun<'_>, execution: &TraceEvent) -> Option<Statement> {
    let (node, own, earlier) = (&execution.node, group(execution)?, run.before(execution));
    let made = earlier.iter().rfind(|entry| is_event(entry, &[TraceKind::ConfigurationMade]))?;
    let sentence = say!(
        "{node} was acting on a configuration of the controller that had never gone through the log of {own}"
    );
    let is_logged =
        |entry: &TraceEvent| is_event(entry, &[TraceKind::Configured]) && group(entry) == Some(own);
    (!earlier.iter().any(is_logged)).then(|| sentence.citing([Step::traced(run, made)]))
}

/// Detects a primary that executes an operation before the backup of its view has installed the state.
fn empty_backup(run: &RecordedRun<'_>, execution: &TraceEvent) -> Option<Statement> {
    let view = execution.topics.iter().find(|topic| matches!(topic, Topic::View(_)))?;
    let mut in_view = run.before(execution).iter().filter(|entry| entry.topics.contains(view));
    let announcement = in_view.find(|entry| is_event(entry, &[TraceKind::ViewChosen]))?;
    let Some(Content::View { members }) = &announcement.content else { return None };
    let [primary, backup] = &members[..] else { return None };
    (*primary == execution.node && !in_view.any(|entry| is_event(entry, &[TraceKind::StateInstalled])))
        .then(|| say!("{backup} was new in that view, and the transfer of the state to it had not finished"))
}

/// Says what prompted a group to delete its copy of a shard. Only an acknowledgement of the transfer should.
fn deletion<'a>(run: &RecordedRun<'a>, event: &'a TraceEvent) -> Option<Statement> {
    let (proposal, owner) = (run.origin_of(event), group(event)?);
    let arrival = run.prompt_of(proposal).filter(|arrival| arrival.kind == TraceKind::ShardTransferAck);
    if let Some(acknowledgement) = arrival {
        let sender = acknowledgement.peer.as_ref()?;
        let sentence = say!("{sender} had already acknowledged the transfer");
        return Some(sentence.citing([Step::by_kind(run, acknowledgement, None)]));
    }
    // The messages between the groups of one server are not traced, but their effects are in the same step.
    if let Some(neighbour) = run.neighbour_behind(proposal).filter(|one| one.kind == TraceKind::ProposalSent)
    {
        let receiver = group(neighbour)?;
        let step = Step::traced(run, neighbour)
            .with_suffix(&format!(", and acknowledges the transfer to {owner} on the same server"));
        let sentence =
            say!("{receiver} had acknowledged the transfer when it had only proposed the installation");
        return Some(sentence.citing([step]));
    }
    let sentence = say!("a timer prompted the deletion, and not an acknowledgement of the transfer");
    (proposal.prompt == Some(Prompt::Timer)).then(|| sentence.citing([Step::traced(run, proposal)]))
}

/// Compares what two replicas made of the same log entry.
fn different_effect<'a>(
    run: &RecordedRun<'a>,
    own: &'a TraceEvent,
    other: &'a TraceEvent,
) -> Option<Statement> {
    let effect = |applied: &'a TraceEvent, kind: TraceKind| {
        let rest = run.rest_of_step(applied).filter(|entry| is_same_replica(entry, applied));
        let mut effects = rest.take_while(|entry| !is_event(entry, &[TraceKind::Applied]));
        effects.find(|entry| entry.what == TraceStep::Event && entry.kind == kind)
    };
    if let [Some(one), Some(another)] =
        [own, other].map(|applied| effect(applied, TraceKind::ConfigurationMade))
    {
        let sentence = say!("they computed different configurations from the same log entry");
        return (one.words != another.words)
            .then(|| sentence.citing([one, another].map(|made| Step::traced(run, made))));
    }
    if let [Some(finish), None] | [None, Some(finish)] =
        [own, other].map(|applied| effect(applied, TraceKind::TransactionFinished))
    {
        let (node, idle) = (&finish.node, if finish.node == own.node { &other.node } else { &own.node });
        let vote = transactions::fate_of_vote(run, finish, if finish.node == own.node { other } else { own });
        let sentence = say!("the entry finished a transaction on {node}, but not on {idle}{}", vote);
        return Some(sentence.citing([Step::traced(run, finish)]));
    }
    let request = run.log_entry(own)?.request?;
    let refusal = run.before(own).iter().rfind(|entry| {
        (entry.what, &entry.kind) == (TraceStep::Send, &TraceKind::NotLeader)
            && [&own.node, &other.node].contains(&&entry.node)
            && entry.requests == [request]
    })?;
    let node = &refusal.node;
    let sentence = say!(
        "both had applied the same entries, so the difference arose outside the log. Before the request in that slot was logged, {node} had answered it with not-leader"
    );
    Some(sentence.citing([Step::by_kind(run, refusal, None)]))
}

/// Detects a coordinator that applied a configuration between the start of a transaction and its decision.
fn reconfiguration(run: &RecordedRun<'_>, answer: &TraceEvent) -> Option<Statement> {
    let mut earlier = run.before(answer).iter().rev().filter(|entry| entry.node == answer.node);
    let decision = earlier.find(|entry| {
        is_event(entry, &[TraceKind::TransactionDecided]) && entry.requests == answer.requests
    })?;
    let mut own = earlier.filter(|entry| is_same_replica(entry, decision));
    let is_start = |entry: &TraceEvent| {
        is_event(entry, &[TraceKind::TransactionBegun]) && entry.requests == answer.requests
    };
    let change = own.find(|entry| is_start(entry) || is_event(entry, &[TraceKind::Configured]))?;
    let node = &change.node;
    let sentence =
        say!("its coordinator {node} had applied a new configuration while the transaction was open");
    (!is_start(change) && own.any(is_start)).then(|| sentence.citing([Step::traced(run, change)]))
}

/// Detects a read that was confirmed by a heartbeat-ack older than its request.
pub(super) fn early_confirmation(run: &RecordedRun<'_>, reader: &RecordedOperation) -> Option<Statement> {
    let response = run.response(reader)?;
    let confirmation = run.prompt_of(response).filter(|prompt| prompt.kind == TraceKind::HeartbeatAck)?;
    let request =
        run.arrivals_of(reader, response.time).into_iter().rfind(|one| one.node == response.node)?;
    let sent = run.traffic.sending(confirmation).filter(|sent| sent.time < request.time)?;
    let sender = &sent.node;
    let sentence = say!("it answered on a heartbeat-ack that {sender} had sent before the request arrived");
    Some(sentence.citing([Step::request(run, request, reader), Step::by_kind(run, confirmation, None)]))
}

/// Detects a read that was answered while the shard of a missed write was between two groups.
pub(super) fn shard_in_transit(
    run: &RecordedRun<'_>,
    write: &RecordedOperation,
    reader: &RecordedOperation,
) -> Option<Statement> {
    let mut later = run.before(run.response(reader)?).iter();
    let execution = later.find(|entry| is_execution(entry) && entry.requests == write.requests)?;
    let shard @ Content::Shard { number } = execution.content.as_ref()? else { return None };
    let mut moves = later.filter(|entry| entry.content.as_ref() == Some(shard));
    let departure = moves.find(|entry| entry.kind == TraceKind::ShardFrozen)?;
    let sentence =
        say!("shard s{number} had been handed off, and its new owner had not received its data yet");
    (!moves.any(|entry| entry.kind == TraceKind::ShardInstalled))
        .then(|| sentence.citing([Step::traced(run, departure)]))
}

/// Detects a participant that prepared two transactions on the same keys at once, one of which writes.
pub(super) fn missing_lock(run: &RecordedRun<'_>, operations: &[&RecordedOperation]) -> Option<Statement> {
    let pairs = operations.iter().flat_map(|first| operations.iter().map(move |second| (*first, *second)));
    let mut conflicts = pairs.filter(|(first, second)| {
        first.invocation != second.invocation
            && (first.is_write || second.is_write)
            && run.keys(first) == run.keys(second)
    });
    conflicts.find_map(|(first, second)| {
        let is_of = |entry: &TraceEvent, operation: &RecordedOperation, kinds: &[TraceKind]| {
            is_event(entry, kinds) && entry.requests.iter().any(|own| operation.requests.contains(own))
        };
        let vote =
            run.outcome.trace.iter().find(|entry| is_of(entry, second, &[TraceKind::TransactionPrepared]))?;
        let open = run.before(vote).iter().rfind(|entry| {
            is_same_replica(entry, vote)
                && is_of(entry, first, &[TraceKind::TransactionPrepared, TraceKind::TransactionFinished])
        })?;
        let (node, later, earlier) = (&vote.node, &second.call, &first.call);
        let sentence =
            say!("{node} voted for {later} while {earlier} was still prepared there, on the same keys");
        (open.kind == TraceKind::TransactionPrepared)
            .then(|| sentence.citing([open, vote].map(|one| Step::traced(run, one))))
    })
}
