//! Finds the action that caused a violation, and the server or client responsible for it.
//!
//! The rules are tried in order. Each matches a contradiction that is visible in the trace, so none of them guesses.

use squall_checker::{CheckKind, Violation, ViolationKind};
use squall_model::breach::breach_name;
use squall_model::ids::TransactionId;

use squall_engine::facts::{Content, TraceEvent, TraceStep};
use squall_engine::trial::RunPhase;

use super::record::{Answer, Ending, RecordedOperation, RecordedRun};
use super::step::Step;
use super::{MissedWrite, named_operations};
use crate::claims::Claim;
use std::borrow::Cow;

/// The minimum number of elections for a failure to recover to be attributed to repeated elections.
const ELECTIONS_MIN: usize = 3;
/// How many of the most recent election steps the explanation shows.
const SHOWN_ELECTION_STEPS: usize = 5;

/// The action that caused a violation.
#[derive(Clone, Debug, Default)]
pub(super) struct Cause {
    /// The name of the matching rule, used to group failures. Empty if no rule matched.
    pub(super) name: Cow<'static, str>,
    /// The responsible server or client, such as `n2` or `client 5`.
    pub(super) party: String,
    /// A description of the action. Empty if no rule matched.
    pub(super) text: String,
    pub(super) at_us: u64,
    /// The events that are evidence of the action.
    pub(super) steps: Vec<Step>,
    /// The data loss events that destroyed the missing write.
    pub(super) losses: Vec<Step>,
    /// Sentences that say whether counterfactual runs have confirmed the cause.
    pub(super) certainty: String,
    /// Sentences about what other operations show.
    pub(super) witnesses: Vec<String>,
}

impl Cause {
    pub(super) fn new(party: String, text: String, at_us: u64) -> Self {
        Self { party, text, at_us, ..Self::default() }
    }

    /// Adds an event as evidence.
    pub(super) fn shown_by(mut self, step: Step) -> Self {
        self.steps.push(step);
        self
    }
}

/// Returns the cause of a violation, if any rule matches.
pub(super) fn find_cause(
    run: &RecordedRun<'_>,
    violation: &Violation,
    missed: Option<MissedWrite>,
) -> Option<Cause> {
    if violation.is_from(CheckKind::Panic) {
        return panicking_server(run, if violation.is(ViolationKind::Exit) { "exits" } else { "panics" });
    }
    let names_no_operation = violation.operations.is_empty() && !violation.is_from(CheckKind::Monitor);
    let named = named_operations(run, violation).into_iter().map(|id| &run.operations[id]);
    let concerned: Vec<&RecordedOperation> =
        if names_no_operation { run.operations.iter().collect() } else { named.collect() };
    let of_client = CLIENT_RULES.iter().find_map(|(name, rule)| {
        Some(Cause { name: (*name).into(), ..concerned.iter().find_map(|operation| rule(run, operation))? })
    });
    let answered = || concerned.iter().rev().find_map(|operation| responding_server(operation));
    of_client
        .or_else(|| broken_invariant(run, if names_no_operation { &[] } else { &concerned }))
        .or_else(|| {
            concerned
                .iter()
                .filter(|_| !names_no_operation)
                .find_map(|operation| commit_without_effect(run, operation))
        })
        .or_else(|| missed.and_then(|missed| answer_without_write(run, missed)))
        .or_else(|| match ViolationKind::named(&violation.kind) {
            Some(ViolationKind::Hang) => {
                elections(run).or_else(|| outdated_view(run)).or_else(|| silent_server(run))
            }
            _ if names_no_operation => None,
            _ => answered(),
        })
}

