//! The causes that the record of programs shows: what a power loss took, where a thread stalled, and which bytes went where.
//!
//! Squall does not know these programs. It finds an operation in a file or a message by its key and its value, so a rule stays
//! silent if they are encoded.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use squall_checker::Violation;

use squall_engine::sim::{NodeEvent, TraceEntry};
use squall_engine::trial::RunPhase;

use super::cause::Cause;
use super::record::{Ending, RecordedOperation, RecordedRun};
use super::words::duration;
use super::{MissedWrite, named_operations};

/// The names of the causes that lie within one machine. The logs add nothing to them.
pub(super) const LOCAL_CAUSES: [&str; 4] = [BEFORE_SYNC, WITHOUT_SYNC, AFTER_STALL, RACE];
const BEFORE_SYNC: &str = "acknowledged-before-sync";
const WITHOUT_SYNC: &str = "acknowledged-without-sync";
const AFTER_STALL: &str = "crash-after-stall";
const RACE: &str = "race";
/// The words between lost bytes and the write in them.
pub(super) const HELD: &str = ", which held ";
/// The longest time from the end of a stall to a crash that counts as following it, in microseconds.
const AFTER_STALL_US: u64 = 200_000;
/// The most losses and syncs that are shown.
const SHOWN_MAX: usize = 3;
/// The number of times that a message must be sent after all faults have ended to count as repeated.
const REPETITIONS_MIN: usize = 10;
/// The most characters that are shown of a message.
const MESSAGE_CHARS_MAX: usize = 100;
/// The most errors of clients that are shown.
const ERRORS_MAX: usize = 2;
/// The number of other writes that are searched in the messages between servers.
const SAMPLES_MAX: usize = 20;

/// Returns the cause of a violation in a run of programs, if a rule finds one.
pub(super) fn find_cause(
    run: &RecordedRun<'_>,
    violation: &Violation,
    missed: Option<MissedWrite>,
) -> Option<Cause> {
    if violation.kind == "hang" {
        return repeated_message(run).or_else(|| lasting_errors(run));
    }
    if violation.kind == "exit" {
        return exit_after_crash(run);
    }
    let named: Vec<_> = named_operations(run, violation).into_iter().map(|id| &run.operations[id]).collect();
    let (writes, reader) = match missed {
        Some(MissedWrite { write, reader }) => {
            (vec![run.operations.get(write)?], run.operations.get(reader)?)
        }
        None => (named.iter().copied().filter(|one| is_acknowledged(one)).collect(), *named.last()?),
    };
    if violation.kind.contains("duplicate") || violation.kind.contains("twice") {
        return named.iter().find_map(|one| doubled_message(run, one)).or_else(|| race(run, &named));
    }
    let rules: [Rule; 3] = [lost_write, unreplicated_write, crash_after_stall];
    let of_write = |rule: Rule| writes.iter().find_map(|write| rule(run, write, reader));
    rules.into_iter().find_map(of_write).or_else(|| race(run, &named))
}

/// A rule that explains why an operation has not seen an acknowledged write.
type Rule = fn(&RecordedRun<'_>, &RecordedOperation, &RecordedOperation) -> Option<Cause>;

fn is_acknowledged(operation: &RecordedOperation) -> bool {
    operation.ending == Ending::Answered && operation.result.is_none() && operation.answer.is_some()
}

/// Returns true if a text has the key of a write, and its value soon behind it.
fn holds(text: &str, write: &RecordedOperation) -> bool {
    /// The most bytes between the two.
    const DISTANCE_MAX: usize = 60;
    let words: Vec<&str> = write.call.split(' ').collect();
    let [_, key, .., value] = words[..] else { return false };
    let places = |word: &'_ str| -> Vec<usize> {
        let is_digit = |at: usize| text.as_bytes().get(at).is_some_and(u8::is_ascii_digit);
        let begins = |at: usize| !word.starts_with(char::is_numeric) || !is_digit(at.wrapping_sub(1));
        text.match_indices(word)
            .map(|(at, _)| at)
            .filter(|at| begins(*at) && !is_digit(at + word.len()))
            .collect()
    };
    let values = places(value);
    places(key)
        .into_iter()
        .any(|at| values.iter().any(|own| (at + key.len()..=at + DISTANCE_MAX).contains(own)))
}

/// Returns the events of one kind between two times.
fn events<'a>(
    run: &RecordedRun<'a>,
    kind: &'static str,
    (from_us, to_us): (u64, u64),
) -> impl DoubleEndedIterator<Item = &'a NodeEvent> + use<'a> {
    run.outcome
        .node_events
        .iter()
        .filter(move |event| event.kind == kind && (from_us..=to_us).contains(&event.time.0))
}

