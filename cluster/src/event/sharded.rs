//! Sharded-mode events about configurations, shards and transactions.
//!
//! Every replica of a group emits the same events in log order, each after the [`Applied`](super::Event::Applied) event
//! for its slot. A monitor checks the first replica's event and compares the other replicas' events with it.

use alloc::vec::Vec;

use crate::ids::{Attempt, ClientId, GroupId, ShardId, TransactionId};

/// An event in a group of the sharded cluster.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum ShardEvent {
    /// The controller created a new configuration.
    ConfigurationMade {
        /// The number of the configuration that assigns shards to groups.
        num: u64,
        /// The digest of the configuration.
        digest: u64,
        /// The owner of every shard, by shard number.
        shards: Vec<GroupId>,
        /// The groups in the configuration.
        groups: Vec<GroupId>,
    },
    /// A configuration took effect in a group.
    Configured {
        /// The configuration number.
        num: u64,
        /// The digest of the configuration.
        digest: u64,
    },
    /// The group began to serve a shard that had no owner before.
    Served {
        /// The number of the configuration that assigns the shard.
        num: u64,
        /// The shard that the group began to serve.
        shard: ShardId,
    },
    /// The group stopped serving a shard, because another group owns it now.
    Frozen {
        /// The number of the configuration that moves the shard.
        num: u64,
        /// The shard that the group stopped serving.
        shard: ShardId,
        /// The group that owns the shard from now on.
        to: GroupId,
        /// The digest of the shard's content.
        payload: u64,
    },
    /// The group sent a copy of a shard to its new owner.
    TransferSent {
        /// The number of the configuration that moves the shard.
        num: u64,
        /// The shard that was sent.
        shard: ShardId,
    },
    /// The group installed a shard from its old owner and began to serve it.
    Installed {
        /// The number of the configuration that moves the shard.
        num: u64,
        /// The installed shard.
        shard: ShardId,
        /// The digest of the shard's content.
        payload: u64,
    },
    /// The old owner deleted its copy of a shard that has moved.
    Dropped {
        /// The number of the configuration that moved the shard.
        num: u64,
        /// The shard whose copy was deleted.
        shard: ShardId,
    },
    /// The group executed a mutation in one of its shards.
    Executed {
        /// The shard that the mutation changed.
        shard: ShardId,
        /// The shard version after the mutation.
        version: u64,
        /// The client that sent the request.
        client: ClientId,
        /// The sequence number of the request.
        seq: u64,
        /// The digest of the request.
        request: u64,
        /// The digest of the reply.
        reply: u64,
    },
    /// The coordinator began a transaction.
    Begun {
        /// The transaction that began.
        id: TransactionId,
        /// The transaction attempt that began.
        attempt: Attempt,
    },
    /// A participant prepared a transaction: it voted yes and holds the locks.
    Prepared {
        /// The prepared transaction.
        id: TransactionId,
        /// The transaction attempt that was prepared.
        attempt: Attempt,
    },
    /// The coordinator decided to commit or abort a transaction.
    Decided {
        /// The decided transaction.
        id: TransactionId,
        /// The transaction attempt that the decision applies to.
        attempt: Attempt,
        /// The digest of the committed writes and reply, or `None` if the transaction aborted.
        commit: Option<u64>,
    },
    /// A prepared participant applied the coordinator's commit or abort decision.
    Finished {
        /// The transaction that the participant finished.
        id: TransactionId,
        /// The transaction attempt that the decision applies to.
        attempt: Attempt,
        /// The digest of the committed writes and reply, or `None` if the transaction aborted.
        commit: Option<u64>,
    },
    /// The coordinator deleted the record of a committed transaction, after every participant had finished it.
    Forgotten {
        /// The transaction whose record was deleted.
        id: TransactionId,
        /// The transaction attempt that committed.
        attempt: Attempt,
    },
}

kinds! {
    ShardEvent {
        ConfigurationMade "configuration-made",
        Configured "configured",
        Served "shard-served",
        Frozen "shard-frozen",
        TransferSent "transfer-sent",
        Installed "shard-installed",
        Dropped "shard-dropped",
        Executed "shard-executed",
        Begun "transaction-begun",
        Prepared "transaction-prepared",
        Decided "transaction-decided",
        Finished "transaction-finished",
        Forgotten "transaction-forgotten",
    }
}
