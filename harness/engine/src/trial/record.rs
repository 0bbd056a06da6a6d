//! The JSON of a run: the line that `--json` prints, and the file `run.json` in a results directory.
//!
//! Users' scripts read these files. The names and the order of the fields do not change.

use serde::{Deserialize, Serialize};
use squall_checker::{Cycle, LegalStep, OpId, Verdict, Violation};

use crate::trial::{OperationCounts, RunConfig, RunResult, RunSettings, Story};

/// The number of the format in which runs are printed and stored as JSON.
pub const SCHEMA: u32 = 1;

/// The summary of a run, which `--json` prints on one line.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RunLine {
    /// The number of the format, [`SCHEMA`].
    pub schema: u32,
    /// The verdict of the run: valid, vacuous, unknown or invalid.
    pub verdict: Verdict,
    /// The seed that generated the plan.
    pub seed: u64,
    /// The digest of all events in the run. Equal runs have equal digests.
    pub digest: String,
    /// The mode of the built-in cluster; `own` for a user's system.
    pub mode: String,
    /// The name of the workload that the clients executed.
    pub workload: String,
    /// The number of operations that succeeded, failed, and ended with an unknown outcome.
    pub operations: OperationCounts,
    /// The number of faults that began, and of those that had an effect.
    pub faults: FaultCounts,
    /// The duration of the run in simulated time, in milliseconds.
    pub simulated_ms: u64,
    /// The duration of the run in wall time, in milliseconds.
    pub elapsed_ms: u64,
    /// The violations that made the run invalid, without their explanations.
    pub violations: Vec<ViolationLine>,
    /// The results directory of the run, if it was stored.
    pub results: Option<String>,
    /// The command that repeats the run.
    pub replay: String,
}

/// The number of faults that began in a run, and of those that had an effect.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FaultCounts {
    /// The number of faults that began.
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
    /// The cycle of operations, if the anomaly is a contradiction in their order.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cycle: Option<Cycle>,
    /// The longest legal order of the operations, if that is the argument.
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
    /// Creates the summary of a run, which has not been stored.
    #[doc(hidden)]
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
    /// The number of the format, [`SCHEMA`].
    pub schema: u32,
    /// The version of Squall that executed the run.
    pub build: String,
    /// The time at which the run started, in UTC.
    pub started: String,
    /// The summary of the run.
    pub run: RunLine,
    /// The configuration of the run.
    pub config: RunConfig,
    /// True if a fault occurred that the system is not expected to survive.
    pub outside_model: bool,
    /// The reasons for an unknown or vacuous verdict, and the bounds that the run reached.
    pub remarks: Vec<String>,
    /// The explanation of the failure: how it came about.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub story: Option<Story>,
    /// The explanation of each violation, in steps.
    pub explanations: Vec<Vec<String>>,
    /// The times from the end of the faults to the first successful operation and to the last required one, in
    /// simulated microseconds.
    pub recovery_us: Option<(u64, u64)>,
    /// The number of entries of the trace that did not fit `trace.jsonl.zst`.
    pub trace_omitted: u64,
}

impl RunRecord {
    /// Creates the content of `run.json` for a run.
    #[doc(hidden)]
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
            config: config.clone().into(),
            outside_model: outcome.outside_model,
            remarks: outcome.findings.remarks(),
            story: None,
            explanations: outcome.findings.violations().map(|violation| violation.steps.clone()).collect(),
            recovery_us: outcome.recovery_us,
            trace_omitted: 0,
        }
    }
}
