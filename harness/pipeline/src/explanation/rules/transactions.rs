//! Rules about the two-phase commit of the built-in cluster, from the events that its groups report.

use squall_engine::facts::{Content, Prompt, Topic, TraceEvent, TraceKind, TraceStep};
use squall_model::ids::{GroupId, TransactionId};

use super::course;
use super::protocols::course_of_write;
use crate::claims::Claim;
use crate::explanation::facts::failure::Failure;
use crate::explanation::facts::protocol::{group, is_event, is_same_replica};
use crate::explanation::facts::{Ending, RecordedOperation, RecordedRun, is_execution};
use crate::explanation::hypothesis::{Hypothesis, Kind};
use crate::explanation::statement::{Statement, say};
use crate::explanation::step::Step;

const COMMITS: Option<Content> = Some(Content::Decision { commits: true });

/// Detects a server that committed its part of a write-only transaction without executing it.
pub(super) fn commit_without_effect(failure: &Failure<'_>) -> Option<Hypothesis> {
    let run = failure.run;
    let mut writes =
        failure.named.iter().filter(|one| one.ending == Ending::Answered && one.result.is_none());
    writes.find_map(|operation| {
        let request = *operation.requests.last()?;
        let commit = run.outcome.trace.iter().find(|entry| {
            entry.kind == TraceKind::TransactionFinished
                && entry.requests == [request]
                && entry.content == COMMITS
                && run.executions(request).iter().all(|execution| execution.node != entry.node)
        })?;
        let (node, call) = (&commit.node, &operation.call);
        let sentence = say!("{node} committed its part of {call}, but never executed it")
            .claiming(commit.time, Claim::NeverExecutes { node: node.clone(), requests: vec![request] })
            .citing([Step::traced(run, commit)]);
        let mut hypothesis = Hypothesis::new(Kind::MissedWrite, (node, commit.time), sentence);
        hypothesis
            .sentences
            .extend(other_configuration(run, commit).or_else(|| later_request(run, commit, request)));
        Some(
            hypothesis
                .with_details(course_of_write(failure, node, commit.time))
                .with_details(course::of_requests(run, &[request], run.before(commit)))
                .with_details(configurations(run, commit)),
        )
    })
}

/// Says so if a replica had executed a later request of the same client before it committed a transaction.
fn later_request(run: &RecordedRun<'_>, commit: &TraceEvent, request: TransactionId) -> Option<Statement> {
    let execution = run.before(commit).iter().rfind(|entry| {
        let is_later = |own: &TransactionId| own.client == request.client && own.seq > request.seq;
        is_execution(entry) && is_same_replica(entry, commit) && entry.requests.iter().any(is_later)
    })?;
    Some(
        say!("it had already executed a later request of that client").citing([Step::traced(run, execution)]),
    )
}

/// Says so if a participant had voted for a transaction that was begun in another configuration than its own.
fn other_configuration(run: &RecordedRun<'_>, commit: &TraceEvent) -> Option<Statement> {
    let number = |entry: &TraceEvent| {
        entry
            .topics
            .iter()
            .find_map(|topic| if let Topic::Configuration(number) = topic { Some(*number) } else { None })
    };
    let mut own = run.before(commit).iter().rev().filter(|entry| is_same_replica(entry, commit));
    own.find(|entry| {
        is_event(entry, &[TraceKind::TransactionPrepared]) && entry.requests == commit.requests
    })?;
    let prepare = own
        .clone()
        .find(|entry| entry.kind == TraceKind::TransactionPrepare && entry.requests == commit.requests)?;
    let (asked, held) =
        (number(prepare)?, number(own.find(|entry| is_event(entry, &[TraceKind::Configured]))?)?);
    (asked != held).then(|| {
        say!("it had voted for it in configuration {held}, although the coordinator had begun it in configuration {asked}")
    })
}