/// Returns the end of a stall or a sync, whose words have its length.
fn end_us(span: &NodeEvent) -> u64 {
    let length = span.detail.split_once(" ms").and_then(|(before, _)| before.rsplit(' ').next());
    let tenths: Option<u64> = length.and_then(|length| length.replace('.', "").parse().ok());
    span.time.0 + tenths.unwrap_or(0) * 100
}

/// Returns the file that a sync names.
fn synced_file(sync: &NodeEvent) -> &str {
    sync.detail
        .split_once(" syncs ")
        .and_then(|(_, rest)| rest.split_once(" for "))
        .map_or("", |(file, _)| file)
}

fn name<'a>(run: &RecordedRun<'a>, event: &NodeEvent) -> &'a str {
    &run.outcome.nodes[event.server]
}

fn shown_span(run: &RecordedRun<'_>, cause: Cause, span: &NodeEvent) -> Cause {
    cause.shown_by(span.time.0, format!("{}: {}", name(run, span), span.detail))
}

/// A power loss has taken the bytes of a write from a server that had acknowledged it, or that answered without it.
fn lost_write(run: &RecordedRun<'_>, write: &RecordedOperation, reader: &RecordedOperation) -> Option<Cause> {
    let answer = write.answer.as_ref()?;
    let until_us = reader.ended_us?;
    let held = events(run, "lost", (answer.at_us, until_us)).filter_map(|event| {
        event.detail.split_once(": ").filter(|(_, text)| holds(text, write)).map(|(bytes, _)| (event, bytes))
    });
    let held: Vec<_> = held.collect();
    let is_witness =
        |server: &str| server == answer.server || reader.answer.iter().any(|own| own.server == server);
    let (first, bytes) = *held.iter().find(|(event, _)| is_witness(name(run, event))).or(held.get(1))?;
    let (server, lost_us, call) = (name(run, first), first.time.0, &write.call);
    let names_file = |sync: &&NodeEvent| bytes.split(' ').any(|word| word == synced_file(sync));
    let last = events(run, "sync", (0, lost_us)).filter(|sync| sync.server == first.server).rfind(names_file);
    let later = duration((lost_us - answer.at_us).max(1_000));
    let (kind, text) = match last {
        Some(sync) if end_us(sync) >= lost_us => (
            BEFORE_SYNC,
            format!(
                "{call} was acknowledged before {server} had finished the fsync that covers it, and a power loss took it {later} later"
            ),
        ),
        _ => (
            WITHOUT_SYNC,
            format!(
                "{call} was acknowledged, but {server} had not synced it when a power loss took it {later} later"
            ),
        ),
    };
    let cause = Cause { name: kind, ..Cause::new(server.into(), text, lost_us) };
    let cause = last.into_iter().fold(cause, |cause, sync| shown_span(run, cause, sync));
    Some(held.iter().take(SHOWN_MAX).fold(cause, |cause, (event, bytes)| {
        cause.shown_by(event.time.0, format!("{} loses {bytes}{HELD}{call}", name(run, event)))
    }))
}

/// The server that lacks a write has synced a file while one of its threads was stalled, and has crashed right after that.
fn crash_after_stall(
    run: &RecordedRun<'_>,
    write: &RecordedOperation,
    reader: &RecordedOperation,
) -> Option<Cause> {
    let answer = reader.answer.as_ref()?;
    let own = |kind, times| events(run, kind, times).filter(|event| name(run, event) == answer.server);
    let (crash, stall) = own("crash", (write.invoked_us, answer.at_us)).take(2).find_map(|crash| {
        let is_recent = |stall: &&NodeEvent| end_us(stall) + AFTER_STALL_US >= crash.time.0;
        let stalls = own("stall", (write.invoked_us, crash.time.0)).filter(is_recent);
        Some((crash, stalls.max_by_key(|stall| end_us(stall) - stall.time.0)?))
    })?;
    let mut files = BTreeSet::new();
    let syncs: Vec<_> = own("sync", (stall.time.0 + 1, crash.time.0))
        .filter(|sync| files.insert(synced_file(sync)))
        .collect();
    let (server, call) = (&answer.server, &write.call);
    let place =
        stall.detail.split_once(", in ").map_or("", |(_, stack)| stack.split(" < ").next().unwrap_or(stack));
    let place = if place.is_empty() { String::new() } else { format!(" in {place}") };
    let files = syncs.iter().map(|sync| synced_file(sync)).collect::<Vec<_>>().join(" and ");
    let text = format!(
        "after {call} had begun, a thread of {server} stalled{place}; {server} then synced {files}, crashed, and \
         started again without that write"
    );
    let cause = Cause { name: AFTER_STALL, ..Cause::new(server.clone(), text, crash.time.0) };
    let spans = [stall].into_iter().chain(syncs.iter().copied().take(SHOWN_MAX));
    let cause = spans.fold(cause, |cause, span| shown_span(run, cause, span));
    (!syncs.is_empty()).then(|| cause.shown_by(crash.time.0, format!("{server} crashes")))
}

