//! Rules about the two-phase commit of the built-in cluster, from the events that its groups report.

use squall_engine::facts::{Content, TraceEvent, TraceKind, TraceStep};
use squall_model::ids::TransactionId;

use super::course;
use super::protocols::course_of_write;
use crate::claims::Claim;
use crate::explanation::facts::failure::Failure;
use crate::explanation::facts::protocol::{is_event, is_same_replica};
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
        hypothesis.sentences.extend(later_request(run, commit, request));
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
    let sentence =
        say!("{coordinator} decided to commit {call} before any other group had logged a vote for it");
    (!has_vote).then(|| sentence.citing([Step::traced(run, commit)]))
}
