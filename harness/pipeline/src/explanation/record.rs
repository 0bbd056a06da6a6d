//! Indexes a recorded run for the explanation rules: operations with their requests and responses, executions and
//! restarts.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;
use squall_model::ids::TransactionId;

use squall_engine::facts::{ServerEvent, ServerEventKind, TraceEvent, TraceStep};
use squall_engine::trial::{Actor, FaultEpisode, HistoryLine, RunPhase, RunResult, RunSettings};

use super::traffic::Traffic;
use super::words::{Access, accesses, call, result, written};
use crate::claims::Claim;

/// A crash happens at the end of a simulation step, and its fault is recorded this much later, in microseconds.
pub(super) const STEP_US: u64 = 1_000;
/// The names of the operations that change data, other than transactions.
const WRITES: [&str; 10] =
    ["write", "append", "add", "cas", "put", "delete", "enqueue", "send", "transfer", "broadcast"];

/// The outcome of an operation, as seen by its client.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Ending {
    /// The system responded.
    Answered,
    /// The client reported that the operation had no effect, without having received a response.
    Failed,
    /// The outcome is unknown.
    Unknown,
}

/// The response that a client accepted for an operation.
#[derive(Clone, Debug)]
pub(super) struct Answer {
    /// The time at which the server sent the response.
    pub(super) at_us: u64,
    /// The trace index of the send event.
    pub(super) position: usize,
    pub(super) server: String,
    /// The request that the server responded to, or `None` for raw socket data.
    pub(super) request: Option<TransactionId>,
}

/// An operation from the history, linked to its requests and response in the trace.
#[derive(Clone, Debug)]
pub(super) struct RecordedOperation {
    pub(super) client: u64,
    /// The formatted operation: `append k0 23`.
    pub(super) call: String,
    /// The key and new value, if the operation writes exactly one key.
    pub(super) written: Option<(String, String)>,
    /// True if the operation is of a kind that is known to change data.
    pub(super) is_write: bool,
    /// The result, if the operation returned one.
    pub(super) result: Option<String>,
    /// The history index of the operation's invocation.
    pub(super) invocation: usize,
    /// The history index of the operation's completion, if it succeeded.
    pub(super) success: Option<usize>,
    pub(super) invoked_us: u64,
    pub(super) ended_us: Option<u64>,
    pub(super) ending: Ending,
    /// The requests that the client sent for the operation, in order.
    pub(super) requests: Vec<TransactionId>,
    /// The servers that the client contacted, in order, with consecutive duplicates removed.
    pub(super) asked: Vec<String>,
    pub(super) answer: Option<Answer>,
}

impl std::fmt::Display for RecordedOperation {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} of client {}", self.call, self.client)
    }
}

/// Server replies and their trace indexes, keyed by server, client and request.
type SentReplies<'a> = BTreeMap<(&'a str, &'a str, TransactionId), Vec<(usize, &'a TraceEvent)>>;

/// A recorded run, indexed by requests.
pub(super) struct RecordedRun<'a> {
    pub(super) outcome: &'a RunResult,
    pub(super) clients: u64,
    /// How long the system may take to recover after the last fault.
    pub(super) recovery_us: u64,
    pub(super) operations: Vec<RecordedOperation>,
    pub(super) traffic: Traffic<'a>,
    /// The claims behind the sentences that describe a cause, each with its time.
    pub(super) claims: RefCell<Vec<(u64, Claim)>>,
    /// Maps each request to the operation that first sent it.
    owners: BTreeMap<TransactionId, usize>,
    /// The servers and times at which each request was executed.
    executions: BTreeMap<TransactionId, Vec<(&'a str, u64)>>,
    /// The requests whose responses were accepted by their clients.
    answered: BTreeSet<TransactionId>,
    /// The trace index of the first event that violated an internal invariant.
    breach: Option<usize>,
}

impl<'a> RecordedRun<'a> {
    pub(super) fn new(outcome: &'a RunResult, config: &RunSettings) -> Self {
        let (clients, recovery_us) = (u64::from(config.clients), config.recovery_ms.saturating_mul(1_000));
        let operations = operations(&outcome.lines, clients.max(1));
        let (owners, executions, answered) = (BTreeMap::new(), BTreeMap::new(), BTreeSet::new());
        let breach = outcome.trace.iter().position(|entry| entry.what == TraceStep::Breach);
        let (traffic, claims) = (Traffic::new(outcome), RefCell::default());
        let mut run = Self {
            outcome,
            traffic,
            claims,
            clients,
            recovery_us,
            operations,
            owners,
            executions,
            answered,
            breach,
        };
        run.add_requests();
        run.add_answers();
        for entry in outcome.trace.iter().filter(|entry| is_execution(entry)) {
            for request in &entry.requests {
                run.executions.entry(*request).or_default().push((&entry.node, entry.time));
            }
        }
        run
    }