/// Returns the request to prepare a transaction, which names its configuration, and the participant's own configuration.
fn configurations(run: &RecordedRun<'_>, commit: &TraceEvent) -> Vec<Step> {
    let own = run.before(commit).iter().rev().filter(|entry| is_same_replica(entry, commit));
    let prepare = own.clone().find(|entry| {
        entry.what == TraceStep::Receive
            && entry.kind == TraceKind::TransactionPrepare
            && entry.requests == commit.requests
    });
    let configured = own.clone().find(|entry| is_event(entry, &[TraceKind::Configured]));
    prepare
        .map(|message| Step::by_kind(run, message, None))
        .into_iter()
        .chain(configured.map(|event| Step::traced(run, event)))
        .collect()
}

/// Detects a transaction that succeeded although it was never committed, or was committed without a logged vote.
pub(super) fn unfounded_success(run: &RecordedRun<'_>, operation: &RecordedOperation) -> Option<Statement> {
    operation.success?;
    let response = run.response(operation)?;
    let events = |kind: TraceKind| {
        let is_own = |entry: &TraceEvent| entry.requests.iter().any(|own| operation.requests.contains(own));
        run.before(response)
            .iter()
            .filter(move |entry| entry.what == TraceStep::Event && entry.kind == kind && is_own(entry))
    };
    let call = &operation.call;
    let Some(commit) = events(TraceKind::TransactionDecided).find(|decision| decision.content == COMMITS)
    else {
        let (abort, server) = (events(TraceKind::TransactionDecided).next_back()?, &response.node);
        // A retry may run within one group, which needs no decision.
        let is_executed = operation
            .requests
            .iter()
            .flat_map(|request| run.executions(*request))
            .any(|execution| execution.time > abort.time);
        let sentence =
            say!("{server} answered {call} as done, although every attempt at it had been aborted");
        return (!is_executed).then(|| sentence.citing([Step::traced(run, abort)]));
    };
    let (coordinator, has_vote) =
        (&commit.node, events(TraceKind::TransactionPrepared).any(|vote| vote.time <= commit.time));
    (!has_vote).then(|| {
        let votes = counted_votes(run, commit);
        say!(
            "{coordinator} decided to commit {call} before any other group had logged a vote for it. {}",
            votes
        )
        .citing([Step::traced(run, commit)])
    })
}

/// Says whether a vote had reached a coordinator that commits before any vote is logged.
fn counted_votes<'a>(run: &RecordedRun<'a>, commit: &'a TraceEvent) -> Statement {
    let proposal = run.origin_of(commit);
    let is_vote = |entry: &&TraceEvent| {
        (entry.what, &entry.kind) == (TraceStep::Receive, &TraceKind::TransactionVote)
            && entry.requests == commit.requests
    };
    if let Some(vote) = run.before(proposal).iter().rfind(is_vote) {
        return say!("A participant had sent its vote before logging it")
            .citing([Step::by_kind(run, vote, None)]);
    }
    // The messages between the groups of one server are not traced, but their effects are in the same step.
    let is_preparation = |entry: &&TraceEvent| {
        entry.kind == TraceKind::ProposalSent
            && run.log_entry(entry).is_none_or(|logged| logged.request.as_ref() == commit.requests.first())
    };
    let leads_another_group = |entry: &TraceEvent| {
        is_event(entry, &[TraceKind::LeaderElected])
            && entry.node == commit.node
            && ![group(commit), Some(GroupId::CONTROLLER)].contains(&group(entry))
    };
    match run.neighbour_behind(proposal).filter(is_preparation) {
        Some(preparation) => {
            say!("A participant on the same server had voted when it had only proposed to log its vote")
                .citing([preparation, proposal].map(|entry| Step::traced(run, entry)))
        }
        None if run.before(proposal).iter().any(leads_another_group) => {
            say!(
                "Either it did not wait for the votes, or a participant on the same server had voted without logging that"
            )
        }
        None => say!("No vote had reached it"),
    }
}

