//! The parts of a report's data: plain values that are independent of the simulator, the nemesis and the file system.
//!
//! [`render`](squall_pipeline::report::render) turns a [`ReportData`] into a page, omitting sections for which a recorded history has no
//! data. All times are simulated microseconds since the start of the run.

use serde::{Deserialize, Serialize};
use squall_checker::{CheckOutcome, OpId, OperationCounts, ProcessId, Verdict};

use crate::events::RunEvent;
use crate::plan_size::PlanSize;

/// The schema version of the embedded data, incremented when a field changes its meaning.
pub const SCHEMA: u32 = 2;

/// The events shown in a failure's sequence diagram.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Picture {
    /// The events in chronological order.
    pub events: Vec<RunEvent>,
    /// The periods whose events are missing.
    pub cuts: Vec<Cut>,
    /// The places of the page's other data among the run's events.
    pub order: EventOrder,
    /// The notes on the run, such as the limits that it hit.
    pub limits: Vec<String>,
    /// The ids of the operations involved in the failure. The offending operation comes last.
    pub operations: Vec<usize>,
    /// The key whose writes are shown in the server lanes, or `None` to show all writes.
    pub key: Option<String>,
}

/// A period whose events the page lacks.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Cut {
    /// Why the events are missing.
    pub kind: CutKind,
    /// The time of the first missing event.
    pub start_us: u64,
    /// The time of the last missing event.
    pub end_us: u64,
    /// The number of missing events, if it is known.
    pub events: Option<u64>,
}

/// The reason for a [`Cut`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum CutKind {
    /// The events are far from the failure. The run's files have them.
    LeftOut,
    /// The trace had reached its limit.
    Untraced,
    /// The log lines or the other server events had reached their limit.
    Unlogged,
}

/// The id of the event at which each mark and fault of a page happens. Many events share a millisecond.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct EventOrder {
    /// One id for each [`NodeMark`].
    pub node_events: Vec<usize>,
    /// One id for each role change.
    pub roles: Vec<usize>,
    /// For each [`FaultSpan`], the ids of the first event under it and of the first event after it.
    pub faults: Vec<[usize; 2]>,
}

/// The configuration of a run, its verdict, and the command that replays it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Meta {
    /// The version of the embedded data, [`SCHEMA`].
    pub schema: u32,
    /// The version of Squall that wrote the report.
    pub version: String,
    /// The worst verdict of all checks.
    pub verdict: Verdict,
    /// The seed as a string, such as `0x3f2a`, because JavaScript numbers cannot hold 64 bits.
    pub seed: Option<String>,
    /// The digest of the plan; absent if it was not computed.
    pub plan_digest: Option<String>,
    /// The digest of all events in the run. A replay must produce the same digest.
    pub trace_digest: Option<String>,
    /// The command that replays the run from a file named `report.html`.
    pub replay: Option<String>,
    /// The mode and size of the cluster, such as `paxos, 5 nodes`.
    pub mode: Option<String>,
    /// The name of the workload, or of the model of a recorded history.
    pub workload: String,
    /// The selection of faults, as requested; absent for a recorded history.
    pub nemesis: Option<String>,
    /// The names of the enabled planted bugs.
    pub bugs: Vec<String>,
    /// The name and verdict of every check.
    pub checks: Vec<CheckSummary>,
    /// The simulated duration of the whole run.
    pub simulated_us: u64,
    /// The number of operations by outcome.
    pub counts: OperationCounts,
    /// The number of messages sent; absent if they were not counted.
    pub messages: Option<u64>,
    /// The size of the original run, if this one was shrunk.
    pub shrunk_from: Option<PlanSize>,
    /// True if the `shrunk` directory next to the report contains a shrunk version of this failure.
    #[serde(default)]
    pub has_shrunk_run: bool,
    /// The phases of the run with their times, in order.
    pub phases: Vec<PhaseSpan>,
}

/// The verdict of one check, such as `linearizable`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CheckSummary {
    /// The name of the check.
    pub name: String,
    /// The verdict of this check alone.
    pub verdict: Verdict,
    /// The reason for an unknown or vacuous verdict; absent for others.
    pub reason: Option<String>,
}

