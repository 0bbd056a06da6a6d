//! A line of the `seeds.jsonl` of a `--guided` soak, as releases stored it before it was an ordinary seed record.

use serde::{Deserialize, Serialize};
use squall_checker::Verdict;

use crate::soak::reached_events::ReachedEvents;

/// The coverage of one run.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RunCoverage {
    /// The run's events, grouped by the fault family that was active at the time.
    pub reached: ReachedEvents,
    /// Hashes of abstract states that no run of an earlier batch had reached.
    pub states: Vec<u64>,
}

/// The result of one run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct GuidedRun {
    /// The zero-based index of the run within the search.
    pub number: u64,
    /// The verdict of the run.
    pub verdict: Verdict,
    /// The digest of all events in the run.
    pub digest: String,
    /// True if the plan has more faults than its seed generates.
    pub is_changed: bool,
    /// The wall time of the run, in milliseconds.
    pub elapsed_ms: u64,
    /// The coverage of the run.
    #[serde(flatten)]
    pub coverage: RunCoverage,
}
