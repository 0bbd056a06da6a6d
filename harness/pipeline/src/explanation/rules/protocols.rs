//! Rules that rely on the requests, responses and events that nodes report. Each matches a contradiction that is visible
//! in the trace, so none of them guesses.

use squall_checker::{CheckKind, ViolationKind};
use squall_engine::facts::{Content, TraceEvent, TraceKind};

use super::{circumstances, course, crashes, repetitions, transactions};
use crate::claims::Claim;
use crate::explanation::facts::failure::Failure;
use crate::explanation::facts::operations::Answer;
use crate::explanation::facts::protocol::{is_event, is_same_replica, slots};
use crate::explanation::facts::traffic::REACTION_US_MAX;
use crate::explanation::facts::{Ending, RecordedOperation, RecordedRun, is_execution};
use crate::explanation::hypothesis::{Hypothesis, Kind};
use crate::explanation::statement::{Statement, say};
use crate::explanation::step::Step;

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
pub(super) fn by_client(
    kind: Kind,
    operation: &RecordedOperation,
    at_us: u64,
    mistake: Statement,
) -> Hypothesis {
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
    let process = |one: &RecordedOperation| &run.outcome.lines[one.invocation].process;
    let reconnection = (process(earlier) != process(operation))
        .then(|| say!(". It had reconnected in between, and counted anew under its old client id"));
    let (call, earlier_call) = (&operation.call, &earlier.call);
    let mistake = say!("gave {call} the same request number as its earlier {earlier_call}{}", reconnection);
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

/// Detects a replica that executed a duplicated operation twice. A replay of its log gives the same version again.
pub(super) fn repeated_execution(failure: &Failure<'_>) -> Option<Hypothesis> {
    let run = failure.run;
    if !run.is_built_in || !failure.violation.is(ViolationKind::Duplicated) {
        return None;
    }
    let mut requests =
        failure.named.iter().flat_map(|one| one.requests.iter().map(move |request| (*one, *request)));
    requests.find_map(|(operation, request)| {
        let executions = run.executions(request);
        let (first, again) = executions.iter().enumerate().find_map(|(at, again)| {
            let is_first =
                |first: &&&TraceEvent| is_same_replica(first, again) && first.version < again.version;
            Some((*executions[..at].iter().find(is_first)?, *again))
        })?;
        let (node, first_ms, again_ms) = (&again.node, first.time / 1_000, again.time / 1_000);
        let sentence = say!("{node} executed {operation} twice, at {first_ms} ms and at {again_ms} ms")
            .citing([first, again].map(|execution| Step::executes(run, execution, request, operation)));
        let mut hypothesis = Hypothesis::new(Kind::Unnamed, (node, again.time), sentence);
        hypothesis.sentences.extend(repetitions::eviction(run, again));
        Some(hypothesis)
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
        let is_recovering = executed.iter().any(|executed_us| executed_us > at_us);
        let recovery = if is_recovering { ", before it had executed it again" } else { "" };
        say!("{server} had executed {call} before its restart at {restart_ms} ms, and answered {read} without it{recovery}")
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
    let mut hypothesis = Hypothesis::new(Kind::MissedWrite, (server, *at_us), sentence).inconclusive();
    hypothesis.sentences.extend(local_answer(run, reader, "it"));
    hypothesis.sentences.extend(circumstances::early_confirmation(run, reader));
    hypothesis.sentences.extend(circumstances::shard_in_transit(run, write, reader));
    Some(
        hypothesis
            .with_details(course_of_write(failure, server, *at_us))
            .with_details(crash_context(failure, server, *at_us)),
    )
}

/// Detects a built-in replica that answered a read from its own state, in the step in which the request arrived. The
/// sentence calls that replica `subject`.
fn local_answer(run: &RecordedRun<'_>, reader: &RecordedOperation, subject: &str) -> Option<Statement> {
    let response = run.response(reader)?;
    let request = run.prompt_of(response).filter(|prompt| prompt.kind == TraceKind::Request)?;
    // A group of one replica needs no other server for its log.
    let is_logged = run.application_behind(response).is_some();
    if !run.is_built_in || reader.is_write || is_logged || run.outcome.nodes.len() == 1 {
        return None;
    }
    let server = &response.node;
    let sentence = say!("{subject} answered as soon as the request arrived, without asking another server")
        .citing([Step::request(run, request, reader)]);
    let mut own = run.before(response).iter().rev().filter(|entry| entry.node == *server);
    let renewal = own.find(|entry| entry.kind == TraceKind::HeartbeatAck && run.traffic.is_received(entry));
    Some(match renewal {
        Some(renewal) if run.has_leases => {
            let delay_us = run.traffic.sending(renewal).map_or(0, |sent| renewal.time - sent.time);
            let delay_ms = delay_us / 1_000;
            let delay = (delay_us > REACTION_US_MAX)
                .then(|| say!("; the last one was {delay_ms} ms old when it arrived"));
            let delay = changed_stamp(run, response).or(delay);
            say!(
                "{}. In this cluster, a leader may do so under a lease, which each heartbeat-ack renews{}",
                sentence,
                delay
            )
            .citing([Step::by_kind(run, renewal, None)])
        }
        _ => sentence,
    })
}

/// Returns a clause about the heartbeat-ack with the latest time before a response, if that is not its heartbeat's time.
fn changed_stamp(run: &RecordedRun<'_>, response: &TraceEvent) -> Option<Statement> {
    let stamp_us = |entry: &TraceEvent| {
        if let Some(Content::Stamp { time_us }) = entry.content { Some(time_us) } else { None }
    };
    let acknowledgements = run.before(response).iter().filter(|entry| {
        entry.node == response.node && entry.kind == TraceKind::HeartbeatAck && run.traffic.is_received(entry)
    });
    let renewal = acknowledgements.max_by_key(|entry| stamp_us(entry))?;
    let sent = run.traffic.sending(renewal)?;
    let ahead_ms = stamp_us(renewal)?.checked_sub(stamp_us(run.prompt_of(sent)?)?)? / 1_000;
    let (leader, follower) = (&renewal.node, &sent.node);
    let clause = say!(
        "; {follower} had acknowledged one with a time of its own, which was {ahead_ms} ms ahead of the time that {leader} had put in that heartbeat"
    );
    (ahead_ms > 0).then(|| clause.citing([Step::by_kind(run, renewal, None)]))
}

/// Detects a leader that answered an operation when it applied another entry in the slot that it had proposed for it.
fn answer_from_other_entry(run: &RecordedRun<'_>, operation: &RecordedOperation) -> Option<Statement> {
    let response = run.response(operation)?;
    let application = run.application_behind(response)?;
    let is_own = |event: &TraceEvent| {
        run.log_entry(event)
            .and_then(|entry| entry.request)
            .is_some_and(|own| operation.requests.contains(&own))
    };
    let slot = slots(application).next()?;
    let proposal = run.before(application).iter().rfind(|entry| {
        is_event(entry, &[TraceKind::ProposalSent])
            && entry.node == response.node
            && slots(entry).eq([slot])
            && is_own(entry)
    })?;
    if run.log_entry(application).is_none() || is_own(application) {
        return None;
    }
    let (server, call, slot) = (&response.node, &operation.call, slot.0);
    let sentence = say!(
        "{server} had proposed {call} for slot {slot}, and answered it when it applied another entry there"
    );
    Some(sentence.citing([proposal, application].map(|entry| Step::traced(run, entry))))
}

fn crash_context(failure: &Failure<'_>, server: &str, at_us: u64) -> Vec<Step> {
    if failure.run.has_programs { crashes::context(failure, server, at_us) } else { Vec::new() }
}

/// Returns what became of the missed write: its late execution on `party`, the roles of the two servers, and the move of
/// its shard.
pub(super) fn course_of_write(failure: &Failure<'_>, party: &str, at_us: u64) -> Vec<Step> {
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
            |kind: TraceKind| later.find(|entry| entry.kind == kind && entry.content.as_ref() == Some(shard));
        if let Some(departure) = next(TraceKind::ShardFrozen).filter(|entry| entry.time <= at_us) {
            events.extend([departure].into_iter().chain(next(TraceKind::ShardInstalled)));
        }
    }
    late.into_iter().chain(events.into_iter().map(|entry| Step::traced(run, entry))).collect()
}

/// Blames the server that sent the last response. No other rule has matched, so the sentences only say how it answered.
pub(super) fn responding_server(failure: &Failure<'_>) -> Option<Hypothesis> {
    if failure.is_hang() {
        return None;
    }
    let run = failure.run;
    let (last, Answer { at_us, server, position, .. }) =
        failure.named.iter().rev().find_map(|operation| Some((*operation, operation.answer.as_ref()?)))?;
    let mut hypothesis = Hypothesis::unexplained(server, *at_us)
        .with_details(course_of_write(failure, server, *at_us))
        .with_details(crash_context(failure, server, *at_us));
    if run.is_built_in {
        let of_transaction =
            || failure.named.iter().find_map(|one| transactions::unfounded_success(run, one));
        let of_answer = answer_from_other_entry(run, last).or_else(|| local_answer(run, last, server));
        let of_locks = || circumstances::missing_lock(run, &failure.named);
        hypothesis.sentences.extend(of_answer.or_else(of_transaction).or_else(of_locks));
        for operation in &failure.named {
            hypothesis.details.extend(course::of_requests(
                run,
                &operation.requests,
                &run.outcome.trace[..*position],
            ));
        }
    }
    Some(hypothesis)
}
