//! Identifiers that messages, events and protocols share.
//!
//! An identifier is plain data: it compares, hashes and prints the same in every process. Addresses of nodes are in
//! [`crate::node`], because the host needs them too.

use core::fmt::{self, Debug};

use serde::{Deserialize, Serialize};

use crate::digest::Digest;
use crate::node::NodeId;

/// Identifies a client session. A client that gives up on an operation continues under a new id.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct ClientId(pub u64);

impl ClientId {
    /// Returns the client number, which is the same for all of the client's connections.
    pub fn number(self) -> u64 {
        self.0 >> 32
    }
}

impl fmt::Display for ClientId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.0 >> 32, self.0 & 0xffff_ffff)
    }
}

/// A Paxos ballot number. Ballots are ordered by round, then by node, so two nodes never use the same ballot.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Ballot {
    /// The election round. Each candidate picks a higher round than any it has seen.
    pub round: u64,
    /// The candidate or leader that owns this ballot.
    pub node: NodeId,
}

impl Ballot {
    /// The smallest ballot, which no candidate ever uses.
    pub const ZERO: Self = Self { round: 0, node: NodeId(0) };
}

impl fmt::Display for Ballot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.round, self.node)
    }
}

impl Debug for Ballot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// A position in a replicated log, counted from 1.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Slot(pub u64);

impl Slot {
    /// The position before the first slot: the end of an empty log.
    pub const ZERO: Self = Self(0);

    /// Returns the next position in the log.
    #[must_use]
    pub fn next(self) -> Self {
        Self(self.0 + 1)
    }
}

impl fmt::Display for Slot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "#{}", self.0)
    }
}

impl Debug for Slot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// Identifies a replicated group of the sharded cluster: the controller, or a group that serves shards.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct GroupId(pub u32);

impl GroupId {
    /// The controller's group ID. The controller serves no shards, so this ID also marks a shard as unowned.
    pub const CONTROLLER: Self = Self(0);
}

impl fmt::Display for GroupId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if *self == Self::CONTROLLER { f.write_str("controller") } else { write!(f, "g{}", self.0) }
    }
}

/// Identifies a shard: a fixed part of the key space.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct ShardId(pub u32);

impl ShardId {
    /// Returns the shard that holds `key` when the key space has `count` shards. The result is the same on every
    /// platform and in every build.
    ///
    /// # Panics
    ///
    /// If `count` is 0.
    pub fn from_key(key: &str, count: usize) -> Self {
        assert!(count > 0, "the shard count must be positive");
        let digest = Digest::new(11).bytes(key.as_bytes()).finish();
        Self(u32::try_from(digest % count as u64).expect("the shard count fits in a u32"))
    }
}

impl fmt::Display for ShardId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "s{}", self.0)
    }
}

/// Identifies a transaction by the client request that started it. All attempts at the transaction share the id.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct TransactionId {
    /// The client that sent the request.
    pub client: ClientId,
    /// The sequence number of the request.
    pub seq: u64,
}

impl fmt::Display for TransactionId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.client, self.seq)
    }
}

/// Identifies one attempt at a transaction. Later attempts compare greater, because the coordinator's log grows.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Attempt {
    /// The number of the configuration in which the whole attempt runs.
    pub num: u64,
    /// The slot in the coordinator's log at which the attempt began.
    pub slot: Slot,
}

impl fmt::Display for Attempt {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.num, self.slot)
    }
}

#[cfg(test)]
mod tests {
    use alloc::collections::BTreeSet;
    use alloc::format;

    use super::*;

    /// Golden values: changing the key-to-shard mapping would change the behavior of every stored sharded plan.
    #[test]
    fn keys_map_to_the_same_shards_in_every_build() {
        let shard = |number: u32| ShardId::from_key(&format!("k{number}"), 10).0;
        assert_eq!([0, 1, 2, 3, 4, 5, 6, 7].map(shard), [0, 1, 8, 2, 2, 0, 2, 7]);
        let used: BTreeSet<u32> = (0..100).map(shard).collect();
        assert_eq!(used.len(), 10);
        assert_eq!(ShardId::from_key("k", 1), ShardId(0));
    }
}