    /// Assigns each client request to its operation.
    fn add_requests(&mut self) {
        let mut of_client: BTreeMap<String, Vec<usize>> = BTreeMap::new();
        for (index, operation) in self.operations.iter().enumerate() {
            of_client.entry(format!("c{}", operation.client)).or_default().push(index);
        }
        let sent = |entry: &&TraceEvent| entry.what == TraceStep::Send && entry.kind == "request";
        for entry in self.outcome.trace.iter().filter(sent) {
            let Some(own) = of_client.get(&entry.node) else { continue };
            // A client runs one operation at a time, so the request belongs to its most recently invoked one.
            let begun = own.partition_point(|index| self.operations[*index].invoked_us <= entry.time);
            let Some(index) = begun.checked_sub(1).map(|last| own[last]) else { continue };
            for request in &entry.requests {
                let owner = *self.owners.entry(*request).or_insert(index);
                // The client may still retry a request at the very timestamp at which its operation completes.
                let is_repetition =
                    self.operations[owner].ended_us.is_none_or(|ended_us| entry.time <= ended_us);
                let index = if is_repetition { owner } else { index };
                if !self.operations[index].requests.contains(request) {
                    self.operations[index].requests.push(*request);
                }
                let asked = &mut self.operations[index].asked;
                asked.extend(entry.peer.clone().filter(|server| asked.last() != Some(server)));
            }
        }
    }

    /// Finds the response that completed each operation.
    fn add_answers(&mut self) {
        let mut ended: BTreeMap<(String, u64), usize> = BTreeMap::new();
        for (index, operation) in self.operations.iter().enumerate() {
            if let (Some(at_us), Ending::Answered) = (operation.ended_us, operation.ending) {
                ended.entry((format!("c{}", operation.client), at_us)).or_insert(index);
            }
        }
        let mut sent: SentReplies<'_> = BTreeMap::new();
        // The trace index and time of the latest send, keyed by sender, receiver and content.
        let mut sent_data: BTreeMap<(&str, &str, &str), (usize, u64)> = BTreeMap::new();
        let is_data = |entry: &TraceEvent| entry.is_one_of(&["tcp-data", "udp"]);
        let mut received: BTreeMap<&str, &TraceEvent> = BTreeMap::new();
        for (position, entry) in self.outcome.trace.iter().enumerate() {
            match (entry.what, entry.peer.as_deref(), entry.requests.first()) {
                (TraceStep::Send, Some(peer), Some(request)) if entry.kind == "reply" => {
                    sent.entry((&entry.node, peer, *request)).or_default().push((position, entry));
                }
                (TraceStep::Send, Some(peer), None) if is_data(entry) => {
                    sent_data.insert((&entry.node, peer, &entry.detail), (position, entry.time));
                }
                // On sockets, the response is the data whose arrival completes the operation.
                (TraceStep::Receive, Some(server), None) if is_data(entry) => {
                    let index = ended.get(&(entry.node.clone(), entry.time));
                    let sending = sent_data.get(&(server, entry.node.as_str(), entry.detail.as_str()));
                    if let (Some(index), Some(&(position, at_us))) = (index, sending) {
                        self.operations[*index].answer =
                            Some(Answer { at_us, position, server: server.into(), request: None });
                    }
                }
                (TraceStep::Receive, ..) => {
                    received.insert(&entry.node, entry);
                }
                (TraceStep::Answer, ..) => {
                    let Some(reply) = received.get(entry.node.as_str()) else { continue };
                    let (Some(server), Some(request)) = (&reply.peer, reply.requests.first()) else {
                        continue;
                    };
                    self.answered.insert(*request);
                    let Some(index) = ended.get(&(entry.node.clone(), entry.time)) else { continue };
                    let sendings = sent.get(&(server.as_str(), entry.node.as_str(), *request));
                    let sending =
                        sendings.into_iter().flatten().find(|(_, one)| one.arrivals.contains(&reply.time));
                    let (position, at_us) =
                        sending.map_or((position, entry.time), |(at, one)| (*at, one.time));
                    let answer = Answer { at_us, position, server: server.clone(), request: Some(*request) };
                    self.operations[*index].answer = Some(answer);
                }
                _ => {}
            }
        }
    }