/// Returns the connection and the text of a message with bytes.
fn payload(entry: &TraceEntry) -> Option<(&str, &str)> {
    entry.detail.split_once(" bytes on ")?.1.split_once(": ")
}

/// A write was acknowledged when no server had received it from another: most writes show in such messages and this one does not,
/// or no such message was sent and has arrived meanwhile.
fn unreplicated_write(
    run: &RecordedRun<'_>,
    write: &RecordedOperation,
    reader: &RecordedOperation,
) -> Option<Cause> {
    let trace = &run.outcome.trace;
    let of_clients: BTreeSet<&str> = trace
        .iter()
        .filter_map(|entry| entry.detail.split_once("open ")?.1.split_once(" of a client"))
        .map(|(id, _)| id)
        .collect();
    let arrivals = |write: &RecordedOperation, is_of_client: bool| -> Vec<&TraceEntry> {
        let carries = |(id, text)| of_clients.contains(id) == is_of_client && holds(text, write);
        let later = &trace[trace.partition_point(|entry| entry.time < write.invoked_us)..];
        later.iter().filter(|entry| entry.what == "receive" && payload(entry).is_some_and(carries)).collect()
    };
    let (answer, call) = (write.answer.as_ref()?, &write.call);
    let others: Vec<_> = run.operations.iter().filter(|one| is_acknowledged(one)).take(SAMPLES_MAX).collect();
    let shown = others.iter().filter(|other| !arrivals(other, false).is_empty()).count();
    // The write may be anywhere in a message that names its key, and in the part of a message that is not recorded.
    let (key, value) = (call.split(' ').nth(1)?, call.rsplit(' ').next()?);
    let may_hold = |(id, text): (&str, &str)| {
        !of_clients.contains(id) && (text.ends_with('…') || text.contains(key) && text.contains(value))
    };
    let is_request = |entry: &&TraceEntry| {
        entry.what == "receive" && entry.requests.iter().any(|id| write.requests.contains(id))
    };
    let arrived_us = trace.iter().find(is_request).map_or(write.invoked_us, |entry| entry.time);
    let during = trace.iter().filter(|entry| (arrived_us..=answer.at_us).contains(&entry.time));
    let (sent, during): (Vec<_>, Vec<_>) = during
        .filter(|entry| ["send", "receive"].contains(&entry.what))
        .partition(|entry| entry.what == "send");
    let is_missing =
        shown * 2 > others.len() && !during.iter().any(|entry| payload(entry).is_some_and(may_hold));
    let is_between_servers = |entry: &&TraceEntry| {
        entry.detail.contains(" bytes of UDP ")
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
        name: "acknowledged-before-replication",
        ..Cause::new(server.clone(), text, reader.ended_us?)
    })
}

/// One operation reached a server while a thread there was stalled in the middle of another.
fn race(run: &RecordedRun<'_>, named: &[&RecordedOperation]) -> Option<Cause> {
    let pairs = named.iter().flat_map(|first| named.iter().map(move |second| (*first, *second)));
    pairs
        .filter(|(first, second)| first.client != second.client && first.invoked_us <= second.invoked_us)
        .find_map(|(first, second)| {
            let (one, other) = (first.answer.as_ref()?, second.answer.as_ref()?);
            let stall =
                events(run, "stall", (first.invoked_us, one.at_us.min(other.at_us))).find(|stall| {
                    end_us(stall) >= second.invoked_us
                        && name(run, stall) == one.server
                        && one.server == other.server
                })?;
            let text = format!(
                "a thread of {} stalled while it had both {} of client {} and {} of client {} in progress",
                one.server, first.call, first.client, second.call, second.client
            );
            Some(shown_span(
                run,
                Cause { name: RACE, ..Cause::new(one.server.clone(), text, other.at_us) },
                stall,
            ))
        })
}

fn shortened(text: &str) -> String {
    text.chars().take(MESSAGE_CHARS_MAX).chain(text.chars().nth(MESSAGE_CHARS_MAX).map(|_| '…')).collect()
}

