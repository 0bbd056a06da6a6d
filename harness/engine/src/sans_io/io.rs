//! The I/O interface of a sans-IO node: messages, replies, disk records, random numbers and events.
//!
//! Each request is queued as an effect. The simulated world applies the effects in order after the handler returns.

use std::fmt::Display;
use std::time::Duration;

use squall_model::node::{Effects, Micros, NodeId, Output, SyncRequest};
use squall_workloads::{Decide, OpError};

use crate::facts::ServerEventKind;
use crate::sim::NodeLog;

use super::host::{Blame, Host, HostState, SansIoEvent, SansIoTimer};
use super::message::SansIoMessage;
use super::{RequestId, ResultOf, SansIoNode};

/// The handle through which a [`SansIoNode`] performs I/O during one handler call.
#[derive(Debug)]
pub struct Io<N: SansIoNode> {
    pub(super) now: Micros,
    pub(super) node: NodeId,
    pub(super) decide: Decide,
    pub(super) state: HostState,
    pub(super) effects: Effects<Host<N>>,
    /// The number of writes to fsync, if the handler requested an fsync.
    synced_writes: Option<usize>,
    /// The number of outputs queued before the first blocking fsync.
    early_outputs: Option<usize>,
    flush: Option<u64>,
}

impl<N: SansIoNode> Io<N> {
    pub(super) fn new(
        now: Micros,
        node: NodeId,
        decide: Decide,
        state: HostState,
        effects: Effects<Host<N>>,
    ) -> Self {
        Self { now, node, decide, state, effects, synced_writes: None, early_outputs: None, flush: None }
    }

    /// Returns the node's wall-clock time. Faults can make this clock jump or drift.
    pub fn now(&self) -> Duration {
        Duration::from_micros(self.now.0)
    }

    /// Returns the node's monotonic time, like `Instant`. Unlike [`now`](Self::now), it is not affected by clock jumps.
    pub fn steady(&self) -> Duration {
        Duration::from_micros(self.now.0.saturating_add_signed(-self.effects.clock_jumps_us))
    }

    /// Sends a message to node `to`. Nodes are numbered from 1.
    ///
    /// # Panics
    ///
    /// Panics if `to` is 0 or too large to be a node number.
    pub fn send(&mut self, to: u64, message: N::Message) {
        assert!(to > 0, "nodes are numbered from 1");
        let to = NodeId(u32::try_from(to).expect("a node has a small number"));
        let number = self.state.next_number(to);
        self.effects.send(to, SansIoMessage::Peer { number, message });
    }

    /// Replies to a client request. The reply is sent only if this node received the request since its last boot and
    /// has not replied yet, so every replica can safely reply to each request that it executes.
    ///
    /// Reply with an error only if the operation definitely has not taken effect and never will. [`OpError::NotLeader`]
    /// makes the client switch to another node.
    pub fn reply(&mut self, request: RequestId, result: Result<ResultOf<N>, OpError>) {
        if let Some(client) = self.state.requests.remove(&request) {
            self.effects.event(SansIoEvent::seen("reply-sent", String::new()));
            self.effects.send(client, SansIoMessage::Reply(request, result));
        }
    }

    /// Replies to a request that another node received. `clients` is the number of clients in the run.
    #[doc(hidden)]
    pub fn reply_for_other(
        &mut self,
        request: RequestId,
        clients: u32,
        result: Result<ResultOf<N>, OpError>,
    ) {
        let index = u32::try_from((request.0 >> 32) % u64::from(clients)).expect("few clients");
        self.state.requests.insert(request, NodeId(NodeId::FIRST_CLIENT + index));
        self.reply(request, result);
    }

    /// Rejects a request because this node is not the leader. The client switches to `leader`, or to the next node if
    /// the leader is unknown.
    pub fn redirect(&mut self, request: RequestId, leader: Option<u64>) {
        let leader = leader.filter(|leader| *leader > 0).map(|leader| format!("n{leader}"));
        self.reply(request, Err(OpError::NotLeader(leader)));
    }

    /// Returns a random number.
    pub fn random(&mut self) -> u64 {
        self.state.draws += 1;
        let key = [u64::from(self.node.0), self.state.incarnation, self.state.draws];
        self.decide.at("driven.random", &key).u64()
    }

    /// Appends a record to the disk. A crash may lose it until a [`sync`](Self::sync) or [`flush`](Self::flush)
    /// completes.
    pub fn write(&mut self, record: N::Record) {
        self.effects.persist(record);
    }

    /// Atomically and durably replaces all records on disk, like writing, fsyncing and renaming a new file.
    pub fn rewrite(&mut self, records: Vec<N::Record>) {
        self.effects.replace(records);
    }

    /// Makes all records written so far durable, like a blocking fsync. Anything that the node sends afterwards, in
    /// this call or a later one, is held until the fsync completes.
    pub fn sync(&mut self) {
        self.synced_writes = Some(self.effects.writes.len());
        self.early_outputs.get_or_insert(self.effects.outputs.len());
    }

    /// Starts a background fsync of all records written so far. Returns a flush number, which is passed to
    /// [`SansIoNode::flushed`] on completion.
    pub fn flush(&mut self) -> u64 {
        self.synced_writes = Some(self.effects.writes.len());
        self.state.flushes += 1;
        self.flush = Some(self.state.flushes);
        self.state.flushes
    }

    /// Schedules the next tick after `time` on the node's clock instead of the regular interval. The last call wins.
    pub fn tick_after(&mut self, time: Duration) {
        let time = u64::try_from(time.as_micros()).expect("a time of this century");
        self.effects.arm_after(SansIoTimer::Tick, Micros(time));
    }

    /// Reports a correctness violation in the node, which makes the run invalid.
    pub fn fail(&mut self, kind: &'static str, message: impl Into<String>) {
        self.fail_for(Blame::Node, kind, message.into());
    }

    /// Reports a failure that may not be the node's fault. `blame` specifies what is responsible.
    #[doc(hidden)]
    pub fn fail_for(&mut self, blame: Blame, kind: &'static str, message: String) {
        self.effects.event(SansIoEvent::failure(blame, kind, message));
    }

    /// Reports an event, which appears in the report of a failing run. Events can also trigger faults, so report the
    /// steps at which a crash is most dangerous.
    pub fn event(&mut self, kind: &'static str, detail: impl Into<String>) {
        self.effects.event(SansIoEvent::reported(kind, detail.into()));
    }

    /// Adds a note, such as `reads 7 from its cache`, to the diagram of a failing run. Notes never trigger faults.
    pub fn note(&mut self, words: impl Into<String>) {
        self.effects.event(SansIoEvent::seen("note", words.into()));
    }

    /// Records a state variable, as in `io.show("k0", value)`. The report shows its value at any point in the run.
    pub fn show(&mut self, name: &str, value: impl Display) {
        NodeLog::add(ServerEventKind::Show { name: name.into(), value: value.to_string() });
    }

    /// Returns the updated host state and the effects that the node's handler queued.
    pub(super) fn finish(mut self) -> (HostState, Effects<Host<N>>) {
        self.effects.sync = SyncRequest::Explicit {
            writes: self.synced_writes,
            early_outputs: self.early_outputs.unwrap_or(self.effects.outputs.len()),
            blocks: self.early_outputs.is_some(),
            then: self.flush.map(SansIoTimer::Flushed),
        };
        debug_assert!(self.effects.outputs.iter().all(|output| !matches!(output, Output::Answer(_))));
        (self.state, self.effects)
    }
}
