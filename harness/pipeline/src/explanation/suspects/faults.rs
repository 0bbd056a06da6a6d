//! Suspects a fault: a disk error, a precisely timed crash or a hung fsync.

use squall_checker::SharedSort;
use squall_engine::facts::{ServerEvent, ServerEventKind};
use squall_engine::nemesis::{DiskFaultSpec, FaultSpec, TriggerEvent};
use squall_engine::trial::{Counterfactual, FaultEpisode};

use super::Suspect;
use crate::explanation::facts::failure::Failure;
use crate::explanation::facts::spans::HANGING_US;
use crate::explanation::facts::{Ending, STEP_US};
use crate::explanation::hypothesis::{Hypothesis, Kind};
use crate::explanation::statement::say;
use crate::explanation::step::Step;
use crate::explanation::words::duration;

/// How long a counterfactual run delays a crash past its crash point, in milliseconds. Most maintenance and recovery
/// work has finished by then.
const LATER_MS: u64 = 300;
/// The maximum number of crashes and disk errors to test as suspects.
const FAULT_EVENTS_MAX: usize = 2;
/// How long after a hung fsync its server may still be acting on outdated state, in microseconds.
const AFTER_HANG_US: u64 = 2_000_000;

/// Returns the suspected faults in the order in which to test them.
pub(super) fn suspects(failure: &Failure<'_>) -> Vec<Suspect> {
    let from_us = failure.writes().iter().map(|write| write.invoked_us).min().unwrap_or(0);
    // Test the latest crash first, because delaying a crash also delays those after it.
    let from_fault_events = failure.run.events(from_us, failure.at_us()).rev().filter_map(|event| {
        let server = failure.run.server_of(event);
        // A server that recovers without a write can make the others discard it, so any crash may have lost it.
        if failure.write.is_none() && failure.server() != Some(server) {
            None
        } else if event.what.is_crash() {
            crash_at_call(failure, server, event)
        } else {
            disk_error(failure, server, event)
        }
    });
    let mut all: Vec<_> = from_fault_events.collect();
    all.dedup_by(|one, other| one.counterfactual == other.counterfactual);
    all.sort_shared_by_key(|one| failure.server() != Some(&one.hypothesis.party));
    all.truncate(FAULT_EVENTS_MAX);
    all.extend(hanging_sync(failure));
    all
}

/// Suspects a fault that had its effect at `at_us`.
fn left_out(fault: &FaultEpisode, at_us: u64, hypothesis: Hypothesis) -> Suspect {
    Suspect { counterfactual: Counterfactual::Fault { id: fault.id }, hypothesis, at_ms: at_us / 1_000 }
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
    let sentence = if failure.exit().is_some() {
        say!("{server} exited {later} after a disk error: {error}")
    } else {
        say!("the failure occurred {later} after a disk error on {server}: {error}")
    };
    let (at_us, sentence) = (fault_event.time_us, sentence.citing([Step::event(failure.run, fault_event)]));
    Some(left_out(fault, at_us, Hypothesis::new(Kind::Unnamed, (server, at_us), sentence)))
}

/// Suspects the timing of a crash if the server crashed at a crash point.
fn crash_at_call(failure: &Failure<'_>, server: &str, fault_event: &ServerEvent) -> Option<Suspect> {
    let fault = faults_of(failure, server, fault_event.time_us + STEP_US).next()?;
    let is_at_call = fault.start_us >= fault_event.time_us
        && fault.trigger.as_ref().is_some_and(TriggerEvent::is_crash_point);
    let mut recent =
        failure.run.events_of(server, fault_event.time_us.saturating_sub(STEP_US), fault_event.time_us);
    let event = recent.rfind(|event| is_at_call && matches!(event.what, ServerEventKind::CrashPoint(_)))?;
    let ServerEventKind::CrashPoint(call) = &event.what else { return None };
    let (moment, verb) = (if call.has_returned { "after" } else { "before" }, call.act.verb());
    let file = if call.file.is_empty() { "its directory" } else { &call.file };
    let sentence = say!("{server} crashed right {moment} the syscall to {verb} {file}");
    let sentence = sentence.citing([Step::event(failure.run, event), Step::fault(failure.run, fault)]);
    Some(Suspect {
        counterfactual: Counterfactual::Moment { id: fault.id, later_ms: LATER_MS },
        hypothesis: Hypothesis::new(Kind::Unnamed, (server, fault_event.time_us), sentence),
        at_ms: fault.start_us / 1_000,
    })
}

/// Suspects the last fsync that hung while the violation's operations were running, or shortly before them.
fn hanging_sync(failure: &Failure<'_>) -> Option<Suspect> {
    let (run, failed_us) = (failure.run, failure.at_us());
    let from_us = failure.named.iter().map(|one| one.invoked_us).min()?;
    let sync = run.spans(0, failed_us).rfind(|span| span.is_hung_sync())?;
    if sync.end_us() + AFTER_HANG_US < from_us {
        return None;
    }
    let start_us = sync.event.time_us;
    // The slight fsync latency that lasts for a whole run cannot have caused the hang.
    let fault = faults_of(failure, sync.server, start_us)
        .find(|fault| matches!(of_disk(fault), Some(DiskFaultSpec::SlowSync { sync_ms, .. }) if 2 * sync_ms * 1_000 >= HANGING_US))?;
    let served = run.operations.iter().filter(|one| {
        one.ending == Ending::Answered
            && one.invoked_us >= start_us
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
    let (server, length) = (sync.server, duration(sync.end_us() - start_us));
    let sentence = say!("an fsync on {server} hung for {length}{others}, and the failure occurred {moment}");
    Some(left_out(
        fault,
        start_us,
        Hypothesis::new(Kind::Unnamed, (server, failed_us), sentence.citing([Step::event(run, sync.event)])),
    ))
}
