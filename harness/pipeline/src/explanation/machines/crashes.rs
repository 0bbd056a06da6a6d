//! Adds context about the crash or disk error that preceded a failure: its trigger, the server's last actions, and any
//! hung fsync.

use std::cmp::Reverse;

use squall_checker::SharedSort;
use squall_checker::ViolationKind;
use squall_engine::facts::{FileOperation, ServerEvent, ServerEventKind, Wait, WaitReason};
use squall_engine::nemesis::{FaultSpec, ServerFault, TriggerEvent};
use squall_engine::trial::{Counterfactual, Explanation, ExplanationStep, FaultEpisode};

use super::Failure;
use super::events::{events, name};
use crate::explanation::cause::Cause;
use crate::explanation::record::STEP_US;
use crate::explanation::words::duration;
use crate::explanation::{fault_in_words, logs};

/// How far back before a crash the server's actions are shown, in microseconds.
const RECENT_US: u64 = 1_000_000;
/// The maximum number of crashes shown with their preceding events.
const FAULT_EVENTS_MAX: usize = 4;
/// The maximum number of crashes and partitions shown without context.
const OUTAGES_MAX: usize = 4;
/// The minimum duration for an fsync to be reported as hung, in microseconds.
pub(super) const HANGING_US: u64 = 500_000;
/// The maximum number of syscalls shown before a crash.
const CALLS_MAX: usize = 2;

/// Returns the server's crashes and disk errors that are relevant to a failure: those since the affected writes, or
/// else the latest one.
fn fault_events<'a>(failure: &Failure<'a>, server: &str, until_us: u64) -> Vec<&'a ServerEvent> {
    let is_fault_event = |event: &&ServerEvent| {
        name(failure.run, event) == server
            && matches!(event.what, ServerEventKind::Crash { .. } | ServerEventKind::DiskError(_))
    };
    let Some(last) = events(failure.run, (0, until_us)).rfind(is_fault_event) else { return Vec::new() };
    let written_us = failure.writes.iter().map(|write| write.invoked_us).min();
    let Some(written_us) = written_us.filter(|_| last.time_us < until_us) else { return vec![last] };
    let mut since: Vec<_> = events(failure.run, (written_us, until_us)).filter(is_fault_event).collect();
    // The steps for a disk error already include the crash that follows it.
    since.dedup_by(|_, earlier| !earlier.what.is_crash());
    // Without a counterfactual run, it is unknown which fault is responsible.
    since.truncate(if failure.run.outcome.proof.is_some() { 1 } else { FAULT_EVENTS_MAX });
    since
}

/// Detects a server that exited on its own after a crash or disk error. The explanation steps then show the lost data.
pub(super) fn exit_after_fault(failure: &Failure<'_>) -> Option<Cause> {
    let (server, exit_us) = (failure.server()?, failure.at_us());
    let fault_event = fault_events(failure, server, exit_us).pop()?;
    let what = if fault_event.what.is_crash() { "a crash" } else { "a disk error" };
    let text =
        format!("{server} exited {} after {what}", duration((exit_us - fault_event.time_us).max(1_000)));
    Some(Cause::new(server.into(), text, fault_event.time_us))
}

/// Adds context about the failing server to an explanation. `until_us` is the time of the cause.
pub(super) fn add_facts(explanation: &mut Explanation, failure: &Failure<'_>, until_us: u64) {
    // The steps of a traced write already include the outages.
    if failure.observation.is_none() {
        add_outages(explanation, failure, until_us);
    }
    if let Some(server) = explanation.party.clone().or(failure.server().map(str::to_owned)) {
        for fault_event in fault_events(failure, &server, until_us.min(failure.at_us())) {
            add_last_acts(explanation, failure, fault_event);
        }
    }
    add_hanging_sync(explanation, failure);
    add_line_of_answer(explanation, failure);
    if let Some(server) = failure.server().filter(|_| failure.is_exit()) {
        explanation.steps.push(ExplanationStep { at_us: failure.at_us(), text: format!("{server} exits") });
    }
}

