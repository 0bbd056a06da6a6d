//! The rule about a service that does not recover after all faults have ended.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use squall_checker::SharedSort;
use squall_engine::facts::{Content, Excerpt, ServerEventKind, TraceStep};
use squall_engine::nemesis::FaultSpec;
use squall_engine::trial::RunPhase;
use squall_report::Stage;

use super::crashes;
use super::threads::with_waiting_threads;
use crate::explanation::facts::disputed::traceable_values;
use crate::explanation::facts::failure::Failure;
use crate::explanation::facts::outage::{ATTEMPTS_MIN, Outage};
use crate::explanation::facts::path::{Id, Path};
use crate::explanation::facts::traffic::excerpt;
use crate::explanation::facts::{Ending, RecordedOperation, RecordedRun};
use crate::explanation::hypothesis::{Hypothesis, Kind, Suspects};
use crate::explanation::statement::say;
use crate::explanation::step::Step;
use crate::explanation::words::{listed, shortened};

/// The number of times that a message must be sent after all faults have ended to count as repeated.
const REPETITIONS_MIN: usize = 10;
/// The maximum length of a displayed message, in characters.
const MESSAGE_CHARS_MAX: usize = 100;
/// The maximum number of client errors to show.
const ERRORS_MAX: usize = 2;
/// The number of the last role changes to show.
const ROLE_CHANGES_MAX: usize = 4;
/// The number of unanswered writes to follow. Only some of them may have been sent to the leader.
const WRITES_MAX: usize = 10;

/// Says when a hang began, which servers are down, and where threads wait.
pub(super) fn outage(failure: &Failure<'_>) -> Option<Hypothesis> {
    let run = if failure.is_hang() { failure.run } else { return None };
    let outage = Outage::find(run);
    let mut hypothesis = repeated_message(run).or_else(|| Some(summary(outage.as_ref()?, run)))?;
    let mut stuck = Vec::new();
    if let Some(outage) = outage {
        // These show whether the cluster has no leader, keeps changing it, or has one that is stuck.
        hypothesis
            .details
            .extend(run.roles().iter().rev().take(ROLE_CHANGES_MAX).map(|change| Step::role(run, change)));
        if let Some(last) = run.elections(0, u64::MAX).next_back() {
            let (leader, at_ms) = (&last.node, last.at_us / 1_000);
            let sentence = say!("the last server to become leader was {leader}, at {at_ms} ms");
            hypothesis.sentences.push(sentence.citing([Step::role(run, last)]));
        }
        stuck = stuck_write(run, run.healed_us().max(outage.from_us));
    }
    if let Some(waiting) =
        run.unanswered().filter(|one| stuck.is_empty() && one.invoked_us >= run.healed_us())
    {
        stuck.push(Step::begins(waiting).with_suffix(", which does not succeed"));
    }
    let later = run.operations.iter().filter(|one| one.ended_us.is_none_or(|at_us| at_us >= run.healed_us()));
    let leader = run.elections(0, u64::MAX).next_back().map(|last| &last.node);
    let asked: Vec<_> = later.flat_map(|one| &one.asked).chain(leader).map(String::as_str).collect();
    Some(with_stopped_servers(with_waiting_threads(hypothesis.with_details(stuck), run, &asked), run))
}

/// Leads with the servers whose exit a disk fault has excused, and that have served no client since.
fn with_stopped_servers(mut hypothesis: Hypothesis, run: &RecordedRun<'_>) -> Hypothesis {
    let mut stopped = BTreeMap::new();
    for event in &run.outcome.node_events {
        if let ServerEventKind::StoppedByDisk { reason } = &event.what {
            stopped.insert(run.server_of(event), (event, reason));
        }
    }
    // An exit during a fault is a fair answer to it, and the server is restarted afterwards.
    stopped.retain(|server, (event, _)| {
        let is_final = event.time_us > run.healed_us() || run.boot(server, event.time_us, u64::MAX).is_none();
        is_final && !crashes::has_served(run, server, event.time_us)
    });
    for (server, (event, reason)) in stopped.iter().rev() {
        let exit = crashes::exited(run, (server, event.time_us), reason);
        hypothesis
            .sentences
            .insert(0, say!("{server} {reason}").citing([Step::event(run, event).after_last_lines()]));
        hypothesis.details.splice(0..0, exit.details);
        // A cluster should outlive the loss of a minority, so that is not the whole reason.
        if 2 * stopped.len() >= run.outcome.nodes.len() {
            hypothesis =
                Hypothesis { kind: Kind::Exit, party: exit.party, culprit: exit.culprit, ..hypothesis };
        }
    }
    hypothesis
}

