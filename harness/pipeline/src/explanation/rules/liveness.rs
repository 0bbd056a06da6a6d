//! The rule about a service that does not recover after all faults have ended.
//!
//! An outage is dated by the last successful write, because a deadlocked cluster often keeps serving reads.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use squall_checker::SharedSort;
use squall_engine::facts::{Excerpt, ServerEvent, ServerEventKind, TraceStep};
use squall_engine::nemesis::{DiskFaultSpec, FaultSpec, ProcessFaultSpec};
use squall_engine::trial::{FaultEpisode, RunPhase};
use squall_model::machine::{Awaited, WaitingThreads};

use super::crashes;
use crate::explanation::facts::disputed::traceable_values;
use crate::explanation::facts::failure::Failure;
use crate::explanation::facts::path::{Id, Path, Stage};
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
/// An outage has certainly begun once this many attempts have failed, and this much more time has passed. A single
/// failure may only be a follower's refusal.
const ATTEMPTS_MIN: usize = 3;
const ONSET_US: u64 = 500_000;
/// After a fault, a healthy cluster may stay unavailable for half of its recovery timeout, and at least this long. A
/// fault within that time may be the decisive one.
const RECOVERY_US_MIN: u64 = 3_000_000;
/// The maximum number of faults to show from before the last success, and from after it.
const EARLIER_FAULTS_MAX: usize = 2;
const LATER_FAULTS_MAX: usize = 3;
/// The maximum number of places to show at which threads wait.
const PLACES_MAX: usize = 4;
/// The number of the last role changes to show.
const ROLE_CHANGES_MAX: usize = 4;
/// The number of unanswered writes to follow. Only some of them may have been sent to the leader.
const WRITES_MAX: usize = 10;

/// Says when a hang began, which servers are down, and where threads wait.
pub(super) fn outage(failure: &Failure<'_>) -> Option<Hypothesis> {
    let run = if failure.is_hang() { failure.run } else { return None };
    let outage = Outage::find(run);
    let mut hypothesis = repeated_message(run).or_else(|| Some(outage.as_ref()?.summary(run)))?;
    let mut stuck = Vec::new();
    if let Some(outage) = outage {
        hypothesis.details.extend(outage.faults(run).into_iter().map(|fault| Step::fault(run, fault)));
        // These show whether the cluster has no leader, keeps changing it, or has one that is stuck.
        hypothesis
            .details
            .extend(run.roles().iter().rev().take(ROLE_CHANGES_MAX).map(|change| Step::role(run, change)));
        if let Some(last) = run.elections(0, u64::MAX).next_back() {
            let (leader, at_ms) = (&last.node, last.at_us / 1_000);
            let sentence = say!("the last server to become leader was {leader}, at {at_ms} ms");
            hypothesis.sentences.push(sentence.citing([Step::role(run, last)]));
        }
        stuck = stuck_write(run, healed_us(run).max(outage.from_us));
    }
    if let Some(waiting) = run.unanswered().filter(|one| stuck.is_empty() && one.invoked_us >= healed_us(run))
    {
        stuck.push(Step::begins(waiting).with_suffix(", which does not succeed"));
    }
    Some(with_stopped_servers(with_waiting_threads(hypothesis.with_details(stuck), run), run))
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
        let is_final = event.time_us > healed_us(run) || run.boot(server, event.time_us, u64::MAX).is_none();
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

/// The period at the end of a run in which writes, or all operations, have stopped succeeding.
struct Outage<'a> {
    /// The kind of request that has stopped succeeding: `write` or `operation`.
    noun: &'static str,
    last_success: Option<&'a RecordedOperation>,
    from_us: u64,
    /// The time by which the outage had certainly begun.
    certain_us: u64,
}

