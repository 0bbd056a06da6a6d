//! The facts of a recorded run, for servers, applications and Rust systems alike. Nothing here draws a conclusion.
//!
//! [`RecordedRun`] indexes the recording, and [`sequence`] orders all of it. A [`path`] is the table of what each node did
//! with one value or id. [`failure`] selects the write or the ids that a violation is about.

pub(crate) mod assertion;
pub(crate) mod disputed;
pub(crate) mod exchange;
mod exits;
pub(crate) mod failure;
pub(crate) mod logs;
pub(crate) mod operations;
pub(crate) mod outage;
pub(crate) mod path;
pub(crate) mod protocol;
pub(crate) mod replicas;
pub(crate) mod sequence;
pub(crate) mod spans;
pub(crate) mod traffic;
pub(crate) mod write_trace;

use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;
use squall_engine::facts::{ServerEvent, ServerEventKind, TraceEvent, TraceKind, TraceStep};
use squall_engine::trial::{FaultEpisode, RunPhase, RunResult, RunSettings};
use squall_model::ids::TransactionId;
use squall_model::protocols::ReadPath;

use super::words::{Access, accesses};
use crate::observed::roles::{RoleChange, role_changes};
use operations::{Answer, operations};
pub(crate) use operations::{Ending, RecordedOperation};
use traffic::Traffic;

/// A crash happens at the end of a simulation step, and its fault is recorded this much later, in microseconds.
pub(crate) const STEP_US: u64 = 1_000;

/// Server replies and their trace indexes, keyed by server, client and request.
type SentReplies<'a> = BTreeMap<(&'a str, &'a str, TransactionId), Vec<(usize, &'a TraceEvent)>>;

/// A recorded run, indexed by requests.
pub(crate) struct RecordedRun<'a> {
    pub(crate) outcome: &'a RunResult,
    pub(crate) clients: u64,
    pub(crate) operations: Vec<RecordedOperation>,
    pub(crate) traffic: Traffic<'a>,
    pub(crate) has_programs: bool,
    pub(crate) is_built_in: bool,
    /// True if a built-in leader may serve reads under a lease.
    pub(crate) has_leases: bool,
    roles: OnceCell<Vec<RoleChange>>,
    /// The trace index of a message that carries each log entry, by the entry's digest.
    carriers: OnceCell<BTreeMap<u64, usize>>,
    /// Maps each request to the operation that first sent it.
    owners: BTreeMap<TransactionId, usize>,
    /// The events in which servers executed each request.
    executions: BTreeMap<TransactionId, Vec<&'a TraceEvent>>,
    /// The requests whose responses were accepted by their clients.
    answered: BTreeSet<TransactionId>,
    /// The trace index of the first event that violated an internal invariant.
    breach: Option<usize>,
}

