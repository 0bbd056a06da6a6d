//! Adds context about the crash or disk error that preceded a failure: its trigger, the server's last actions, and any
//! hung fsync.

use std::cmp::Reverse;

use squall_checker::SharedSort;
use squall_engine::facts::{FileOperation, ServerEvent, ServerEventKind, Wait, WaitReason};
use squall_engine::nemesis::{FaultSpec, ServerFault, TriggerEvent};
use squall_engine::trial::{Counterfactual, FaultEpisode};

use super::Failure;
use super::events::{events, name};
use crate::claims::Claim;
use crate::explanation::cause::Cause;
use crate::explanation::record::{STEP_US, events_of};
use crate::explanation::step::Step;
use crate::explanation::words::duration;
use crate::explanation::{context, logs};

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

/// Adds context about the failing server to a cause's steps. `until_us` is the time of the cause.
pub(super) fn add_facts(cause: &mut Cause, failure: &Failure<'_>, until_us: u64) {
    let (run, mut facts) = (failure.run, Vec::new());
    let first_us = cause.steps.first().map_or(until_us, |step| step.at_us);
    // The steps of a traced write already include the outages.
    if failure.observation.is_none()
        && !matches!(run.outcome.proof, Some(Counterfactual::Loss { .. } | Counterfactual::Stall { .. }))
    {
        let outages = run.faults(first_us, failure.at_us()).filter(|fault| {
            matches!(fault.fault, Some(FaultSpec::Partition(_) | FaultSpec::Process(_)))
                && fault.effective > 0
        });
        facts.extend(outages.rev().take(OUTAGES_MAX).map(|fault| Step::fault(run, fault)));
    }
    if let Some(server) = Some(cause.party.as_str()).filter(|party| !party.is_empty()).or(failure.server()) {
        for fault_event in fault_events(failure, server, until_us.min(failure.at_us())) {
            facts.extend(last_acts(failure, fault_event));
        }
    }
    facts.extend(hanging_sync(failure, first_us));
    // Without a confirmed cause, the line that the server logged while producing the wrong response may help.
    if let Some(reader) = failure.reader.filter(|_| failure.missed.is_some() && run.outcome.proof.is_none())
        && let Some(answer) = &reader.answer
    {
        facts.extend(logs::last_line(run, &answer.server, reader.invoked_us, answer.at_us));
    }
    if let Some((_, exit)) = run.breach().filter(|_| failure.is_exit()) {
        cause.steps.retain(|step| !matches!(&step.claim, Claim::Traced { event, .. } if **event == *exit));
        cause.steps.push(Step::traced(run, exit).worded(format!("{} exits", exit.node)));
        facts.extend(context::before_panic(run, &exit.node, exit.time));
    }
    facts.into_iter().for_each(|step| step.insert_into(&mut cause.steps));
}

/// Returns the first hung fsync that lasted until `from_us`. The fault behind it may have ended much earlier.
fn hanging_sync(failure: &Failure<'_>, from_us: u64) -> Option<Step> {
    let hanging = events(failure.run, (0, failure.at_us())).find(|event| {
        matches!(event.what, ServerEventKind::Wait(Wait { reason: WaitReason::Sync { .. }, length_ns, .. })
            if length_ns / 1_000 >= HANGING_US && event.time_us + length_ns / 1_000 >= from_us)
    })?;
    Some(Step::event(failure.run, hanging))
}

/// Returns the fault that hit a server, and the server's last actions before it, the latest first.
fn last_acts(failure: &Failure<'_>, fault_event: &ServerEvent) -> Vec<Step> {
    let (run, server, mut steps) = (failure.run, name(failure.run, fault_event).to_owned(), Vec::new());
    let from_us = fault_event.time_us.saturating_sub(RECENT_US);
    let before = run.outcome.node_events.iter().take_while(|event| !std::ptr::eq(*event, fault_event));
    let recent: Vec<_> =
        before.filter(|event| event.server == fault_event.server && event.time_us >= from_us).collect();

    let mut faults = run
        .faults(0, fault_event.time_us + STEP_US)
        .filter(|fault| fault.targets.contains(&server) && fault.start_us >= from_us);
    let maintenance = faults.clone().rfind(|fault| is_maintenance(fault));
    let last = faults.rfind(|fault| !is_maintenance(fault));
    let is_at_call =
        last.is_some_and(|fault| fault.trigger.as_ref().is_some_and(TriggerEvent::is_crash_point));
    if !fault_event.what.is_crash() {
        let crash = events_of(run.outcome, &server, fault_event.time_us, failure.at_us())
            .find(|event| event.what.is_crash());
        steps.extend(crash.map(|crash| Step::event(run, crash).with_suffix(" after that error")));
    }
    if last.is_none() || !fault_event.what.is_crash() {
        steps.push(Step::event(run, fault_event));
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
    let line = recent.iter().rfind(|event| logs::line(event).is_some());
    steps.extend(calls.into_iter().take(CALLS_MAX).chain(line).map(|event| Step::event(run, event)));
    steps
}

fn is_maintenance(fault: &FaultEpisode) -> bool {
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
