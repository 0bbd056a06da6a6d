//! Cross-group transactions using two-phase commit, where every step is a command in a group's replicated log.
//!
//! ```text
//! g1  client(swap x, y)          g1 owns the first shard and coordinates: it locks x
//! g1 -> g2  prepare              g2 locks y
//! g2 -> g1  vote yes, y = 7      g2 keeps the lock until it knows the decision
//! g1  decide(commit)             the first decision in g1's log wins
//! g1 -> g2  decision(commit)     g2 writes y and unlocks it
//! ```
//!
//! See Gray and Lamport, *Consensus on Transaction Commit*, 2006, section 3, for replicated managers, and Mohan,
//! Lindsay and Obermarck, 1986, for presumed abort: a coordinator keeps no record of aborted attempts. The absence of a
//! record must be confirmed through the *log*, because a leader's in-memory state may be stale. A transaction runs
//! within one configuration. Requests are rejected instead of waiting for locks, so deadlocks are impossible.

use alloc::sync::Arc;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use super::state::{ApplyContext, GroupState, LeaderAction, Obstacle};
use crate::bugs::{Bug, Bugs};
use crate::event::ShardEvent;
use crate::ids::{Attempt, GroupId, Slot, TransactionId};
use crate::key_value::{Key, Operation, Reply, Value};
use crate::message::{Assignment, Commit, PeerMessage, Transaction};
use crate::session::{Outcome, Request};
use crate::vec_map::VecSet;

/// The keys that an open transaction locks in one group.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Locks {
    /// Keys that other operations may read but not write.
    read: VecSet<Key>,
    /// Keys that other operations may neither read nor write.
    written: VecSet<Key>,
}

impl Locks {
    /// Returns the locks that an operation needs on the keys that satisfy `is_own`.
    pub(super) fn new(operation: &Operation, is_own: impl Fn(&Key) -> bool, bugs: Bugs) -> Self {
        let own = |keys: Vec<&Key>| keys.into_iter().filter(|key| is_own(key)).cloned().collect();
        let written: VecSet<Key> = own(operation.written_keys());
        let mut read: VecSet<Key> = own(operation.keys());
        read.retain(|key| !written.contains(key) && !bugs.has(Bug::NoReadLocks));
        Self { read, written }
    }

    /// Returns true if these locks conflict with `other`, so that the two operations cannot run concurrently.
    pub(super) fn conflicts_with(&self, other: &Self) -> bool {
        let meets = |left: &VecSet<Key>, right: &VecSet<Key>| !left.is_disjoint(right);
        meets(&self.written, &other.written)
            || meets(&self.written, &other.read)
            || meets(&self.read, &other.written)
    }
}

/// A transaction that this group coordinates.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Coordination {
    /// The transaction and its current attempt.
    pub(super) transaction: Transaction,
    /// The other groups that own some of the transaction's keys.
    pub(super) participants: VecSet<GroupId>,
    /// The locks that this group holds until the transaction commits or aborts.
    pub(super) locks: Locks,
    /// The committed result, kept until all participants have finished. Aborted attempts are removed at once.
    pub(super) commit: Option<Commit>,
}

/// A transaction that this group has prepared as a participant.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Prepared {
    /// The transaction, its attempt and its coordinator.
    pub(super) transaction: Transaction,
    /// The locks that this group holds until it learns the coordinator's decision.
    pub(super) locks: Locks,
    /// The values that the transaction read in this group.
    pub(super) values: Arc<[Assignment]>,
}

impl GroupState {
    /// Starts coordinating a transaction for a request whose keys span several groups.
    pub(super) fn begin(&mut self, context: &mut ApplyContext, request: &Request) {
        let id = request.id();
        let slot = if context.bugs.has(Bug::AttemptByClient) { Slot(request.seq) } else { context.slot };
        let attempt = Attempt { num: self.configuration.num, slot };
        let owners =
            self.shards_of(&request.operation).into_iter().map(|shard| self.configuration.owner(shard));
        let participants: VecSet<GroupId> = owners.filter(|group| *group != self.group).collect();
        assert!(!participants.is_empty(), "a transaction has participants elsewhere");
        let coordination = Coordination {
            transaction: Transaction { request: request.clone(), attempt, coordinator: self.group },
            participants,
            locks: Locks::new(&request.operation, |key| self.owns(key), context.bugs),
            commit: None,
        };
        context.events.push(ShardEvent::Begun { id, attempt });
        self.coordinating.insert(id, coordination);
        context.actions.push(LeaderAction::Begun { id });
    }

    /// Returns the vote if the leader can send it without a log entry: either a repeat of an earlier vote, or a no vote
    /// (`Some(None)`).
    pub(super) fn early_vote(
        &self,
        transaction: &Transaction,
        bugs: Bugs,
    ) -> Option<Option<Arc<[Assignment]>>> {
        let id = transaction.id();
        if let Some(prepared) = self.prepared.get(&id)
            && prepared.transaction.attempt == transaction.attempt
        {
            return Some(Some(Arc::clone(&prepared.values)));
        }
        self.refuses(transaction, bugs).then_some(None)
    }

    fn refuses(&self, transaction: &Transaction, bugs: Bugs) -> bool {
        let (id, request) = (transaction.id(), &transaction.request);
        if transaction.attempt.num != self.configuration.num {
            return !bugs.has(Bug::PreparedAcrossConfigurations)
                || self.obstacle(&request.operation, id, bugs).is_some();
        }
        let is_old =
            self.prepared.get(&id).is_some_and(|held| transaction.attempt < held.transaction.attempt);
        let own = self.shards_of(&request.operation).into_iter();
        let mut own = own.filter_map(|shard| self.serving(shard)?.session(request.client));
        let is_done = own.any(|session| session.seq >= request.seq);
        is_old || is_done || self.obstacle(&request.operation, id, bugs).is_some()
    }

