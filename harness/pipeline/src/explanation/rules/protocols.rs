//! Rules that rely on the requests, responses and events that nodes report. Each matches a contradiction that is visible
//! in the trace, so none of them guesses. Three cover view changes, shard moves and two-phase commit.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use squall_checker::{CheckKind, SharedSort};
use squall_engine::facts::{Content, TraceEvent, TraceStep};
use squall_engine::trial::RunPhase;
use squall_model::breach::breach_name;

use super::crashes;
use crate::claims::Claim;
use crate::explanation::facts::failure::Failure;
use crate::explanation::facts::operations::Answer;
use crate::explanation::facts::{Ending, RecordedOperation, RecordedRun, is_execution};
use crate::explanation::hypothesis::{Hypothesis, Kind};
use crate::explanation::statement::{Statement, say};
use crate::explanation::step::Step;

/// The minimum number of elections for a failure to recover to be attributed to repeated elections.
const ELECTIONS_MIN: usize = 3;
/// How many of the most recent election steps the explanation shows.
const SHOWN_ELECTION_STEPS: usize = 5;
/// The maximum number of earlier, related events shown for an invariant violation.
const RELATED_MAX: usize = 2;
/// The maximum number of operations and of lost writes that are listed for a scenario.
const LISTED_MAX: usize = 4;

/// Lists what led up to a failed assertion in a scripted scenario. It names no cause.
pub(super) fn failed_scenario(failure: &Failure<'_>) -> Option<Hypothesis> {
    let run = failure.run;
    if !failure.violation.is_from(CheckKind::Scenario) {
        return None;
    }
    let losses = run.outcome.node_events.iter().filter(|event| event.what.is_loss());
    let mut steps: Vec<_> = losses.rev().take(LISTED_MAX).map(|loss| Step::event(run, loss)).collect();
    for operation in run.operations.iter().rev().take(LISTED_MAX) {
        let result = match operation.ending {
            Ending::Answered => operation.result.as_deref().unwrap_or("done"),
            Ending::Failed => "failed",
            Ending::Unknown => "indeterminate",
        };
        let node = run.outcome.lines[operation.invocation].node.as_deref().unwrap_or("a server");
        let text = format!("client {} calls {} on {node}: {result}", operation.client, operation.call);
        steps.push(Step::begins(operation).worded(text));
    }
    Some(Hypothesis::new(Kind::Unnamed, ("", u64::MAX), say!("").citing(steps)).inconclusive())
}

/// Returns the violation's operations. If a check of the history names none, any operation may be concerned.
fn concerned<'a>(failure: &Failure<'a>) -> Vec<&'a RecordedOperation> {
    let names_none =
        failure.violation.operations.is_empty() && !failure.violation.is_from(CheckKind::Monitor);
    if names_none { failure.run.operations.iter().collect() } else { failure.named.clone() }
}

pub(super) fn mistake_of_client(failure: &Failure<'_>) -> Option<Hypothesis> {
    let operations = concerned(failure);
    let rules = [foreign_answer, reused_number, sent_anew, denied_effect];
    rules.into_iter().find_map(|rule| operations.iter().find_map(|operation| rule(failure.run, operation)))
}

/// Blames an operation's client.
fn by_client(kind: Kind, operation: &RecordedOperation, at_us: u64, mistake: Statement) -> Hypothesis {
    let party = format!("client {}", operation.client);
    Hypothesis::new(kind, (&party, at_us), say!("{party} {}", mistake))
}

/// Detects a client that accepted the response to a different request.
fn foreign_answer(_: &RecordedRun<'_>, operation: &RecordedOperation) -> Option<Hypothesis> {
    let (Answer { request, server, .. }, call) = (operation.answer.as_ref()?, &operation.call);
    if operation.requests.is_empty() || operation.requests.contains(request.as_ref()?) {
        return None;
    }
    let taken =
        Step::ends(operation, format!("client {} accepts this as the response to {call}", operation.client))?;
    let mistake = say!("mistook {server}'s response to another request for the response to {call}");
    Some(by_client(Kind::AnswerOfAnotherRequest, operation, taken.at_us, mistake.citing([taken])))
}

