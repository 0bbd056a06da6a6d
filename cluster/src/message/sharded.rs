//! The messages between the controller, the shard groups and the clients of a sharded cluster.
//!
//! A host runs replicas of several groups, so each message specifies its group. Groups communicate through their
//! leaders: a follower drops the message, and the sender retries with another replica.

use alloc::sync::Arc;

use serde::{Deserialize, Serialize};

use super::{Assignment, Commit, GroupCommand, Transaction};
use crate::configuration::Configuration;
use crate::ids::{Attempt, GroupId, ShardId, TransactionId};
use crate::message::PaxosMessage;
use crate::session::{Request, Shard};

/// A message to a replica of a shard group.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum GroupMessage {
    /// A message between the replicas of the group.
    Paxos(PaxosMessage<GroupCommand>),
    /// A client sends a request to the group.
    Request(Request),
    /// The controller sends a requested configuration.
    Configuration(Arc<Configuration>),
    /// A message from another group's leader.
    Peer {
        /// The sending group.
        from: GroupId,
        /// The message payload.
        message: PeerMessage,
    },
}

/// A message from one shard group to another.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum PeerMessage {
    /// The old owner of a shard sends its content to the new owner.
    Transfer {
        /// The number of the configuration that moves the shard.
        num: u64,
        /// The shard that moves.
        shard: ShardId,
        /// The shard's data and client sessions.
        payload: Arc<Shard>,
    },
    /// The new owner has installed the shard, so the old owner can delete its copy.
    TransferAck {
        /// The number of the configuration that moves the shard.
        num: u64,
        /// The installed shard.
        shard: ShardId,
    },
    /// The coordinator asks a participant to prepare a transaction.
    Prepare(Transaction),
    /// A participant votes on a transaction.
    Vote {
        /// The transaction being voted on.
        id: TransactionId,
        /// The transaction attempt being voted on.
        attempt: Attempt,
        /// The values that the participant read if it votes yes, or `None` if it votes no.
        values: Option<Arc<[Assignment]>>,
    },
    /// The coordinator sends its decision to a participant.
    Decision {
        /// The decided transaction.
        id: TransactionId,
        /// The transaction attempt that the decision applies to.
        attempt: Attempt,
        /// The writes and the reply of the committed transaction, or `None` if it aborted.
        commit: Option<Commit>,
    },
    /// A participant has applied the decision.
    Finished {
        /// The transaction that the participant finished.
        id: TransactionId,
        /// The transaction attempt that the decision applies to.
        attempt: Attempt,
    },
}

/// A message to a replica of the controller.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum ControllerMessage {
    /// A message between the replicas of the controller.
    Paxos(PaxosMessage<Request>),
    /// A client reads or changes the configuration through the controller's log.
    Request(Request),
    /// Requests a configuration from the replica's local state. A replica that has not applied it does not respond.
    Fetch {
        /// The requesting group, or `None` for a client.
        group: Option<GroupId>,
        /// The number of the configuration, or `None` for the latest that the replica knows.
        num: Option<u64>,
    },
}

impl GroupMessage {
    /// Returns the name of the message's kind, as used in message filters and statistics.
    pub fn kind(&self) -> &'static str {
        match self {
            Self::Paxos(message) => message.kind(),
            Self::Request(_) => "request",
            Self::Configuration(_) => "configuration",
            Self::Peer { message, .. } => message.kind(),
        }
    }
}

kinds! {
    PeerMessage {
        Transfer "shard-transfer",
        TransferAck "shard-transfer-ack",
        Prepare "transaction-prepare",
        Vote "transaction-vote",
        Decision "transaction-decision",
        Finished "transaction-finished",
    }
}

impl ControllerMessage {
    /// Returns the name of the message's kind, as used in message filters and statistics.
    pub fn kind(&self) -> &'static str {
        match self {
            Self::Paxos(message) => message.kind(),
            Self::Request(_) => "request",
            Self::Fetch { .. } => "configuration-request",
        }
    }
}
