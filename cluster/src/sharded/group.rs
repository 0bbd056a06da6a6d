//! A shard group replica: Multi-Paxos, the group's state machine and the pending client requests.
//!
//! The leader proposes requests, every replica applies them in slot order, and the leader replies. The leader's
//! background tasks are in `group_leader.rs`.

use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use super::controller::SHARDS;
use super::group_leader::LeaderState;
use super::state::{ApplyContext, GroupState, Obstacle};
use crate::bugs::Bug;
use crate::configuration::Groups;
use crate::event::Event;
use crate::ids::{Ballot, ClientId, GroupId, ShardId, Slot, TransactionId};
use crate::message::{Command, Entry, GroupCommand, GroupMessage, Message, PaxosMessage};
use crate::node::{Context, Effects, Input, Micros, Never, Node, NodeId, Stored};
use crate::paxos::WithPaxos;
use crate::paxos::{self, EmbedsPaxos, Paxos};
use crate::replies::PendingRequest;
use crate::replies::Replies;
use crate::session::{Outcome, Request};
use crate::vec_map::{VecMap, VecSet};

/// The configuration of a replica.
#[derive(Clone, Debug)]
pub struct GroupConfig {
    /// The group that the replica belongs to.
    pub group: GroupId,
    /// The configuration of the embedded Paxos replica.
    pub paxos: paxos::Config,
    /// The addresses of the controller replicas.
    pub controllers: Vec<NodeId>,
    /// The members of every group that can ever be in a configuration.
    pub directory: Groups,
    /// The interval at which the leader runs its background tasks.
    pub tick: Micros,
}

/// The timers that a replica can set.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum GroupTimer {
    /// A timer set by the embedded Paxos replica.
    Paxos(paxos::Timer),
    /// Triggers the leader's periodic background tasks.
    Tick,
}

impl From<paxos::Timer> for GroupTimer {
    fn from(timer: paxos::Timer) -> Self {
        Self::Paxos(timer)
    }
}

/// The state of a replica.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct GroupReplica {
    pub(super) paxos: Paxos<GroupCommand>,
    /// The group's state as of this replica's last applied slot.
    pub(super) state: GroupState,
    pub(super) applied: Slot,
    led: Option<Ballot>,
    waiting: VecMap<ClientId, PendingRequest>,
    /// The digests of commands that this leader has proposed but not yet applied, used to avoid duplicate proposals.
    proposed: VecSet<u64>,
    pub(super) leader: LeaderState,
}

impl Node for GroupReplica {
    type Config = GroupConfig;
    type Message = Message;
    type Timer = GroupTimer;
    type Record = paxos::Record<GroupCommand>;
    type Invocation = Never;
    type Answer = Never;
    type Event = Event;

    fn boot(
        config: &GroupConfig,
        incarnation: u64,
        disk: &[Stored<Self::Record>],
        effects: &mut Effects<Self>,
    ) -> Self {
        let context = &mut Context { config, now: Micros(0), effects };
        let paxos = context.with_paxos(|context| Paxos::start(context, incarnation, disk));
        let mut group = Self {
            paxos,
            state: GroupState::new(config.group, SHARDS as usize),
            applied: Slot::ZERO,
            led: None,
            waiting: VecMap::new(),
            proposed: VecSet::new(),
            leader: LeaderState::default(),
        };
        if group.restore(config) {
            let (last, state) = (group.applied, group.state.digest());
            context.effects.event(Event::SnapshotRestored { last, state, version: 0 });
        }
        group.catch_up(context);
        group
    }

    fn on(&mut self, config: &GroupConfig, now: Micros, input: Input<Self>, effects: &mut Effects<Self>) {
        let context = &mut Context { config, now, effects };
        match input {
            Input::Message { from, message: Message::Group { group, message } } if group == config.group => {
                match message {
                    GroupMessage::Paxos(message) => {
                        context.with_paxos(|context| self.paxos.on_message(context, from, message));
                    }
                    GroupMessage::Request(request) => self.on_request(context, from, request),
                    GroupMessage::Configuration(configuration) => {
                        self.on_configuration(context, configuration)
                    }
                    GroupMessage::Peer { from: peer, message } => self.on_peer(context, from, peer, message),
                }
            }
            Input::Message { .. } => {}
            Input::Timer(GroupTimer::Paxos(timer)) => {
                context.with_paxos(|context| self.paxos.on_timer(context, timer));
            }
            Input::Timer(GroupTimer::Tick) => self.on_tick(context),
            Input::Invoke(never) => match never {},
        }
        self.catch_up(context);
    }
}

/// Helper methods on a shard group replica's context.
pub(super) trait GroupContext {
    /// Returns true if `bug` is enabled.
    fn has(&self, bug: Bug) -> bool;
}

impl GroupContext for Context<'_, GroupReplica> {
    fn has(&self, bug: Bug) -> bool {
        self.config.paxos.bugs.has(bug)
    }
}

impl EmbedsPaxos<GroupCommand> for GroupReplica {
    fn paxos_config(config: &GroupConfig) -> &paxos::Config {
        &config.paxos
    }

    fn wrap_message(config: &GroupConfig, message: PaxosMessage<GroupCommand>) -> Message {
        Message::Group { group: config.group, message: GroupMessage::Paxos(message) }
    }
}

impl GroupReplica {
    /// Returns true if the replica believes that it leads the group.
    pub(super) fn is_leading(&self) -> bool {
        self.paxos.leading_ballot().is_some()
    }

