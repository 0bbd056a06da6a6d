//! The explanation of a failure, as text: what clients saw, the act that explains it, and the steps that led there.
//!
//! The rules that find an explanation are elsewhere; this file only knows how it reads. The command, tests, reports and `run.json` have
//! the same text.

use std::fmt::{self, Display, Formatter};

use serde::{Deserialize, Serialize};

use super::variations::{Need, Variations};

/// The explanation of a failure.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Story {
    /// The name of the cause, such as `missed-write` or `accepted-below-promise`. A soak groups its failures by it.
    #[serde(default)]
    pub name: String,
    /// One sentence that says what clients or invariants show to be wrong.
    pub headline: String,
    /// The act that explains it, in one sentence; absent if no rule finds one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cause: Option<String>,
    /// The server or client that acted wrongly, such as `n2` or `client 5`; absent if no rule finds it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub party: Option<String>,
    /// The steps that led to the failure, the earliest first.
    pub steps: Vec<StoryStep>,
    /// The faults and operations without which the same plan passes, if the run was shrunk.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub needs: Vec<Need>,
    /// The results of further runs of the same plan, each with one thing changed, if the run was shrunk.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub variations: Option<Variations>,
}

/// A step of an explanation.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct StoryStep {
    /// The simulated time of the step, in microseconds.
    pub at_us: u64,
    /// The description of the step. It has no full stop.
    pub text: String,
}

impl Display for StoryStep {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        write!(f, "{:>7} ms  {}", self.at_us / 1_000, self.text)
    }
}

impl Display for Story {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.write_str(&self.headline)?;
        self.cause.iter().try_for_each(|cause| write!(f, "\n{cause}"))?;
        self.steps.iter().try_for_each(|step| write!(f, "\n{step}"))?;
        if !self.needs.is_empty() {
            f.write_str("\nThe same plan passes without any one of these:")?;
        }
        self.needs.iter().try_for_each(|need| write!(f, "\n    - {}", need.text))
    }
}
