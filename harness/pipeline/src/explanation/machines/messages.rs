//! Rules based on network traffic between programs: unreplicated writes, duplicate messages and endless retransmission.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use squall_engine::facts::{Content, Excerpt, TraceEvent, TraceStep};
use squall_engine::trial::RunPhase;

use super::events::{holds, is_acknowledged};
use crate::explanation::cause::Cause;
use crate::explanation::record::{Ending, RecordedOperation, RecordedRun};

/// The number of times that a message must be sent after all faults have ended to count as repeated.
const REPETITIONS_MIN: usize = 10;
/// The maximum length of a displayed message, in characters.
const MESSAGE_CHARS_MAX: usize = 100;
/// The maximum number of client errors to show.
const ERRORS_MAX: usize = 2;
/// How many other writes to look for in the traffic between servers, to see whether writes are visible there.
const SAMPLES_MAX: usize = 20;

/// Returns the connection id and payload excerpt of a data message.
fn payload(entry: &TraceEvent) -> Option<(&[u64; 3], &Excerpt)> {
    if let Some(Content::Bytes { connection, excerpt }) = &entry.content {
        Some((connection, excerpt))
    } else {
        None
    }
}

/// Detects a write that was acknowledged before it was replicated. Either most writes are visible in traffic between
/// servers and this one is not, or no message between servers was sent and delivered in the meantime.
pub(super) fn unreplicated_write(
    run: &RecordedRun<'_>,
    write: &RecordedOperation,
    reader: &RecordedOperation,
) -> Option<Cause> {
    let trace = &run.outcome.trace;
    let opened = |entry: &TraceEvent| {
        if let Some(Content::ClientConnection { connection }) = entry.content {
            Some(connection)
        } else {
            None
        }
    };
    let of_clients: BTreeSet<[u64; 3]> = trace.iter().filter_map(opened).collect();
    let arrivals = |write: &RecordedOperation, is_of_client: bool| -> Vec<&TraceEvent> {
        let carries = |(id, excerpt): (&[u64; 3], &Excerpt)| {
            of_clients.contains(id) == is_of_client && holds(&excerpt.text, write)
        };
        let later = &trace[trace.partition_point(|entry| entry.time < write.invoked_us)..];
        later
            .iter()
            .filter(|entry| entry.what == TraceStep::Receive && payload(entry).is_some_and(carries))
            .collect()
    };
    let (answer, call) = (write.answer.as_ref()?, &write.call);
    let others: Vec<_> = run.operations.iter().filter(|one| is_acknowledged(one)).take(SAMPLES_MAX).collect();
    let shown = others.iter().filter(|other| !arrivals(other, false).is_empty()).count();
    // The write may be anywhere in a message that mentions its key, or in the truncated part of any message.
    let names_write = |text: &str| {
        write.written.as_ref().is_none_or(|(key, value)| text.contains(key) && text.contains(value))
    };
    let may_hold = |(id, excerpt): (&[u64; 3], &Excerpt)| {
        !of_clients.contains(id) && (excerpt.is_cut || names_write(&excerpt.text))
    };
    let is_request = |entry: &&TraceEvent| {
        entry.what == TraceStep::Receive && entry.requests.iter().any(|id| write.requests.contains(id))
    };
    let arrived_us = trace.iter().find(is_request).map_or(write.invoked_us, |entry| entry.time);
    let during = trace.iter().filter(|entry| (arrived_us..=answer.at_us).contains(&entry.time));
    let (sent, during): (Vec<_>, Vec<_>) = during
        .filter(|entry| matches!(entry.what, TraceStep::Send | TraceStep::Receive))
        .partition(|entry| entry.what == TraceStep::Send);
    let is_missing =
        shown * 2 > others.len() && !during.iter().any(|entry| payload(entry).is_some_and(may_hold));
    let is_between_servers = |entry: &&TraceEvent| {
        matches!(entry.content, Some(Content::Datagram { .. }))
            || payload(entry).is_some_and(|(id, _)| !of_clients.contains(id))
    };
    let is_silent = trace.iter().any(|entry| is_between_servers(&entry))
        && reader.answer.as_ref().is_some_and(|own| own.server != answer.server)
        && !(sent.iter().any(is_between_servers) && during.iter().any(is_between_servers));
    if !is_missing && !is_silent {
        return None;
    }
    let server = arrivals(write, true).first().map_or(&answer.server, |arrival| &arrival.node);
    let text = format!("{server} acknowledged {call} before any other server had received it");
    Some(Cause {
        name: "acknowledged-before-replication".into(),
        ..Cause::new(server.clone(), text, reader.ended_us?)
    })
}

fn shortened(text: &str) -> String {
    text.chars().take(MESSAGE_CHARS_MAX).chain(text.chars().nth(MESSAGE_CHARS_MAX).map(|_| '…')).collect()
}