/// Says when an outage began, and what the clients saw during it.
fn summary(outage: &Outage<'_>, run: &RecordedRun<'_>) -> Hypothesis {
    let (noun, from_ms, calm_us) = (outage.noun, outage.from_us / 1_000, run.healed_us().max(outage.from_us));
    let mut sentence = match outage.last_success {
        Some(last) => {
            let server =
                last.answer.as_ref().map(|answer| format!(", on {}", answer.server)).unwrap_or_default();
            let step = Step::ends(last, format!("{last} is the last {noun} that succeeds{server}"));
            say!("no {noun} succeeded after {from_ms} ms").citing(step)
        }
        None => say!("no {noun} succeeded"),
    };
    if outage.precedes_faults(run) {
        sentence = say!("{}, and they began to fail before the first fault", sentence);
    }
    let others = run.operations.iter().filter(|one| !one.is_write && one.success.is_some());
    if let Some(other_us) =
        others.filter_map(|one| one.ended_us).max().filter(|at_us| *at_us > outage.certain_us)
    {
        let other_ms = other_us / 1_000;
        sentence = say!("{}; other operations succeeded until {other_ms} ms", sentence);
    }
    if let Some(errors) = frequent_errors(run, calm_us) {
        sentence = say!("{}; with no fault active, clients still got {errors}", sentence);
    }
    let silent = silent_servers(run, calm_us);
    if !silent.is_empty() {
        sentence = say!("{}; no request to {} then got a definite answer", sentence, listed(&silent));
    } else if let Some(asked) = only_asked_servers(run, calm_us) {
        sentence = say!("{}; the later requests went only to {}", sentence, listed(&asked));
    }
    Hypothesis::new(Kind::Unnamed, ("", outage.from_us), sentence).inconclusive()
}

/// Returns the servers whose several requests since `from_us` all had an unknown outcome, unless that is all of them.
fn silent_servers<'a>(run: &RecordedRun<'a>, from_us: u64) -> Vec<&'a str> {
    let is_silent = |node: &&String| {
        let mut own =
            run.operations.iter().filter(|one| one.invoked_us >= from_us && one.asked.last() == Some(node));
        own.clone().count() > 1 && own.all(|one| one.ending == Ending::Unknown)
    };
    let silent: Vec<_> = run.outcome.nodes.iter().filter(is_silent).map(String::as_str).collect();
    if silent.len() < run.outcome.nodes.len() { silent } else { Vec::new() }
}

/// Returns the servers that got the requests since `from_us`, if there were several requests and some server got none.
fn only_asked_servers<'a>(run: &'a RecordedRun<'_>, from_us: u64) -> Option<Vec<&'a str>> {
    let later = run.operations.iter().filter(|one| one.invoked_us >= from_us);
    let asked: BTreeSet<_> = later.clone().flat_map(|one| &one.asked).map(String::as_str).collect();
    let is_part = (1..run.outcome.nodes.len()).contains(&asked.len());
    (is_part && later.count() >= ATTEMPTS_MIN).then(|| asked.into_iter().collect())
}

/// Quotes the most frequent errors that clients got from `from_us` on.
fn frequent_errors(run: &RecordedRun<'_>, from_us: u64) -> Option<String> {
    let mut counts = BTreeMap::<_, usize>::new();
    let later = run.outcome.lines.iter().filter(|line| line.time / 1_000 >= from_us);
    for error in later.filter_map(|line| line.error.as_deref()).filter(|error| *error != "precondition") {
        *counts.entry(shortened(error, MESSAGE_CHARS_MAX)).or_default() += 1;
    }
    let mut errors: Vec<_> = counts.into_iter().collect();
    errors.sort_shared_by_key(|(_, count)| Reverse(*count));
    let shown: Vec<_> = errors.iter().take(ERRORS_MAX).map(|(error, _)| format!("\"{error}\"")).collect();
    (!shown.is_empty()).then(|| shown.join(" and "))
}