/// Detects a client that reused a request number, so that servers treated the second operation as a retry of the first.
fn reused_number(run: &RecordedRun<'_>, operation: &RecordedOperation) -> Option<Hypothesis> {
    let owner = |request| run.owner(request).filter(|owner| owner.invoked_us < operation.invoked_us);
    let earlier = operation.requests.iter().find_map(|request| owner(*request))?;
    let mistake =
        Statement::from(format!("gave {} the same number as its earlier {}", operation.call, earlier.call));
    let mistake = mistake.citing([earlier, operation].map(Step::begins));
    Some(by_client(Kind::RequestNumberReused, operation, operation.invoked_us, mistake))
}

/// Detects a client that retried an operation with a new request number, so that servers treated it as a new operation.
fn sent_anew(run: &RecordedRun<'_>, operation: &RecordedOperation) -> Option<Hypothesis> {
    let mut executed =
        operation.requests.iter().filter_map(|request| Some((*request, *run.executions(*request).first()?)));
    // An operation may legitimately need several requests, but the client then waits for each response.
    let (first, once) = executed.find(|(request, _)| !run.is_answered(*request))?;
    let (second, again) = executed.next()?;
    let (call, server) = (&operation.call, &again.node);
    let mistake = say!("retried {call} with a new request number, so {server} treated it as a new operation")
        .citing([
            Step::executes(run, once, first, operation),
            Step::executes(run, again, second, operation).with_suffix(" again"),
        ]);
    Some(by_client(Kind::RepeatedAsNewRequest, operation, again.time, mistake))
}

/// Detects a client that reported an operation as failed although a server executed it.
fn denied_effect(run: &RecordedRun<'_>, operation: &RecordedOperation) -> Option<Hypothesis> {
    if operation.ending != Ending::Failed {
        return None;
    }
    let (request, execution) =
        operation.requests.iter().find_map(|request| Some((*request, *run.executions(*request).first()?)))?;
    let (call, server) = (&operation.call, &execution.node);
    let reports = Step::ends(operation, format!("client {} reports that {call} failed", operation.client))?;
    let mistake = say!("reported that {call} had failed, although {server} executed it");
    let mistake = mistake.citing([Step::executes(run, execution, request, operation), reports]);
    Some(by_client(Kind::EffectReportedAsFailure, operation, operation.ended_us?, mistake))
}

/// Detects a server that violated a protocol invariant before the last response involved in the violation.
pub(super) fn broken_invariant(failure: &Failure<'_>) -> Option<Hypothesis> {
    let (run, (position, breach)) = (failure.run, failure.run.breach()?);
    let last = failure.named.iter().filter_map(|operation| Some(operation.answer.as_ref()?.position)).max();
    let has_own_rules = run.has_programs && (failure.write.is_some() || failure.assertion.is_some());
    if has_own_rules || last.is_some_and(|last| last < position) {
        return None;
    }
    let blamed = [foreign_data, sent_twice, misled].into_iter().find_map(|rule| rule(run, position, breach));
    let (party, sentence) = blamed.unwrap_or_else(|| (&breach.node, breach.detail.clone().into()));
    let kind = Kind::Invariant(breach_name(&breach.kind).unwrap_or(&breach.kind).into());
    let hypothesis =
        Hypothesis::new(kind, (party, breach.time), sentence.citing([Step::traced(run, breach)]));
    Some(hypothesis.with_details(related_events(run, position, breach)).with_details(course_of_write(
        failure,
        party,
        breach.time,
    )))
}

/// Detects a server whose state diverged because of data that it received from another server.
fn foreign_data<'a>(
    run: &RecordedRun<'a>,
    position: usize,
    breach: &TraceEvent,
) -> Option<(&'a str, Statement)> {
    let (earlier, node, detail) = (&run.outcome.trace[..position], &breach.node, &breach.detail);
    let is_takeover = |entry: &TraceEvent| {
        entry.node == *node && entry.is_one_of(&["snapshot-installed", "state-installed"])
    };
    let sender = run.received_before(node, earlier.iter().rposition(is_takeover)?)?.peer.as_ref()?;
    // The last event must have left the server in another state than an earlier one at the same log position.
    let (last, earlier) = earlier.split_last().filter(|(last, _)| last.node == *node)?;
    let (place, digest) = last.state.as_ref()?;
    let mut states = earlier.iter().filter_map(|entry| entry.state.as_ref());
    let has_diverged = states.any(|(other_place, other)| other_place == place && other != digest);
    (has_diverged && run.outcome.nodes.contains(sender))
        .then(|| (sender.as_str(), say!("{sender} sent diverging data to {node}: {detail}")))
}

