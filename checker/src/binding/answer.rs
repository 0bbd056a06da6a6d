//! The answer to a check: the verdict, its explanation, and the longest legal orders. Operations are positions in the request.

use serde::Serialize;

use super::position;
use crate::certificate::Proof;
use crate::format::Recording;
use crate::history::OpId;
use crate::judged_history::JudgedHistory;
use crate::longest_order::LongestOrder;
use crate::verdict::{CheckOutcome, Verdict, Violation};

/// The largest number of violations that are explained and drawn.
const VIOLATIONS_MAX: usize = 5;

/// The result of a check, as the caller gets it.
#[derive(Debug, Serialize)]
pub struct CheckAnswer {
    check: String,
    verdict: Verdict,
    /// The reason for an unknown or vacuous verdict, or what the verdict rests on.
    reason: Option<String>,
    violations: Vec<ExplainedViolation>,
    orders: Vec<PartitionOrder>,
}

#[derive(Debug, Serialize)]
struct ExplainedViolation {
    text: String,
    operations: Vec<usize>,
    /// The violation for a later request to draw it. The caller does not look into it.
    evidence: Violation,
}

#[derive(Debug, Serialize)]
struct PartitionOrder {
    /// The key of a built-in model, or the number of a partition.
    key: String,
    operations: Vec<usize>,
    /// True if the order is a linearization.
    is_complete: bool,
    /// False if a longer order may exist.
    is_longest: bool,
}

impl CheckAnswer {
    /// `longest` has the orders of the partitions without a linearization. Without it, the answer has no orders at all.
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

    /// Returns the answer as one line of JSON.
    pub fn to_json(&self) -> String {
        serde_json::to_string(self).expect("plain data")
    }
}
