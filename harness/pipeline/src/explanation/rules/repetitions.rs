//! Sentences about a request that a built-in server has handled twice.

use squall_engine::facts::{Content, TraceEvent, TraceKind};

use crate::explanation::facts::protocol::{is_event, is_same_replica, slots};
use crate::explanation::facts::{RecordedRun, is_execution};
use crate::explanation::statement::{Statement, say};
use crate::explanation::step::Step;

/// Returns a replica's earlier execution of the request of `again`. A replay of its log after a restart does not count.
pub(super) fn first_execution<'a>(run: &RecordedRun<'a>, again: &TraceEvent) -> Option<&'a TraceEvent> {
    let own = run.before(again).iter().rev().filter(|entry| is_same_replica(entry, again));
    own.take_while(|entry| !is_event(entry, &[TraceKind::Booted, TraceKind::ServerStarted]))
        .find(|entry| is_execution(entry) && entry.requests == again.requests)
}

/// Says why a replica had a request to execute `again`.
pub(super) fn of_execution(run: &RecordedRun<'_>, again: &TraceEvent) -> Option<Statement> {
    eviction(run, again).or_else(|| two_proposals(run, again)).or_else(|| {
        let (node, first) = (&again.node, first_execution(run, again)?);
        let is_begun = |entry: &TraceEvent| {
            is_event(entry, &[TraceKind::TransactionBegun]) && entry.requests == again.requests
        };
        let is_uncoordinated =
            again.kind == TraceKind::ShardExecuted && !run.before(again).iter().any(is_begun);
        let group =
            is_uncoordinated.then(|| say!(". It ran within one group both times, without a coordinator"));
        let sentence =
            say!("{}, and {node} took the copy for a new request{}", two_arrivals(run, again)?, group);
        Some(sentence.citing([Step::traced(run, first)]))
    })
}

/// Detects that an answer which differs from the result of its execution was for a copy of the request.
pub(super) fn of_answer(run: &RecordedRun<'_>, answer: &TraceEvent) -> Option<Statement> {
    let (node, arrivals) = (&answer.node, two_arrivals(run, answer)?);
    Some(say!("{}. {node} did not execute the copy, but did not repeat its first answer either", arrivals))
}

/// Detects a coordinator that has decided the same attempt twice because it has begun it twice.
pub(super) fn of_decision(run: &RecordedRun<'_>, decision: &TraceEvent) -> Option<Statement> {
    let own = run.before(decision).iter().rev().filter(|entry| is_same_replica(entry, decision));
    let mut starts = own.take_while(|entry| !is_event(entry, &[TraceKind::Booted])).filter(|entry| {
        is_event(entry, &[TraceKind::TransactionBegun]) && entry.requests == decision.requests
    });
    let (starts, node) = ([starts.next()?, starts.next()?], &decision.node);
    let sentence =
        say!("{node} had begun it anew when the client retried, and gave both attempts the same number");
    Some(sentence.citing(starts.map(|start| Step::traced(run, start))))
}

/// Detects that a replica evicted the session of a request between two executions of it.
pub(super) fn eviction(run: &RecordedRun<'_>, again: &TraceEvent) -> Option<Statement> {
    let (node, evicts) = (&again.node, Some(Content::Eviction { client: again.requests.first()?.client }));
    let mut own = run.before(again).iter().rev().filter(|entry| is_same_replica(entry, again));
    let eviction = own.find(|entry| entry.content == evicts)?;
    let first =
        own.chain([eviction]).find(|entry| is_execution(entry) && entry.requests == again.requests)?;
    let sentence = say!("in between, {node} had evicted the session of that client");
    Some(sentence.citing([first, eviction].map(|entry| Step::traced(run, entry))))
}

/// Detects that two executions of a request came from two slots of an unsharded log.
fn two_proposals(run: &RecordedRun<'_>, again: &TraceEvent) -> Option<Statement> {
    let slot_of = |execution: &TraceEvent| Some(slots(run.application_behind(execution)?).next()?.0);
    let (node, first, second) = (&again.node, slot_of(first_execution(run, again)?)?, slot_of(again)?);
    (again.kind == TraceKind::Executed && first != second).then(|| {
        say!("the log had it in slots {first} and {second}, and {node} did not notice the repetition when it applied the second")
    })
}

/// Detects that the request of an event had reached its server twice.
fn two_arrivals(run: &RecordedRun<'_>, event: &TraceEvent) -> Option<Statement> {
    let operation = run.owner(*event.requests.first()?)?;
    let mut arrivals =
        run.arrivals_of(operation, event.time).into_iter().filter(|one| one.node == event.node);
    let both = [arrivals.next()?, arrivals.next_back()?];
    Some(say!("the request had arrived again").citing(both.map(|one| Step::request(run, one, operation))))
}
