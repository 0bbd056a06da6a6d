//! Violations of a system's internal invariants, and their human-readable names.

use alloc::string::String;
use core::fmt;

/// An invariant violation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Breach {
    /// The name of the invariant, such as `X1`.
    pub invariant: &'static str,
    /// A description of the violation, with the nodes involved.
    pub message: String,
}

/// Returns the human-readable name of an invariant violation, such as `accepted-below-promise` for `X4`, or `None` if
/// the invariant is unknown.
pub fn breach_name(invariant: &str) -> Option<&'static str> {
    Some(match invariant {
        "X1" => "two-values-chosen",
        "X2" => "chosen-without-majority",
        "X3" => "log-out-of-order",
        "X4" => "accepted-below-promise",
        "X5" => "ballot-used-twice",
        "X6" => "replicas-differ",
        "X7" => "chosen-value-replaced",
        "X8" => "forgotten-in-restart",
        "X9" => "voted-without-disk",
        "E1" => "executed-twice",
        "E2" => "executed-in-another-order",
        "E3" => "two-results-of-a-request",
        "E4" => "answered-before-executed",
        "P1" => "primary-without-data",
        "P2" => "view-changed-too-early",
        "P3" => "views-out-of-order",
        "P4" => "acted-outside-its-view",
        "P5" => "backup-differs",
        "P6" => "new-primary-behind",
        "C1" => "configurations-out-of-order",
        "C2" => "shard-without-group",
        "C3" => "shards-unbalanced",
        "C4" => "shards-moved-needlessly",
        "C5" => "configurations-differ",
        "S1" => "shard-served-by-wrong-group",
        "S2" => "shard-versions-differ",
        "S3" => "shard-changed-in-transfer",
        "S4" => "configuration-skipped",
        "S5" => "shard-deleted-too-early",
        "T1" => "transaction-decided-twice",
        "T3" => "decision-not-followed",
        _ => return None,
    })
}

impl fmt::Display for Breach {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.invariant, self.message)
    }
}
