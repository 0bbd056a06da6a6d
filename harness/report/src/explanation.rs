//! Failure explanations: what clients observed, the root cause, and the steps that led to it.
//!
//! This module only formats explanations; they are derived in `squall-pipeline`. The CLI, tests, reports and `run.json`
//! all use the same text.

use std::fmt::{self, Display, Formatter};

use serde::{Deserialize, Serialize};

use crate::variations::{Need, Variations};

/// The explanation of a failure.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Explanation {
    /// The name of the cause, such as `missed-write` or `accepted-below-promise`. A soak groups its failures by it.
    #[serde(default)]
    pub name: String,
    /// A one-sentence description of the violation that clients or invariant checks observed.
    pub headline: String,
    /// A one-sentence description of the root cause, if one was identified.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cause: Option<String>,
    /// The responsible server or client, such as `n2` or `client 5`, if one was identified.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub party: Option<String>,
    /// The steps that led to the failure, the earliest first.
    pub steps: Vec<ExplanationStep>,
    /// The faults and operations that the failure requires: the plan passes without them. Empty unless the run was
    /// shrunk.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub needs: Vec<Need>,
    /// The results of rerunning the plan with one change at a time. Present only if the run was shrunk.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub variations: Option<Variations>,
}

/// A step of an explanation.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ExplanationStep {
    /// The simulated time of the step, in microseconds.
    pub at_us: u64,
    /// A description of the step, without a trailing period.
    pub text: String,
}

impl Display for ExplanationStep {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        write!(f, "{:>7} ms  {}", self.at_us / 1_000, self.text)
    }
}

impl Display for Explanation {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.write_str(&self.headline)?;
        self.cause.iter().try_for_each(|cause| write!(f, "\n{cause}"))?;
        self.steps.iter().try_for_each(|step| write!(f, "\n{step}"))?;
        if !self.needs.is_empty() {
            f.write_str("\nEach of these is needed, because the same plan passes without it:")?;
        }
        self.needs.iter().try_for_each(|need| write!(f, "\n    - {}", need.text))
    }
}