impl<'a> Outage<'a> {
    fn find(run: &'a RecordedRun<'_>) -> Option<Self> {
        // A run that reaches its final reads has recovered its writes.
        let has_recovered = run.start_of(RunPhase::Quiet).is_some()
            && run.faults(0, u64::MAX).all(|fault| fault.end_us.is_some());
        let writes: Vec<_> = run.operations.iter().filter(|one| one.is_write && !has_recovered).collect();
        Self::among("write", &writes)
            .or_else(|| Self::among("operation", &run.operations.iter().collect::<Vec<_>>()))
    }

    /// Returns `None` unless one of the operations has failed after the last success.
    fn among(noun: &'static str, operations: &[&'a RecordedOperation]) -> Option<Self> {
        let successes = operations.iter().copied().filter(|one| one.success.is_some());
        let last_success = successes.max_by_key(|one| one.success);
        let from_us = last_success.and_then(|last| last.ended_us).unwrap_or(0);
        let failed = operations.iter().filter(|one| {
            one.ending != Ending::Answered && one.ended_us.is_none_or(|at_us| at_us >= from_us)
        });
        let certain_us = failed.take(ATTEMPTS_MIN).last()?.invoked_us.max(from_us) + ONSET_US;
        Some(Self { noun, last_success, from_us, certain_us })
    }

    fn summary(&self, run: &RecordedRun<'_>) -> Hypothesis {
        let (noun, from_ms, calm_us) = (self.noun, self.from_us / 1_000, healed_us(run).max(self.from_us));
        let mut sentence = match self.last_success {
            Some(last) => {
                let server =
                    last.answer.as_ref().map(|answer| format!(", on {}", answer.server)).unwrap_or_default();
                let step = Step::ends(last, format!("{last} is the last {noun} that succeeds{server}"));
                say!("no {noun} succeeded after {from_ms} ms").citing(step)
            }
            None => say!("no {noun} succeeded"),
        };
        if run.faults(0, u64::MAX).next().is_some() && run.faults(0, self.certain_us).next().is_none() {
            sentence = say!("{}, and they began to fail before the first fault", sentence);
        }
        let others = run.operations.iter().filter(|one| !one.is_write && one.success.is_some());
        if let Some(other_us) =
            others.filter_map(|one| one.ended_us).max().filter(|at_us| *at_us > self.certain_us)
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
        let at_us = self.faults(run).iter().map(|fault| fault.start_us).fold(self.from_us, u64::max);
        Hypothesis::new(Kind::Unnamed, ("", at_us), sentence).inconclusive()
    }

    /// Returns the faults that may have caused the outage. Those that hit a cluster that was already stuck are omitted.
    fn faults<'r>(&self, run: &RecordedRun<'r>) -> Vec<&'r FaultEpisode> {
        let (mut earlier, mut later, mut until_us) = (Vec::new(), Vec::new(), self.certain_us);
        let recovery_us = (run.recovery_us / 2).max(RECOVERY_US_MIN);
        for fault in run.faults(0, u64::MAX) {
            if fault.start_us > until_us {
                break;
            }
            let end_us = fault.end_us.unwrap_or(run.outcome.simulated_us);
            if (is_disruptive(fault) || blocks_messages(fault)) && end_us >= self.from_us {
                until_us = until_us.max(end_us.saturating_add(recovery_us));
            }
            if fault.start_us < self.from_us {
                earlier.push(fault);
            } else {
                later.push(fault);
            }
        }
        earlier
            .sort_shared_by_key(|fault| (!is_disruptive(fault), Reverse(fault.end_us.unwrap_or(u64::MAX))));
        later.sort_shared_by_key(|fault| !is_disruptive(fault));
        earlier.into_iter().take(EARLIER_FAULTS_MAX).chain(later.into_iter().take(LATER_FAULTS_MAX)).collect()
    }
}

/// Returns the time at which the last fault ended.
fn healed_us(run: &RecordedRun<'_>) -> u64 {
    run.faults(0, u64::MAX).map(|fault| fault.end_us.unwrap_or(u64::MAX)).max().unwrap_or(0)
}

