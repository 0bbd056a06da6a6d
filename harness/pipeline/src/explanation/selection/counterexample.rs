//! Selects the steps that a violation consists of, the arrivals of their requests, and the messages that preceded them.

use squall_checker::CheckKind;
use squall_engine::facts::{TraceEvent, TraceKind, TraceStep};
use squall_model::ids::Slot;

use super::{Rank, Selection};
use crate::claims::Claim;
use crate::explanation::facts::assertion::FailedAssertion;
use crate::explanation::facts::failure::{Failure, shown_operations};
use crate::explanation::facts::protocol::{group, slots};
use crate::explanation::facts::replicas::DisputedValue;
use crate::explanation::facts::{Ending, RecordedOperation, RecordedRun};
use crate::explanation::hypothesis::Hypothesis;
use crate::explanation::step::{Step, abridged};

/// The maximum number of arrivals to list for one operation. A client retries for as long as a hang lasts.
const ARRIVALS_MAX: usize = 4;

/// Returns the responses, the exit, the log lines or the failed call that the violation consists of.
pub(super) fn results(failure: &Failure<'_>) -> Vec<Step> {
    let run = failure.run;
    if let Some(exit) = failure.exit() {
        return vec![Step::traced(run, exit).worded(format!("{} exits", exit.node)).after_last_lines()];
    }
    if let Some(FailedAssertion { check, is_command, .. }) = &failure.assertion {
        let text = match check.ending {
            _ if *is_command => format!("{check} fails"),
            Ending::Answered => format!("the assertion fails in {check}"),
            _ => {
                format!("{check} gets no result in time, but its client program reports the failed assertion")
            }
        };
        return [Step::calls(check)].into_iter().chain(Step::ends(check, text)).collect();
    }
    if let Some(lines) = failure.quoted_lines() {
        return lines.iter().filter_map(|line| Some(Step::event(run, run.quoted_event(line)?))).collect();
    }
    if let Some(DisputedValue { write, .. }) = failure.difference.as_ref().and_then(|one| one.value.as_ref())
    {
        return [Step::begins(write)].into_iter().chain(answer(run, write)).collect();
    }
    if let Some(write) = &failure.write {
        let both = [(write.disputed.witness, write.outcome), (write.disputed.reader, write.read)];
        // A leader behind a proxy counts only if it sent the result.
        let response = both.map(|(operation, exchange)| match exchange.proxy {
            Some(proxy) if std::ptr::eq(operation, write.disputed.write) => {
                Step::answer(run, proxy, operation, None)
                    .with_suffix(&format!(" (after a message from {})", exchange.node))
            }
            Some(proxy) => Step::answer(run, exchange.response, operation, None)
                .with_suffix(&format!(" (apparently through {})", proxy.node)),
            None => Step::answer(run, exchange.response, operation, None),
        });
        return response.into();
    }
    // The headline for a transaction cycle refers to transactions by number.
    let has_numbers = failure.violation.is_from(CheckKind::Transactions) && failure.missed.is_none();
    let answers = shown_operations(run, failure.violation).into_iter().rev().filter_map(|id| {
        let step = answer(run, run.operations.get(id)?)?;
        Some(if has_numbers { step.with_suffix(&format!(" (T{id})")) } else { step })
    });
    answers.collect()
}

fn answer(run: &RecordedRun<'_>, operation: &RecordedOperation) -> Option<Step> {
    let result = operation.result.as_deref().unwrap_or("done");
    match &operation.answer {
        Some(answer) => {
            // The client may have accepted the response to a different request.
            let answered = answer.request.and_then(|request| run.owner(request)).unwrap_or(operation);
            Some(Step::answer(run, run.response(operation)?, answered, Some(result)))
        }
        // The trace does not show which server responded.
        None if operation.ending == Ending::Answered => Step::ends(
            operation,
            format!("client {} gets the response to {}: {result}", operation.client, operation.call),
        ),
        None => None,
    }
}

/// Adds every arrival of the counterexample's requests, if they were retried or duplicated.
pub(super) fn add_arrivals(selection: &mut Selection, failure: &Failure<'_>) {
    let run = failure.run;
    let shown = shown_operations(run, failure.violation).into_iter().filter_map(|id| run.operations.get(id));
    let disputed = failure.write.as_ref().map(|write| write.disputed.write);
    let of_breach = run.breach().and_then(|(_, breach)| run.owner(*breach.requests.first()?));
    for operation in shown.chain(disputed).chain(of_breach) {
        let all = run.arrivals_of(operation, failure.at_us());
        // An operation may need several requests, but sends another before a response only in order to retry.
        let has_given_up = operation.requests.iter().any(|request| !run.is_answered(*request));
        let is_repeated = |one: &&&TraceEvent| {
            all.iter().filter(|other| has_given_up || other.requests == one.requests).nth(1).is_some()
        };
        let steps = all.iter().filter(is_repeated).map(|request| Step::request(run, request, operation));
        // The repetition of a read changes nothing.
        let rank = if operation.is_write { Rank::Required } else { Rank::Context };
        selection.add(rank, abridged(steps, ARRIVALS_MAX, &format!("arrivals of {}", operation.call)));
    }
}

