//! The state of a shard group: a deterministic state machine over the commands in its log.
//!
//! A request is executed only if the group serves all of its shards and no open transaction locks any of its keys.
//! Locks are derived from the open transactions, so a lock cannot outlive its transaction. The state machine sends no
//! messages: applying a command yields actions, which the leader performs and the other replicas ignore.

use alloc::sync::Arc;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use super::transaction::{Coordination, Locks, Prepared};
use crate::bugs::{Bug, Bugs};
use crate::configuration::Configuration;
use crate::digest::Digest;
use crate::event::ShardEvent;
use crate::ids::{Attempt, GroupId, ShardId, Slot, TransactionId};
use crate::key_value::{Key, Operation, Value};
use crate::message::{Assignment, Commit, GroupCommand, PeerMessage, assignments_of};
use crate::role::Role;
use crate::session::{Outcome, Request, Shard};
use crate::vec_map::{VecMap, VecSet};

/// A shard's status within a group. Shards with no status belong to other groups.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Holding {
    /// The group serves the shard.
    Serving(Shard),
    /// The group owns the shard now, but the data has not arrived.
    Incoming {
        /// The group that owned the shard before.
        from: GroupId,
    },
    /// Another group now owns the shard. The local copy is kept until that group has installed it.
    Outgoing {
        /// The group that owns the shard from now on.
        to: GroupId,
        /// The shard's contents at the time the group stopped serving it.
        frozen: Arc<Shard>,
    },
}

/// An action that the leader must take after a command was applied.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum LeaderAction {
    /// Replies to a request. If `outcome` is `None`, the request is dropped because the client has sent a later one.
    Answer { id: TransactionId, outcome: Option<Outcome> },
    /// Requests votes on a new transaction.
    Begun { id: TransactionId },
    /// Sends a message to another group.
    Send { to: GroupId, message: PeerMessage },
}

/// The context for applying one command: its slot and the outputs it produces.
#[derive(Debug)]
pub(super) struct ApplyContext {
    pub(super) slot: Slot,
    pub(super) bugs: Bugs,
    pub(super) events: Vec<ShardEvent>,
    pub(super) actions: Vec<LeaderAction>,
}

impl ApplyContext {
    pub(super) fn new(slot: Slot, bugs: Bugs) -> Self {
        Self { slot, bugs, events: Vec::new(), actions: Vec::new() }
    }

    pub(super) fn answer(&mut self, request: &Request, outcome: Outcome) {
        self.actions.push(LeaderAction::Answer { id: request.id(), outcome: Some(outcome) });
    }

    pub(super) fn send(&mut self, to: GroupId, message: PeerMessage) {
        self.actions.push(LeaderAction::Send { to, message });
    }

    pub(super) fn executed(&mut self, shard: ShardId, version: u64, request: &Request, outcome: &Outcome) {
        self.events.push(ShardEvent::Executed {
            shard,
            version,
            client: request.client,
            seq: request.seq,
            request: request.digest(),
            reply: outcome.digest(),
        });
    }
}

/// The replicated state of a shard group.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct GroupState {
    pub(super) group: GroupId,
    /// The configuration in effect.
    pub(super) configuration: Arc<Configuration>,
    /// The shards that the group is serving, receiving or handing off.
    pub(super) holdings: VecMap<ShardId, Holding>,
    pub(super) coordinating: VecMap<TransactionId, Coordination>,
    pub(super) prepared: VecMap<TransactionId, Prepared>,
    /// The outcomes of transactions that this group has decided. Only the planted bug
    /// [`Bug::DeduplicatedByCoordinator`] uses it.
    pub(super) decided: VecMap<TransactionId, Outcome>,
}

/// The reason why a request cannot run in this group now.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Obstacle {
    /// The group does not serve one of the shards.
    NotServed,
    /// An open transaction locks one of the keys.
    Locked,
}

impl Obstacle {
    pub(super) fn rejection(self) -> Outcome {
        match self {
            Self::NotServed => Outcome::WrongGroup,
            Self::Locked => Outcome::Locked,
        }
    }
}

impl GroupState {
    /// Creates the state of a shard group before its first configuration.
    pub fn new(group: GroupId, shards: usize) -> Self {
        assert_ne!(group, GroupId::CONTROLLER, "the controller serves no shards");
        Self {
            group,
            configuration: Arc::new(Configuration::empty(shards)),
            holdings: VecMap::new(),
            coordinating: VecMap::new(),
            prepared: VecMap::new(),
            decided: VecMap::new(),
        }
    }

