//! Checks a level that lies between two levels which are decided exactly, such as Adya's consistent view.

use super::history::TransactionHistory;
use super::{IsolationOutcome, check_level, outcome, verdict, verify};
use crate::certificate::Proof;
use crate::isolation::{ConsistencyLevel, LevelStatus};
use crate::verdict::{Bounds, Verdict};

/// Checks a bracketed level. It holds if `stronger` does. It is violated by an anomaly that it forbids, or if its base is.
pub(super) fn check(
    history: &TransactionHistory,
    level: ConsistencyLevel,
    stronger: ConsistencyLevel,
    bounds: &Bounds<'_>,
) -> IsolationOutcome {
    // A violation of the stronger level need not be one of this level.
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
            Some(Proof::Anomaly(violation.into())).filter(|_| bounds.certificates)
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
        // The check was stopped before it could name the anomaly.
        LevelStatus::Violated if violations.is_empty() => (Verdict::Unknown, Some(super::STOPPED.to_owned())),
        _ => verdict(history, level, &levels, undecided),
    };
    IsolationOutcome { outcome: outcome(history, verdict, violations, proof), levels, order }
}
