//! Adds the steps that matter whichever rule explains a failure: disk errors, the faults of a small plan, and what
//! preceded a panic.

use std::collections::BTreeSet;

use squall_engine::facts::{ServerEventKind, TraceStep};

use super::record::RecordedRun;
use super::step::{CONTEXT_MAX, Step, abridged};
use crate::claims::Claim;
use crate::observed::roles::{Role, role_changes};

/// The number of elections, and of messages, to show before a panic.
const BEFORE_PANIC_MAX: usize = 3;

/// Returns the first error of each kind on each file, and the restarts on pages that never reached the disk.
pub(super) fn disk_errors(run: &RecordedRun<'_>, to_us: u64) -> Vec<Step> {
    let (mut steps, mut seen) = (Vec::new(), BTreeSet::new());
    for event in run.outcome.node_events.iter().filter(|event| event.time_us <= to_us) {
        match event.what {
            ServerEventKind::Boot { .. } => seen.retain(|(server, _)| *server != event.server),
            ServerEventKind::DiskError(_)
            | ServerEventKind::ReadError { .. }
            | ServerEventKind::RestartAfterFailedSync
                if seen.insert((event.server, event.what.detail())) =>
            {
                steps.push(Step::event(run, event))
            }
            _ => {}
        }
    }
    abridged(steps, 2 * CONTEXT_MAX, "disk errors")
}

/// Returns all faults if they are few, or if `shown` has none. The decisive one may have ended long before the failure.
pub(super) fn faults(run: &RecordedRun<'_>, shown: &[Step], to_us: u64) -> Vec<Step> {
    // If the cause is confirmed, a fault with no known effect would only mislead.
    let faults = run.faults(0, to_us).filter(|fault| fault.effective > 0 || run.outcome.proof.is_none());
    let steps: Vec<_> = faults.map(|fault| Step::fault(run, fault)).collect();
    if steps.len() > CONTEXT_MAX && shown.iter().any(|step| matches!(step.claim, Claim::Fault(_))) {
        return Vec::new();
    }
    abridged(steps, CONTEXT_MAX, "faults")
}

/// Returns the last elections, and the last messages that a server received before it panicked or exited.
pub(super) fn before_panic(run: &RecordedRun<'_>, server: &str, at_us: u64) -> Vec<Step> {
    let changes = role_changes(run.outcome);
    let elections =
        changes.iter().rev().filter(|change| change.role == Role::Leader && change.at_us <= at_us);
    let messages = run
        .traffic
        .between_servers(0, at_us)
        .rev()
        .filter(|one| one.what == TraceStep::Receive && one.node == server);
    let messages = messages.take(BEFORE_PANIC_MAX).map(|message| Step::message(run, message, None));
    elections.take(BEFORE_PANIC_MAX).map(Step::role).chain(messages).collect()
}
