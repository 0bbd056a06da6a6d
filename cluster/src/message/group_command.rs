//! The commands in the log of a shard group.
//!
//! Only these commands change a group's replicated state. All other leader state (votes, acknowledgements, the next
//! configuration) is lost when the leader changes, and the next leader can rebuild it.

use alloc::sync::Arc;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use super::Command;
use crate::configuration::Configuration;
use crate::digest::Digest;
use crate::ids::{Attempt, GroupId, ShardId, TransactionId};
use crate::key_value::{Key, Value};
use crate::session::{Outcome, Request, Shard};

/// One attempt at a transaction that spans several groups.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Transaction {
    /// The client request to execute.
    pub request: Request,
    /// The current attempt at the transaction.
    pub attempt: Attempt,
    /// The group that coordinates the attempt.
    pub coordinator: GroupId,
}

impl Transaction {
    /// Returns the id that all attempts at this transaction share.
    pub fn id(&self) -> TransactionId {
        self.request.id()
    }
}

/// A key-value pair. The value is `None` if the key is absent.
pub type Assignment = (Key, Option<Value>);

/// The result of a committed transaction.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Commit {
    /// The response to send to the client.
    pub outcome: Outcome,
    /// The transaction's writes, across all groups.
    pub writes: Arc<[Assignment]>,
}

impl Commit {
    /// Returns a digest of the transaction result that is stable across processes.
    pub fn digest(&self) -> u64 {
        let start = Digest::new(30).word(self.outcome.digest());
        self.writes.iter().fold(start, digest_assignment).finish()
    }
}

/// A command in the log of a shard group.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum GroupCommand {
    /// Executes a client's request, or begins a transaction if other groups own some of its keys. The group must own
    /// the request's first shard.
    Client(Request),
    /// Applies the next configuration.
    Configure(Arc<Configuration>),
    /// Installs a shard received from its previous owner.
    Install {
        /// The number of the configuration that moves the shard.
        num: u64,
        /// The shard to install.
        shard: ShardId,
        /// The shard's data and client sessions.
        payload: Arc<Shard>,
    },
    /// Deletes the local copy of a shard after its new owner has installed it.
    Gone {
        /// The number of the configuration that moved the shard.
        num: u64,
        /// The shard whose copy is deleted.
        shard: ShardId,
    },
    /// Prepares a transaction on a participant, which either locks the keys and votes yes, or votes no.
    Prepare(Transaction),
    /// Records the coordinator's decision for a transaction. The first decision in the log wins.
    Decide {
        /// The transaction to decide.
        id: TransactionId,
        /// The transaction attempt to decide.
        attempt: Attempt,
        /// The writes and the reply to commit, or `None` to abort.
        commit: Option<Commit>,
    },
    /// Applies the coordinator's decision on a participant.
    Finish {
        /// The decided transaction.
        id: TransactionId,
        /// The transaction attempt that the decision applies to.
        attempt: Attempt,
        /// The writes and the reply of the committed transaction, or `None` if it aborted.
        commit: Option<Commit>,
        /// The coordinating group, which made the decision.
        coordinator: GroupId,
    },
    /// Deletes the coordinator's record of a transaction that every participant has finished.
    Forget {
        /// The transaction whose record is deleted.
        id: TransactionId,
        /// The transaction attempt that committed.
        attempt: Attempt,
    },
    /// Looks up the decision for a participant's in-doubt transaction. The lookup goes through the log, because a
    /// leader's in-memory state may be stale.
    Inquire {
        /// The in-doubt transaction.
        id: TransactionId,
        /// The in-doubt transaction attempt.
        attempt: Attempt,
        /// The participant that requested the decision.
        from: GroupId,
    },
}

impl Command for GroupCommand {
    fn digest(&self) -> u64 {
        let named = |kind: u64, id: &TransactionId, attempt: &Attempt| {
            Digest::new(kind).word(id.client.0).word(id.seq).word(attempt.num).word(attempt.slot.0)
        };
        let decided = |digest: Digest, commit: &Option<Commit>| {
            digest.word(commit.as_ref().map_or(0, |commit| commit.digest().max(1)))
        };
        match self {
            Self::Client(request) => Digest::new(31).word(request.digest()),
            Self::Configure(configuration) => Digest::new(32).word(configuration.digest()),
            Self::Install { num, shard, payload } => {
                Digest::new(33).word(*num).word(u64::from(shard.0)).word(payload.digest())
            }
            Self::Gone { num, shard } => Digest::new(34).word(*num).word(u64::from(shard.0)),
            Self::Prepare(transaction) => named(35, &transaction.id(), &transaction.attempt)
                .word(transaction.request.digest())
                .word(u64::from(transaction.coordinator.0)),
            Self::Decide { id, attempt, commit } => decided(named(36, id, attempt), commit),
            Self::Finish { id, attempt, commit, coordinator } => {
                decided(named(37, id, attempt), commit).word(u64::from(coordinator.0))
            }
            Self::Forget { id, attempt } => named(38, id, attempt),
            Self::Inquire { id, attempt, from } => named(39, id, attempt).word(u64::from(from.0)),
        }
        .finish()
    }

    fn size_bytes(&self) -> usize {
        let commit_bytes = |commit: &Option<Commit>| {
            commit.as_ref().map_or(0, |commit| {
                commit.writes.iter().map(assignment_bytes).sum::<usize>() + commit.outcome.size_bytes()
            })
        };
        match self {
            Self::Client(request) => 24 + request.operation.size_bytes(),
            Self::Configure(configuration) => 16 + configuration.size_bytes(),
            Self::Install { payload, .. } => 24 + payload.size_bytes(),
            Self::Gone { .. } => 24,
            Self::Prepare(transaction) => 64 + transaction.request.operation.size_bytes(),
            Self::Decide { commit, .. } | Self::Finish { commit, .. } => 64 + commit_bytes(commit),
            Self::Forget { .. } | Self::Inquire { .. } => 64,
        }
    }
}

/// Adds a key and its value to a digest.
pub(super) fn digest_assignment(digest: Digest, (key, value): &Assignment) -> Digest {
    let digest = digest.bytes(key.as_bytes());
    match value {
        None => digest.word(0),
        Some(value) => {
            value.iter().fold(digest.word(1 + value.len() as u64), |digest, item| digest.number(*item))
        }
    }
}

fn assignment_bytes((key, value): &Assignment) -> usize {
    8 + key.len() + value.as_ref().map_or(0, |value| value.len() * 10)
}

/// Returns the assignments whose keys satisfy `is_wanted`.
pub(crate) fn assignments_of(writes: &[Assignment], is_wanted: impl Fn(&Key) -> bool) -> Vec<Assignment> {
    writes.iter().filter(|(key, _)| is_wanted(key)).cloned().collect()
}