/// Detects a server that keeps resending one message after all faults have ended. To exclude heartbeats and client
/// retries, the message must be much larger than most messages before the first fault, and differ in size from all of
/// them. Replies to clients and to the operator's commands do not count.
fn repeated_message(run: &RecordedRun<'_>) -> Option<Hypothesis> {
    let healed_us = run.start_of(RunPhase::Liveness)?.max(run.healed_us());
    let calm_us = run.outcome.faults.iter().map(|fault| fault.start_us).min()?;
    let (mut usual, mut counts) = (Vec::new(), BTreeMap::new());
    let is_server = |node: &String| run.outcome.nodes.contains(node);
    let has_operator = run.faults(0, u64::MAX).any(|fault| matches!(fault.fault, Some(FaultSpec::Server(_))));
    for entry in
        run.outcome.trace.iter().filter(|entry| entry.what == TraceStep::Send && is_server(&entry.node))
    {
        let Some((Excerpt { bytes, text, .. }, peer)) = excerpt(entry).zip(entry.peer.as_ref()) else {
            continue;
        };
        let size = *bytes;
        if entry.time <= calm_us {
            usual.push(size);
        } else if entry.time >= healed_us && run.traffic.is_between_servers(entry) {
            // An operator's command runs on a server's machine, but opens a new connection for each attempt.
            let connection = match entry.content {
                Some(Content::Bytes { connection, .. }) if has_operator => Some(connection),
                _ => None,
            };
            counts.entry((&entry.node, peer, size, (text, connection))).or_insert((0, entry)).0 += 1;
        }
    }
    usual.sort_unstable();
    let size_min = usual.get(usual.len() / 2).map_or(0, |median| 2 * median);
    let is_unusual = |size: &usize| *size > size_min && usual.binary_search(size).is_err();
    let repeated = counts
        .into_iter()
        .filter(|((.., size, _), (count, _))| *count >= REPETITIONS_MIN && is_unusual(size));
    let ((server, peer, size, _), (count, first)) =
        repeated.max_by_key(|((.., size, _), (count, _))| size * count)?;
    let sentence =
        say!("{server} sent {peer} {count} similar messages of {size} bytes after all faults had ended");
    let hypothesis = Hypothesis::new(
        Kind::RepeatedMessage,
        (server, u64::MAX),
        sentence.citing([Step::message(run, first, None)]),
    );
    Some(hypothesis.inconclusive().suspecting(Suspects::LostData))
}

/// Returns the path of the write that got furthest, among the first ones that began after `from_us` and got no response.
fn stuck_write(run: &RecordedRun<'_>, from_us: u64) -> Vec<Step> {
    let is_stuck =
        |one: &&RecordedOperation| one.is_write && one.invoked_us >= from_us && one.ending == Ending::Unknown;
    let writes = run.operations.iter().filter(is_stuck).take(WRITES_MAX);
    writes
        .filter_map(|write| progress(run, write))
        .min_by_key(|steps| Reverse(steps.len()))
        .unwrap_or_default()
}

/// Returns the first arrival of a write on each link, the servers that stored it, and the last server's next message.
fn progress(run: &RecordedRun<'_>, write: &RecordedOperation) -> Option<Vec<Step>> {
    // A compare-and-set mentions its new value last.
    let value = traceable_values(&run.outcome.lines[write.invocation].value).pop()?;
    let path = Path::new(run, Id::new(value.to_string()), (write.invoked_us, write.ended_us?), &[]);
    let mut seen = BTreeSet::new();
    let mut facts: Vec<_> =
        path.facts.iter().filter(|fact| matches!(fact.stage, Stage::Received | Stage::Written)).collect();
    facts.retain(|fact| seen.insert((fact.node, fact.message().map(|message| &message.peer))));
    let last = facts.iter().rev().find_map(|fact| fact.message())?;
    let reaction = run.traffic.delivery((&last.node, last.peer.as_ref()?), last.time, write.ended_us?);
    let (client, call, server) = (write.client, &write.call, write.asked.first()?);
    let text = format!("client {client} tries {call} on {server}, and this attempt does not succeed");
    let mut steps = vec![Step::begins(write).worded(text)];
    steps.extend(facts.into_iter().map(|fact| Step::fact(run, &path, fact, write)));
    steps.extend(reaction.map(|next| Step::message(run, next, None).with_suffix(" (possibly unrelated)")));
    Some(steps)
}
