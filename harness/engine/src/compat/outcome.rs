//! The stable run result types and their conversions. They use strings where the internal types have structured data.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::time::Duration;

use serde::{Serialize, Serializer};
use squall_checker::{CheckOutcome, Verdict, Violation};
use squall_model::ids::TransactionId;
use squall_model::node::Micros;

use super::sentences;
use crate::facts::{ServerEvent, ServerEventKind, TraceEvent, TraceStep, compressed_events};
use crate::nemesis::{Family, FaultId};
use crate::sim::{Coverage, MessageCounts};
use crate::trial::{FaultEpisode, HistoryLine, OperationCounts, RunPhase, RunResult};

/// The outcome of a run.
///
/// `verdict` and `violations` say whether the system is correct; [`history_text`](Self::history_text) shows what
/// happened.
#[derive(Clone, Debug)]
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
    pub faults: Vec<FaultRecord>,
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
    pub node_events: Vec<NodeEvent>,
    /// The names of the servers.
    pub nodes: Vec<String>,
    /// Message counts by message kind.
    pub messages: Vec<(String, MessageCounts)>,
    /// A one-line description of each server's final state.
    pub node_states: Vec<String>,
    /// The events and states that the run covered. Empty for a user's system.
    pub coverage: Coverage,
    /// Every message and event of the run, if it recorded a trace.
    pub trace: Vec<TraceEntry>,
    /// The CPU time used by the threads and programs that the run spawned.
    pub processor_time: Duration,
    /// False if the run may not be reproducible, because its programs ran in real time or one was preempted while
    /// computing.
    pub is_repeatable: bool,
    /// The digest of all programs' system calls, or 0 if the run had no programs. It is separate from `digest` because
    /// a language runtime may read different files on another machine or once its caches are warm.
    pub calls_digest: u64,
}

/// A fault as it occurred in a run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct FaultRecord {
    /// The id of the fault in the plan.
    pub id: u32,
    /// The family to which the fault belongs.
    pub family: Family,
    /// A description of the fault that names its resolved targets, such as the server that was leader at the time.
    pub description: String,
    /// The names of the servers and clients that the fault targeted. Empty if it affected the whole network.
    pub targets: Vec<String>,
    /// The time at which the fault began, in simulated microseconds.
    pub start_us: u64,
    /// The time at which the fault ended, in simulated microseconds; `None` if it lasted until the end of the run.
    pub end_us: Option<u64>,
    /// The number of messages, inputs and operations that the fault affected.
    pub effective: u64,
    /// Why the fault was withheld, or `None` if it was injected.
    pub withheld: Option<String>,
}

/// A node event that appears in the history and the report.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeEvent {
    /// The simulated time of the event.
    pub time: Micros,
    /// The zero-based index of the server on which the event occurred.
    pub server: usize,
    /// `boot`, `crash`, `pause`, `resume`, `disk-failed`, or the kind of a protocol event.
    pub kind: &'static str,
    /// A description of the event, for example with the ballot or the incarnation.
    pub detail: String,
    /// The length of the trace when the event occurred. Orders events within the same millisecond.
    pub trace_position: usize,
}

/// One message or event in the full trace of a run.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct TraceEntry {
    /// The simulated time of the message or event, in microseconds.
    pub time: u64,
    /// The entry type: `send`, `receive`, `drop`, `event`, `answer` (the last message that a client received completed
    /// its operation) or `breach` (the preceding event violates an invariant).
    pub what: &'static str,
    /// The name of the node that sent or received the message, or reported the event.
    pub node: String,
    /// The receiver of a sent message, or the sender of a received one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub peer: Option<String>,
    /// The kind of the message or event, such as `reply` or `executed`.
    pub kind: &'static str,
    /// The client requests that the message or event belongs to.
    #[serde(skip_serializing_if = "Vec::is_empty", serialize_with = "as_strings")]
    pub requests: Vec<TransactionId>,
    /// The times at which a sent message arrives, in microseconds; empty if it is lost.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub arrivals: Vec<u64>,
    /// The faults that dropped, delayed, duplicated or corrupted the message.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub faults: Vec<FaultId>,
    /// A description of the event, without the node name: `becomes leader in ballot 2.n1`.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub words: String,
    /// The server's data version (its mutation count) after the event, if the event changed the data.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub version: Option<u64>,
    /// A log position and the server's state digest at that position. All servers must have the same state at the same
    /// position.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub state: Option<(String, u64)>,
    /// The name and new value of the state variable that the event changes, such as `role` and `leader in 2.n1`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub shows: Option<(String, String)>,
    /// The full content of the message or event.
    pub detail: String,
}

fn as_strings<S: Serializer>(requests: &[TransactionId], serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_seq(requests.iter().map(ToString::to_string))
}