/// A server has received a message with a write twice from the same sender.
fn doubled_message(run: &RecordedRun<'_>, write: &RecordedOperation) -> Option<Cause> {
    let mut seen = BTreeMap::new();
    let received =
        run.outcome.trace.iter().filter(|entry| entry.what == "receive" && entry.time >= write.invoked_us);
    let (first_us, second, text) =
        received.filter(|entry| holds(&entry.detail, write)).find_map(|entry| {
            let text = payload(entry).map_or(entry.detail.as_str(), |(_, text)| text);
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
        Cause { name: "doubled-message", ..cause }
            .shown_by(first_us, words.clone())
            .shown_by(second.time, words),
    )
}

/// After all faults had ended, a server sent one message again and again that is much larger than most of those before the first
/// fault. The others may be heartbeats.
fn repeated_message(run: &RecordedRun<'_>) -> Option<Cause> {
    let healed_us = run.outcome.phases.iter().find(|(phase, _)| *phase == RunPhase::Liveness)?.1;
    let calm_us = run.outcome.faults.iter().map(|fault| fault.start_us).min()?;
    let (mut usual, mut counts) = (Vec::new(), BTreeMap::new());
    let is_server = |node: &String| run.outcome.nodes.contains(node);
    for entry in run.outcome.trace.iter().filter(|entry| entry.what == "send" && is_server(&entry.node)) {
        let Some(((_, text), peer)) = payload(entry).zip(entry.peer.as_ref()) else { continue };
        let size = entry.detail.split(" bytes on ").next().and_then(|size| size.rsplit([' ', '(']).next());
        let size: usize = size.and_then(|size| size.parse().ok()).unwrap_or(0);
        if entry.time <= calm_us {
            usual.push(size);
        } else if entry.time >= healed_us {
            counts.entry((&entry.node, peer, size, text)).or_insert((0, entry.time)).0 += 1;
        }
    }
    usual.sort_unstable();
    let size_min = usual.get(usual.len() / 2).map_or(0, |median| 2 * median);
    let repeated = counts
        .into_iter()
        .filter(|((.., size, _), (count, _))| *count >= REPETITIONS_MIN && *size > size_min);
    let ((server, peer, size, text), (count, first_us)) =
        repeated.max_by_key(|((.., size, _), (count, _))| size * count)?;
    let words =
        format!("{server} sent {peer} the same {size} bytes {count} times after all faults had ended");
    let cause = Cause { name: "repeated-message", ..Cause::new(server.clone(), words, u64::MAX) };
    Some(cause.shown_by(
        first_us,
        format!("{server} sends {peer}, for the first of these times: {}", shortened(text)),
    ))
}

/// No operation has succeeded since a fault, and after all faults the clients still get errors.
fn lasting_errors(run: &RecordedRun<'_>) -> Option<Cause> {
    let healed_us = run.outcome.phases.iter().find(|(phase, _)| *phase == RunPhase::Liveness)?.1;
    let answers = run.operations.iter().filter(|one| one.ending == Ending::Answered);
    let last = answers.max_by_key(|one| one.ended_us)?;
    let last_us = last.ended_us.filter(|last_us| *last_us < healed_us)?;
    let mut counts = BTreeMap::<_, usize>::new();
    for line in run.outcome.lines.iter().filter(|line| line.time / 1_000 >= healed_us) {
        line.error.iter().for_each(|error| *counts.entry(shortened(error)).or_default() += 1);
    }
    let mut errors: Vec<_> = counts.into_iter().collect();
    errors.sort_by_key(|(_, count)| Reverse(*count));
    let shown: Vec<_> = errors.iter().take(ERRORS_MAX).map(|(error, _)| format!("\"{error}\"")).collect();
    let (last_ms, shown) = (last_us / 1_000, Some(shown.join(" and ")).filter(|all| !all.is_empty())?);
    let text = format!(
        "no operation succeeded after {last_ms} ms; when all faults had ended, clients still got {shown}"
    );
    // The steps then show the fault with which the service ended.
    let starts =
        run.outcome.faults.iter().filter(|fault| fault.withheld.is_none()).map(|fault| fault.start_us);
    let struck_us = starts.filter(|start_us| *start_us >= last_us).min().unwrap_or(last_us);
    let step = format!("{} of client {} is the last operation that succeeds", last.call, last.client);
    Some(Cause::new(String::new(), text, struck_us).shown_by(last_us, step))
}

/// A server has ended by itself after a crash. The steps then show what that crash took.
fn exit_after_crash(run: &RecordedRun<'_>) -> Option<Cause> {
    let (_, exit) = run.breach()?;
    let server = &exit.node;
    let crash = events(run, "crash", (0, exit.time)).rfind(|event| name(run, event) == server)?;
    let text = format!("{server} ended {} after a crash", duration(exit.time - crash.time.0));
    let cause =
        Cause::new(server.clone(), text, crash.time.0).shown_by(crash.time.0, format!("{server} crashes"));
    Some(cause.shown_by(exit.time, format!("{server} ends")))
}
