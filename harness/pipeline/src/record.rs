//! A run's JSON output: the line that `--json` prints, and `run.json` in a results directory.
//!
//! Users' scripts read this output, so field names and order are stable.

use serde::{Deserialize, Serialize};
use squall_checker::{Cycle, LegalStep, OpId, Verdict, Violation};
use squall_engine::trial::{OperationCounts, RunResult, RunSettings};
use squall_report::Explanation;

/// The schema version of a run's JSON output.
pub const SCHEMA: u32 = 1;

/// The summary of a run, which `--json` prints on one line.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RunLine {
    /// The schema version, [`SCHEMA`].
    pub schema: u32,
    /// The verdict of the run: valid, vacuous, unknown or invalid.
    pub verdict: Verdict,
    /// The seed that generated the plan.
    pub seed: u64,
    /// The digest of all events in the run. Identical runs have the same digest.
    pub digest: String,
    /// The mode of the built-in cluster; `own` for a user's system.
    pub mode: String,
    /// The name of the workload that the clients executed.
    pub workload: String,
    /// The number of operations that succeeded, failed, and ended with an unknown outcome.
    pub operations: OperationCounts,
    /// How many faults were injected, and how many had an effect.
    pub faults: FaultCounts,
    /// The duration of the run in simulated time, in milliseconds.
    pub simulated_ms: u64,
    /// The duration of the run in wall time, in milliseconds.
    pub elapsed_ms: u64,
    /// The violations that made the run invalid, without their explanations.
    pub violations: Vec<ViolationLine>,
    /// The results directory of the run, if it was stored.
    pub results: Option<String>,
    /// The command that replays the run.
    pub replay: String,
}

/// How many faults were injected in a run, and how many had an effect.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FaultCounts {
    /// The number of injected faults.
    pub injected: u64,
    /// The number of faults that had an effect.
    pub effective: u64,
}

/// A violation without its explanation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ViolationLine {
    /// The name of the check that found the violation.
    pub check: String,
    /// The name of the anomaly that the violation shows.
    pub kind: String,
    /// The key, if the violation is about a single key.
    pub key: Option<String>,
    /// A description of the violation in one sentence.
    pub message: String,
    /// The ids of the operations that prove the violation.
    pub operations: Vec<OpId>,
    /// The dependency cycle between operations, if the anomaly is an ordering contradiction.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cycle: Option<Cycle>,
    /// The longest legal order of the operations, if the proof of the violation is based on one.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub longest_order: Vec<LegalStep>,
}

impl From<&Violation> for ViolationLine {
    fn from(violation: &Violation) -> Self {
        let cycle = violation.cycle();
        let Violation { check, kind, key, message, operations, longest_order, .. } = violation.clone();
        Self { check, kind, key, message, operations, cycle, longest_order }
    }
}

impl RunLine {
    /// Creates the summary of a run that has not been stored.
    pub fn from_result(
        config: &RunSettings,
        seed: u64,
        outcome: &RunResult,
        elapsed_ms: u64,
        replay: String,
    ) -> Self {
        Self {
            schema: SCHEMA,
            verdict: outcome.verdict(),
            seed,
            digest: outcome.digest.clone(),
            mode: config.mode.to_string(),
            workload: config.workload.clone(),
            operations: outcome.operations,
            faults: FaultCounts {
                injected: outcome.faults_injected() as u64,
                effective: outcome.faults_effective() as u64,
            },
            simulated_ms: outcome.simulated_us / 1_000,
            elapsed_ms,
            violations: outcome.findings.violations().map(ViolationLine::from).collect(),
            results: None,
            replay,
        }
    }
}

/// The content of `run.json`, which describes a stored run.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct RunRecord {
    /// The schema version, [`SCHEMA`].
    pub schema: u32,
    /// The version of Squall that executed the run.
    pub build: String,
    /// The time at which the run started, in UTC.
    pub started: String,
    /// The summary of the run.
    pub run: RunLine,
    /// The configuration of the run.
    pub config: RunSettings,
    /// True if a fault occurred that the system is not expected to survive.
    pub outside_model: bool,
    /// The reasons for an unknown or vacuous verdict, and any limits that the run reached.
    pub remarks: Vec<String>,
    /// The explanation of how the failure happened.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub story: Option<Explanation>,
    /// The explanation of each violation, in steps.
    pub explanations: Vec<Vec<String>>,
    /// Two recovery times, in simulated microseconds since the faults ended: until the first operation succeeded, and
    /// until all required operations had succeeded.
    pub recovery_us: Option<(u64, u64)>,
    /// The number of trace entries that the limits of the trace dropped.
    pub trace_omitted: u64,
}

impl RunRecord {
    /// Creates the content of `run.json` for a run.
    pub fn from_result(
        build: String,
        started: String,
        run: RunLine,
        config: &RunSettings,
        outcome: &RunResult,
    ) -> Self {
        Self {
            schema: SCHEMA,
            build,
            started,
            run,
            config: config.clone(),
            outside_model: outcome.outside_model,
            remarks: outcome.remarks(),
            story: None,
            explanations: outcome.findings.violations().map(|violation| violation.steps.clone()).collect(),
            recovery_us: outcome.recovery_us,
            trace_omitted: outcome.cuts.entries(),
        }
    }
}