/// Returns a trace as Zstandard-compressed JSON Lines, and the number of entries omitted beyond the 64 MiB limit.
pub fn packed_trace(trace: &[TraceEntry]) -> (Vec<u8>, u64) {
    compressed_events(&trace.iter().cloned().map(TraceEvent::from).collect::<Vec<_>>())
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
        crate::trial::history_outline::history_outline(&self.lines, &self.phases)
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

/// Converts a name to the `&'static str` that the stable types need. Names produced by a run are already static. Only
/// names read from a file are leaked.
fn constant(name: Cow<'static, str>) -> &'static str {
    match name {
        Cow::Borrowed(name) => name,
        Cow::Owned(name) => name.leak(),
    }
}

impl From<RunResult> for Outcome {
    fn from(result: RunResult) -> Self {
        let (checks, remarks) = (result.all_checks(), result.remarks());
        let RunResult {
            uses_snapshots: _,
            has_breakpoints: _,
            has_too_many_messages: _,
            stops: _,
            futures: _,
            code_coverage: _,
            minor_events: _,
            test_calls: _,
            leads: _,
            fails_without_loss: _,
            is_shrunk: _,
            write_lines: _,
            findings,
            checks: _,
            check_results: _,
            files_read: _,
            activity: _,
            proof: _,
            comparison: _,
            stored_values: _,
            faults,
            node_events,
            trace,
            digest,
            operations,
            outside_model,
            phases,
            simulated_us,
            recovery_us,
            lines,
            nodes,
            messages,
            node_states,
            coverage,
            cpu_time,
            is_repeatable,
            calls_digest,
            turmoil_datagrams: _,
        } = result;
        Self {
            verdict: findings.verdict(),
            violations: findings.violations().cloned().collect(),
            remarks,
            checks,
            faults: faults.into_iter().map(Into::into).collect(),
            node_events: node_events.into_iter().map(Into::into).collect(),
            trace: trace.into_iter().map(Into::into).collect(),
            digest,
            operations,
            outside_model,
            phases,
            simulated_us,
            recovery_us,
            lines,
            nodes,
            messages,
            node_states,
            coverage,
            processor_time: cpu_time,
            is_repeatable,
            calls_digest,
        }
    }
}

impl From<Outcome> for RunResult {
    fn from(outcome: Outcome) -> Self {
        let Outcome {
            verdict,
            violations,
            remarks: notes,
            mut checks,
            faults,
            node_events,
            trace,
            digest,
            operations,
            outside_model,
            phases,
            simulated_us,
            recovery_us,
            lines,
            nodes,
            messages,
            node_states,
            coverage,
            processor_time: cpu_time,
            is_repeatable,
            calls_digest,
        } = outcome;
        Self {
            findings: sentences::findings(verdict, violations, notes, &mut checks, &nodes),
            checks,
            faults: faults.into_iter().map(|fault| fault.episode(nodes.len())).collect(),
            node_events: node_events.into_iter().map(Into::into).collect(),
            trace: trace.into_iter().map(Into::into).collect(),
            digest,
            operations,
            outside_model,
            phases,
            simulated_us,
            recovery_us,
            lines,
            nodes,
            messages,
            node_states,
            coverage,
            cpu_time,
            is_repeatable,
            calls_digest,
            turmoil_datagrams: 0,
            files_read: BTreeSet::new(),
            check_results: Default::default(),
            activity: None,
            proof: None,
            comparison: None,
            stored_values: None,
            uses_snapshots: false,
            has_breakpoints: false,
            has_too_many_messages: false,
            stops: 0,
            futures: Vec::new(),
            code_coverage: None,
            minor_events: Vec::new(),
            test_calls: Vec::new(),
            leads: Vec::new(),
            fails_without_loss: false,
            is_shrunk: false,
            write_lines: None,
        }
    }
}

impl From<FaultEpisode> for FaultRecord {
    fn from(episode: FaultEpisode) -> Self {
        let FaultEpisode {
            fault: _,
            trigger: _,
            id,
            family,
            description,
            targets,
            start_us,
            end_us,
            effective,
            withheld,
        } = episode;
        Self { id, family, description, targets, start_us, end_us, effective, withheld }
    }
}

impl FaultRecord {
    fn episode(self, servers: usize) -> FaultEpisode {
        let Self { id, family, description, targets, start_us, end_us, effective, withheld } = self;
        FaultEpisode {
            fault: sentences::fault(&description, servers),
            trigger: None,
            id,
            family,
            description,
            targets,
            start_us,
            end_us,
            effective,
            withheld,
        }
    }
}

impl From<ServerEvent> for NodeEvent {
    fn from(ServerEvent { time_us, server, trace_position, what }: ServerEvent) -> Self {
        let detail = what.detail();
        let kind = match what {
            ServerEventKind::Reported { kind, .. } => constant(kind),
            own => own.own_kind(),
        };
        Self { time: Micros(time_us), server, kind, detail, trace_position }
    }
}

impl From<NodeEvent> for ServerEvent {
    fn from(NodeEvent { time, server, kind, detail, trace_position }: NodeEvent) -> Self {
        Self { time_us: time.0, server, trace_position, what: sentences::event_kind(kind, detail) }
    }
}

impl From<TraceEvent> for TraceEntry {
    fn from(event: TraceEvent) -> Self {
        let TraceEvent {
            what,
            kind,
            content: _,
            topics: _,
            prompt: _,
            time,
            node,
            peer,
            requests,
            arrivals,
            faults,
            words,
            version,
            state,
            shows,
            detail,
        } = event;
        Self {
            what: what.name(),
            kind: constant(kind.into()),
            time,
            node,
            peer,
            requests,
            arrivals,
            faults,
            words,
            version,
            state,
            shows,
            detail,
        }
    }
}

impl From<TraceEntry> for TraceEvent {
    fn from(entry: TraceEntry) -> Self {
        let TraceEntry {
            what,
            kind,
            time,
            node,
            peer,
            requests,
            arrivals,
            faults,
            words,
            version,
            state,
            shows,
            detail,
        } = entry;
        let steps =
            [TraceStep::Send, TraceStep::Receive, TraceStep::Drop, TraceStep::Answer, TraceStep::Breach];
        let what = steps.into_iter().find(|step| step.name() == what).unwrap_or_default();
        let event = Self {
            what,
            kind: kind.into(),
            content: None,
            topics: Vec::new(),
            prompt: None,
            time,
            node,
            peer,
            requests,
            arrivals,
            faults,
            words,
            version,
            state,
            shows,
            detail,
        };
        Self { content: sentences::content(&event), ..event }
    }
}
