//! The released types of a run's result, and their conversions. They hold sentences where the engine has fields.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::time::Duration;

use serde::{Serialize, Serializer};
use squall_checker::{CheckOutcome, Verdict, Violation};
use squall_model::ids::TransactionId;
use squall_model::node::Micros;

use super::sentences;
use crate::facts::{Happening, ServerEvent, TraceEvent, TraceStep, packed_events};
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
    /// The violations: first those that clients saw, then broken invariants inside the system.
    pub violations: Vec<Violation>,
    /// The reasons for an unknown or vacuous verdict, and the bounds that the run reached.
    pub remarks: Vec<String>,
    /// The result of each check of the history.
    pub checks: Vec<CheckOutcome>,
    /// The digest of all events, in hexadecimal. Equal runs have equal digests.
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
    /// The times from the end of the faults to the first successful operation and to the last required one, in
    /// simulated microseconds.
    pub recovery_us: Option<(u64, u64)>,
    /// The history: the invocations and completions of operations, and the faults.
    pub lines: Vec<HistoryLine>,
    /// Crashes, elections and other notable events of nodes.
    pub node_events: Vec<NodeEvent>,
    /// The names of the servers.
    pub nodes: Vec<String>,
    /// The counts of messages, by kind of message.
    pub messages: Vec<(String, MessageCounts)>,
    /// A line about the state of each server at the end of the run.
    pub node_states: Vec<String>,
    /// The events and states that occurred; empty for a user's own system.
    pub coverage: Coverage,
    /// Every message and event of the run, if it recorded a trace.
    pub trace: Vec<TraceEntry>,
    /// The CPU time of the run on threads and in programs of its own.
    pub processor_time: Duration,
    /// False if the run may differ when it is repeated: its programs had real time, or one was interrupted while it computed.
    pub is_repeatable: bool,
    /// The digest of the system calls of all programs; 0 if the run had none. It is no part of `digest`, because a runtime may
    /// read other files on another machine, or once its caches are filled.
    pub calls_digest: u64,
}

/// A fault as it occurred in a run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct FaultRecord {
    /// The id of the fault in the plan.
    pub id: u32,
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
}

/// An event of a node that the history and the report show.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeEvent {
    /// The simulated time of the event.
    pub time: Micros,
    /// The index of the server that had the event, from 0.
    pub server: usize,
    /// `boot`, `crash`, `pause`, `resume`, `disk-failed`, or the kind of a protocol event.
    pub kind: &'static str,
    /// A description of the event, for example with the ballot or the incarnation.
    pub detail: String,
    /// The number of entries that the trace had before the event. It orders events of the same millisecond.
    pub trace_position: usize,
}

/// One message or event in the full trace of a run.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct TraceEntry {
    /// The simulated time of the message or event, in microseconds.
    pub time: u64,
    /// The kind of the entry: `send`, `receive`, `drop`, `event`; `answer` if a client has the answer to its operation, by the
    /// message that it received last; `breach` if the event before it breaks an invariant.
    pub what: &'static str,
    /// The name of the node that sent or received the message, or had the event.
    pub node: String,
    /// The node at the other end of a message.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub peer: Option<String>,
    /// The kind of the message or event, such as `reply` or `executed`.
    pub kind: &'static str,
    /// The requests of clients that the message carries or the event is about.
    #[serde(skip_serializing_if = "Vec::is_empty", serialize_with = "as_texts")]
    pub requests: Vec<TransactionId>,
    /// The times at which a sent message arrives, in microseconds; empty if it is lost.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub arrivals: Vec<u64>,
    /// The faults that lost, delayed, doubled or damaged the message.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub faults: Vec<FaultId>,
    /// The event in plain English, without its node: `becomes leader in ballot 2.n1`.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub words: String,
    /// The number of mutations in the server's data after the event, if it changed the data.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub version: Option<u64>,
    /// A place in the order of the servers' states, and the digest of the server's state there. All servers must have the same
    /// state at a place.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub state: Option<(String, u64)>,
    /// A part of the server's state that the event changes, and its new value: `role` and `leader in 2.n1`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub shows: Option<(String, String)>,
    /// The full content of the message or event.
    pub detail: String,
}

fn as_texts<S: Serializer>(requests: &[TransactionId], serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_seq(requests.iter().map(ToString::to_string))
}

/// Returns a trace as JSON Lines, compressed by Zstandard, and the number of entries that were left out after 64 MiB.
pub fn packed_trace(trace: &[TraceEntry]) -> (Vec<u8>, u64) {
    packed_events(&trace.iter().cloned().map(TraceEvent::from).collect::<Vec<_>>())
}

impl Outcome {
    /// Returns the history as text, with one line per event. The text is the same in every run of a plan, so that
    /// tests can compare it with a snapshot: `insta::assert_snapshot!(outcome.history_text())`.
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

/// Returns a name as the released types hold it. The names of a run are constants; only one that was read from a file is copied.
fn constant(name: Cow<'static, str>) -> &'static str {
    match name {
        Cow::Borrowed(name) => name,
        Cow::Owned(name) => name.leak(),
    }
}

impl From<RunResult> for Outcome {
    fn from(result: RunResult) -> Self {
        let checks = result.all_checks();
        let RunResult {
            uses_snapshots: _,
            stops: _,
            futures: _,
            findings,
            checks: _,
            files_read: _,
            activity: _,
            proof: _,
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
            processor_time,
            is_repeatable,
            calls_digest,
            turmoil_datagrams: _,
        } = result;
        Self {
            verdict: findings.verdict(),
            violations: findings.violations().cloned().collect(),
            remarks: findings.remarks(),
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
            processor_time,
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
            remarks,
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
            processor_time,
            is_repeatable,
            calls_digest,
        } = outcome;
        Self {
            findings: sentences::findings(verdict, violations, remarks, &mut checks, &nodes),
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
            processor_time,
            is_repeatable,
            calls_digest,
            turmoil_datagrams: 0,
            files_read: BTreeSet::new(),
            activity: None,
            proof: None,
            uses_snapshots: false,
            stops: 0,
            futures: Vec::new(),
        }
    }
}

impl From<FaultEpisode> for FaultRecord {
    fn from(episode: FaultEpisode) -> Self {
        let FaultEpisode {
            fault: _,
            cue: _,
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
            cue: None,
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
            Happening::Reported { kind, .. } => constant(kind),
            own => own.own_kind(),
        };
        Self { time: Micros(time_us), server, kind, detail, trace_position }
    }
}

impl From<NodeEvent> for ServerEvent {
    fn from(NodeEvent { time, server, kind, detail, trace_position }: NodeEvent) -> Self {
        Self { time_us: time.0, server, trace_position, what: sentences::happening(kind, detail) }
    }
}

impl From<TraceEvent> for TraceEntry {
    fn from(event: TraceEvent) -> Self {
        let TraceEvent {
            what,
            kind,
            content: _,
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
            kind: constant(kind),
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