    /// Returns true if no shard is moving and no transaction is open.
    pub fn is_at_rest(&self) -> bool {
        self.coordinating.is_empty() && self.prepared.is_empty() && self.is_settled()
    }

    /// Returns true if the group currently has `role`, such as transaction coordinator, in a cross-group protocol.
    pub(super) fn plays(&self, role: Role) -> bool {
        let holds = |is_asked: fn(&Holding) -> bool| self.holdings.values().any(is_asked);
        match role {
            Role::Coordinator => self.coordinating.values().any(|open| open.commit.is_none()),
            Role::Participant => !self.prepared.is_empty(),
            Role::Source => holds(|holding| matches!(holding, Holding::Outgoing { .. })),
            Role::Destination => holds(|holding| matches!(holding, Holding::Incoming { .. })),
            _ => false,
        }
    }

    /// Returns true if no shard is moving.
    pub(super) fn is_settled(&self) -> bool {
        self.holdings.values().all(|holding| matches!(holding, Holding::Serving(_)))
    }

    /// Returns a digest of the group's configuration, shards and open transactions.
    pub fn digest(&self) -> u64 {
        let start = Digest::new(40).word(self.configuration.num);
        let holdings = self.holdings.iter().fold(start, |digest, (shard, holding)| {
            let digest = digest.word(u64::from(shard.0));
            match holding {
                Holding::Serving(shard) => digest.word(1).word(shard.digest()),
                Holding::Incoming { from } => digest.word(2).word(u64::from(from.0)),
                Holding::Outgoing { to, frozen } => {
                    digest.word(3).word(u64::from(to.0)).word(frozen.digest())
                }
            }
        });
        let named = |digest: Digest, id: &TransactionId, attempt: Attempt| {
            digest.word(id.client.0).word(id.seq).word(attempt.num).word(attempt.slot.0)
        };
        let coordinating = self.coordinating.iter().fold(holdings, |digest, (id, coordination)| {
            let commit = coordination.commit.as_ref().map_or(0, Commit::digest);
            named(digest, id, coordination.transaction.attempt).word(commit)
        });
        self.prepared
            .iter()
            .fold(coordinating.word(0), |digest, (id, prepared)| {
                named(digest, id, prepared.transaction.attempt)
            })
            .finish()
    }

    /// Applies a command from the group's log.
    pub(super) fn apply(&mut self, context: &mut ApplyContext, command: &GroupCommand) {
        match command {
            GroupCommand::Client(request) => self.on_client(context, request),
            GroupCommand::Configure(configuration) => self.on_configure(context, configuration),
            GroupCommand::Install { num, shard, payload } => self.on_install(context, *num, *shard, payload),
            GroupCommand::Gone { num, shard } => self.on_gone(context, *num, *shard),
            GroupCommand::Prepare(transaction) => self.on_prepare(context, transaction),
            GroupCommand::Decide { id, attempt, commit } => {
                self.on_decide(context, *id, *attempt, commit.as_ref());
            }
            GroupCommand::Finish { id, attempt, commit, coordinator } => {
                self.on_finish(context, *id, *attempt, commit.as_ref(), *coordinator);
            }
            GroupCommand::Forget { id, attempt } => self.on_forget(context, *id, *attempt),
            GroupCommand::Inquire { id, attempt, from } => self.on_inquire(context, *id, *attempt, *from),
        }
    }

    /// Returns the shards that `operation` touches. The lowest-numbered shard is the operation's home shard.
    pub(super) fn shards_of(&self, operation: &Operation) -> VecSet<ShardId> {
        operation.keys().into_iter().map(|key| self.configuration.shard_of(key)).collect()
    }

    /// Returns a shard if this group serves it.
    pub(super) fn serving(&self, shard: ShardId) -> Option<&Shard> {
        match self.holdings.get(&shard) {
            Some(Holding::Serving(shard)) => Some(shard),
            Some(Holding::Incoming { .. } | Holding::Outgoing { .. }) | None => None,
        }
    }

    pub(super) fn serving_mut(&mut self, shard: ShardId) -> Option<&mut Shard> {
        match self.holdings.get_mut(&shard) {
            Some(Holding::Serving(shard)) => Some(shard),
            Some(Holding::Incoming { .. } | Holding::Outgoing { .. }) | None => None,
        }
    }

    /// Returns true if the configuration assigns the key to this group.
    pub(super) fn owns(&self, key: &Key) -> bool {
        self.configuration.owner(self.configuration.shard_of(key)) == self.group
    }