/// Adds the crashes and partitions that overlap the explanation's steps or, for a hang, precede them. Without steps,
/// it adds those since `cause_us`. Skipped if data loss or a stall is the confirmed cause.
fn add_outages(explanation: &mut Explanation, failure: &Failure<'_>, cause_us: u64) {
    let outcome = failure.run.outcome;
    if matches!(outcome.proof, Some(Counterfactual::Loss { .. } | Counterfactual::Stall { .. })) {
        return;
    }
    let first_us = explanation.steps.first().map_or(cause_us, |step| step.at_us);
    let from_us = if failure.violation.is(ViolationKind::Hang) { 0 } else { first_us };
    let outages = outcome.faults.iter().filter(|fault| {
        matches!(fault.fault, Some(FaultSpec::Partition(_) | FaultSpec::Process(_)))
            && fault.effective > 0
            && fault.start_us <= failure.at_us()
            && fault.end_us.is_none_or(|end_us| end_us >= from_us)
    });
    for fault in outages.rev().take(OUTAGES_MAX) {
        insert(explanation, fault.start_us, fault_in_words(fault, &outcome.nodes));
    }
}

/// If no cause is confirmed, adds the last line that the server logged while producing the incorrect response.
fn add_line_of_answer(explanation: &mut Explanation, failure: &Failure<'_>) {
    let Some(reader) =
        failure.reader.filter(|_| failure.missed.is_some() && failure.run.outcome.proof.is_none())
    else {
        return;
    };
    let Some(answer) = &reader.answer else { return };
    let own = events(failure.run, (reader.invoked_us, answer.at_us))
        .filter(|event| name(failure.run, event) == answer.server);
    if let Some((at_us, line)) = own.rev().find_map(|event| Some((event.time_us, logs::line(event)?))) {
        insert(explanation, at_us, logs::in_words(&answer.server, &line));
    }
}

/// Adds the first hung fsync that overlaps the explanation's steps. The fault behind it may have ended much earlier.
fn add_hanging_sync(explanation: &mut Explanation, failure: &Failure<'_>) {
    let Some(from_us) = explanation.steps.first().map(|step| step.at_us) else { return };
    let hanging = events(failure.run, (0, failure.at_us())).find_map(|event| {
        let ServerEventKind::Wait(wait @ Wait { reason: WaitReason::Sync { .. }, .. }) = &event.what else {
            return None;
        };
        let length_us = wait.length_ns / 1_000;
        (length_us >= HANGING_US && event.time_us + length_us >= from_us).then_some((event, wait, length_us))
    });
    let Some((event, wait, length_us)) = hanging else { return };
    let (server, end_us) = (name(failure.run, event), event.time_us + length_us);
    insert(explanation, event.time_us, format!("{server}: {wait}"));
    let is_crash = |other: &ServerEvent| other.server == event.server && other.what.is_crash();
    if end_us <= failure.at_us() && !events(failure.run, (event.time_us, end_us)).any(is_crash) {
        insert(
            explanation,
            end_us,
            format!("that fsync on {server} completes after {}", duration(length_us)),
        );
    }
}

