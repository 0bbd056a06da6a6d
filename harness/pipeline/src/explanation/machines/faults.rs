//! Rules that attribute a failure to a fault: a disk error, a precisely timed crash or a hung fsync.

use squall_checker::SharedSort;
use squall_engine::facts::{ServerEvent, ServerEventKind};
use squall_engine::nemesis::{DiskFaultSpec, FaultSpec, TriggerEvent};
use squall_engine::trial::{Counterfactual, FaultEpisode};

use super::crashes::HANGING_US;
use super::events::{events, name, spans};
use super::{Failure, Suspect};
use crate::explanation::cause::Cause;
use crate::explanation::record::{Ending, STEP_US};
use crate::explanation::words::duration;

/// How long a counterfactual run delays a crash past its crash point, in milliseconds. Most maintenance and recovery
/// work has finished by then.
const LATER_MS: u64 = 300;
/// The maximum number of crashes and disk errors to test as suspects.
const FAULT_EVENTS_MAX: usize = 2;
/// How long after a hung fsync its server may still be acting on outdated state, in microseconds.
const AFTER_HANG_US: u64 = 2_000_000;

/// Returns the suspected faults in the order in which to test them. Returns none if the trace already identifies a bug,
/// which a fault would merely have exposed.
pub(super) fn suspects(failure: &Failure<'_>) -> Vec<Suspect> {
    if failure.fact().is_some_and(|fact| !fact.name.is_empty()) {
        return Vec::new();
    }
    let from_us = failure.writes.iter().map(|write| write.invoked_us).min().unwrap_or(0);
    // Test the latest crash first, because delaying a crash also delays those after it.
    let from_fault_events = events(failure.run, (from_us, failure.at_us())).rev().filter_map(|event| {
        let server = name(failure.run, event);
        // A server that recovers without a write can make the others discard it, so any crash may have lost it.
        if failure.trace.is_none() && failure.server() != Some(server) {
            None
        } else if event.what.is_crash() {
            crash_at_call(failure, server, event)
        } else {
            disk_error(failure, server, event)
        }
    });
    let mut all: Vec<_> = from_fault_events.collect();
    all.dedup_by(|one, other| one.counterfactual == other.counterfactual);
    all.sort_shared_by_key(|one| failure.server() != Some(&one.cause.party));
    all.truncate(FAULT_EVENTS_MAX);
    all.extend(hanging_sync(failure));
    all
}

impl Suspect {
    /// Suspects a fault that had its effect at `at_us`.
    fn left_out(fault: &FaultEpisode, at_us: u64, cause: Cause) -> Self {
        Self { counterfactual: Counterfactual::Fault { id: fault.id }, cause, at_ms: at_us / 1_000 }
    }
}

/// Returns the faults injected into a server up to `until_us`, latest first.
fn faults_of<'a>(
    failure: &Failure<'a>,
    server: &str,
    until_us: u64,
) -> impl Iterator<Item = &'a FaultEpisode> {
    failure.run.faults(0, until_us).rev().filter(move |fault| fault.targets.iter().any(|own| own == server))
}

fn of_disk(fault: &FaultEpisode) -> Option<&DiskFaultSpec> {
    if let Some(FaultSpec::Disk(fault)) = &fault.fault { Some(fault) } else { None }
}

/// Suspects a disk error that preceded the failure.
fn disk_error(failure: &Failure<'_>, server: &str, fault_event: &ServerEvent) -> Option<Suspect> {
    let ServerEventKind::DiskError(error) = &fault_event.what else { return None };
    let fault = faults_of(failure, server, fault_event.time_us)
        .find(|fault| of_disk(fault).is_some_and(DiskFaultSpec::causes_errors))?;
    // The fault ends with a power loss, which may be the true cause of a later failure.
    if fault.end_us.is_some_and(|end_us| end_us <= failure.at_us()) {
        return None;
    }
    let later = duration((failure.at_us() - fault_event.time_us).max(1_000));
    let text = if failure.is_exit() {
        format!("{server} exited {later} after a disk error: {error}")
    } else {
        format!("the failure occurred {later} after a disk error on {server}: {error}")
    };
    Some(Suspect::left_out(fault, fault_event.time_us, Cause::new(server.into(), text, fault_event.time_us)))
}

/// Suspects the timing of a crash if the server crashed at a crash point.
fn crash_at_call(failure: &Failure<'_>, server: &str, fault_event: &ServerEvent) -> Option<Suspect> {
    let fault = faults_of(failure, server, fault_event.time_us + STEP_US).next()?;
    let is_at_call = fault.start_us >= fault_event.time_us
        && fault.trigger.as_ref().is_some_and(TriggerEvent::is_crash_point);
    let recent = events(failure.run, (fault_event.time_us.saturating_sub(STEP_US), fault_event.time_us));
    let call = recent.rev().filter(|event| event.server == fault_event.server).find_map(|event| {
        if let ServerEventKind::CrashPoint(call) = &event.what { Some(call) } else { None }
    });
    let call = call.filter(|_| is_at_call)?;
    let moment = if call.has_returned { "after" } else { "before" };
    let file = if call.file.is_empty() { "its directory" } else { &call.file };
    let text = format!("{server} crashed right {moment} the syscall to {} {file}", call.act.verb());
    Some(Suspect {
        counterfactual: Counterfactual::Moment { id: fault.id, later_ms: LATER_MS },
        cause: Cause::new(server.into(), text, fault_event.time_us),
        at_ms: fault.start_us / 1_000,
    })
}

/// Suspects the last fsync that hung while the violation's operations were running, or shortly before them.
fn hanging_sync(failure: &Failure<'_>) -> Option<Suspect> {
    let (run, failed_us) = (failure.run, failure.at_us());
    let from_us = failure.named.iter().map(|one| one.invoked_us).min()?;
    let sync = run
        .outcome
        .nodes
        .iter()
        .flat_map(|server| spans(run, server, (0, failed_us)))
        .filter(|span| !span.is_stall() && span.end_us() >= span.start_us + HANGING_US)
        .max_by_key(|span| span.start_us)
        .filter(|span| span.end_us() + AFTER_HANG_US >= from_us)?;
    // The slight fsync latency that lasts for a whole run cannot have caused the hang.
    let fault = faults_of(failure, sync.server, sync.start_us)
        .find(|fault| matches!(of_disk(fault), Some(DiskFaultSpec::SlowSync { sync_ms, .. }) if 2 * sync_ms * 1_000 >= HANGING_US))?;
    let served = run.operations.iter().filter(|one| {
        one.ending == Ending::Answered
            && one.invoked_us >= sync.start_us
            && one
                .answer
                .as_ref()
                .is_some_and(|answer| answer.server != sync.server && answer.at_us <= sync.end_us())
    });
    let others = if served.count() > 0 { " while other servers kept responding" } else { "" };
    let moment = match failed_us.checked_sub(sync.end_us()) {
        Some(later_us) => format!("{} after it completed", duration(later_us.max(1_000))),
        None => "before it completed".into(),
    };
    let (server, length) = (sync.server, duration(sync.end_us() - sync.start_us));
    let text = format!("an fsync on {server} hung for {length}{others}, and the failure occurred {moment}");
    Some(Suspect::left_out(
        fault,
        sync.start_us,
        sync.shown_in(run, Cause::new(server.into(), text, failed_us)),
    ))
}
