//! Checks compactions against each other and against reads at old revisions, using real-time order.
//!
//! ```text
//! compact 9 -> done        get a at revision 7 -> "x"        illegal: revision 7 is gone
//! ```
//!
//! etcd's reports record no revision for compaction responses, so compactions cannot be placed in the schedule.

use super::{CheckFailure, EtcdHistory, EtcdResponse};
use crate::hash::HashMap;
use crate::history::{Completion, OpId};
use crate::sort::sorted;
use crate::verdict::ViolationKind;

pub(super) fn check(history: &EtcdHistory) -> Result<(), CheckFailure> {
    let compactions =
        || history.0.iter().filter_map(|(id, operation)| Some((id, operation, operation.op.compacts?)));
    let done = || compactions().filter(|(_, operation, _)| operation.ret() == Some(&EtcdResponse::Done));
    let finished =
        Maxima::new(done().filter_map(|(id, operation, revision)| Some((operation.returned?, revision, id))));
    let possible = compactions()
        .filter(|(_, it, _)| matches!(it.completion, Completion::Info | Completion::Ok(EtcdResponse::Done)));
    let begun = Maxima::new(possible.map(|(id, operation, revision)| (operation.invoked, revision, id)));
    let mut compacted = HashMap::default();
    for (id, operation) in history.0.iter() {
        let gone = operation.invoked.checked_sub(1).and_then(|before| finished.until(before));
        let other = match (operation.ret(), operation.op.compacts) {
            (Some(EtcdResponse::Executed { stale: Some(stale), .. }), _) => {
                gone.filter(|(revision, _)| revision > stale).map(|(_, other)| other)
            }
            (Some(EtcdResponse::Done), Some(own)) => compacted
                .insert(own, id)
                .or(gone.filter(|(revision, _)| *revision >= own).map(|(_, other)| other)),
            (Some(EtcdResponse::AlreadyCompacted), Some(own @ 0..)) => {
                let largest = operation.returned.and_then(|returned| begun.until(returned));
                if largest.is_none_or(|(revision, _)| revision < own) {
                    let message = format!(
                        "{} was rejected although no compaction had reached that revision",
                        history.by(id)
                    );
                    return Err(CheckFailure::invalid(ViolationKind::Phantom, message, [id]));
                }
                None
            }
            _ => None,
        };
        if let Some(other) = other {
            let message =
                format!("{} succeeds although {} removed that revision", history.by(id), history.by(other));
            return Err(CheckFailure::invalid(ViolationKind::Compacted, message, [other, id]));
        }
    }
    Ok(())
}

/// The running maximum revision over time, as `(timestamp, revision, request)` entries sorted by timestamp.
struct Maxima(Vec<(u64, i64, OpId)>);

impl Maxima {
    fn new(events: impl Iterator<Item = (u64, i64, OpId)>) -> Self {
        let mut events = sorted(events);
        events.dedup_by(|later, kept| later.1 <= kept.1);
        Self(events)
    }

    fn until(&self, stamp: u64) -> Option<(i64, OpId)> {
        let count = self.0.partition_point(|(at, ..)| *at <= stamp);
        self.0[..count].last().map(|(_, revision, id)| (*revision, *id))
    }
}