/// Returns a clause about the vote of a replica for which `applied` has not had the effect `finish`.
pub(super) fn fate_of_vote(
    run: &RecordedRun<'_>,
    finish: &TraceEvent,
    applied: &TraceEvent,
) -> Option<Statement> {
    let (node, mut own) =
        (&applied.node, run.before(applied).iter().filter(|entry| is_same_replica(entry, applied)));
    let is_vote = |entry: &&TraceEvent| {
        is_event(entry, &[TraceKind::TransactionPrepared]) && entry.requests == finish.requests
    };
    let Some(vote) = own.find(is_vote) else { return Some(say!("; {node} had no record of a vote for it")) };
    let election = own.rfind(|entry| is_event(entry, &[TraceKind::LeaderElected]))?;
    let clause = say!(
        ". {node} had logged its vote for it too, but no longer treated it as prepared once it had become leader"
    );
    Some(clause.citing([vote, election].map(|entry| Step::traced(run, entry))))
}

/// Says what led a participant to an abort that contradicts its coordinator's decision.
pub(super) fn of_conflicting_abort<'a>(run: &RecordedRun<'a>, finish: &'a TraceEvent) -> Option<Statement> {
    if let Some(sentence) = early_finish(run, finish) {
        return Some(sentence);
    }
    let proposal = Some(run.origin_of(finish)).filter(|origin| origin.kind == TraceKind::ProposalSent)?;
    let node = &proposal.node;
    if proposal.prompt == Some(Prompt::Timer) && run.neighbour_behind(proposal).is_none() {
        let sentence = say!("{node} proposed the abort on its own, when a timer fired");
        return Some(sentence.citing([Step::traced(run, proposal)]));
    }
    let order = run.prompt_of(proposal).filter(|arrival| arrival.kind == TraceKind::TransactionDecision);
    // The messages between the groups of one server are not traced.
    let told = order.and_then(|arrival| run.traffic.sending(arrival)).unwrap_or(proposal);
    let of_transaction = |kind: TraceKind| {
        run.before(told).iter().rfind(|entry| {
            entry.what == TraceStep::Event && entry.kind == kind && entry.requests == finish.requests
        })
    };
    let (leader, start) = (&told.node, of_transaction(TraceKind::TransactionBegun)?);
    let is_of_coordinator = |entry: &&TraceEvent| entry.node == *leader && group(entry) == group(start);
    let coordinator = group(start)?;
    if let Some(decision) = of_transaction(TraceKind::TransactionDecided) {
        let is_reply =
            run.prompt_of(run.origin_of(told)).is_some_and(|one| one.kind == TraceKind::TransactionVote);
        let reply = is_reply.then(|| {
            say!(". Still, {leader} answered a repeated vote as if it had no record of the transaction")
        });
        let sentence =
            say!("{coordinator} had already decided to commit it, and had no acknowledgement yet{}", reply);
        return (decision.content == COMMITS).then(|| sentence.citing([Step::traced(run, decision)]));
    }
    let mut since_boot = run
        .before(told)
        .iter()
        .rev()
        .filter(is_of_coordinator)
        .take_while(|entry| !is_event(entry, &[TraceKind::Booted]));
    let election = since_boot.clone().find(|entry| is_event(entry, &[TraceKind::LeaderElected]))?;
    let knows = since_boot.any(|entry| entry.kind == start.kind && entry.requests == start.requests);
    let ignorance = (!knows).then(|| {
        say!(". It had just been elected, and had not yet applied the entry that began the transaction")
    });
    let sentence = say!(
        "as leader of the coordinator {coordinator}, {leader} had told the participant to abort, although the log of {coordinator} had no such decision{}",
        ignorance
    );
    Some(sentence.citing([election, proposal].map(|entry| Step::traced(run, entry))))
}

/// Detects a participant that acknowledged a decision before it had finished its part.
fn early_finish(run: &RecordedRun<'_>, finish: &TraceEvent) -> Option<Statement> {
    let mut own = run
        .before(finish)
        .iter()
        .filter(|entry| entry.node == finish.node && entry.requests == finish.requests);
    let first = own.find(|entry| entry.kind == TraceKind::TransactionFinished)?;
    let node = &finish.node;
    let sentence =
        say!("{node} had told the coordinator that its part was finished, before it had logged that");
    (first.what == TraceStep::Send).then(|| sentence.citing([Step::by_kind(run, first, None)]))
}