    /// Records a claim that the description of a cause relies on.
    pub(super) fn claim(&self, at_us: u64, claim: Claim) {
        self.claims.borrow_mut().push((at_us, claim));
    }

    /// Returns the faults that were active at some time within a range.
    pub(super) fn faults(
        &self,
        from_us: u64,
        to_us: u64,
    ) -> impl DoubleEndedIterator<Item = &'a FaultEpisode> + Clone + use<'a> {
        self.outcome.faults.iter().filter(move |fault| {
            fault.withheld.is_none()
                && fault.start_us <= to_us
                && fault.end_us.is_none_or(|end_us| end_us >= from_us)
        })
    }

    /// Returns a clause for a message that reaches a paused server, which reads it only later.
    pub(super) fn while_paused(&self, node: &str, at_us: u64) -> &'static str {
        let last = events_of(self.outcome, node, 0, at_us.saturating_sub(1)).rfind(|event| {
            matches!(
                event.what,
                ServerEventKind::Pause | ServerEventKind::Resume | ServerEventKind::Crash { .. }
            )
        });
        if last.is_some_and(|event| event.what == ServerEventKind::Pause) { " while paused" } else { "" }
    }

    /// Returns the keys and values that a successful operation read.
    pub(super) fn reads(&self, operation: &RecordedOperation) -> Vec<(String, &'a Value)> {
        operation.success.map(|at| accesses(&self.outcome.lines[at], Access::Read)).unwrap_or_default()
    }

    /// Returns the keys and values that a successful operation wrote or appended.
    pub(super) fn writes(&self, operation: &RecordedOperation) -> Vec<(String, &'a Value)> {
        operation.success.map(|at| accesses(&self.outcome.lines[at], Access::Write)).unwrap_or_default()
    }

    /// Returns the first event that violated an internal invariant, with its trace index.
    pub(super) fn breach(&self) -> Option<(usize, &'a TraceEvent)> {
        self.breach.map(|position| (position, &self.outcome.trace[position]))
    }

    /// Returns the operation that first sent a request.
    pub(super) fn owner(&self, request: TransactionId) -> Option<&RecordedOperation> {
        self.owner_id(request).map(|id| &self.operations[id])
    }

    /// Returns the id of the operation that first sent a request.
    pub(super) fn owner_id(&self, request: TransactionId) -> Option<usize> {
        self.owners.get(&request).copied()
    }

    /// Returns a node's display name, such as `client 7` for `c7`. The extra client that changes the cluster
    /// configuration is shown as `admin`.
    pub(super) fn name(&self, node: &str) -> String {
        let is_server = self.outcome.nodes.iter().any(|server| server == node);
        match node.strip_prefix('c').and_then(|number| number.parse::<u64>().ok()).filter(|_| !is_server) {
            Some(client) if client < self.clients => format!("client {client}"),
            Some(_) => "admin".into(),
            None => node.into(),
        }
    }

    /// Describes a server event, including the operation that it concerns.
    pub(super) fn in_words(&self, entry: &TraceEvent) -> String {
        let mut words = entry.words.clone();
        if let Some(operation) = entry.requests.first().and_then(|request| self.owner(*request)) {
            let named = operation.to_string();
            words = words.replace("a request", &named).replace("a transaction", &named);
        }
        format!("{} {words}", entry.node)
    }

    /// Returns the servers and times at which a request was executed, in order.
    pub(super) fn executions(&self, request: TransactionId) -> &[(&'a str, u64)] {
        self.executions.get(&request).map_or(&[], Vec::as_slice)
    }

    /// Returns true if the client accepted a response to the request.
    pub(super) fn is_answered(&self, request: TransactionId) -> bool {
        self.answered.contains(&request)
    }

    /// Returns true if the trace shows when servers execute requests.
    pub(super) fn shows_executions(&self) -> bool {
        !self.executions.is_empty()
    }

    /// Returns the last time at or before `at_us` at which a server started; 0 if it never restarted.
    pub(super) fn last_start(&self, server: &str, at_us: u64) -> u64 {
        let is_start = |entry: &&TraceEvent| {
            entry.node == server && entry.is_one_of(&["booted", "server-started"]) && entry.time <= at_us
        };
        self.outcome.trace.iter().filter(is_start).map(|entry| entry.time).next_back().unwrap_or(0)
    }

    /// Returns the first operation without a response after all faults ended or, if the run stopped before then, the
    /// first one overall.
    pub(super) fn unanswered(&self) -> Option<&RecordedOperation> {
        let healed = self.outcome.phases.iter().find(|(phase, _)| *phase == RunPhase::Liveness);
        let last_end_us = self.outcome.faults.iter().filter_map(|fault| fault.end_us).max().unwrap_or(0);
        let healed_us = healed.map_or(0, |(_, at_us)| last_end_us.max(*at_us));
        let mut later = self.operations.iter().filter(|operation| operation.invoked_us >= healed_us);
        later.find(|operation| operation.ending != Ending::Answered)
    }

    /// Returns true if an operation's response says something about earlier writes.
    pub(super) fn observes(&self, operation: &RecordedOperation) -> bool {
        !operation.is_write
            || operation.result.is_some()
            || self.outcome.lines[operation.invocation].f == "cas"
    }

    /// Returns true if an operation began after all faults had ended.
    pub(super) fn is_after_faults(&self, operation: &RecordedOperation) -> bool {
        self.outcome
            .phases
            .iter()
            .any(|(phase, at_us)| *phase == RunPhase::Liveness && *at_us <= operation.invoked_us)
            && self
                .outcome
                .faults
                .iter()
                .all(|fault| fault.end_us.is_some_and(|at_us| at_us <= operation.invoked_us))
    }

    /// Returns the last message that a node received before a position in the trace.
    pub(super) fn received_before(&self, node: &str, position: usize) -> Option<&'a TraceEvent> {
        let earlier = self.outcome.trace.iter().take(position).rev();
        earlier.into_iter().find(|entry| entry.what == TraceStep::Receive && entry.node == node)
    }

    /// Returns true if a server loaded state from another server or from disk, in which case its execution events do
    /// not account for all of its data.
    pub(super) fn has_taken_over_data(&self, server: &str) -> bool {
        let takes_over = |entry: &TraceEvent| {
            entry.node == server
                && entry.what == TraceStep::Event
                && !is_execution(entry)
                && entry.version.is_some()
        };
        self.outcome.trace.iter().any(takes_over)
    }
}

