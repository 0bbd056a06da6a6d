//! Rules about a server that panics, exits or contradicts itself, and the context of a crash that precedes a failure.

use std::cmp::Reverse;

use squall_checker::{CheckKind, SharedSort, ViolationKind};
use squall_engine::facts::{FileOperation, ServerEvent, ServerEventKind, WaitReason};
use squall_engine::nemesis::{FaultSpec, ServerFault, TriggerEvent};
use squall_engine::trial::FaultEpisode;
use squall_model::machine::path_pattern;

use crate::claims::Claim;
use crate::explanation::facts::failure::Failure;
use crate::explanation::facts::logs::raw_line;
use crate::explanation::facts::sequence::Sequence;
use crate::explanation::facts::{Ending, RecordedRun, STEP_US};
use crate::explanation::hypothesis::{Culprit, Hypothesis};
use crate::explanation::statement::say;
use crate::explanation::step::Step;
use crate::explanation::words::duration;

/// How far back before a crash the server's actions are shown, in microseconds.
const RECENT_US: u64 = 1_000_000;
/// The maximum number of crashes to show, and of the log lines before an exit.
const CRASHES_MAX: usize = 3;
const LINES_MAX: usize = 3;
/// The maximum number of syscalls shown before a crash.
const CALLS_MAX: usize = 2;

/// Blames the Rust node that panicked, citing its last restart and last message. The run ends in the same millisecond.
pub(super) fn panic(failure: &Failure<'_>) -> Option<Hypothesis> {
    let (run, outcome) = (failure.run, failure.run.outcome);
    if !failure.violation.is_from(CheckKind::Panic) {
        return None;
    }
    let at_us = outcome.simulated_us.saturating_sub(STEP_US);
    let Some(server) = outcome.findings.panicking_server().and_then(|index| outcome.nodes.get(index)) else {
        return Some(Hypothesis::unexplained("", u64::MAX));
    };
    let act = if failure.violation.is(ViolationKind::Exit) { "exits" } else { "panics" };
    let received = run.received_before(server, outcome.trace.len()).filter(|message| message.time == at_us);
    let text = match received.and_then(|message| message.peer.as_deref()) {
        Some(peer) => format!("{server} receives a message from {}, and {act}", run.name(peer)),
        None => format!("{server} {act}"),
    };
    let sequence = Sequence::start_of(outcome.simulated_us);
    let panic = Step { sequence, at_us, claim: Claim::Panics { node: server.clone() }, text };
    let crash = run.events_of(server, 0, u64::MAX).rfind(|event| event.what.is_crash());
    // The name of a panic already has its place in the code.
    let message = failure.violation.message.strip_prefix(server.as_str()).filter(|_| act == "exits");
    let culprit = message.map(|message| Culprit::Message(path_pattern(message.trim())));
    let hypothesis = Hypothesis { culprit, ..Hypothesis::unexplained(server, at_us) };
    Some(hypothesis.with_details([panic]).with_details(crash.map(|crash| Step::crash(run, crash))))
}

/// Describes the exit of a program. It mentions a restart or a disk error only if the server has served no client since.
pub(super) fn exit(failure: &Failure<'_>) -> Option<Hypothesis> {
    let (run, exit) = (failure.run, failure.exit()?);
    let (server, mut hypothesis) =
        (&exit.node, exited(run, (&exit.node, exit.time), &failure.violation.message));
    if let Some(trouble) = run.events_of(server, 0, exit.time).rfind(|event| is_trouble(event))
        && !has_served(run, server, trouble.time_us)
    {
        let (what, step) = if trouble.what.is_crash() {
            ("a crash", Step::crash(run, trouble))
        } else {
            ("a disk error", Step::event(run, trouble))
        };
        let later = duration((exit.time - trouble.time_us).max(1_000));
        let sentence = say!("{server} exited {later} after {what}, and had answered no client since");
        hypothesis.sentences.push(sentence.citing([step]));
        hypothesis.details.extend(last_acts(failure, trouble));
    }
    Some(hypothesis)
}

/// Returns a hypothesis with the log lines before an exit and the text that identifies it. `report` has the last log lines.
pub(super) fn exited(run: &RecordedRun<'_>, (server, at_us): (&str, u64), report: &str) -> Hypothesis {
    let words = run.last_lines(server, at_us, report);
    let lines = words.buried.iter().chain(words.earlier.iter().rev().take(LINES_MAX));
    let lines: Vec<_> = lines.map(|line| Step::log(run, line)).collect();
    Hypothesis {
        culprit: Some(Culprit::Exit { signature: words.signature, quotation: words.quotation }),
        ..Hypothesis::unexplained(server, at_us).with_details(lines)
    }
}

/// Returns true if a server has given a definite answer to a request that began after `since_us`.
pub(in crate::explanation) fn has_served(run: &RecordedRun<'_>, server: &str, since_us: u64) -> bool {
    let mut later =
        run.operations.iter().filter(|one| one.invoked_us > since_us && one.ending == Ending::Answered);
    later.any(|one| one.answer.as_ref().is_some_and(|answer| answer.server == server))
}