/// Adds the fault that hit a server, and the server's last actions before it, to an explanation.
fn add_last_acts(explanation: &mut Explanation, failure: &Failure<'_>, fault_event: &ServerEvent) {
    let (outcome, server) = (failure.run.outcome, name(failure.run, fault_event).to_owned());
    let from_us = fault_event.time_us.saturating_sub(RECENT_US);
    let before = outcome.node_events.iter().take_while(|event| !std::ptr::eq(*event, fault_event));
    let recent: Vec<_> =
        before.filter(|event| event.server == fault_event.server && event.time_us >= from_us).collect();

    let mut faults = outcome.faults.iter().filter(|fault| {
        fault.targets.contains(&server) && (from_us..=fault_event.time_us + STEP_US).contains(&fault.start_us)
    });
    let maintenance = faults.clone().rfind(|fault| is_maintenance(fault));
    let last = faults.rfind(|fault| !is_maintenance(fault));
    let is_at_call =
        last.is_some_and(|fault| fault.trigger.as_ref().is_some_and(TriggerEvent::is_crash_point));
    // `insert` puts a step first within its millisecond, so add steps in reverse order.
    if let ServerEventKind::DiskError(error) = &fault_event.what {
        let mut later = events(failure.run, (fault_event.time_us, failure.at_us()));
        if let Some(crash) = later.find(|event| event.server == fault_event.server && event.what.is_crash()) {
            insert(explanation, crash.time_us, format!("{server} crashes after that error"));
        }
        insert(explanation, fault_event.time_us, format!("on {server}, {error}"));
    }
    if last.is_none() && fault_event.what.is_crash() {
        insert(explanation, fault_event.time_us, format!("{server} crashes"));
    }
    for fault in last.into_iter().chain(maintenance) {
        let words = fault_in_words(fault, &outcome.nodes);
        let trigger =
            fault.trigger.as_ref().map(|trigger| format!("; its trigger is {trigger}")).unwrap_or_default();
        let with_trigger = format!("{words}{trigger}");
        explanation
            .steps
            .retain(|step| step.at_us != fault.start_us || ![&words, &with_trigger].contains(&&step.text));
        insert(explanation, fault.start_us, with_trigger);
    }
    let mut calls: Vec<_> =
        recent.iter().rev().filter_map(|event| Some((event, call(event, &server, is_at_call)?))).collect();
    // Within a millisecond, waits are reported first, although a thread makes its other syscalls before it waits.
    calls.sort_shared_by_key(|(event, _)| {
        Reverse((event.time_us, matches!(event.what, ServerEventKind::Wait(_))))
    });
    // If a syscall's return is shown, omit its entry.
    calls.dedup_by(|(earlier, _), (later, _)| match (&earlier.what, &later.what) {
        (ServerEventKind::CrashPoint(begun), ServerEventKind::CrashPoint(ended)) => {
            ended.has_returned && (&begun.act, &begun.file) == (&ended.act, &ended.file)
        }
        _ => false,
    });
    let calls = calls.into_iter().map(|(event, text)| (event.time_us, text));
    let line = recent
        .iter()
        .rev()
        .find_map(|event| Some((event.time_us, logs::in_words(&server, &logs::line(event)?))));
    for (at_us, text) in calls.take(CALLS_MAX).chain(line) {
        insert(explanation, at_us, text);
    }
}

/// Returns the time at which an explanation shows lost data. Power fails at the end of a simulation step, but the fault
/// is timestamped with the next step.
pub(super) fn shown_us(loss: &ServerEvent) -> u64 {
    loss.time_us + STEP_US
}

fn is_maintenance(fault: &FaultEpisode) -> bool {
    matches!(fault.fault, Some(FaultSpec::Server(ServerFault::Maintain { .. })))
}

/// Describes an fsync or a crash point. If `is_at_call` is set, a crash point triggered the fault, and only crash
/// points are described.
fn call(event: &ServerEvent, server: &str, is_at_call: bool) -> Option<String> {
    match &event.what {
        ServerEventKind::CrashPoint(call)
            if is_at_call || call.act != FileOperation::Sync && !call.has_returned =>
        {
            Some(format!("{server} {call}"))
        }
        ServerEventKind::Wait(wait) if !is_at_call && matches!(wait.reason, WaitReason::Sync { .. }) => {
            Some(format!("{server}: {wait}"))
        }
        _ => None,
    }
}

/// Inserts a step before the others with the same timestamp, unless the explanation already contains it.
pub(super) fn insert(explanation: &mut Explanation, at_us: u64, text: String) {
    let step = ExplanationStep { at_us, text };
    if !explanation.steps.contains(&step) {
        let position = explanation.steps.partition_point(|other| other.at_us < at_us);
        explanation.steps.insert(position, step);
    }
}