/// Blames the server that panicked, citing its last restart and last message. The run ends in the same millisecond as
/// the panic.
fn panicking_server(run: &RecordedRun<'_>, act: &str) -> Option<Cause> {
    let outcome = run.outcome;
    let index = outcome.findings.panicking_server()?;
    let server = outcome.nodes.get(index)?.as_str();
    let at_us = outcome.simulated_us.saturating_sub(1_000);
    let received = run.received_before(server, outcome.trace.len()).filter(|message| message.time == at_us);
    let text = match received.and_then(|message| message.peer.as_deref()) {
        Some(peer) => format!("{server} receives a message from {}, and {act}", run.name(peer)),
        None => format!("{server} {act}"),
    };
    let cause = Cause::new(server.into(), String::new(), at_us).shown_by(Step {
        at_us,
        claim: Claim::Panics { node: server.into() },
        text,
    });
    let crash = outcome.node_events.iter().rfind(|event| event.server == index && event.what.is_crash());
    Some(crash.into_iter().fold(cause, |cause, crash| cause.shown_by(Step::event(run, crash))))
}

/// A rule that detects a client-side bug in one operation.
type ClientRule = fn(&RecordedRun<'_>, &RecordedOperation) -> Option<Cause>;

/// The rules for client-side bugs, with their names.
const CLIENT_RULES: [(&str, ClientRule); 4] = [
    ("answer-of-another-request", foreign_answer),
    ("request-number-reused", reused_number),
    ("repeated-as-new-request", sent_anew),
    ("effect-reported-as-failure", denied_effect),
];

/// Detects a client that accepted the response to a different request.
fn foreign_answer(_: &RecordedRun<'_>, operation: &RecordedOperation) -> Option<Cause> {
    let Answer { request, server, .. } = operation.answer.as_ref()?;
    if operation.requests.is_empty() || operation.requests.contains(request.as_ref()?) {
        return None;
    }
    let party = format!("client {}", operation.client);
    let text = format!(
        "{party} mistook {server}'s response to another request for the response to {}",
        operation.call
    );
    let taken = Step::ends(operation, format!("{party} accepts this as the response to {}", operation.call))?;
    Some(Cause::new(party, text, taken.at_us).shown_by(taken))
}

/// Detects a client that reused a request number, so that servers treated the second operation as a retry of the first.
fn reused_number(run: &RecordedRun<'_>, operation: &RecordedOperation) -> Option<Cause> {
    let owner = |request| run.owner(request).filter(|owner| owner.invoked_us < operation.invoked_us);
    let earlier = operation.requests.iter().find_map(|request| owner(*request))?;
    let party = format!("client {}", operation.client);
    let text = format!("{party} gave {} the same number as its earlier {}", operation.call, earlier.call);
    Some(
        Cause::new(party, text, operation.invoked_us)
            .shown_by(Step::begins(earlier))
            .shown_by(Step::begins(operation)),
    )
}

/// Detects a client that retried an operation with a new request number, so that servers treated it as a new operation.
fn sent_anew(run: &RecordedRun<'_>, operation: &RecordedOperation) -> Option<Cause> {
    let executed = |request: &&TransactionId| !run.executions(**request).is_empty();
    let mut executed = operation.requests.iter().filter(executed);
    // An operation may legitimately need several requests, but the client then waits for each response.
    let first = executed.find(|request| !run.is_answered(**request))?;
    let second = *executed.next()?;
    let &(server, at_us) = run.executions(second).first()?;
    let party = format!("client {}", operation.client);
    let text = format!(
        "{party} retried {} with a new request number, so {server} treated it as a new operation",
        operation.call
    );
    let once = Step::executes(*run.executions(*first).first()?, *first, operation);
    let again = Step::executes((server, at_us), second, operation).with_suffix(" again");
    Some(Cause::new(party, text, at_us).shown_by(once).shown_by(again))
}

/// Detects a client that reported an operation as failed although a server executed it.
fn denied_effect(run: &RecordedRun<'_>, operation: &RecordedOperation) -> Option<Cause> {
    if operation.ending != Ending::Failed {
        return None;
    }
    let request = *operation.requests.iter().find(|request| !run.executions(**request).is_empty())?;
    let execution @ (server, _) = run.executions(request)[0];
    let (party, at_us) = (format!("client {}", operation.client), operation.ended_us?);
    let call = &operation.call;
    let text = format!("{party} reported that {call} had failed, although {server} executed it");
    let reports = Step::ends(operation, format!("{party} reports that {call} failed"))?;
    Some(
        Cause::new(party, text, at_us)
            .shown_by(Step::executes(execution, request, operation))
            .shown_by(reports),
    )
}

/// Detects a server that violated a protocol invariant before the last response involved in the violation.
fn broken_invariant(run: &RecordedRun<'_>, concerned: &[&RecordedOperation]) -> Option<Cause> {
    let (position, breach) = run.breach()?;
    let answers = concerned.iter().filter_map(|operation| operation.answer.as_ref());
    let last = answers.map(|answer| answer.position).max();
    if last.is_some_and(|last| last < position) {
        return None;
    }
    let cause = [foreign_data, sent_twice, misled].into_iter().find_map(|rule| rule(run, position, breach));
    let cause = cause.unwrap_or_else(|| Cause::new(breach.node.clone(), breach.detail.clone(), breach.time));
    Some(Cause { name: breach_name(&breach.kind).map_or_else(|| breach.kind.clone(), Cow::from), ..cause })
}

/// Detects a server whose state diverged because of data that it received from another server.
fn foreign_data(run: &RecordedRun<'_>, position: usize, breach: &TraceEvent) -> Option<Cause> {
    let is_takeover = |entry: &TraceEvent| {
        entry.node == breach.node && entry.is_one_of(&["snapshot-installed", "state-installed"])
    };
    let takeover = run.outcome.trace[..position].iter().rposition(is_takeover)?;
    let sender = run.received_before(&breach.node, takeover)?.peer.as_ref()?;
    if !has_other_state(&run.outcome.trace[..position], &breach.node) || !run.outcome.nodes.contains(sender) {
        return None;
    }
    let text = format!("{sender} sent diverging data to {}: {}", breach.node, breach.detail);
    Some(Cause::new(sender.clone(), text, breach.time))
}

/// Returns true if the last trace event left `server` in a state that differs from an earlier state at the same log
/// position.
fn has_other_state(trace: &[TraceEvent], server: &str) -> bool {
    let Some((last, earlier)) = trace.split_last().filter(|(last, _)| last.node == server) else {
        return false;
    };
    let Some((place, digest)) = &last.state else { return false };
    earlier
        .iter()
        .filter_map(|entry| entry.state.as_ref())
        .any(|(other_place, other)| other_place == place && other != digest)
}

/// Detects an invariant violation caused by a received message, and blames the sender for the wrong data, decision or
/// acknowledgement.
fn misled(run: &RecordedRun<'_>, position: usize, breach: &TraceEvent) -> Option<Cause> {
    let (earlier, node) = (&run.outcome.trace[..position], &breach.node);
    let last = |what: TraceStep, kind: &str, end: usize| {
        earlier[..end].iter().rposition(|entry| {
            entry.node == *node
                && entry.what == what
                && entry.kind == kind
                && entry.requests == breach.requests
        })
    };
    let (at, content) = match breach_name(&breach.kind)? {
        "shard-changed-in-transfer" => {
            (last(TraceStep::Receive, "shard-transfer", position)?, "the copy of the shard")
        }
        // Once a commit is acknowledged, the coordinator is allowed to forget it.
        "decision-not-followed" if last(TraceStep::Send, "transaction-finished", position).is_none() => {
            let at = last(TraceStep::Receive, "transaction-decision", position)?;
            (
                (earlier[at].content == Some(Content::Decision { commits: false })).then_some(at)?,
                "the abort decision",
            )
        }
        "view-changed-too-early" => {
            // The last announcement is the one that violates the invariant.
            let announced =
                last(TraceStep::Event, "view-chosen", last(TraceStep::Event, "view-chosen", position)?)?;
            let acknowledged = last(TraceStep::Event, "view-acked", position).filter(|at| *at > announced)?;
            (
                last(TraceStep::Receive, "ping", acknowledged)?,
                "an acknowledgement of a view in which it did not serve yet",
            )
        }
        _ => return None,
    };
    let sender = earlier[at].peer.as_ref().filter(|sender| *sender != node)?;
    let text = format!("{sender} sent {node} {content}: {}", breach.detail);
    let arrival = format!("{node} receives from {sender} {content}");
    Some(
        Cause::new(sender.clone(), text, breach.time)
            .shown_by(Step::traced(run, &earlier[at]).worded(arrival)),
    )
}

/// Detects a server that committed its part of a write-only transaction without executing it.
fn commit_without_effect(run: &RecordedRun<'_>, operation: &RecordedOperation) -> Option<Cause> {
    let is_write = operation.ending == Ending::Answered && operation.result.is_none();
    let request = *operation.requests.last().filter(|_| is_write)?;
    let commit = run.outcome.trace.iter().find(|entry| {
        entry.kind == "transaction-finished"
            && entry.requests == [request]
            && entry.content == Some(Content::Decision { commits: true })
            && run.executions(request).iter().all(|(server, _)| *server != entry.node)
    })?;
    let text = format!("{} committed its part of {}, but never executed it", commit.node, operation.call);
    let cause = Cause::new(commit.node.clone(), text, commit.time).shown_by(Step::traced(run, commit));
    Some(Cause { name: "missed-write".into(), ..cause })
}

/// Detects a missing view change: a member of the latest view restarted, but no new view followed although the current
/// one was acknowledged.
fn outdated_view(run: &RecordedRun<'_>) -> Option<Cause> {
    let trace = &run.outcome.trace;
    let since = &trace[trace.iter().rposition(|entry| entry.kind == "view-chosen")?..];
    let view = since.first().filter(|_| since.iter().any(|entry| entry.kind == "view-acked"))?;
    let Some(Content::View { members }) = &view.content else { return None };
    let restart =
        since.iter().find(|entry| entry.kind == "server-started" && members.contains(&entry.node))?;
    let text =
        format!("{} announced no new view after {} had restarted without its data", view.node, restart.node);
    let cause = Cause::new(view.node.clone(), text, restart.time).shown_by(Step::traced(run, view));
    Some(cause.shown_by(Step::traced(run, restart)))
}

/// Detects a request that was executed twice because another server resent it.
fn sent_twice(run: &RecordedRun<'_>, position: usize, breach: &TraceEvent) -> Option<Cause> {
    let message = run.received_before(&breach.node, position)?;
    let sender = message.peer.as_ref().filter(|peer| run.outcome.nodes.contains(peer))?;
    let request = *breach.requests.first()?;
    let is_repeated = run.executions(request).iter().filter(|(node, _)| **node == breach.node).count() > 1;
    if message.time != breach.time || !message.requests.contains(&request) || !is_repeated {
        return None;
    }
    let call = run.owner(request).map_or("a request", |operation| &operation.call);
    let text = format!("{sender} sent {call} to {} again, which executed it a second time", breach.node);
    Some(Cause::new(sender.clone(), text, breach.time))
}

/// Explains a response that did not reflect a completed write.
fn answer_without_write(run: &RecordedRun<'_>, missed: MissedWrite) -> Option<Cause> {
    let (write, reader) = (run.operations.get(missed.write)?, run.operations.get(missed.reader)?);
    let Answer { at_us, server, .. } = reader.answer.as_ref()?;
    let executed: Vec<u64> = write
        .requests
        .iter()
        .flat_map(|request| run.executions(*request))
        .filter(|(node, _)| node == server)
        .map(|(_, at_us)| *at_us)
        .collect();
    let started_us = run.last_start(server, *at_us);
    let is_known = executed.iter().any(|executed_us| (started_us..=*at_us).contains(executed_us));
    let (call, reader_call) = (&write.call, &reader.call);
    let later_us = executed.iter().find(|executed_us| *executed_us > at_us);
    let text = if !run.shows_executions() || is_known {
        format!("{server} answered {reader_call} without {call}")
    } else if executed.iter().any(|executed_us| *executed_us < started_us) {
        let restart_ms = started_us / 1_000;
        format!(
            "{server} had executed {call} before its restart at {restart_ms} ms, and answered {reader_call} without it"
        )
    } else if let Some(later_us) = later_us {
        let (answered_ms, later_ms) = (at_us / 1_000, later_us / 1_000);
        format!(
            "{server} answered {reader_call} at {answered_ms} ms, and executed {call} only at {later_ms} ms"
        )
    } else if run.has_taken_over_data(server) {
        format!("{server} answered {reader_call} without {call}")
    } else {
        format!("{server} answered {reader_call} without {call}, which it never executed")
    };
    Some(Cause { name: "missed-write".into(), ..Cause::new(server.clone(), text, *at_us) })
}

/// Fallback that blames the server that sent the last response. No rule matched, so the cause has no description.
fn responding_server(operation: &RecordedOperation) -> Option<Cause> {
    let Answer { at_us, server, .. } = operation.answer.as_ref()?;
    Some(Cause::new(server.clone(), String::new(), *at_us))
}

/// Explains an operation that got no response: either the client never contacted the leader, or the leader did not
/// respond.
fn silent_server(run: &RecordedRun<'_>) -> Option<Cause> {
    let waiting = run.unanswered()?;
    let trace = &run.outcome.trace;
    let is_asked = |entry: &&TraceEvent| {
        let is_own = entry.requests.iter().any(|request| waiting.requests.contains(request));
        entry.what == TraceStep::Send && entry.kind == "request" && is_own
    };
    let asked = trace.iter().rev().find(is_asked)?;
    let server = asked.peer.clone()?;
    let (call, client) = (&waiting.call, waiting.client);
    let leads = |entry: &&TraceEvent| {
        entry.is_one_of(&["leader-elected", "view-acknowledged"]) && entry.time <= asked.time
    };
    if let Some(leader) = trace.iter().rev().find(leads).filter(|leader| leader.node != server)
        && !trace.iter().any(|entry| is_asked(&entry) && entry.peer.as_ref() == Some(&leader.node))
    {
        let (party, since_ms) = (format!("client {client}"), leader.time / 1_000);
        let text = format!(
            "{party} never sent {call} to {}, which had been leader since {since_ms} ms",
            leader.node
        );
        return Some(Cause::new(party, text, asked.time));
    }
    let text = format!("{server} never responded to {call} of client {client}");
    Some(Cause::new(server, text, asked.time))
}

/// Detects repeated leader elections after all faults have ended.
fn elections(run: &RecordedRun<'_>) -> Option<Cause> {
    let healed = run.outcome.phases.iter().find(|(phase, _)| *phase == RunPhase::Liveness);
    let healed_us = healed.map(|(_, at_us)| *at_us)?;
    let later = run.outcome.trace.iter().filter(|entry| entry.time >= healed_us);
    let candidates: Vec<&str> =
        later.clone().filter(|entry| entry.kind == "candidate").map(|entry| entry.node.as_str()).collect();
    let count = |node: &str| candidates.iter().filter(|candidate| **candidate == node).count();
    let party = run.outcome.nodes.iter().max_by_key(|node| count(node))?;
    if count(party) < ELECTIONS_MIN {
        return None;
    }
    let elected =
        later.clone().filter(|entry| entry.kind == "leader-elected" && entry.node == *party).count();
    let text = format!(
        "{party} started an election {} times after all faults had ended, and became leader {elected} times",
        count(party)
    );
    let changes = later.filter(|entry| entry.is_one_of(&["candidate", "leader-elected"]));
    let cause = Cause::new(party.clone(), text, healed_us);
    Some(
        changes
            .rev()
            .take(SHOWN_ELECTION_STEPS)
            .fold(cause, |cause, step| cause.shown_by(Step::traced(run, step))),
    )
}
