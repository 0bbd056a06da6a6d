//! The causes that the record of programs shows: what a power loss took, where a thread stalled, and which bytes went where.
//!
//! Squall does not know these programs. It finds an operation in a file or a message by its key and its value, so a rule stays
//! silent if they are encoded.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use squall_checker::Violation;

use squall_engine::facts::Loss;
use squall_engine::facts::{Content, DiskError, Excerpt, TraceEvent, TraceStep};
use squall_engine::facts::{Happening, ServerEvent, Wait, WaitReason};
use squall_engine::trial::RunPhase;
use squall_engine::trial::StoryStep;

use super::cause::Cause;
use super::record::{Ending, RecordedOperation, RecordedRun};
use super::words::duration;
use super::{MissedWrite, named_operations};

/// The names of the causes that lie within one machine. The logs add nothing to them.
pub(super) const LOCAL_CAUSES: [&str; 6] =
    [BEFORE_SYNC, WITHOUT_SYNC, AFTER_FAILED_SYNC, IN_MEMORY, AFTER_STALL, RACE];
const BEFORE_SYNC: &str = "acknowledged-before-sync";
const WITHOUT_SYNC: &str = "acknowledged-without-sync";
const AFTER_FAILED_SYNC: &str = "acknowledged-after-failed-sync";
const IN_MEMORY: &str = "kept-in-memory";
const AFTER_STALL: &str = "crash-after-stall";
const RACE: &str = "race";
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
    let Some((key, value)) = &write.written else { return false };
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

/// Returns the events of servers between two times.
fn events<'a>(
    run: &RecordedRun<'a>,
    (from_us, to_us): (u64, u64),
) -> impl DoubleEndedIterator<Item = &'a ServerEvent> + use<'a> {
    run.outcome.node_events.iter().filter(move |event| (from_us..=to_us).contains(&event.time_us))
}

/// A time for which a thread of a server waits.
#[derive(Clone, Copy)]
struct Span<'a> {
    server: &'a str,
    start_us: u64,
    wait: &'a Wait,
}

impl<'a> Span<'a> {
    fn end_us(self) -> u64 {
        self.start_us + self.wait.length_ns / 1_000
    }

    fn is_stall(self) -> bool {
        matches!(self.wait.reason, WaitReason::Stall { .. })
    }

    /// Returns the words for what the thread syncs; `None` for a stall.
    fn synced(self) -> Option<&'a str> {
        match &self.wait.reason {
            WaitReason::Sync { file: Some(file), .. } => Some(file),
            WaitReason::Sync { file: None, is_data_directory } => {
                Some(if *is_data_directory { "its directory" } else { "its files" })
            }
            WaitReason::Stall { .. } => None,
        }
    }

    fn syncs_file(self, name: &str) -> bool {
        matches!(&self.wait.reason, WaitReason::Sync { file: Some(file), .. } if file == name)
    }

    /// Adds this wait to the evidence of a cause.
    fn shown_in(self, cause: Cause) -> Cause {
        cause.shown_by(self.start_us, format!("{}: {}", self.server, self.wait))
    }
}

/// Returns the waits of a server's threads that begin between two times.
fn spans<'a>(run: &RecordedRun<'a>, server: &str, times: (u64, u64)) -> Vec<Span<'a>> {
    let span = |event: &'a ServerEvent| {
        let Happening::Wait(wait) = &event.what else { return None };
        Some(Span { server: name(run, event), start_us: event.time_us, wait })
    };
    events(run, times).filter_map(span).filter(|span| span.server == server).collect()
}

fn name<'a>(run: &RecordedRun<'a>, event: &ServerEvent) -> &'a str {
    &run.outcome.nodes[event.server]
}