impl<'a> RecordedRun<'a> {
    pub(crate) fn new(outcome: &'a RunResult, config: &RunSettings) -> Self {
        let clients = u64::from(config.clients);
        let mut run = Self {
            outcome,
            clients,
            operations: operations(outcome, clients.max(1)),
            traffic: Traffic::new(outcome),
            has_programs: cfg!(feature = "programs") && config.system().has_programs,
            is_built_in: config.system().is_in_squall,
            has_leases: config.tuning.reads == ReadPath::Lease,
            roles: OnceCell::new(),
            carriers: OnceCell::new(),
            owners: BTreeMap::new(),
            executions: BTreeMap::new(),
            answered: BTreeSet::new(),
            breach: outcome.trace.iter().position(|entry| entry.what == TraceStep::Breach),
        };
        run.add_requests();
        run.add_answers();
        for entry in outcome.trace.iter().filter(|entry| is_execution(entry)) {
            for request in &entry.requests {
                run.executions.entry(*request).or_default().push(entry);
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
        let sent = |entry: &&TraceEvent| entry.what == TraceStep::Send && entry.kind == TraceKind::Request;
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
        let is_data = |entry: &TraceEvent| entry.is_one_of(&[TraceKind::TcpData, TraceKind::Udp]);
        let mut received: BTreeMap<&str, &TraceEvent> = BTreeMap::new();
        for (position, entry) in self.outcome.trace.iter().enumerate() {
            match (entry.what, entry.peer.as_deref(), entry.requests.first()) {
                (TraceStep::Send, Some(peer), Some(request)) if entry.kind == TraceKind::Reply => {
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

    pub(crate) fn roles(&self) -> &[RoleChange] {
        self.roles.get_or_init(|| role_changes(self.outcome))
    }

    /// Returns the events of all servers within a time range.
    pub(crate) fn events(
        &self,
        from_us: u64,
        to_us: u64,
    ) -> impl DoubleEndedIterator<Item = &'a ServerEvent> + Clone + use<'a> {
        self.outcome.node_events.iter().filter(move |event| (from_us..=to_us).contains(&event.time_us))
    }

    /// Returns one server's events within a time range.
    pub(crate) fn events_of(
        &self,
        node: &str,
        from_us: u64,
        to_us: u64,
    ) -> impl DoubleEndedIterator<Item = &'a ServerEvent> + Clone + use<'a> {
        let server = self.outcome.nodes.iter().position(|own| own == node);
        self.events(from_us, to_us).filter(move |event| Some(event.server) == server)
    }

    pub(crate) fn server_of(&self, event: &ServerEvent) -> &'a str {
        &self.outcome.nodes[event.server]
    }

    /// Returns a server's first crash within a time range.
    pub(crate) fn crash(&self, node: &str, from_us: u64, to_us: u64) -> Option<&'a ServerEvent> {
        self.events_of(node, from_us, to_us).find(|event| event.what.is_crash())
    }

    /// Returns a server's last boot within a time range.
    pub(crate) fn boot(&self, node: &str, from_us: u64, to_us: u64) -> Option<&'a ServerEvent> {
        self.events_of(node, from_us, to_us).rfind(|event| is_boot(event))
    }

    /// Returns the time at which a phase began, if the run reached it.
    pub(crate) fn start_of(&self, phase: RunPhase) -> Option<u64> {
        self.outcome.phases.iter().find(|(own, _)| *own == phase).map(|(_, at_us)| *at_us)
    }

    /// Returns the faults that were active at some time within a range.
    pub(crate) fn faults(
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

    /// Returns the time at which the last fault ended.
    pub(crate) fn healed_us(&self) -> u64 {
        self.faults(0, u64::MAX).map(|fault| fault.end_us.unwrap_or(u64::MAX)).max().unwrap_or(0)
    }

    /// Returns the arrivals of an operation's requests at the servers, up to `to_us`. A server that refers the
    /// client to another at once has not taken the request, so that arrival does not count.
    pub(crate) fn arrivals_of(&self, operation: &RecordedOperation, to_us: u64) -> Vec<&'a TraceEvent> {
        let client = Some(format!("c{}", operation.client));
        let during = operation.invoked_us..=operation.ended_us.unwrap_or(u64::MAX);
        let is_referred = |arrival: &TraceEvent| {
            self.traffic.within(arrival.time, arrival.time).iter().any(|entry| {
                (entry.what, &entry.node, &entry.peer) == (TraceStep::Send, &arrival.node, &client)
                    && entry.requests == arrival.requests
                    && entry.kind != TraceKind::Reply
            })
        };
        let is_arrival = |entry: &&TraceEvent| {
            entry.kind == TraceKind::Request
                && entry.peer == client
                && entry.requests.iter().any(|request| operation.requests.contains(request))
                && self.traffic.is_received(entry)
                && !is_referred(entry)
                // A faulty client may give another operation the same number.
                && self.traffic.sending(entry).is_some_and(|sent| during.contains(&sent.time))
        };
        self.traffic.within(operation.invoked_us, to_us).iter().filter(is_arrival).collect()
    }

    /// Returns a clause for a message that reaches a paused server, which reads it only later.
    pub(crate) fn while_paused(&self, node: &str, at_us: u64) -> &'static str {
        let last = self.events_of(node, 0, at_us.saturating_sub(1)).rfind(|event| {
            matches!(
                event.what,
                ServerEventKind::Pause | ServerEventKind::Resume | ServerEventKind::Crash { .. }
            )
        });
        if last.is_some_and(|event| event.what == ServerEventKind::Pause) { " while paused" } else { "" }
    }

    /// Returns the keys and values that a successful operation read.
    pub(crate) fn reads(&self, operation: &RecordedOperation) -> Vec<(String, &'a Value)> {
        operation.success.map(|at| accesses(&self.outcome.lines[at], Access::Read)).unwrap_or_default()
    }

    /// Returns the keys and values that a successful operation wrote or appended.
    pub(crate) fn writes(&self, operation: &RecordedOperation) -> Vec<(String, &'a Value)> {
        operation.success.map(|at| accesses(&self.outcome.lines[at], Access::Write)).unwrap_or_default()
    }

    /// Returns the keys that an operation accesses.
    pub(crate) fn keys(&self, operation: &RecordedOperation) -> BTreeSet<String> {
        let line = &self.outcome.lines[operation.invocation];
        let steps = [Access::Read, Access::Write].into_iter().flat_map(|access| accesses(line, access));
        steps.map(|(key, _)| key).chain(line.key.clone()).collect()
    }

    /// Returns the first event that violated an internal invariant, with its trace index.
    pub(crate) fn breach(&self) -> Option<(usize, &'a TraceEvent)> {
        self.breach.map(|position| (position, &self.outcome.trace[position]))
    }

    /// Returns the operation that first sent a request.
    pub(crate) fn owner(&self, request: TransactionId) -> Option<&RecordedOperation> {
        self.owner_id(request).map(|id| &self.operations[id])
    }

    /// Returns the id of the operation that first sent a request.
    pub(crate) fn owner_id(&self, request: TransactionId) -> Option<usize> {
        self.owners.get(&request).copied()
    }

    /// Returns a node's display name, such as `client 7` for `c7`. The extra client that changes the cluster
    /// configuration is shown as `admin`.
    pub(crate) fn name(&self, node: &str) -> String {
        let is_server = self.outcome.nodes.iter().any(|server| server == node);
        match node.strip_prefix('c').and_then(|number| number.parse::<u64>().ok()).filter(|_| !is_server) {
            Some(client) if client < self.clients => format!("client {client}"),
            Some(_) => "admin".into(),
            None => node.into(),
        }
    }

    /// Returns the events in which servers executed a request, in order.
    pub(crate) fn executions(&self, request: TransactionId) -> &[&'a TraceEvent] {
        self.executions.get(&request).map_or(&[], Vec::as_slice)
    }

    /// Returns true if the client accepted a response to the request.
    pub(crate) fn is_answered(&self, request: TransactionId) -> bool {
        self.answered.contains(&request)
    }

    /// Returns true if the trace shows when servers execute requests.
    pub(crate) fn shows_executions(&self) -> bool {
        !self.executions.is_empty()
    }

    /// Returns the last time at or before `at_us` at which a server started; 0 if it never restarted.
    pub(crate) fn last_start(&self, server: &str, at_us: u64) -> u64 {
        let is_start = |entry: &&TraceEvent| {
            entry.node == server
                && entry.is_one_of(&[TraceKind::Booted, TraceKind::ServerStarted])
                && entry.time <= at_us
        };
        self.outcome.trace.iter().filter(is_start).map(|entry| entry.time).next_back().unwrap_or(0)
    }

    /// Returns the first operation without a response after all faults ended or, if the run stopped before then, the
    /// first one overall.
    pub(crate) fn unanswered(&self) -> Option<&RecordedOperation> {
        let last_end_us = self.outcome.faults.iter().filter_map(|fault| fault.end_us).max().unwrap_or(0);
        let healed_us = self.start_of(RunPhase::Liveness).map_or(0, |at_us| last_end_us.max(at_us));
        let mut later = self.operations.iter().filter(|operation| operation.invoked_us >= healed_us);
        later.find(|operation| operation.ending != Ending::Answered)
    }

    /// Returns true if an operation's response says something about earlier writes.
    pub(crate) fn observes(&self, operation: &RecordedOperation) -> bool {
        !operation.is_write
            || operation.result.is_some()
            || self.outcome.lines[operation.invocation].f == "cas"
    }

    /// Returns true if an operation began after all faults had ended.
    pub(crate) fn is_after_faults(&self, operation: &RecordedOperation) -> bool {
        let is_earlier = |at_us: Option<u64>| at_us.is_some_and(|at_us| at_us <= operation.invoked_us);
        is_earlier(self.start_of(RunPhase::Liveness))
            && self.outcome.faults.iter().all(|fault| is_earlier(fault.end_us))
    }

    /// Returns the last message that a node received before a position in the trace.
    pub(crate) fn received_before(&self, node: &str, position: usize) -> Option<&'a TraceEvent> {
        let earlier = self.outcome.trace.iter().take(position).rev();
        earlier.into_iter().find(|entry| entry.what == TraceStep::Receive && entry.node == node)
    }

    /// Returns true if a server loaded state from another server or from disk, in which case its execution events do
    /// not account for all of its data.
    pub(crate) fn has_taken_over_data(&self, server: &str) -> bool {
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
pub(crate) fn is_execution(entry: &TraceEvent) -> bool {
    entry.what == TraceStep::Event && entry.is_one_of(&[TraceKind::Executed, TraceKind::ShardExecuted])
}

pub(crate) fn is_boot(event: &ServerEvent) -> bool {
    matches!(event.what, ServerEventKind::Boot { .. })
}
