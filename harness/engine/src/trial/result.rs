//! The result of a run: its findings, its history, and all other data that an explanation or a report shows.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use squall_checker::{CheckOutcome, Verdict, Violation};

use crate::facts::{Assertion, Findings, ServerEvent, TraceEvent};
use crate::nemesis::{CueEvent, Disturbance, Family};
use crate::sim::{Coverage, MessageCounts};

use super::call_kinds::CallKinds;
use super::phase::RunPhase;
use super::recorder::HistoryLine;
use super::undoing::Undoing;

/// The result of a run. Its history and its trace are stored in files of their own, and its coverage is not stored.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct RunResult {
    /// Everything from which the verdict follows.
    pub findings: Findings,
    /// The result of each check of the history.
    pub checks: Vec<CheckOutcome>,
    /// The digest of all events, in hexadecimal. Equal runs have equal digests.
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
    /// The times from the end of the faults to the first successful operation and to the last required one, in
    /// simulated microseconds.
    pub recovery_us: Option<(u64, u64)>,
    /// The history: the invocations and completions of operations, and the faults.
    #[serde(skip)]
    pub lines: Vec<HistoryLine>,
    /// Crashes, elections and other notable events of nodes.
    pub node_events: Vec<ServerEvent>,
    /// The names of the servers.
    pub nodes: Vec<String>,
    /// The counts of messages, by kind of message.
    pub messages: Vec<(String, MessageCounts)>,
    /// A line about the state of each server at the end of the run.
    pub node_states: Vec<String>,
    /// The events and states that occurred; empty for a user's own system.
    #[serde(skip)]
    pub coverage: Coverage,
    /// Every message and event of the run, if it recorded a trace.
    #[serde(skip)]
    pub trace: Vec<TraceEvent>,
    /// The CPU time of the run on threads and in programs of its own.
    #[serde(skip)]
    pub processor_time: Duration,
    /// True if the run has resumed a snapshot, or has tried to take one. A run from the boot must then confirm it.
    #[serde(skip)]
    pub uses_snapshots: bool,
    /// The number of system calls at which programs have stopped, counted from their boot.
    #[serde(skip)]
    pub stops: u64,
    /// False if the run may differ when it is repeated: its programs had real time, or one was interrupted while it computed.
    pub is_repeatable: bool,
    /// The digest of the system calls of all programs; 0 if the run had none. It is no part of `digest`, because a runtime may
    /// read other files on another machine, or once its caches are filled.
    pub calls_digest: u64,
    /// The number of datagrams that turmoil has carried for the simulated world; 0 in every other simulator.
    pub turmoil_datagrams: u64,
    /// The files of the host that programs have read or executed.
    #[serde(skip)]
    pub files_read: BTreeSet<PathBuf>,
    /// The things that the run has put servers through; `None` for other systems.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub activity: Option<ServerActivity>,
    /// The undoing with which the plan of this failure has passed, if further runs have found one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub proof: Option<Undoing>,
    /// The moments of this failure from which other futures were tried, in their order.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub futures: Vec<Futures>,
}

/// The runs that are a failing one up to a moment, and go on with new random decisions and without further faults.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Futures {
    /// The moment, in milliseconds from the start of the run.
    pub from_ms: u64,
    /// The number of these runs.
    pub runs: u8,
    /// The number of those that fail in the same way.
    pub failing: u8,
}

/// The number of times that servers have gone through each of the things in which bugs hide.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ServerActivity {
    /// `None` if there is one server, or if the cluster file does not say which one leads.
    pub leader_changes: Option<u64>,
    /// The crashes of single servers.
    pub crashes: u64,
    /// The faults that a rare call has triggered, and that had an effect.
    pub faults_at_rare_calls: u64,
    /// The commands of maintenance that have begun.
    pub maintenance_begun: u64,
    /// Those of them that have succeeded.
    pub maintenance_done: u64,
    /// True if the run has resumed a snapshot.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub has_resumed: bool,
    /// True if it has booted because the servers can have no snapshot. A note has the reason.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub lacks_snapshot: bool,
    /// The kinds of rare calls that were seen. Only a run that waits for such a call looks at them.
    #[serde(skip_serializing_if = "CallKinds::is_empty")]
    pub calls_seen: CallKinds,
    /// Those of them at which a server has crashed.
    #[serde(skip_serializing_if = "CallKinds::is_empty")]
    pub calls_crashed: CallKinds,
}

