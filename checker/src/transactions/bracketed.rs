//! Checks isolation levels, such as Adya's consistent view, that are bracketed between two exactly decided levels.

use super::history::TransactionHistory;
use super::{IsolationOutcome, check_level, outcome, verdict, verify};
use crate::certificate::Proof;
use crate::isolation::{ConsistencyLevel, LevelStatus};
use crate::verdict::{Bounds, Verdict};

/// Checks `level` using its neighbours. It holds if `stronger` holds. It is violated if the history has an anomaly that
/// it forbids, or if its weaker base level is violated.
pub(super) fn check(
    history: &TransactionHistory,
    level: ConsistencyLevel,
    stronger: ConsistencyLevel,
    bounds: &Bounds<'_>,
) -> IsolationOutcome {
    // A violation of the stronger level is not necessarily a violation of this level.
    let bounds = &Bounds { progress: None, ..bounds.clone() };
    let IsolationOutcome { outcome: above, mut levels, order } = check_level(history, stronger, bounds);
    levels.asked = level;
    let mut violations = above.violations;
    violations.retain(|violation| verify::violation_of_level(history, level, violation, bounds).is_ok());
    if violations.is_empty() && levels.status_of(level) != LevelStatus::Holds {
        violations = check_level(history, level.base().into(), bounds).outcome.violations;
    }
    let proof = match violations.first() {
        Some(violation) => {
            levels.mark_broken(level);
            bounds.certificates.then_some(Proof::Anomaly(violation.into()))
        }
        None if above.verdict < Verdict::Unknown => {
            above.partitions.into_iter().find_map(|partition| Some(partition.certificate?.proof))
        }
        None => None,
    };
    let undecided = || match above.reason {
        Some(reason) if above.verdict == Verdict::Unknown => reason,
        _ => format!(
            "no anomaly was found that {level} forbids, but {stronger}, which would prove it, does not hold; check {} or {stronger}",
            level.base()
        ),
    };
    let verdict = match levels.status_of(level) {
        // The check was stopped before it could identify the anomaly.
        LevelStatus::Violated if violations.is_empty() => (Verdict::Unknown, Some(super::STOPPED.to_owned())),
        _ => verdict(history, level, &levels, undecided),
    };
    IsolationOutcome { outcome: outcome(history, verdict, violations, proof), levels, order }
}
