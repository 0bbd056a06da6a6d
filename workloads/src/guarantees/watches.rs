//! The `watch` workload: a watch must deliver its key's puts and removals in order and without gaps, whether it stays
//! open or is resumed on any server.
//!
//! ```text
//! put x 7 -> revision 4      put x 8 -> revision 6      watch x after 3 -> [6, 8]       illegal: revision 4 is left out
//! ```
//!
//! A watch may lag arbitrarily while clients write. By the end of the run, every acknowledged put must have been
//! delivered by some watch.

use std::collections::{BTreeMap, BTreeSet};

use squall_checker::{CheckKind, Completion, OpId, Value, ViolationKind};

use super::rules::{KeyHistory, KeyRules, RuleViolation, broken, first_non_increase};
use super::{Answer, Request};

/// The time between the last put and the final watches, in milliseconds.
pub(super) const DELIVERY_MS: u64 = 2_000;

pub(super) const RULES: KeyRules = KeyRules {
    check: CheckKind::Watch,
    judge,
    exercises_guarantee: |answer| !answer.events().is_empty(),
    vacuous_reason: "no watch delivered an event",
};

/// Maps each revision to its value and the first operation that reported it.
type Revisions = BTreeMap<i64, (Value, OpId)>;

/// Returns the revision after which the next watch should resume, or `None` if this watch made no progress.
pub(super) fn resumes_after(answer: &Answer) -> Option<i64> {
    match answer {
        Answer::Events(events) => Some(events.last()?.0),
        Answer::Compacted(revision) => Some(*revision),
        _ => None,
    }
}

fn judge(history: &KeyHistory<'_>) -> Result<(), RuleViolation> {
    let revisions = revisions(history)?;
    check_removals(history, &revisions)?;
    let writes: Vec<_> =
        history.answered().filter_map(|(write, answer)| Some((write, answer.created_revision()?))).collect();
    if let Some([(earlier, before), (later, revision)]) = first_non_increase(&writes, &writes) {
        let message = format!(
            "a write of {} got revision {revision}, after an earlier write got {before}",
            history.key
        );
        return broken(ViolationKind::RevisionFell, &[earlier, later], message);
    }
    for ((id, watch), answer) in history.answered() {
        if let (Request::Watch { after }, Answer::Events(_)) | (_, &Answer::Polled { after, .. }) =
            (watch.op.request, answer)
        {
            check_events(history.key, id, after, answer.events(), &revisions)?;
        }
    }
    check_end(history, &revisions)
}

/// Collects the revisions reported by writes and watches, and checks that revisions and values map one-to-one.
fn revisions(history: &KeyHistory<'_>) -> Result<Revisions, RuleViolation> {
    let (key, mut revisions, mut of_values) = (history.key, Revisions::new(), BTreeMap::new());
    for ((id, operation), answer) in history.answered() {
        let events = match (operation.op.request, answer) {
            (Request::Put { value }, Answer::Version(revision)) => &[(*revision, value.into())][..],
            (_, Answer::RemovedAt(revision)) => &[(*revision, Value::Nil)],
            _ => answer.events(),
        };
        for (revision, value) in events {
            let is_put = *value != Value::Nil;
            if is_put {
                history.check_origin((id, operation), value)?;
            }
            let (known, first) = revisions.entry(*revision).or_insert((value.clone(), id));
            if known != value {
                return broken(
                    ViolationKind::Forked,
                    &[*first, id],
                    format!("revision {revision} of {key} is both {known} and {value}"),
                );
            }
            let (known, first) = of_values.entry(value.clone()).or_insert((*revision, id));
            if is_put && known != revision {
                let message =
                    format!("a single put of {value} to {key} has two revisions, {known} and {revision}");
                return broken(ViolationKind::Duplicated, &[*first, id], message);
            }
        }
    }
    Ok(revisions)
}

/// Checks that each removal event has its own request, which began before the event was delivered.
fn check_removals(history: &KeyHistory<'_>, revisions: &Revisions) -> Result<(), RuleViolation> {
    let operations: BTreeMap<_, _> = history.operations.iter().copied().collect();
    let reported: BTreeSet<_> =
        history.answered().filter_map(|(_, answer)| answer.created_revision()).collect();
    // Some stores also emit an event for the removal of an absent key.
    let mut requests = history.operations.iter().filter(|(_, remove)| {
        remove.op.request == Request::Remove
            && !matches!(remove.completion, Completion::Fail | Completion::Ok(Answer::RemovedAt(_)))
    });
    for (revision, (value, watch)) in revisions {
        let needs_request = *value == Value::Nil && !reported.contains(revision);
        if needs_request && requests.next().is_none_or(|(_, remove)| operations[watch].precedes(remove)) {
            let message = format!(
                "a watch of {} delivered a removal at revision {revision}, which no client had requested",
                history.key
            );
            return broken(ViolationKind::Phantom, &[*watch], message);
        }
    }
    Ok(())
}

fn describe_event(revision: i64, value: &Value) -> String {
    match value {
        Value::Nil => format!("the removal at revision {revision}"),
        value => format!("the put of {value} at revision {revision}"),
    }
}

/// Checks that a watch delivered exactly the revisions that follow `after`, in order.
fn check_events(
    key: &str,
    watch: OpId,
    after: i64,
    events: &[(i64, Value)],
    revisions: &Revisions,
) -> Result<(), RuleViolation> {
    let delivered = || events.iter().map(|(revision, _)| *revision);
    let steps = || [after].into_iter().chain(delivered()).zip(delivered());
    if let Some((last, next)) = steps().find(|(last, next)| next <= last) {
        let message = format!("a watch of {key} delivered revision {next} when it was already at {last}");
        return broken(ViolationKind::EventOutOfOrder, &[watch], message);
    }
    for (last, next) in steps() {
        if let Some((skipped, (value, shown))) = revisions.range(last + 1..next).next() {
            let message = format!(
                "a watch of {key} went from revision {last} to {next}, and skipped {}",
                describe_event(*skipped, value)
            );
            return broken(ViolationKind::MissedEvent, &[*shown, watch], message);
        }
    }
    Ok(())
}

/// Checks that the final watches reached the latest revision, provided that they all ran to completion.
fn check_end(history: &KeyHistory<'_>, revisions: &Revisions) -> Result<(), RuleViolation> {
    let Some(((watch, _), last)) = history.final_reads().last() else { return Ok(()) };
    if resumes_after(last).is_some() {
        return Ok(());
    }
    let reached = history.final_reads().filter_map(|(_, answer)| resumes_after(answer)).max();
    let Some((revision, (value, shown))) = revisions.iter().find(|(revision, _)| Some(**revision) > reached)
    else {
        return Ok(());
    };
    let message = format!("no final watch of {} delivered {}", history.key, describe_event(*revision, value));
    broken(ViolationKind::MissedEvent, &[*shown, watch], message)
}