/// Detects an invariant violation caused by a received message, and blames the sender for the wrong data, decision or
/// acknowledgement.
fn misled<'a>(run: &RecordedRun<'a>, position: usize, breach: &TraceEvent) -> Option<(&'a str, Statement)> {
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
    let arrival = Step::traced(run, &earlier[at]).worded(format!("{node} receives from {sender} {content}"));
    Some((sender, say!("{sender} sent {node} {content}: {}", breach.detail.clone()).citing([arrival])))
}

/// Detects a request that was executed twice because another server resent it.
fn sent_twice<'a>(
    run: &RecordedRun<'a>,
    position: usize,
    breach: &TraceEvent,
) -> Option<(&'a str, Statement)> {
    let (node, message) = (&breach.node, run.received_before(&breach.node, position)?);
    let sender = message.peer.as_ref().filter(|peer| run.outcome.nodes.contains(peer))?;
    let request = *breach.requests.first()?;
    let is_repeated = run.executions(request).iter().filter(|one| one.node == *node).count() > 1;
    if message.time != breach.time || !message.requests.contains(&request) || !is_repeated {
        return None;
    }
    let call = run.owner(request).map_or("a request", |operation| &operation.call);
    Some((sender, say!("{sender} sent {call} to {node} again, which executed it a second time")))
}