    /// Handles leadership changes, applies chosen entries and compacts the log. Called after each step.
    fn catch_up(&mut self, context: &mut Context<'_, Self>) {
        let leading = self.paxos.leading_ballot();
        if leading != self.led {
            self.led = leading;
            self.waiting.clear();
            self.proposed.clear();
            self.leader = LeaderState::default();
            match leading {
                Some(_) => context.effects.arm_after(GroupTimer::Tick, context.config.tick),
                None => context.effects.cancel(GroupTimer::Tick),
            }
            if leading.is_some() && context.has(Bug::PreparedForgotten) {
                self.state.prepared.clear();
            }
        }
        if self.restore(context.config) {
            let (last, state) = (self.applied, self.state.digest());
            context.effects.event(Event::SnapshotInstalled { last, state, version: 0 });
        }
        // A group of one replica chooses an entry in the step that proposes it, and applying it may propose another.
        while self.applied < self.paxos.log().commit() {
            self.apply(context, self.applied.next());
        }
        self.compact(context);
        assert!(
            self.waiting.len() <= context.config.paxos.limits.in_flight_max,
            "the number of waiting clients is limited"
        );
    }

    /// Loads the latest snapshot if Paxos has a new one.
    fn restore(&mut self, config: &GroupConfig) -> bool {
        let Some(snapshot) = self.paxos.take_restored() else { return false };
        // Decoding fails only if a planted bug reads corrupt data.
        let restored = postcard::from_bytes(&snapshot.state);
        self.state = restored.unwrap_or_else(|_| GroupState::new(config.group, SHARDS as usize));
        self.applied = snapshot.last;
        // The snapshot does not contain the replies to the pending requests.
        self.waiting.clear();
        self.proposed.clear();
        true
    }

    /// Compacts the applied log prefix into a snapshot once the prefix is long enough.
    fn compact(&mut self, context: &mut Context<'_, Self>) {
        if !self.paxos.is_compaction_due(&context.config.paxos, self.applied) {
            return;
        }
        context.with_paxos(|context| self.paxos.compact(context, self.applied, &self.state));
    }

    fn apply(&mut self, context: &mut Context<'_, Self>, slot: Slot) {
        let entry = self.paxos.log().chosen(slot).expect("only chosen slots are applied").clone();
        self.applied = slot;
        let mut apply = ApplyContext::new(slot, context.config.paxos.bugs);
        if let Entry::Command(command) = &entry {
            self.proposed.remove(&command.digest());
            self.state.apply(&mut apply, command);
        }
        context.effects.event(Event::Applied { slot, entry: entry.digest(), state: self.state.digest() });
        apply.events.into_iter().for_each(|event| context.effects.event(Event::Shard(event)));
        if self.led.is_some() {
            for action in apply.actions {
                self.perform(context, action);
            }
        }
    }

    /// Proposes a command unless an identical one is in flight. Returns true if the command is now in flight.
    pub(super) fn propose(&mut self, context: &mut Context<'_, Self>, command: GroupCommand) -> bool {
        let digest = command.digest();
        if self.led.is_none() || self.proposed.contains(&digest) {
            return self.led.is_some();
        }
        let slot = context.with_paxos(|context| self.paxos.propose(context, command));
        if slot.is_some() {
            self.proposed.insert(digest);
        }
        slot.is_some()
    }

    fn on_request(&mut self, context: &mut Context<'_, Self>, from: NodeId, request: Request) {
        if self.led.is_none() {
            let hint = self.paxos.leader_hint().filter(|hint| *hint != context.config.paxos.id);
            return context.effects.respond(from, &request, Outcome::NotLeader { hint });
        }
        if let Some(stored) = self.state.stored(&request, context.config.paxos.bugs) {
            if let Some(outcome) = stored {
                context.effects.reply(from, &request, outcome);
            }
            return;
        }
        if let Some(pending) = self.waiting.get_mut(&request.client).filter(|known| known.matches(&request)) {
            pending.from = from;
            return;
        }
        if let Some(obstacle) = self.obstacle(context.config, &request) {
            return context.effects.respond(from, &request, obstacle.rejection());
        }
        if self.waiting.len() < context.config.paxos.limits.in_flight_max
            && self.propose(context, GroupCommand::Client(request.clone()))
        {
            self.waiting.insert(request.client, PendingRequest { request, from });
        }
    }

    /// Predicts why a request would be rejected, without going through the log. Rejections are never cached, so a
    /// spurious one is harmless.
    fn obstacle(&self, config: &GroupConfig, request: &Request) -> Option<Obstacle> {
        let bugs = config.paxos.bugs;
        if bugs.has(Bug::ServedBeforeInstall) || bugs.has(Bug::ServedAfterFreeze) {
            return None;
        }
        let shards = self.state.shards_of(&request.operation);
        let is_own = |shard: &ShardId| self.state.configuration.owner(*shard) == config.group;
        if !is_own(shards.first()?) {
            return Some(Obstacle::NotServed);
        }
        let drains = self.leader.next.is_some() && !bugs.has(Bug::ReconfigurationIgnoresLocks);
        if drains && !shards.iter().all(is_own) {
            return Some(Obstacle::Locked);
        }
        self.state.obstacle(&request.operation, request.id(), bugs)
    }

    /// Replies to the client if it is still waiting for this request. Drops the request if there is no outcome.
    pub(super) fn answer_client(
        &mut self,
        context: &mut Context<'_, Self>,
        id: TransactionId,
        outcome: Option<Outcome>,
    ) {
        if self.waiting.get(&id.client).is_none_or(|pending| pending.request.id() != id) {
            return;
        }
        let PendingRequest { request, from } = self.waiting.remove(&id.client).expect("just seen");
        match outcome {
            Some(outcome @ Outcome::Reply(_)) => context.effects.reply(from, &request, outcome),
            Some(rejection) => context.effects.respond(from, &request, rejection),
            None => {}
        }
    }
}