/// Returns true if a trace entry records the execution of a request.
pub(super) fn is_execution(entry: &TraceEvent) -> bool {
    entry.what == TraceStep::Event && entry.is_one_of(&["executed", "shard-executed"])
}

/// Pairs invocations with completions to form operations, in invocation order.
pub(super) fn operations(lines: &[HistoryLine], clients: u64) -> Vec<RecordedOperation> {
    let mut operations: Vec<RecordedOperation> = Vec::new();
    let mut open: BTreeMap<u64, (usize, &HistoryLine)> = BTreeMap::new();
    for (position, line) in lines.iter().enumerate() {
        let Actor::Process(process) = line.process else { continue };
        if line.kind == "invoke" {
            open.insert(process, (operations.len(), line));
            operations.push(RecordedOperation {
                client: process % clients,
                call: call(line),
                written: written(line),
                is_write: WRITES.contains(&line.f.as_str()) || !accesses(line, Access::Write).is_empty(),
                result: None,
                invocation: position,
                success: None,
                invoked_us: line.time / 1_000,
                ended_us: None,
                ending: Ending::Unknown,
                requests: Vec::new(),
                asked: Vec::new(),
                answer: None,
            });
            continue;
        }
        let Some((index, invocation)) = open.remove(&process) else { continue };
        let operation = &mut operations[index];
        operation.ended_us = Some(line.time / 1_000);
        operation.success = (line.kind == "ok").then_some(position);
        operation.ending = match (line.kind, line.error.as_deref()) {
            ("ok", _) | ("fail", Some("precondition")) => Ending::Answered,
            ("fail", _) => Ending::Failed,
            _ => Ending::Unknown,
        };
        if line.kind == "ok" && (["read", "txn"].contains(&line.f.as_str()) || line.value != invocation.value)
        {
            operation.result = result(line);
        } else if line.error.as_deref() == Some("precondition") {
            operation.result = Some("the comparison failed".into());
        }
    }
    operations
}

/// Returns a server's events within a time range.
pub(super) fn events_of<'a>(
    outcome: &'a RunResult,
    node: &str,
    from_us: u64,
    to_us: u64,
) -> impl DoubleEndedIterator<Item = &'a ServerEvent> + use<'a> {
    let server = outcome.nodes.iter().position(|own| own == node);
    outcome
        .node_events
        .iter()
        .filter(move |event| Some(event.server) == server && (from_us..=to_us).contains(&event.time_us))
}
