//! Wraps a sans-IO node as a state machine in the simulated world.
//!
//! The host manages the protocol-independent state: pending client requests, the tick timer, and the sequence numbers
//! for ordered links.

use std::collections::BTreeMap;
use std::fmt::{self, Debug};
use std::sync::Arc;

use squall_checker::Violation;
use squall_model::breach::Breach;
use squall_model::ids::{Ballot, Slot};
use squall_model::node::{Effects, Input, Micros, Never, Node, NodeId, Stored};
use squall_model::server_view::ServerView;
use squall_model::vec_map::VecMap;
use squall_workloads::Decide;

use crate::facts::{Finding, GapCause, TraceEvent};
use crate::nemesis::REPORTED;
use crate::sim::{Clock, EventMonitors, HostableNode, NodeLog, ReportedEvent, Server};

use super::client::Requester;
use super::message::{KeptRecords, MessageNumber, SansIoMessage};
use super::{Boot, Io, RequestId, SansIoNode};

/// The maximum number of characters of a node's contents to show in reports.
const SHOWN_CONTENTS_MAX: usize = 400;

/// The function that starts a node from its disk.
pub(super) type StartNode<N> = Arc<dyn Fn(Boot<<N as SansIoNode>::Record>) -> N + Send + Sync>;

/// The settings of a sans-IO node.
pub(super) struct HostConfig<N: SansIoNode> {
    pub(super) id: NodeId,
    pub(super) nodes: u32,
    /// The tick interval, measured by the node's clock.
    pub(super) tick: Micros,
    /// True if the links between nodes are ordered, in which case messages carry sequence numbers.
    pub(super) has_ordered_links: bool,
    pub(super) decide: Decide,
    pub(super) start: StartNode<N>,
}

impl<N: SansIoNode> Clone for HostConfig<N> {
    fn clone(&self) -> Self {
        Self { start: Arc::clone(&self.start), ..*self }
    }
}

impl<N: SansIoNode> Debug for HostConfig<N> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("HostConfig").field("id", &self.id).field("nodes", &self.nodes).finish_non_exhaustive()
    }
}

/// The timers of a sans-IO node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) enum SansIoTimer {
    /// The next tick.
    Tick,
    /// The completion of the flush with this number.
    Flushed(u64),
}

/// An event reported by a sans-IO node or observed by its host.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct SansIoEvent {
    kind: &'static str,
    detail: String,
    source: Source,
}

/// The origin of an event.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Source {
    /// The node's host observed the event.
    Seen,
    /// The node reported the event.
    Reported,
    /// The node has failed.
    Failure(Blame),
}

/// What is responsible for a node failure, which determines its effect on the verdict.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Blame {
    /// The node itself misbehaved.
    Node,
    /// The cause lies outside the node, so the run is inconclusive.
    Gap(GapCause),
    /// The run reached a configurable limit.
    Bound,
    /// The failure only stops the run. The finding is reported elsewhere.
    Elsewhere,
}

impl SansIoEvent {
    /// Creates an event observed by the node's host.
    pub(super) fn seen(kind: &'static str, detail: String) -> Self {
        Self { kind, detail, source: Source::Seen }
    }

    /// Creates an event that the node reports.
    pub(super) fn reported(kind: &'static str, detail: String) -> Self {
        Self { kind, detail, source: Source::Reported }
    }

    /// Returns a description of the node failure, or `None` if the event is not a failure.
    pub(super) fn as_failure(&self) -> Option<String> {
        matches!(self.source, Source::Failure(_)).then(|| format!("{}: {}", self.kind, self.detail))
    }

    /// Creates a node failure event.
    pub(super) fn failure(blame: Blame, kind: &'static str, detail: String) -> Self {
        Self { kind, detail, source: Source::Failure(blame) }
    }
}

impl ReportedEvent for SansIoEvent {
    fn kind(&self) -> &'static str {
        self.kind
    }

    fn is(&self, event: &str) -> bool {
        self.kind == event || (self.source == Source::Reported && event == REPORTED)
    }

    fn traced(&self) -> TraceEvent {
        let Self { kind, detail, source } = self;
        let (words, role) = match *kind {
            "leader-elected" if detail.is_empty() => ("becomes leader".into(), Some("leader".into())),
            "leader-elected" => (format!("becomes leader in {detail}"), Some(format!("leader in {detail}"))),
            "step-down" => ("no longer leads".into(), Some("follower".into())),
            "reply-sent" => ("answers a request".into(), None),
            _ if *source == Source::Reported => (format!("reports {kind} {detail}").trim_end().into(), None),
            _ => (detail.clone(), None),
        };
        let shows = role.map(|role| ("role".into(), role));
        TraceEvent { words, shows, detail: detail.clone(), ..TraceEvent::default() }
    }

    fn findings(&self, violation: Violation) -> Vec<Finding> {
        match self.source {
            Source::Failure(Blame::Gap(cause)) => vec![Finding::Gap { cause, words: violation.message }],
            Source::Failure(Blame::Bound) => vec![Finding::Undecided { words: violation.message }],
            Source::Failure(Blame::Elsewhere) => Vec::new(),
            Source::Failure(Blame::Node) | Source::Seen | Source::Reported => vec![violation.into()],
        }
    }

    fn describe_notable(&self) -> Option<String> {
        (!["reply-sent", "note"].contains(&self.kind)).then(|| self.detail.clone())
    }
}

