//! The view of a run's result that tests read.

use std::time::Duration;

use squall_checker::{CheckOutcome, Verdict, Violation};

use super::{FaultEpisode, HistoryLine, OperationCounts, RunPhase, RunResult};
use crate::facts::{ServerEvent, TraceEvent};
use crate::sim::{Coverage, MessageCounts};

/// The outcome of a run.
///
/// `verdict` and `violations` say whether the system is correct; [`history_text`](Self::history_text) shows what
/// happened.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Outcome {
    /// The worst verdict of all checks.
    pub verdict: Verdict,
    /// The violations found. Client-visible violations come first, followed by internal invariant violations.
    pub violations: Vec<Violation>,
    /// The reasons for an unknown or vacuous verdict, and any limits that the run reached.
    pub remarks: Vec<String>,
    /// The result of each check of the history.
    pub checks: Vec<CheckOutcome>,
    /// The digest of all events, in hexadecimal. Identical runs have the same digest.
    pub digest: String,
    /// The number of operations that succeeded, failed, and ended with an unknown outcome.
    pub operations: OperationCounts,
    /// The faults, in the order in which they began.
    pub faults: Vec<FaultEpisode>,
    /// True if a fault occurred that the system is not expected to survive.
    pub outside_model: bool,
    /// The phases of the run, each with its start in simulated microseconds.
    pub phases: Vec<(RunPhase, u64)>,
    /// The duration of the run, in simulated microseconds.
    pub simulated_us: u64,
    /// Two recovery times, in simulated microseconds since the faults ended: until the first operation succeeded, and
    /// until all required operations had succeeded.
    pub recovery_us: Option<(u64, u64)>,
    /// The history: the invocations and completions of operations, and the faults.
    pub lines: Vec<HistoryLine>,
    /// Crashes, elections and other notable events of nodes.
    pub node_events: Vec<ServerEvent>,
    /// The names of the servers.
    pub nodes: Vec<String>,
    /// Message counts by message kind.
    pub messages: Vec<(String, MessageCounts)>,
    /// A one-line description of each server's final state.
    pub node_states: Vec<String>,
    /// The events and states that the run covered. Empty for a user's system.
    pub coverage: Coverage,
    /// Every message and event of the run, if it recorded a trace.
    pub trace: Vec<TraceEvent>,
    /// The CPU time used by the threads and programs that the run spawned.
    pub processor_time: Duration,
    /// False if the run may not be reproducible, because its programs ran in real time or one was preempted while
    /// computing.
    pub is_repeatable: bool,
    /// The digest of all programs' system calls, or 0 if the run had no programs. It is separate from `digest` because
    /// a language runtime may read different files on another machine or once its caches are warm.
    pub calls_digest: u64,
}

impl Outcome {
    /// Returns the history as text, with one line per event. The text is the same in every run of a plan, so that
    /// tests can compare it with a snapshot: `insta::assert_snapshot!(outcome.history_text())`.
    pub fn history_text(&self) -> String {
        self.lines.iter().map(|line| line.text() + "\n").collect()
    }

    /// Returns the history without times, process numbers and error messages, with one line per operation. Unlike
    /// [`history_text`](Self::history_text), it stays the same if only the timing of a scenario changes, as it may in a
    /// later release.
    ///
    /// Operations and faults are listed in the order in which they began. The distinct results of the final reads follow.
    pub fn history_outline(&self) -> String {
        super::history_outline::history_outline(&self.lines, &self.phases)
    }

    /// Returns the history as JSON Lines, which `squall check` can read.
    pub fn history_jsonl(&self) -> String {
        let json = |line| serde_json::to_string(line).expect("a line is plain data") + "\n";
        self.lines.iter().map(json).collect()
    }

    /// Returns the number of faults that affected at least one message, input or operation.
    pub fn faults_effective(&self) -> usize {
        self.faults.iter().filter(|fault| fault.effective > 0).count()
    }

    /// Returns the number of faults that began, with or without an effect.
    pub fn faults_injected(&self) -> usize {
        self.faults.iter().filter(|fault| fault.withheld.is_none()).count()
    }
}

impl From<RunResult> for Outcome {
    fn from(result: RunResult) -> Self {
        Self {
            verdict: result.verdict(),
            violations: result.findings.violations().cloned().collect(),
            remarks: result.remarks(),
            checks: result.all_checks(),
            digest: result.digest,
            operations: result.operations,
            faults: result.faults,
            outside_model: result.outside_model,
            phases: result.phases,
            simulated_us: result.simulated_us,
            recovery_us: result.recovery_us,
            lines: result.lines,
            node_events: result.node_events,
            nodes: result.nodes,
            messages: result.messages,
            node_states: result.node_states,
            coverage: result.coverage,
            trace: result.trace,
            processor_time: result.cpu_time,
            is_repeatable: result.is_repeatable,
            calls_digest: result.calls_digest,
        }
    }
}