/// Returns false for the faults that usually only slow a cluster down, and often last for a whole run.
fn is_disruptive(fault: &FaultEpisode) -> bool {
    let Some(fault) = &fault.fault else { return true };
    match fault {
        FaultSpec::Disk(DiskFaultSpec::SlowSync { sync_ms, .. }) => *sync_ms >= ONSET_US / 1_000,
        FaultSpec::Link(_) | FaultSpec::Clock(_) | FaultSpec::Process(ProcessFaultSpec::Slow { .. }) => false,
        _ => true,
    }
}

/// Returns true for a link fault that is severe enough to stop a healthy cluster while it lasts.
fn blocks_messages(fault: &FaultEpisode) -> bool {
    matches!(&fault.fault, Some(FaultSpec::Link(link)) if link.can_cause_outage())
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

fn waiting_threads(event: &ServerEvent) -> Option<(&ServerEvent, &WaitingThreads)> {
    if let ServerEventKind::Waiting(threads) = &event.what { Some((event, threads)) } else { None }
}

/// Adds the places at which threads wait, except those that are typical of an idle server.
fn with_waiting_threads(mut hypothesis: Hypothesis, run: &RecordedRun<'_>) -> Hypothesis {
    let all: Vec<_> = run.outcome.node_events.iter().filter_map(waiting_threads).collect();
    let is_blocked = |threads: &WaitingThreads| threads.awaited <= Awaited::ChannelSend;
    let is_unique =
        |threads: &WaitingThreads| all.iter().filter(|(_, other)| other.stack == threads.stack).count() == 1;
    let mut places: Vec<_> =
        all.iter().copied().filter(|(_, threads)| is_blocked(threads) || is_unique(threads)).collect();
    places.sort_shared_by_key(|(_, threads)| (threads.awaited, Reverse(threads.count)));
    if let Some(&(event, threads)) = places.first().filter(|(_, threads)| is_blocked(threads)) {
        if hypothesis.party.is_empty() {
            let server = run.server_of(event);
            let innermost =
                WaitingThreads { stack: threads.stack.iter().take(1).cloned().collect(), ..*threads };
            hypothesis.party = server.into();
            hypothesis.sentences.push(
                say!("on {server} at the end of the run, {innermost}").citing([Step::event(run, event)]),
            );
        }
        // The holder of a lock is on the same server, and waits for something else or for another lock.
        places.retain(|(own, threads)| own.server == event.server || is_blocked(threads));
    }
    if places.len() > PLACES_MAX {
        // Many places can queue for one lock, and must leave room for its holder.
        let holder = places.iter().position(|(_, threads)| threads.awaited != Awaited::Lock);
        places.swap(PLACES_MAX - 1, holder.unwrap_or(0).max(PLACES_MAX - 1));
    }
    hypothesis.with_details(places.into_iter().take(PLACES_MAX).map(|(event, _)| Step::event(run, event)))
}

/// Detects a server that keeps resending one message after all faults have ended. To exclude heartbeats and client
/// retries, the message must be much larger than most messages before the first fault, and differ in size from all of
/// them.
fn repeated_message(run: &RecordedRun<'_>) -> Option<Hypothesis> {
    let healed_us = run.start_of(RunPhase::Liveness)?.max(healed_us(run));
    let calm_us = run.outcome.faults.iter().map(|fault| fault.start_us).min()?;
    let (mut usual, mut counts) = (Vec::new(), BTreeMap::new());
    let is_server = |node: &String| run.outcome.nodes.contains(node);
    for entry in
        run.outcome.trace.iter().filter(|entry| entry.what == TraceStep::Send && is_server(&entry.node))
    {
        let Some((Excerpt { bytes, text, .. }, peer)) = excerpt(entry).zip(entry.peer.as_ref()) else {
            continue;
        };
        let size = *bytes;
        if entry.time <= calm_us {
            usual.push(size);
        } else if entry.time >= healed_us {
            counts.entry((&entry.node, peer, size, text)).or_insert((0, entry)).0 += 1;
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