/// Returns earlier events that concern the same request, slot or ballot as an invariant violation.
fn related_events(run: &RecordedRun<'_>, position: usize, breach: &TraceEvent) -> Vec<Step> {
    let things = things_in(&breach.detail);
    let relation = |entry: &TraceEvent| {
        let shared = things_in(&entry.words).intersection(&things).count();
        let is_executed =
            entry.requests.iter().any(|request| breach.requests.contains(request)) && is_execution(entry);
        shared + usize::from(is_executed)
    };
    // Skip the immediately preceding event, which is the one that violates the invariant.
    let earlier = run.outcome.trace.iter().take(position.saturating_sub(1)).rev();
    let events = earlier.filter(|entry| entry.what == TraceStep::Event);
    let related = events.map(|entry| (relation(entry), entry.node == breach.node, entry));
    let mut related: Vec<_> = related.filter(|(relation, ..)| *relation > 0).collect();
    related.sort_shared_by_key(|(relation, is_same_node, ..)| Reverse((*relation, *is_same_node)));
    let mut seen = BTreeSet::new();
    related.retain(|(.., entry)| seen.insert(&entry.words));
    related.into_iter().take(RELATED_MAX).map(|(.., entry)| Step::traced(run, entry)).collect()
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

/// Detects a server that committed its part of a write-only transaction without executing it.
pub(super) fn commit_without_effect(failure: &Failure<'_>) -> Option<Hypothesis> {
    let run = failure.run;
    let mut writes =
        failure.named.iter().filter(|one| one.ending == Ending::Answered && one.result.is_none());
    writes.find_map(|operation| {
        let request = *operation.requests.last()?;
        let commit = run.outcome.trace.iter().find(|entry| {
            entry.kind == "transaction-finished"
                && entry.requests == [request]
                && entry.content == Some(Content::Decision { commits: true })
                && run.executions(request).iter().all(|execution| execution.node != entry.node)
        })?;
        let (node, call) = (&commit.node, &operation.call);
        let sentence = say!("{node} committed its part of {call}, but never executed it")
            .claiming(commit.time, Claim::NeverExecutes { node: node.clone(), requests: vec![request] })
            .citing([Step::traced(run, commit)]);
        let hypothesis = Hypothesis::new(Kind::MissedWrite, (node, commit.time), sentence);
        Some(hypothesis.with_details(course_of_write(failure, node, commit.time)))
    })
}

/// Explains a response that did not reflect a completed write.
pub(super) fn answer_without_write(failure: &Failure<'_>) -> Option<Hypothesis> {
    let (run, (write, reader)) = (failure.run, failure.missed?);
    let Answer { at_us, server, .. } = reader.answer.as_ref()?;
    let executions = write.requests.iter().flat_map(|request| run.executions(*request));
    let executed: Vec<u64> = executions.filter(|one| one.node == *server).map(|one| one.time).collect();
    let started_us = run.last_start(server, *at_us);
    let is_known = executed.iter().any(|executed_us| (started_us..=*at_us).contains(executed_us));
    let (call, read) = (&write.call, &reader.call);
    let sentence = if !run.shows_executions() || is_known {
        say!("{server} answered {read} without {call}")
    } else if executed.iter().any(|executed_us| *executed_us < started_us) {
        let restart_ms = started_us / 1_000;
        say!("{server} had executed {call} before its restart at {restart_ms} ms, and answered {read} without it")
            .citing(run.boot(server, started_us, started_us).map(|boot| Step::event(run, boot)))
    } else if let Some(later_us) = executed.iter().find(|executed_us| *executed_us > at_us) {
        let (answered_ms, later_ms) = (at_us / 1_000, later_us / 1_000);
        say!("{server} answered {read} at {answered_ms} ms, and executed {call} only at {later_ms} ms")
    } else if run.has_taken_over_data(server) {
        say!("{server} answered {read} without {call}")
    } else {
        say!("{server} answered {read} without {call}, which it never executed")
            .claiming(*at_us, Claim::NeverExecutes { node: server.clone(), requests: write.requests.clone() })
    };
    let hypothesis = Hypothesis::new(Kind::MissedWrite, (server, *at_us), sentence).inconclusive();
    Some(
        hypothesis
            .with_details(course_of_write(failure, server, *at_us))
            .with_details(crash_context(failure, server, *at_us)),
    )
}

fn crash_context(failure: &Failure<'_>, server: &str, at_us: u64) -> Vec<Step> {
    if failure.run.has_programs { crashes::context(failure, server, at_us) } else { Vec::new() }
}

/// Returns what became of the missed write: its late execution on `party`, the roles of the two servers, and the move of
/// its shard.
fn course_of_write(failure: &Failure<'_>, party: &str, at_us: u64) -> Vec<Step> {
    let (run, Some((write, _))) = (failure.run, failure.missed) else { return Vec::new() };
    let late = write.requests.iter().find_map(|request| {
        let late = run.executions(*request).iter().find(|one| one.node == party && one.time >= at_us)?;
        Some(Step::executes(run, late, *request, write))
    });
    let role = |server: &str, at_us: u64| {
        run.traffic.within(run.last_start(server, at_us), at_us).iter().rfind(|entry| {
            entry.node == server && entry.shows.as_ref().is_some_and(|(part, _)| part == "role")
        })
    };
    let mut events = Vec::new();
    if let Some(writer) = write.answer.as_ref().filter(|answer| answer.server != party) {
        events.extend([role(party, at_us), role(&writer.server, writer.at_us)].into_iter().flatten());
    }
    let mut later = run.outcome.trace.iter();
    let execution = later.find(|entry| is_execution(entry) && entry.requests == write.requests);
    if let Some(shard @ Content::Shard { .. }) = execution.and_then(|entry| entry.content.as_ref()) {
        let mut next =
            |kind: &str| later.find(|entry| entry.kind == kind && entry.content.as_ref() == Some(shard));
        if let Some(departure) = next("shard-frozen").filter(|entry| entry.time <= at_us) {
            events.extend([departure].into_iter().chain(next("shard-installed")));
        }
    }
    late.into_iter().chain(events.into_iter().map(|entry| Step::traced(run, entry))).collect()
}

/// Detects repeated leader elections after all faults have ended.
pub(super) fn repeated_elections(failure: &Failure<'_>) -> Option<Hypothesis> {
    let (run, healed_us) = (failure.run, failure.run.start_of(RunPhase::Liveness)?);
    let later = run.traffic.within(healed_us, u64::MAX);
    let count = |node: &str, kind: &str| {
        later.iter().filter(|entry| entry.node == node && entry.kind == kind).count()
    };
    let party = run.outcome.nodes.iter().max_by_key(|node| count(node, "candidate"))?;
    let [started, won] = ["candidate", "leader-elected"].map(|kind| count(party, kind));
    if !failure.is_hang() || started < ELECTIONS_MIN {
        return None;
    }
    let changes = later.iter().rev().filter(|entry| entry.is_one_of(&["candidate", "leader-elected"]));
    let sentence = say!("{party} started an election {started} times after all faults had ended, and became leader {won} times")
        .claiming(healed_us, Claim::Reports { node: party.clone(), kind: "candidate", count: started })
        .claiming(healed_us, Claim::Reports { node: party.clone(), kind: "leader-elected", count: won })
        .citing(changes.take(SHOWN_ELECTION_STEPS).map(|entry| Step::traced(run, entry)));
    Some(Hypothesis::new(Kind::Unnamed, (party, healed_us), sentence))
}

/// Detects a missing view change: a member of the latest view restarted, but no new view followed although the current
/// one was acknowledged.
pub(super) fn outdated_view(failure: &Failure<'_>) -> Option<Hypothesis> {
    let (run, trace) = (failure.run, &failure.run.outcome.trace);
    let since = &trace[trace.iter().rposition(|entry| entry.kind == "view-chosen")?..];
    let (view, Some(Content::View { members })) = (&since[0], &since[0].content) else { return None };
    let restart =
        since.iter().find(|entry| entry.kind == "server-started" && members.contains(&entry.node))?;
    if !failure.is_hang() || since.iter().all(|entry| entry.kind != "view-acked") {
        return None;
    }
    let (service, member) = (&view.node, &restart.node);
    let sentence = say!("{service} announced no new view after {member} had restarted without its data");
    Some(Hypothesis::new(
        Kind::Unnamed,
        (service, restart.time),
        sentence.citing([view, restart].map(|entry| Step::traced(run, entry))),
    ))
}

/// Explains an operation that got no response: either the client never contacted the leader, or the leader did not
/// respond.
pub(super) fn silent_server(failure: &Failure<'_>) -> Option<Hypothesis> {
    let (run, trace) = (failure.run, &failure.run.outcome.trace);
    let waiting = if failure.is_hang() { run.unanswered()? } else { return None };
    let is_asked = |entry: &&TraceEvent| {
        let is_own = entry.requests.iter().any(|request| waiting.requests.contains(request));
        entry.what == TraceStep::Send && entry.kind == "request" && is_own
    };
    let asked = trace.iter().rfind(is_asked)?;
    let (server, call) = (asked.peer.as_ref()?, &waiting.call);
    let leads = |entry: &&TraceEvent| {
        entry.is_one_of(&["leader-elected", "view-acknowledged"]) && entry.time <= asked.time
    };
    if let Some(election) = trace.iter().rfind(leads)
        && trace.iter().filter(is_asked).all(|entry| entry.peer.as_ref() != Some(&election.node))
    {
        let (leader, since_ms) = (&election.node, election.time / 1_000);
        let mistake = say!("never sent {call} to {leader}, which had been leader since {since_ms} ms");
        return Some(by_client(
            Kind::Unnamed,
            waiting,
            asked.time,
            mistake.citing([Step::traced(run, election)]),
        ));
    }
    Some(Hypothesis::new(Kind::Unnamed, (server, asked.time), say!("{server} never responded to {waiting}")))
}

/// Blames the server that sent the last response. No rule has matched, so the hypothesis has no sentence.
pub(super) fn responding_server(failure: &Failure<'_>) -> Option<Hypothesis> {
    let Answer { at_us, server, .. } =
        failure.named.iter().rev().find_map(|operation| operation.answer.as_ref())?;
    let details =
        course_of_write(failure, server, *at_us).into_iter().chain(crash_context(failure, server, *at_us));
    (!failure.is_hang()).then(|| Hypothesis::unexplained(server, *at_us).with_details(details))
}