/// The number of operations that succeeded, failed, and ended with an unknown outcome.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct OperationCounts {
    /// The number of operations that succeeded.
    pub ok: u64,
    /// The number of operations without effect, for example because a compare-and-set found another value.
    pub fail: u64,
    /// The number of indeterminate operations, which may have taken effect.
    pub info: u64,
}

/// A fault as it occurred in a run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FaultEpisode {
    /// The id of the fault in the plan.
    pub id: u32,
    /// The fault with its actual targets, or as it was planned if it was withheld. `None` if an old record does not show it.
    pub fault: Option<Disturbance>,
    /// The family to which the fault belongs.
    pub family: Family,
    /// A description with the actual targets, such as the server that was leader when the fault began.
    pub description: String,
    /// The names of the servers and clients at which the fault was aimed. Empty: the whole network.
    pub targets: Vec<String>,
    /// The time at which the fault began, in simulated microseconds.
    pub start_us: u64,
    /// The time at which the fault ended, in simulated microseconds; `None` if it lasted until the end of the run.
    pub end_us: Option<u64>,
    /// The number of messages, inputs and operations that the fault changed.
    pub effective: u64,
    /// The reason for which the fault was not carried out, if it was not.
    pub withheld: Option<String>,
    /// The event at which the fault was to begin; `None` for a fault at a time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cue: Option<CueEvent>,
}

impl RunResult {
    /// Returns the result of a valid run of these servers in which nothing has happened.
    pub fn empty(nodes: Vec<String>) -> Self {
        Self {
            findings: Findings::default(),
            checks: Vec::new(),
            digest: String::new(),
            operations: OperationCounts::default(),
            faults: Vec::new(),
            outside_model: false,
            phases: vec![(RunPhase::Start, 0)],
            simulated_us: 0,
            recovery_us: None,
            lines: Vec::new(),
            node_events: Vec::new(),
            nodes,
            messages: Vec::new(),
            node_states: Vec::new(),
            coverage: Coverage::default(),
            trace: Vec::new(),
            processor_time: Duration::ZERO,
            uses_snapshots: false,
            stops: 0,
            is_repeatable: true,
            calls_digest: 0,
            turmoil_datagrams: 0,
            files_read: BTreeSet::new(),
            activity: None,
            proof: None,
            futures: Vec::new(),
        }
    }

    /// Returns the verdict of the run.
    pub fn verdict(&self) -> Verdict {
        self.findings.verdict()
    }

    /// Returns the violation that explanations and shrinking are about.
    pub fn first_violation(&self) -> Option<&Violation> {
        self.findings.violations().next()
    }

    /// Returns the checks that count, and one for each assertion. It is vacuous if the assertion was not met.
    pub fn all_checks(&self) -> Vec<CheckOutcome> {
        let of_assertion = |assertion: &Assertion| CheckOutcome {
            check: assertion.name(),
            verdict: if assertion.unmet.is_some() { Verdict::Vacuous } else { Verdict::Valid },
            violations: Vec::new(),
            reason: assertion.unmet.map(|unmet| unmet.to_string()),
            partitions: Vec::new(),
        };
        let of_history = if self.findings.has_gap() { &[] } else { &self.checks[..] };
        of_history.iter().cloned().chain(self.findings.assertions().map(of_assertion)).collect()
    }

    /// Returns the history as text, with one line per event.
    pub fn history_text(&self) -> String {
        self.lines.iter().map(|line| line.text() + "\n").collect()
    }

    /// Returns the history as JSON Lines, which `squall check` can read.
    pub fn history_jsonl(&self) -> String {
        let json = |line| serde_json::to_string(line).expect("a line is plain data") + "\n";
        self.lines.iter().map(json).collect()
    }

    /// Returns the number of faults that changed at least one message, input or operation.
    pub fn faults_effective(&self) -> usize {
        self.faults.iter().filter(|fault| fault.effective > 0).count()
    }

    /// Returns the number of faults that began, with or without an effect.
    pub fn faults_injected(&self) -> usize {
        self.faults.iter().filter(|fault| fault.withheld.is_none()).count()
    }
}