/// The protocol-independent state that a host keeps for its node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct HostState {
    pub(super) incarnation: u64,
    /// The pending requests, each with its client's address.
    pub(super) requests: BTreeMap<RequestId, NodeId>,
    /// How many random numbers the node has generated.
    pub(super) draws: u64,
    /// The number of disk flushes that the node has started.
    pub(super) flushes: u64,
    /// The number of messages sent to each node. `None` unless links are ordered.
    sent: Option<VecMap<NodeId, u64>>,
    /// The last sequence number received from each node, if links are ordered.
    received: VecMap<NodeId, MessageNumber>,
}

impl HostState {
    /// Allocates the sequence number for the next message to `to`.
    pub(super) fn next_number(&mut self, to: NodeId) -> MessageNumber {
        let Some(sent) = &mut self.sent else { return MessageNumber::default() };
        let number = sent.entry(to).or_default();
        *number += 1;
        MessageNumber { incarnation: self.incarnation, number: *number }
    }

    /// Records a message from a node. Returns true if earlier messages were lost.
    fn is_after_a_loss(&mut self, from: NodeId, number: MessageNumber) -> bool {
        if self.sent.is_none() {
            return false;
        }
        let before = self.received.insert(from, number).unwrap_or_default();
        let next = if before.incarnation == number.incarnation { before.number + 1 } else { 1 };
        number.number != next || (before != MessageNumber::default() && number.number == 1)
    }
}

/// A sans-IO node with its host.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Host<N> {
    node: N,
    state: HostState,
    was_leader: bool,
}

impl<N: SansIoNode> Host<N> {
    pub(super) fn node(&self) -> &N {
        &self.node
    }

    /// Returns true if the ordered link from `from` has already delivered message `number` or a later one.
    pub(super) fn is_overtaken(&self, from: NodeId, number: MessageNumber) -> bool {
        self.state.received.get(&from).is_some_and(|last| number <= *last)
    }

    /// Calls `act` on the node and appends the resulting effects to the current step.
    fn act(
        &mut self,
        config: &HostConfig<N>,
        now: Micros,
        effects: &mut Effects<Self>,
        act: impl FnOnce(&mut N, &mut Io<N>),
    ) {
        let state = std::mem::take(&mut self.state);
        let mut io = Io::new(now, config.id, config.decide, state, std::mem::take(effects));
        NodeLog::select(Some(config.id.0 as usize - 1));
        // A library may read `SystemTime` directly.
        let elapsed = squall_libc_shim::elapsed();
        let true_time = Micros(u64::try_from(elapsed.as_micros()).expect("simulated time fits"));
        squall_libc_shim::set_time(elapsed, Clock::error_of(now, true_time));
        act(&mut self.node, &mut io);
        squall_libc_shim::set_time(elapsed, 0);
        let is_leader = self.node.is_leader();
        if is_leader != self.was_leader {
            self.was_leader = is_leader;
            let kind = if is_leader { "leader-elected" } else { "step-down" };
            let term = self.node.shown_term().map(|term| format!("term {term}"));
            io.effects.event(SansIoEvent::seen(kind, term.unwrap_or_default()));
        }
        NodeLog::select(None);
        (self.state, *effects) = io.finish();
    }
}

impl<N: SansIoNode> Node for Host<N> {
    type Config = HostConfig<N>;
    type Message = SansIoMessage<N>;
    type Timer = SansIoTimer;
    type Record = N::Record;
    type Invocation = Never;
    type Answer = Never;
    type Event = SansIoEvent;

    fn boot(
        config: &HostConfig<N>,
        incarnation: u64,
        disk: &[Stored<N::Record>],
        effects: &mut Effects<Self>,
    ) -> Self {
        // Stagger the first tick, so that nodes do not tick in lockstep.
        effects.arm(SansIoTimer::Tick, Micros(1)..=config.tick);
        NodeLog::select(Some(config.id.0 as usize - 1));
        let node = (config.start)(Boot {
            node: config.id.0.into(),
            nodes: (1..=config.nodes).map(u64::from).collect(),
            restarts: incarnation - 1,
            disk: disk.to_vec(),
        });
        let sent = config.has_ordered_links.then(VecMap::new);
        Self { node, state: HostState { incarnation, sent, ..HostState::default() }, was_leader: false }
    }