impl From<&CheckOutcome> for CheckSummary {
    fn from(outcome: &CheckOutcome) -> Self {
        Self { name: outcome.check.clone(), verdict: outcome.verdict, reason: outcome.reason.clone() }
    }
}

/// A phase of the run, with its start and end.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PhaseSpan {
    /// The name of the phase: `start`, `chaos`, `liveness`, `quiet`.
    pub name: String,
    /// The simulated time at which the phase began.
    pub start_us: u64,
    /// The simulated time at which the phase ended.
    pub end_us: u64,
}

/// The time of an event. Several events can have the same time, but no two have the same sequence number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ReportTime {
    /// The simulated time since the start of the run.
    pub time_us: u64,
    /// The position in the total order of all recorded events.
    pub sequence: u64,
}

/// The effect of an operation, as far as its client knows.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum OperationOutcome {
    /// The operation took effect and returned.
    Ok,
    /// The operation did not take effect.
    Fail,
    /// The operation may or may not have taken effect.
    Info,
}

/// A client operation, with its values formatted as strings.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReportOperation {
    /// The operation's index in [`ReportData::operations`]. Violations refer to operations by this id.
    pub id: OpId,
    /// The process that invoked the operation.
    pub process: ProcessId,
    /// The client that issued the operation. Each client gets one timeline lane, even though it continues as a new
    /// process after an indeterminate operation. In a recorded history, this equals the process id.
    pub client: u64,
    /// The name of the operation's function, such as `read` or `append`.
    pub function: String,
    /// The key that the operation accesses, if any.
    pub key: Option<String>,
    /// The arguments of the operation, without the key; empty for a read.
    pub input: String,
    /// The value that the operation returned; absent if there is none.
    pub output: Option<String>,
    /// The time at which the client invoked the operation.
    pub invoke: ReportTime,
    /// The time at which the client received the result or gave up; absent if the operation never completed.
    pub complete: Option<ReportTime>,
    /// The effect of the operation: ok, fail or info.
    pub outcome: OperationOutcome,
    /// The reason why the operation failed or its effect is unknown.
    pub error: Option<String>,
    /// The node that responded or, if that is unknown, the first node that the client contacted.
    pub node: Option<String>,
    /// The nodes that the client contacted, such as `n1, n5, n2`. `None` if the run has no trace.
    #[serde(default)]
    pub attempts: Option<String>,
}

/// A fault, with its time span and its effect.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FaultSpan {
    /// The fault's id in the plan.
    pub id: u32,
    /// The family of the fault, such as `partition` or `disk`. Each family has one lane on the page.
    pub family: String,
    /// The kind of the fault, such as `isolate` or `crash`.
    pub kind: String,
    /// The description of the fault and its targets, in one line.
    pub description: String,
    /// The fault's start time, or its planned start time if it was never injected.
    pub start_us: u64,
    /// The end of the fault; absent if it lasted until the end of the run.
    pub end_us: Option<u64>,
    /// The names of the affected nodes; empty for the whole network.
    pub targets: Vec<String>,
    /// The number of messages, inputs and operations that the fault affected.
    pub effective: u64,
    /// Why the fault was not injected, or `None` if it was.
    pub withheld: Option<String>,
}

/// A node event, such as a crash or an election.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeMark {
    /// The time at which the event happened.
    pub at: ReportTime,
    /// The name of the node on which the event occurred.
    pub node: String,
    /// The event kind. The report draws dedicated symbols for `boot`, `crash`, `restart`, `pause`, `resume`,
    /// `candidate`, `leader` and `step-down`, and a generic marker for all other kinds.
    pub kind: String,
    /// The ballot, view or term in which the event happened.
    pub ballot: Option<String>,
    /// A human-readable description of the event. May be empty.
    pub detail: String,
}

/// Message statistics for a run.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Statistics {
    /// The counts for each message kind, in display order.
    pub messages: Vec<MessageCount>,
}

/// Delivery statistics for one kind of message.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MessageCount {
    /// The name of the message kind.
    pub kind: String,
    /// The number of messages sent.
    pub sent: u64,
    /// The number of messages that never arrived.
    pub dropped: u64,
    /// The number of messages that a fault delayed.
    pub delayed: u64,
    /// The number of messages that arrived more than once.
    pub duplicated: u64,
}
