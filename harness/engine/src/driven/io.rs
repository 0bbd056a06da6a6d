//! The means by which a sans-IO node acts: messages, replies, records, random numbers and events.
//!
//! Everything is an effect of the current call, in the order in which the node requested it. The simulated world carries it
//! out when the call is over.

use std::fmt::Display;
use std::time::Duration;

use squall_model::node::{Effects, Micros, NodeId, Output, SyncRequest};
use squall_workloads::{Decide, OpError};

use crate::facts::Happening;
use crate::sim::NodeLog;

use super::host::{Blame, DrivenEvent, DrivenTimer, Host, HostState};
use super::message::DrivenMessage;
use super::{DrivenNode, RequestId, ResultOf};

/// The means by which a [`DrivenNode`] acts in one call.
#[derive(Debug)]
pub struct Io<N: DrivenNode> {
    pub(super) now: Micros,
    pub(super) node: NodeId,
    pub(super) decide: Decide,
    pub(super) state: HostState,
    pub(super) effects: Effects<Host<N>>,
    /// The number of writes that a sync covers, if this call has requested one.
    synced_writes: Option<usize>,
    /// The number of outputs before the first sync that the node waits for.
    early_outputs: Option<usize>,
    flush: Option<u64>,
}

impl<N: DrivenNode> Io<N> {
    pub(super) fn new(
        now: Micros,
        node: NodeId,
        decide: Decide,
        state: HostState,
        effects: Effects<Host<N>>,
    ) -> Self {
        Self { now, node, decide, state, effects, synced_writes: None, early_outputs: None, flush: None }
    }

    /// Returns the time by the node's own clock. Faults can make it jump, or run too fast or too slowly.
    pub fn now(&self) -> Duration {
        Duration::from_micros(self.now.0)
    }

    /// Returns the time by a clock of the node that never jumps, as `Instant` shows it. It differs from [`now`](Self::now) by the
    /// jumps of the wall clock.
    pub fn steady(&self) -> Duration {
        Duration::from_micros(self.now.0.saturating_add_signed(-self.effects.clock_jumps_us))
    }

    /// Sends a message to a node, by its number from 1.
    ///
    /// # Panics
    ///
    /// If the number is 0 or too large for any node.
    pub fn send(&mut self, to: u64, message: N::Message) {
        assert!(to > 0, "nodes are numbered from 1");
        let to = NodeId(u32::try_from(to).expect("a node has a small number"));
        let number = self.state.next_number(to);
        self.effects.send(to, DrivenMessage::Peer { number, message });
    }

    /// Returns the result of a client's request. The client gets it if this node has received the request since its last
    /// start, and has not replied yet. So every replica may reply to each request that it executes.
    ///
    /// Return an error only if the operation certainly has no effect, now or later. With
    /// [`OpError::NotLeader`], the client continues on another node.
    pub fn reply(&mut self, request: RequestId, result: Result<ResultOf<N>, OpError>) {
        if let Some(client) = self.state.requests.remove(&request) {
            self.effects.event(DrivenEvent::seen("reply-sent", String::new()));
            self.effects.send(client, DrivenMessage::Reply(request, result));
        }
    }

    /// Returns the result of a request that another node has received. `clients` is the number of clients in the run.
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

    /// Rejects a request, because another node leads. The client continues on the leader, or on the next node if the leader is
    /// unknown.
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

    /// Appends a record to the disk. A crash may lose it until a [`sync`](Self::sync) or [`flush`](Self::flush) has ended.
    pub fn write(&mut self, record: N::Record) {
        self.effects.persist(record);
    }

    /// Replaces all records on the disk by others, atomically and durably: as software does by writing, syncing and renaming a
    /// new file.
    pub fn rewrite(&mut self, records: Vec<N::Record>) {
        self.effects.replace(records);
    }

    /// Waits until all records are durable that the node has written so far. Whatever it sends afterwards, in this call or in a
    /// later one, leaves only then.
    pub fn sync(&mut self) {
        self.synced_writes = Some(self.effects.writes.len());
        self.early_outputs.get_or_insert(self.effects.outputs.len());
    }

    /// Begins to make all records durable that the node has written so far, without waiting. Returns the number of the flush,
    /// with which [`DrivenNode::flushed`] is called at its end.
    pub fn flush(&mut self) -> u64 {
        self.synced_writes = Some(self.effects.writes.len());
        self.state.flushes += 1;
        self.flush = Some(self.state.flushes);
        self.state.flushes
    }

    /// Lets the next tick come after this time by the node's clock, in place of the regular interval. A later call replaces an
    /// earlier one.
    pub fn tick_after(&mut self, time: Duration) {
        let time = u64::try_from(time.as_micros()).expect("a time of this century");
        self.effects.arm_after(DrivenTimer::Tick, Micros(time));
    }

    /// Reports that the node has done something that no correct node does. The run is invalid.
    pub fn fail(&mut self, kind: &'static str, message: impl Into<String>) {
        self.fail_for(Blame::Node, kind, message.into());
    }

    /// Reports a failure for which the node may not be to blame.
    #[doc(hidden)]
    pub fn fail_for(&mut self, blame: Blame, kind: &'static str, message: String) {
        self.effects.event(DrivenEvent::failure(blame, kind, message));
    }

    /// Reports an event, which the report of a failing run shows. Some faults begin exactly at such events, so report the steps
    /// at which a crash is most dangerous.
    pub fn event(&mut self, kind: &'static str, detail: impl Into<String>) {
        self.effects.event(DrivenEvent::reported(kind, detail.into()));
    }

    /// Says what the node does, for the picture of a failing run: `reads 7 from its cache`. No fault begins at a note.
    pub fn note(&mut self, words: impl Into<String>) {
        self.effects.event(DrivenEvent::seen("note", words.into()));
    }

    /// Records a value of the node's state, such as `io.show("k0", value)`. The report shows it for every moment of the run.
    pub fn show(&mut self, name: &str, value: impl Display) {
        NodeLog::add(Happening::Show { name: name.into(), value: value.to_string() });
    }

    /// Returns the state of the host and the effects of the call.
    pub(super) fn finish(mut self) -> (HostState, Effects<Host<N>>) {
        self.effects.sync = SyncRequest::Explicit {
            writes: self.synced_writes,
            early_outputs: self.early_outputs.unwrap_or(self.effects.outputs.len()),
            blocks: self.early_outputs.is_some(),
            then: self.flush.map(DrivenTimer::Flushed),
        };
        debug_assert!(self.effects.outputs.iter().all(|output| !matches!(output, Output::Answer(_))));
        (self.state, self.effects)
    }
}
