//! The response to a check request: the verdict, its explanation, and the longest legal orders. Operations are
//! identified by their index in the request.

use serde::Serialize;

use super::position;
use crate::certificate::Proof;
use crate::format::Recording;
use crate::history::OpId;
use crate::judged_history::JudgedHistory;
use crate::longest_order::LongestOrder;
use crate::verdict::{CheckOutcome, Verdict, Violation};

/// The maximum number of violations to explain and draw.
const VIOLATIONS_MAX: usize = 5;

/// The check result returned to the caller.
#[derive(Debug, Serialize)]
pub struct CheckAnswer {
    check: String,
    verdict: Verdict,
    /// Why the verdict is unknown or vacuous, or the assumptions behind it.
    reason: Option<String>,
    violations: Vec<ExplainedViolation>,
    orders: Vec<PartitionOrder>,
}

#[derive(Debug, Serialize)]
struct ExplainedViolation {
    text: String,
    operations: Vec<usize>,
    /// The raw violation. It is opaque to the caller, which passes it back in a draw request.
    evidence: Violation,
}

#[derive(Debug, Serialize)]
struct PartitionOrder {
    /// The key for a built-in model, otherwise the partition number.
    key: String,
    operations: Vec<usize>,
    /// True if the order is a complete linearization.
    is_complete: bool,
    /// False if a longer order may exist.
    is_longest: bool,
}

impl CheckAnswer {
    /// Builds the response. `longest` holds the longest legal order of each partition that has no linearization. If it
    /// is `None`, the response contains no orders.
    pub(super) fn new(
        recording: &Recording<'_>,
        history: &dyn JudgedHistory,
        outcome: CheckOutcome,
        longest: Option<Vec<LongestOrder>>,
    ) -> Self {
        let positions = |ids: &[OpId]| ids.iter().map(|id| position(recording.line(*id))).collect();
        let violations = outcome.violations.iter().take(VIOLATIONS_MAX).map(|violation| ExplainedViolation {
            text: history.render(violation),
            operations: positions(&violation.operations),
            evidence: violation.clone(),
        });
        let (violations, mut orders) = (violations.collect(), Vec::new());
        if let Some(longest) = longest {
            for partition in &outcome.partitions {
                let Some(Proof::Order(order)) = partition.certificate.as_ref().map(|it| &it.proof) else {
                    continue;
                };
                if partition.verdict < Verdict::Unknown {
                    let (key, operations) = (partition.key.clone(), positions(order));
                    orders.push(PartitionOrder { key, operations, is_complete: true, is_longest: true });
                }
            }
            for LongestOrder { key, operations, is_longest } in longest {
                orders.push(PartitionOrder {
                    key,
                    operations: positions(&operations),
                    is_complete: false,
                    is_longest,
                });
            }
        }
        Self { check: outcome.check, verdict: outcome.verdict, reason: outcome.reason, violations, orders }
    }

    /// Serializes the response as a single line of JSON.
    pub fn to_json(&self) -> String {
        serde_json::to_string(self).expect("plain data")
    }
}
