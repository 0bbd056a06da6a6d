//! The `convergence` workload: all servers must eventually agree on each key's value, and never return a value that was
//! not written.
//!
//! Reads may be stale, and any write may win or be lost.

use super::Answer;
use super::rules::{KeyHistory, KeyRules, RuleViolation, broken};
use squall_checker::{CheckKind, ViolationKind};

/// The time between the last write and the final reads, in milliseconds.
pub(super) const QUIET_MS: u64 = 15_000;

pub(super) const RULES: KeyRules = KeyRules {
    check: CheckKind::Agreement,
    judge,
    exercises_guarantee: |answer| matches!(answer, Answer::Value(_)),
    vacuous_reason: "no read returned a value",
};

fn judge(history: &KeyHistory<'_>) -> Result<(), RuleViolation> {
    for (read, answer) in history.answered() {
        if let Answer::Value(value) = answer {
            history.check_origin(read, value)?;
        }
    }
    let mut reads = history.final_reads();
    let Some(((first, _), one)) = reads.next() else { return Ok(()) };
    let Some(((second, _), other)) = reads.find(|(_, other)| *other != one) else { return Ok(()) };
    let [one, other] = [one, other].map(|answer| answer.to_json().unwrap_or_default());
    let message = format!(
        "reads of {} still returned {one} and {other}, {} s after the last write",
        history.key,
        QUIET_MS / 1_000
    );
    broken(ViolationKind::Diverged, &[first, second], message)
}
