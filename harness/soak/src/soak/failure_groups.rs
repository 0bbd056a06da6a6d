//! The groups of failures in a soak's summary, and the stored failures that serve as their examples.

use serde::{Deserialize, Serialize};
use squall_engine::trial::RunSpec;
use squall_report::{Explanation, PlanSize};

use crate::migrate::seeds::is_open_cause;

/// A failing run that is stored in full.
#[derive(Clone, Debug)]
pub struct StoredFailure {
    /// The seed that failed.
    pub seed: u64,
    /// The name of the cluster mode.
    pub mode: String,
    /// The name of the cause.
    pub cause: String,
    /// The explanation of the shrunk run if there is one, otherwise of the original run.
    pub story: Option<Explanation>,
    /// The description of the first violation, in one sentence.
    pub message: String,
    /// The run's results directory.
    pub folder: String,
    /// The shrunk plan, or `None` if the failure is not shrunk.
    pub shrunk: Option<RunSpec>,
}

/// Failures of a soak that have the same cause.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FailureGroup {
    /// The name of the cluster mode in which the seeds failed.
    pub mode: String,
    /// The name of the cause, such as `missed-write`.
    #[serde(default)]
    pub cause: String,
    /// True if the user has listed the cause as known.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_known: bool,
    /// The name of the check that failed for the group's lowest seed.
    pub check: String,
    /// The anomaly found for the smallest seed, such as `stale`.
    pub kind: String,
    /// The fault kinds in the example's shrunk plan, or `None` if no failure was shrunk.
    pub faults: Option<Vec<String>>,
    /// The number of failing seeds in the group.
    pub seeds: u64,
    /// The lowest-numbered failing seeds in the group.
    pub first_seeds: Vec<u64>,
    /// A shrunk failure if there is one: the best-explained, and the smallest among equals. Absent if none is stored in full.
    pub example: Option<FailureExample>,
}

impl FailureGroup {
    /// Returns the group's title, made of its mode and cause: `paxos missed-write`.
    pub fn title(&self) -> String {
        format!("{} {}", self.mode, self.cause)
    }

    /// Returns a one-sentence description of what caused the group's example failure.
    pub fn sentence(&self) -> &str {
        let Some(example) = &self.example else { return "No failure of this group is stored in full." };
        example.story.as_ref().map_or(&example.message, |explanation| {
            described_cause(explanation).unwrap_or(&explanation.headline)
        })
    }

    /// Returns the explanation of the example as text, or one sentence if it has none.
    pub fn explanation(&self) -> String {
        let explanation = self.example.as_ref().and_then(|example| example.story.as_ref());
        explanation.map_or_else(|| self.sentence().into(), ToString::to_string)
    }
}

/// The failure that a group shows as its example.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FailureExample {
    /// The seed of this failure.
    pub seed: u64,
    /// A one-sentence description of the run's first violation.
    pub message: String,
    /// The failure explanation, taken from the shrunk run if there is one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub story: Option<Explanation>,
    /// The run's results directory.
    pub results: String,
    /// The size of the shrunk plan; absent if the failure is not shrunk.
    pub shrunk: Option<PlanSize>,
}

/// Returns the description of the cause, unless it only says that the cause is unconfirmed.
pub(super) fn described_cause(explanation: &Explanation) -> Option<&String> {
    explanation.cause.as_ref().filter(|cause| !is_open_cause(cause))
}