/// Detects a server that received a message containing the write twice from the same sender.
pub(super) fn doubled_message(run: &RecordedRun<'_>, write: &RecordedOperation) -> Option<Cause> {
    let mut seen = BTreeMap::new();
    let mut received = run
        .outcome
        .trace
        .iter()
        .filter(|entry| entry.what == TraceStep::Receive && entry.time >= write.invoked_us);
    let (first_us, second, text) = received.find_map(|entry| {
        // For a Maelstrom node, the event detail is the JSON message.
        let text = match &entry.content {
            Some(Content::Bytes { excerpt, .. } | Content::Datagram { excerpt }) => &excerpt.text,
            _ => &entry.detail,
        };
        let text = Some(text).filter(|text| holds(text, write))?;
        Some((seen.insert((&entry.node, &entry.peer, text), entry.time)?, entry, text))
    })?;
    let (server, sender) = (&second.node, run.name(second.peer.as_ref()?));
    let words = format!("{server} receives from {sender}: {}", shortened(text));
    let cause = Cause::new(
        server.clone(),
        format!("{server} received the message with {} twice", write.call),
        second.time,
    );
    Some(
        Cause { name: "doubled-message".into(), ..cause }
            .shown_by(first_us, words.clone())
            .shown_by(second.time, words),
    )
}

/// Detects a server that keeps resending one message after all faults have ended. To exclude heartbeats and client
/// retries, the message must be much larger than most messages before the first fault, and differ in size from all of
/// them.
pub(super) fn repeated_message(run: &RecordedRun<'_>) -> Option<Cause> {
    let healed_us = run.outcome.phases.iter().find(|(phase, _)| *phase == RunPhase::Liveness)?.1;
    let calm_us = run.outcome.faults.iter().map(|fault| fault.start_us).min()?;
    let (mut usual, mut counts) = (Vec::new(), BTreeMap::new());
    let is_server = |node: &String| run.outcome.nodes.contains(node);
    for entry in
        run.outcome.trace.iter().filter(|entry| entry.what == TraceStep::Send && is_server(&entry.node))
    {
        let Some(((_, Excerpt { bytes, text, .. }), peer)) = payload(entry).zip(entry.peer.as_ref()) else {
            continue;
        };
        let size = *bytes;
        if entry.time <= calm_us {
            usual.push(size);
        } else if entry.time >= healed_us {
            counts.entry((&entry.node, peer, size, text)).or_insert((0, entry.time)).0 += 1;
        }
    }
    usual.sort_unstable();
    let size_min = usual.get(usual.len() / 2).map_or(0, |median| 2 * median);
    let is_unusual = |size: &usize| *size > size_min && usual.binary_search(size).is_err();
    let repeated = counts
        .into_iter()
        .filter(|((.., size, _), (count, _))| *count >= REPETITIONS_MIN && is_unusual(size));
    let ((server, peer, size, text), (count, first_us)) =
        repeated.max_by_key(|((.., size, _), (count, _))| size * count)?;
    let words =
        format!("{server} sent {peer} the same {size} bytes {count} times after all faults had ended");
    let cause = Cause { name: "repeated-message".into(), ..Cause::new(server.clone(), words, u64::MAX) };
    Some(
        cause.shown_by(first_us, format!("{server} first sends this message to {peer}: {}", shortened(text))),
    )
}

/// Detects clients that keep getting errors after the last success and after all faults have ended.
pub(super) fn lasting_errors(run: &RecordedRun<'_>) -> Option<Cause> {
    let healed_us = run.outcome.phases.iter().find(|(phase, _)| *phase == RunPhase::Liveness)?.1;
    let answers = run.operations.iter().filter(|one| one.ending == Ending::Answered);
    let last = answers.max_by_key(|one| one.ended_us)?;
    let last_us = last.ended_us?;
    let mut counts = BTreeMap::<_, usize>::new();
    for line in run.outcome.lines.iter().filter(|line| line.time / 1_000 >= healed_us.max(last_us)) {
        line.error.iter().for_each(|error| *counts.entry(shortened(error)).or_default() += 1);
    }
    let mut errors: Vec<_> = counts.into_iter().collect();
    errors.sort_by_key(|(_, count)| Reverse(*count));
    let shown: Vec<_> = errors.iter().take(ERRORS_MAX).map(|(error, _)| format!("\"{error}\"")).collect();
    let (last_ms, shown) = (last_us / 1_000, Some(shown.join(" and ")).filter(|all| !all.is_empty())?);
    let text = format!(
        "no operation succeeded after {last_ms} ms; when all faults had ended, clients still got {shown}"
    );
    // This makes the steps include the fault that took the service down.
    let starts =
        run.outcome.faults.iter().filter(|fault| fault.withheld.is_none()).map(|fault| fault.start_us);
    let struck_us = starts.filter(|start_us| *start_us >= last_us).min().unwrap_or(last_us);
    let step = format!("{} of client {} is the last operation that succeeds", last.call, last.client);
    Some(Cause::new(String::new(), text, struck_us).shown_by(last_us, step))
}