/// Adds the message behind each decisive answer, log line, broken invariant or exit.
pub(super) fn add_last_messages(selection: &mut Selection, failure: &Failure<'_>, hypothesis: &Hypothesis) {
    let run = failure.run;
    // Either answer about a traced write may be the wrong one. Otherwise a rule may have found an earlier mistake.
    let is_doubtful = |invocation: usize| {
        let is_reader = failure.reader().is_some_and(|reader| reader.invocation == invocation);
        failure.write.is_some() || failure.difference.is_none() && is_reader && !hypothesis.is_conclusive
    };
    let offending = run.breach().map(|(_, breach)| run.offending_event(breach));
    let is_decisive = |(rank, step): &&(Rank, Step)| match &step.claim {
        Claim::Answers { operation, .. } => *rank == Rank::Required && is_doubtful(*operation),
        Claim::Server(_) => *rank == Rank::Required,
        Claim::Traced { event, .. } => offending.is_some_and(|offending| **event == *offending),
        claim => matches!(claim, Claim::Panics { .. }),
    };
    // The response to a failed call is no step, because the assertion says what was wrong with it.
    let call = failure.assertion.as_ref().map(|assertion| assertion.check);
    let response =
        call.filter(|call| !run.is_after_faults(call)).and_then(|call| Step::answer_to(run, call, None));
    let decisive = selection.0.iter().filter(is_decisive).map(|(_, step)| step).chain(&response);
    // What prompted a program or a task is not recorded, so there the last message is the best clue.
    let messages: Vec<_> = if run.has_programs || run.traffic.has_sockets {
        decisive.filter_map(|step| last_message(run, step)).collect()
    } else {
        decisive.flat_map(|step| prompt(run, step, offending)).collect()
    };
    selection.add(Rank::Clue, messages);

    if let Some(write) =
        failure.write.as_ref().filter(|write| write.read.request.time < write.read.response.time)
    {
        selection.add(Rank::Context, [Step::request(run, write.read.request, write.disputed.reader)]);
    }
}

/// Returns the last message that a step's server had received from another since it booted or, if the step is an answer,
/// since the request arrived.
fn last_message(run: &RecordedRun<'_>, step: &Step) -> Option<Step> {
    let node = *step.servers(run).first()?;
    let mut from_us = run.boot(node, 0, step.at_us).map_or(0, |boot| boot.time_us);
    let mut client = None;
    if let Claim::Answers { operation, .. } = step.claim {
        let operation = run.operations.iter().find(|one| one.invocation == operation)?;
        (from_us, client) = (from_us.max(operation.invoked_us), Some(format!("c{}", operation.client)));
    }
    let mut earlier = run.traffic.within(from_us, step.at_us).iter().filter(|entry| {
        entry.what == TraceStep::Receive
            && entry.node == node
            && run.sequence_of_entry(entry) < step.sequence
            && (run.traffic.is_between_servers(entry) || client.is_some() && entry.peer == client)
    });
    let last = earlier.next_back()?;
    (last.peer != client).then(|| Step::message(run, last, None).with_suffix(" (possibly unrelated)"))
}

/// Returns the message that made a state machine take a step. If the step is the effect of a log entry, returns the entry's
/// proposal and the message that prompted that.
fn prompt<'a>(run: &RecordedRun<'a>, step: &Step, offending: Option<&'a TraceEvent>) -> Vec<Step> {
    let output = match step.claim {
        Claim::Answers { operation, .. } => {
            run.operations.iter().find(|one| one.invocation == operation).and_then(|one| run.response(one))
        }
        Claim::Traced { .. } => offending,
        // A node panics while it handles its last input.
        Claim::Panics { ref node } => {
            let last =
                run.outcome.trace.last().filter(|last| last.what == TraceStep::Receive && last.node == *node);
            return Vec::from_iter(last.and_then(|arrival| arrival_of(run, arrival, None)));
        }
        _ => None,
    };
    let Some(output) = output else { return Vec::new() };
    let origin = run.origin_of(output);
    let arrival = run.prompt_of(origin);
    if output.what == TraceStep::Send {
        // An answer that comes from the log is prompted by whichever vote was the last.
        let from_server =
            arrival.filter(|arrival| run.traffic.is_between_servers(arrival) && std::ptr::eq(origin, output));
        let Some(message) = from_server else { return Vec::new() };
        let request = run.before(output).iter().rfind(|entry| {
            entry.kind == TraceKind::Request && entry.node == output.node && entry.requests == output.requests
        });
        return request
            .into_iter()
            .chain([message])
            .filter_map(|arrival| arrival_of(run, arrival, None))
            .collect();
    }
    // A group of one replica sends no message that would show the entry.
    let is_shown = !std::ptr::eq(origin, output) && run.log_entry(origin).is_some();
    let cause = match run.neighbour_behind(origin) {
        Some(neighbour) => Some(Step::traced(run, neighbour)),
        None => arrival
            .filter(|arrival| group(arrival).zip(group(origin)).is_none_or(|(one, other)| one == other))
            .and_then(|arrival| arrival_of(run, arrival, slots(origin).next())),
    };
    cause.into_iter().chain(is_shown.then(|| Step::traced(run, origin))).collect()
}

fn arrival_of(run: &RecordedRun<'_>, arrival: &TraceEvent, focus: Option<Slot>) -> Option<Step> {
    match arrival.kind {
        TraceKind::Request => Some(Step::request(run, arrival, run.owner(*arrival.requests.first()?)?)),
        // A user's node need not name the kinds of its messages.
        TraceKind::Message => Some(Step::message(run, arrival, None)),
        _ => Some(Step::by_kind(run, arrival, focus)),
    }
}