    pub(super) fn on_prepare(&mut self, context: &mut ApplyContext, transaction: &Transaction) {
        let (id, attempt) = (transaction.id(), transaction.attempt);
        let coordinator = transaction.coordinator;
        if coordinator == self.group || transaction.request.seq == 0 {
            return;
        }
        let values = if let Some(vote) = self.early_vote(transaction, context.bugs) {
            vote
        } else {
            let values = self.values_read(&transaction.request.operation);
            let locks = Locks::new(&transaction.request.operation, |key| self.owns(key), context.bugs);
            let prepared = Prepared { transaction: transaction.clone(), locks, values: Arc::clone(&values) };
            self.prepared.insert(id, prepared);
            context.events.push(ShardEvent::Prepared { id, attempt });
            Some(values)
        };
        context.send(coordinator, PeerMessage::Vote { id, attempt, values });
    }

    /// Reads the keys in `operation` that this group owns, and returns their values.
    pub(super) fn values_read(&self, operation: &Operation) -> Arc<[Assignment]> {
        let own = operation.keys().into_iter().filter(|key| self.owns(key));
        own.map(|key| (key.clone(), self.value(key))).collect()
    }

    /// Computes a transaction's writes and reply from the values that the participants read.
    pub(super) fn resolve(&self, request: &Request, votes: &[Assignment]) -> Commit {
        let read = |key: &Key| -> Option<Value> {
            if self.owns(key) {
                return self.value(key);
            }
            votes.iter().find(|(read, _)| read == key).and_then(|(_, value)| value.clone())
        };
        let resolution = request.operation.resolve(&read);
        Commit { outcome: Outcome::Reply(resolution.reply), writes: resolution.writes.into() }
    }

    pub(super) fn on_decide(
        &mut self,
        context: &mut ApplyContext,
        id: TransactionId,
        attempt: Attempt,
        commit: Option<&Commit>,
    ) {
        let undecided = self.coordinating.get(&id).filter(|coordination| {
            coordination.commit.is_none() && coordination.transaction.attempt == attempt
        });
        let Some(coordination) = undecided else { return };
        let request = coordination.transaction.request.clone();
        let to = coordination.participants.clone();
        context.events.push(ShardEvent::Decided { id, attempt, commit: commit.map(Commit::digest) });
        if let Some(commit) = commit {
            self.write(context, &request, &commit.outcome, &commit.writes);
            if context.bugs.has(Bug::DeduplicatedByCoordinator) {
                self.decided.insert(id, commit.outcome.clone());
            }
            context.answer(&request, commit.outcome.clone());
        } else {
            if context.bugs.has(Bug::AbortMarksDone) {
                self.write(context, &request, &Outcome::Reply(Reply::Done), &[]);
            }
            context.answer(&request, Obstacle::Locked.rejection());
        }
        if commit.is_none() || context.bugs.has(Bug::CoordinatorForgets) {
            self.coordinating.remove(&id);
        } else if let Some(coordination) = self.coordinating.get_mut(&id) {
            coordination.commit = commit.cloned();
        }
        for participant in to {
            context.send(participant, PeerMessage::Decision { id, attempt, commit: commit.cloned() });
        }
    }

    pub(super) fn on_finish(
        &mut self,
        context: &mut ApplyContext,
        id: TransactionId,
        attempt: Attempt,
        commit: Option<&Commit>,
        coordinator: GroupId,
    ) {
        let is_open = self.prepared.get(&id).is_some_and(|prepared| prepared.transaction.attempt == attempt);
        if is_open && let Some(prepared) = self.prepared.remove(&id) {
            context.events.push(ShardEvent::Finished { id, attempt, commit: commit.map(Commit::digest) });
            let request = &prepared.transaction.request;
            // The coordinator may have answered the client, and the client may have sent its next request, before the
            // decision arrived.
            let has_moved_on = self.shards_of(&request.operation).into_iter().any(|shard| {
                let session = self.serving(shard).and_then(|shard| shard.session(request.client));
                session.is_some_and(|session| session.seq > request.seq)
            });
            if let Some(commit) = commit
                && !(has_moved_on && context.bugs.has(Bug::FinishDropped))
            {
                self.write(context, request, &commit.outcome, &commit.writes);
            }
        }
        if commit.is_some() {
            context.send(coordinator, PeerMessage::Finished { id, attempt });
        }
    }

    pub(super) fn on_forget(&mut self, context: &mut ApplyContext, id: TransactionId, attempt: Attempt) {
        let is_decided = self.coordinating.get(&id).is_some_and(|coordination| {
            coordination.commit.is_some() && coordination.transaction.attempt == attempt
        });
        if is_decided {
            context.events.push(ShardEvent::Forgotten { id, attempt });
            self.coordinating.remove(&id);
        }
    }

    pub(super) fn on_inquire(
        &mut self,
        context: &mut ApplyContext,
        id: TransactionId,
        attempt: Attempt,
        from: GroupId,
    ) {
        let record = self.coordinating.get(&id).filter(|known| known.transaction.attempt == attempt);
        if record.is_some_and(|known| known.commit.is_none()) {
            return;
        }
        let commit = record.and_then(|known| known.commit.clone());
        context.send(from, PeerMessage::Decision { id, attempt, commit });
    }
}