    /// Returns the value of a key in a shard that this group serves.
    pub(super) fn value(&self, key: &Key) -> Option<Value> {
        self.serving(self.configuration.shard_of(key)).and_then(|shard| shard.data().get(key)).cloned()
    }

    /// Looks up an earlier execution of a request in its home shard, like [`Shard::stored`].
    pub(super) fn stored(&self, request: &Request, bugs: Bugs) -> Option<Option<Outcome>> {
        if let Some(outcome) = self.decided.get(&request.id()) {
            return Some(Some(outcome.clone()));
        }
        let home = *self.shards_of(&request.operation).first()?;
        self.serving(home)?.stored(request, bugs)
    }

    /// Returns the reason, if any, why this group cannot execute its part of an operation right now.
    pub(super) fn obstacle(&self, operation: &Operation, id: TransactionId, bugs: Bugs) -> Option<Obstacle> {
        let keys = operation.keys();
        let mut own = keys.iter().filter(|key| self.owns(key)).map(|key| self.configuration.shard_of(key));
        if own.any(|shard| self.serving(shard).is_none()) {
            return Some(Obstacle::NotServed);
        }
        let wanted = Locks::new(operation, |key| self.owns(key), bugs);
        let is_locked = self.held_locks().any(|(holder, held)| holder != id && held.conflicts_with(&wanted));
        is_locked.then_some(Obstacle::Locked)
    }

    /// Iterates over the locks of all open transactions.
    fn held_locks(&self) -> impl Iterator<Item = (TransactionId, &Locks)> {
        let open = self.coordinating.iter().filter(|(_, coordination)| coordination.commit.is_none());
        let coordinating = open.map(|(id, coordination)| (*id, &coordination.locks));
        coordinating.chain(self.prepared.iter().map(|(id, prepared)| (*id, &prepared.locks)))
    }

    fn on_client(&mut self, context: &mut ApplyContext, request: &Request) {
        if request.seq == 0 || request.operation.keys().is_empty() {
            return;
        }
        self.serve_too_early(context, request);
        if self.serve_too_late(context, request) {
            return;
        }
        let id = request.id();
        if let Some(outcome) = self.stored(request, context.bugs) {
            return context.actions.push(LeaderAction::Answer { id, outcome });
        }
        if self.coordinating.contains_key(&id) {
            return;
        }
        let shards = self.shards_of(&request.operation);
        let home = *shards.first().expect("an operation touches a key");
        if self.configuration.owner(home) != self.group {
            return context.answer(request, Outcome::WrongGroup);
        }
        if let Some(obstacle) = self.obstacle(&request.operation, id, context.bugs) {
            return context.answer(request, obstacle.rejection());
        }
        if shards.iter().any(|shard| self.configuration.owner(*shard) != self.group) {
            self.begin(context, request);
        } else {
            self.execute(context, request, &shards);
        }
    }

    /// Executes a request whose shards are all served by this group.
    fn execute(&mut self, context: &mut ApplyContext, request: &Request, shards: &VecSet<ShardId>) {
        if shards.len() == 1 {
            let home = *shards.first().expect("an operation touches a key");
            let shard = self.serving_mut(home).expect("the group serves the shard");
            let execution = shard.execute(request, context.bugs);
            let outcome = execution.outcome.expect("a new request is executed");
            if let Some(version) = execution.version {
                context.executed(home, version, request, &outcome);
            }
            return context.answer(request, outcome);
        }
        let resolution = request.operation.resolve(&|key| self.value(key));
        let outcome = Outcome::Reply(resolution.reply);
        if request.operation.is_mutation() {
            self.write(context, request, &outcome, &resolution.writes);
        }
        context.answer(request, outcome);
    }

    /// Applies writes to this group's shards, and caches the outcome in each shard that the request touches.
    pub(super) fn write(
        &mut self,
        context: &mut ApplyContext,
        request: &Request,
        outcome: &Outcome,
        writes: &[Assignment],
    ) {
        let configuration = Arc::clone(&self.configuration);
        let shards = self.shards_of(&request.operation);
        let home = *shards.first().expect("an operation touches a key");
        for id in &shards {
            let Some(shard) = self.serving_mut(*id) else { continue };
            let part = assignments_of(writes, |key| configuration.shard_of(key) == *id);
            let marks = !context.bugs.has(Bug::DeduplicatedByCoordinator);
            let version = shard.commit(request, outcome, &part, *id == home, marks);
            if let Some(version) = version {
                context.executed(*id, version, request, outcome);
            }
        }
    }
}
