//! Completes the selected steps: a restart or a loss needs its crash, and a disk fault its effects.

use squall_engine::facts::{ServerEvent, ServerEventKind};
use squall_engine::nemesis::{DiskLoss, Family};

use super::{Rank, Selection};
use crate::claims::Claim;
use crate::explanation::facts::{RecordedRun, is_boot};
use crate::explanation::step::Step;

pub(super) fn add(selection: &mut Selection, run: &RecordedRun<'_>) {
    for (rank, step) in selection.0.clone() {
        let added = match &step.claim {
            Claim::Restarts { node, .. } => stop_before(run, node, &step),
            Claim::Server(event) if is_boot(event) || event.what.is_loss() => {
                stop_before(run, run.server_of(event), &step)
            }
            // The fault only says that a call may fail, and not that the server then keeps its page cache.
            Claim::Fault(fault) if rank == Rank::Required && fault.family == Family::Disk => {
                let first = |is_wanted: fn(&ServerEventKind) -> bool| {
                    let mut during = run.events(step.at_us, fault.end_us.unwrap_or(u64::MAX));
                    let event = during.find(|event| {
                        is_wanted(&event.what)
                            && fault.targets.iter().any(|target| target == run.server_of(event))
                    });
                    event.map(|event| Step::event(run, event))
                };
                selection.add(rank, first(|what| matches!(what, ServerEventKind::RestartAfterFailedSync)));
                first(|what| {
                    matches!(what, ServerEventKind::DiskError(_) | ServerEventKind::ReadError { .. })
                })
            }
            _ => None,
        };
        selection.add(rank, added);
    }
}

/// Returns the step in which a server last stopped before `later`.
fn stop_before(run: &RecordedRun<'_>, node: &str, later: &Step) -> Option<Step> {
    let is_stop = |event: &&ServerEvent| {
        event.what.is_crash() || matches!(event.what, ServerEventKind::StoppedByDisk { .. })
    };
    let stop = run.events_of(node, 0, later.at_us).rfind(is_stop)?;
    if !stop.what.is_crash() {
        return Some(Step::event(run, stop));
    }
    let step = Step::crash(run, stop);
    let is_lossy = !matches!(stop.what, ServerEventKind::Crash { loss: DiskLoss::Nothing, .. });
    // A fault's own words say what it discards.
    Some(if is_lossy && matches!(step.claim, Claim::Server(_)) {
        step.with_suffix(" in a power loss")
    } else {
        step
    })
}