/// Names the server that logged the later of two lines that contradict each other. The headline quotes both.
pub(super) fn contradiction(failure: &Failure<'_>) -> Option<Hypothesis> {
    let run = failure.run;
    let Some([earlier, later]) = failure.quoted_lines() else {
        return failure.is_internal().then(|| Hypothesis::unexplained("", run.outcome.simulated_us));
    };
    let crashes = run.events(earlier.time_us, later.time_us).rev().filter(|event| event.what.is_crash());
    let hypothesis = Hypothesis::unexplained(&run.outcome.nodes[later.server], later.time_us);
    Some(hypothesis.with_details(crashes.take(CRASHES_MAX).map(|crash| Step::crash(run, crash))))
}

fn is_trouble(event: &ServerEvent) -> bool {
    matches!(event.what, ServerEventKind::Crash { .. } | ServerEventKind::DiskError(_))
}

/// Returns a server's crashes and disk errors up to `to_us`, each with its last actions: those since the violation's
/// writes, or else the latest one.
pub(in crate::explanation) fn context(failure: &Failure<'_>, server: &str, to_us: u64) -> Vec<Step> {
    let run = failure.run;
    let Some(last) = run.events_of(server, 0, to_us).rfind(|event| is_trouble(event)) else {
        return Vec::new();
    };
    let written_us = failure.writes().iter().map(|write| write.invoked_us).min();
    let (Some(written_us), true) = (written_us, last.time_us < to_us) else {
        return last_acts(failure, last);
    };
    let mut since: Vec<_> =
        run.events_of(server, written_us, to_us).filter(|event| is_trouble(event)).collect();
    // The steps for a disk error already include the crash that follows it.
    since.dedup_by(|_, earlier| !earlier.what.is_crash());
    // Without a counterfactual run, it is unknown which fault is responsible.
    since.truncate(if run.outcome.proof.is_some() { 1 } else { CRASHES_MAX });
    since.into_iter().flat_map(|event| last_acts(failure, event)).collect()
}

/// Returns the fault that hit a server, and the server's last actions before it, the latest first.
fn last_acts(failure: &Failure<'_>, trouble: &ServerEvent) -> Vec<Step> {
    let (run, server, mut steps) = (failure.run, failure.run.server_of(trouble).to_owned(), Vec::new());
    let from_us = trouble.time_us.saturating_sub(RECENT_US);
    let before = run.outcome.node_events.iter().take_while(|event| !std::ptr::eq(*event, trouble));
    let recent: Vec<_> =
        before.filter(|event| event.server == trouble.server && event.time_us >= from_us).collect();

    let mut faults = run
        .faults(0, trouble.time_us + STEP_US)
        .filter(|fault| fault.targets.contains(&server) && fault.start_us >= from_us);
    let maintenance = faults.clone().rfind(|fault| is_maintenance(fault));
    let last = faults.rfind(|fault| !is_maintenance(fault));
    let is_at_call =
        last.is_some_and(|fault| fault.trigger.as_ref().is_some_and(TriggerEvent::is_crash_point));
    if !trouble.what.is_crash() {
        let crash = run.crash(&server, trouble.time_us, failure.at_us());
        steps.extend(crash.map(|crash| Step::event(run, crash).with_suffix(" after that error")));
    }
    if last.is_none() || !trouble.what.is_crash() {
        steps.push(Step::event(run, trouble));
    }
    steps.extend(last.into_iter().chain(maintenance).map(|fault| Step::fault(run, fault)));
    let mut calls: Vec<_> = recent.iter().rev().filter(|event| is_shown_call(event, is_at_call)).collect();
    // Within a millisecond, waits are reported first, although a thread makes its other syscalls before it waits.
    calls
        .sort_shared_by_key(|event| Reverse((event.time_us, matches!(event.what, ServerEventKind::Wait(_)))));
    // If a syscall's return is shown, omit its entry.
    calls.dedup_by(|earlier, later| match (&earlier.what, &later.what) {
        (ServerEventKind::CrashPoint(begun), ServerEventKind::CrashPoint(ended)) => {
            ended.has_returned && (&begun.act, &begun.file) == (&ended.act, &ended.file)
        }
        _ => false,
    });
    let line = recent.iter().rfind(|event| raw_line(event).is_some());
    steps.extend(calls.into_iter().take(CALLS_MAX).chain(line).map(|event| Step::event(run, event)));
    steps
}

pub(super) fn is_maintenance(fault: &FaultEpisode) -> bool {
    matches!(fault.fault, Some(FaultSpec::Server(ServerFault::Maintain { .. })))
}

/// Returns true for an fsync or a crash point. If a crash point triggered the fault, only crash points count.
fn is_shown_call(event: &ServerEvent, is_at_call: bool) -> bool {
    match &event.what {
        ServerEventKind::CrashPoint(call) => {
            is_at_call || call.act != FileOperation::Sync && !call.has_returned
        }
        ServerEventKind::Wait(wait) => !is_at_call && matches!(wait.reason, WaitReason::Sync { .. }),
        _ => false,
    }
}