    fn on(&mut self, config: &HostConfig<N>, now: Micros, input: Input<Self>, effects: &mut Effects<Self>) {
        match input {
            Input::Timer(SansIoTimer::Tick) => {
                effects.arm_after(SansIoTimer::Tick, config.tick);
                self.act(config, now, effects, N::tick);
            }
            Input::Timer(SansIoTimer::Flushed(flush)) => {
                self.act(config, now, effects, |node, io| node.flushed(flush, io));
            }
            Input::Message { from, message: SansIoMessage::Peer { number, message } } => {
                let is_reconnected = self.state.is_after_a_loss(from, number);
                let peer = from.0.into();
                self.act(config, now, effects, |node, io| {
                    if is_reconnected {
                        node.reconnected(peer, io);
                    }
                    node.receive(peer, message, io);
                });
            }
            Input::Message { from, message: SansIoMessage::Request(id, operation) } => {
                self.state.requests.insert(id, from);
                self.act(config, now, effects, |node, io| node.request(id, operation, io));
            }
            Input::Message { message: SansIoMessage::Reply(..), .. } => {
                unreachable!("only clients get replies")
            }
            Input::Invoke(never) => match never {},
        }
    }
}

impl<N: SansIoNode> ServerView for Host<N> {
    fn role(&self) -> &'static str {
        if self.is_leader() { "leader" } else { "follower" }
    }

    fn is_leader(&self) -> bool {
        self.node.is_leader()
    }

    fn applied(&self) -> Slot {
        Slot::ZERO
    }

    fn state_digest(&self) -> u64 {
        0
    }

    fn ballot(&self) -> Ballot {
        Ballot { round: self.node.term(), node: NodeId(0) }
    }

    /// Only checks that all nodes are up. The simulated world compares their [contents](Server::contents).
    fn are_settled(servers: &[Option<&Self>]) -> bool {
        servers.iter().all(Option::is_some)
    }

    fn describe(&self) -> String {
        let mut text = self.role().to_owned();
        text.extend(self.node.shown_term().map(|term| format!(", term {term}")));
        if let Some(contents) = self.node.contents() {
            text.push_str(", contents ");
            text.extend(contents.chars().take(SHOWN_CONTENTS_MAX));
        }
        text
    }
}

impl<N: SansIoNode> HostableNode for Host<N> {
    type Codec = KeptRecords<N::Record>;
}

impl<N: SansIoNode> Server for Host<N> {
    type Client = Requester<N>;
    type Monitors = FailureMonitor;

    fn contents(&self) -> Option<String> {
        self.node.contents()
    }

    fn kill(&mut self) -> Vec<(NodeId, SansIoMessage<N>)> {
        let numbered = |(to, message)| {
            let to = NodeId(u32::try_from(to).expect("a node has a small number"));
            (to, SansIoMessage::Peer { number: self.state.next_number(to), message })
        };
        self.node.kill().into_iter().map(numbered).collect()
    }

    fn discards(&self, message: &SansIoMessage<N>) -> bool {
        matches!(message, SansIoMessage::Peer { message, .. } if self.node.discards_message(message))
    }

    fn wakeup() -> Option<SansIoMessage<N>> {
        Some(SansIoMessage::Peer { number: MessageNumber::default(), message: N::wakeup_message()? })
    }

    fn refusals(message: &SansIoMessage<N>) -> Vec<SansIoMessage<N>> {
        let SansIoMessage::Peer { message, .. } = message else { return Vec::new() };
        let unnumbered = |message| SansIoMessage::Peer { number: MessageNumber::default(), message };
        N::refusals(message).into_iter().map(unnumbered).collect()
    }
}

/// Forwards the failures that sans-IO nodes report. These nodes check their own invariants.
#[derive(Clone, Debug)]
pub(super) struct FailureMonitor(pub(super) crate::nemesis::ServerNames);

impl EventMonitors<SansIoEvent> for FailureMonitor {
    fn observe(&mut self, server: NodeId, event: &SansIoEvent) -> Result<(), Breach> {
        match event.source {
            Source::Failure(_) => Err(Breach {
                invariant: event.kind,
                message: format!("{} {}", self.0.of(server.0.into()), event.detail),
            }),
            Source::Seen | Source::Reported => Ok(()),
        }
    }

    fn expect_learner(&mut self, _server: NodeId) {}
}
