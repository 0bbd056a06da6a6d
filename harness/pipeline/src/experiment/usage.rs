//! What the runs of a system have used so far: CPU time by phase, and host files.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::time::Duration;

use serde::{Deserialize, Serialize};

/// The purpose of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum Phase {
    /// The first run of each plan that the user asked for.
    Seeds,
    /// The runs that measure a cluster for the plan generator.
    Calibration,
    /// The runs that repeat a plan to confirm its result, record its trace or check determinism.
    Confirmation,
    /// The runs that test a suspected cause.
    Counterfactual,
    /// The runs that shrink a failure, and vary the shrunk plan to explain it.
    Shrinking,
}

impl Phase {
    /// Returns the name in summaries.
    pub fn name(self) -> &'static str {
        match self {
            Self::Seeds => "seeds",
            Self::Calibration => "calibration",
            Self::Confirmation => "confirmation",
            Self::Counterfactual => "counterfactual runs",
            Self::Shrinking => "shrinking",
        }
    }

    /// Returns what progress lines say about an extra run. A calibration run names its own purpose.
    pub fn purpose(self) -> Option<&'static str> {
        match self {
            Self::Seeds | Self::Calibration => None,
            Self::Confirmation => Some("repeats a seed (confirmation)"),
            Self::Counterfactual => Some("tests a suspected cause (counterfactual run)"),
            Self::Shrinking => Some("varies a failing plan (shrinking)"),
        }
    }
}

#[derive(Debug, Default)]
pub(super) struct Usage {
    pub(super) cpu: BTreeMap<Phase, Duration>,
    /// The host files that programs have read since a soak last took them.
    pub(super) files_read: BTreeSet<PathBuf>,
}