/// A power loss has taken the bytes of a write from a server that had acknowledged it, or that answered without it.
fn lost_write(run: &RecordedRun<'_>, write: &RecordedOperation, reader: &RecordedOperation) -> Option<Cause> {
    let answer = write.answer.as_ref()?;
    let until_us = reader.ended_us?;
    let held = events(run, (answer.at_us, until_us)).filter_map(|event| match &event.what {
        Happening::Lost(loss) if holds(loss.text(), write) => Some((event, loss)),
        _ => None,
    });
    let held: Vec<_> = held.collect();
    let is_witness =
        |server: &str| server == answer.server || reader.answer.iter().any(|own| own.server == server);
    let (first, loss) = *held.iter().find(|(event, _)| is_witness(name(run, event))).or(held.get(1))?;
    let (server, lost_us, call) = (name(run, first), first.time_us, &write.call);
    let file = loss.name()?;
    let last = spans(run, server, (0, lost_us)).into_iter().rfind(|span| span.syncs_file(file));
    let later = duration((lost_us - answer.at_us).max(1_000));
    let is_failed_sync = |event: &ServerEvent| {
        matches!(&event.what, Happening::DiskError(DiskError::FailedSync { file: failed }) if failed == file)
            && name(run, event) == server
    };
    let (kind, text) = match last {
        _ if matches!(loss, Loss::InMemory { .. }) => (
            IN_MEMORY,
            format!(
                "{call} was acknowledged, but {server} kept it in {file}, which a power loss emptied {later} later"
            ),
        ),
        _ if events(run, (write.invoked_us, answer.at_us)).any(is_failed_sync) => (
            AFTER_FAILED_SYNC,
            format!(
                "{call} was acknowledged after an fsync of {file} had failed on {server}. Linux never writes those pages, even if a \
                 later fsync succeeds, and a power loss took them {later} later"
            ),
        ),
        Some(sync) if sync.end_us() >= lost_us => (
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
    let cause = Cause { name: kind.into(), ..Cause::new(server.into(), text, lost_us) };
    let shown = |(event, loss): &(&ServerEvent, &Loss)| StoryStep {
        at_us: event.time_us,
        text: format!("{} loses {loss}, which held {call}", name(run, event)),
    };
    let cause = Cause { losses: held.iter().take(SHOWN_MAX).map(shown).collect(), ..cause };
    Some(last.into_iter().fold(cause, |cause, sync| sync.shown_in(cause)))
}

/// The server that lacks a write has synced a file while one of its threads was stalled, and has crashed right after that.
fn crash_after_stall(
    run: &RecordedRun<'_>,
    write: &RecordedOperation,
    reader: &RecordedOperation,
) -> Option<Cause> {
    let answer = reader.answer.as_ref()?;
    let (server, call) = (&answer.server, &write.call);
    let crashes = events(run, (write.invoked_us, answer.at_us))
        .filter(|event| event.what.is_crash() && name(run, event) == server);
    let (crash, stall) = crashes.take(2).find_map(|crash| {
        let is_recent_stall =
            |span: &Span<'_>| span.is_stall() && span.end_us() + AFTER_STALL_US >= crash.time_us;
        let stalls =
            spans(run, server, (write.invoked_us, crash.time_us)).into_iter().filter(is_recent_stall);
        Some((crash, stalls.max_by_key(|stall| stall.wait.length_ns)?))
    })?;
    let mut files = BTreeSet::new();
    let mut syncs = spans(run, server, (stall.start_us + 1, crash.time_us));
    syncs.retain(|span| span.synced().is_some_and(|file| files.insert(file)));
    let place = stall.wait.stack.first().map_or(String::new(), |function| format!(" in {function}"));
    let files = syncs.iter().filter_map(|sync| sync.synced()).collect::<Vec<_>>().join(" and ");
    let text = format!(
        "after {call} had begun, a thread of {server} stalled{place}; {server} then synced {files}, crashed, and \
         started again without that write"
    );
    let cause = Cause { name: AFTER_STALL.into(), ..Cause::new(server.clone(), text, crash.time_us) };
    let shown = [stall].into_iter().chain(syncs.iter().copied().take(SHOWN_MAX));
    let cause = shown.fold(cause, |cause, span| span.shown_in(cause));
    (!syncs.is_empty()).then(|| cause.shown_by(crash.time_us, format!("{server} crashes")))
}

/// Returns the connection and the text of a message with bytes.
fn payload(entry: &TraceEvent) -> Option<(&[u64; 3], &Excerpt)> {
    if let Some(Content::Bytes { connection, excerpt }) = &entry.content {
        Some((connection, excerpt))
    } else {
        None
    }
}

/// A write was acknowledged when no server had received it from another: most writes show in such messages and this one does not,
/// or no such message was sent and has arrived meanwhile.
fn unreplicated_write(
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
    // The write may be anywhere in a message that names its key, and in the part of a message that is not recorded.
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

/// One operation reached a server while a thread there was stalled in the middle of another.
fn race(run: &RecordedRun<'_>, named: &[&RecordedOperation]) -> Option<Cause> {
    let pairs = named.iter().flat_map(|first| named.iter().map(move |second| (*first, *second)));
    pairs
        .filter(|(first, second)| first.client != second.client && first.invoked_us <= second.invoked_us)
        .find_map(|(first, second)| {
            let (one, other) = (first.answer.as_ref()?, second.answer.as_ref()?);
            let during = spans(run, &one.server, (first.invoked_us, one.at_us.min(other.at_us)));
            let stall = during.into_iter().find(|span| {
                span.is_stall() && span.end_us() >= second.invoked_us && one.server == other.server
            })?;
            let text = format!(
                "a thread of {} stalled while it had both {} of client {} and {} of client {} in progress",
                one.server, first.call, first.client, second.call, second.client
            );
            Some(
                stall.shown_in(Cause {
                    name: RACE.into(),
                    ..Cause::new(one.server.clone(), text, other.at_us)
                }),
            )
        })
}

fn shortened(text: &str) -> String {
    text.chars().take(MESSAGE_CHARS_MAX).chain(text.chars().nth(MESSAGE_CHARS_MAX).map(|_| '…')).collect()
}

/// A server has received a message with a write twice from the same sender.
fn doubled_message(run: &RecordedRun<'_>, write: &RecordedOperation) -> Option<Cause> {
    let mut seen = BTreeMap::new();
    let mut received = run
        .outcome
        .trace
        .iter()
        .filter(|entry| entry.what == TraceStep::Receive && entry.time >= write.invoked_us);
    let (first_us, second, text) = received.find_map(|entry| {
        // The message of a Maelstrom node is its JSON.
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

/// After all faults had ended, a server sent one message again and again that is much larger than most of those before the first
/// fault. The others may be heartbeats.
fn repeated_message(run: &RecordedRun<'_>) -> Option<Cause> {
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
    let repeated = counts
        .into_iter()
        .filter(|((.., size, _), (count, _))| *count >= REPETITIONS_MIN && *size > size_min);
    let ((server, peer, size, text), (count, first_us)) =
        repeated.max_by_key(|((.., size, _), (count, _))| size * count)?;
    let words =
        format!("{server} sent {peer} the same {size} bytes {count} times after all faults had ended");
    let cause = Cause { name: "repeated-message".into(), ..Cause::new(server.clone(), words, u64::MAX) };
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
    let crash =
        events(run, (0, exit.time)).rfind(|event| event.what.is_crash() && name(run, event) == server)?;
    let text = format!("{server} ended {} after a crash", duration(exit.time - crash.time_us));
    let cause =
        Cause::new(server.clone(), text, crash.time_us).shown_by(crash.time_us, format!("{server} crashes"));
    Some(cause.shown_by(exit.time, format!("{server} ends")))
}
