//! The replica groups of a sharded cluster, and the reconfigurations that faults can request.

use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use crate::digest::Digest;
use crate::ids::{GroupId, ShardId};
use crate::node::NodeId;
use crate::vec_map::{VecMap, VecSet};

/// The number of shards in every sharded cluster.
pub const SHARDS: u32 = 8;

/// The groups of a sharded cluster, each with the addresses of its replicas.
pub type Groups = VecMap<GroupId, Vec<NodeId>>;

/// The assignment of replicas to hosts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Layout {
    /// The hosts that run a controller replica.
    pub controllers: Vec<NodeId>,
    /// For each shard group, the hosts that run its replicas.
    pub groups: Groups,
}

/// The number of replicas per group.
const REPLICAS: usize = 3;

impl Layout {
    /// Places the controller and `groups` shard groups, three replicas each, on the hosts in round-robin order.
    ///
    /// # Panics
    ///
    /// If there are fewer than three hosts, or no groups.
    pub fn spread(hosts: &[NodeId], groups: u32) -> Self {
        Self::with_replicas(hosts, groups, REPLICAS)
    }

    /// Like [`spread`](Self::spread), but with a custom number of replicas per group.
    pub fn with_replicas(hosts: &[NodeId], groups: u32, replicas: usize) -> Self {
        assert!(hosts.len() >= replicas, "the replicas of a group are on different hosts");
        assert!(groups > 0, "there is at least one group");
        let members = |place: u32| -> Vec<NodeId> {
            let first = place as usize * replicas;
            let mut members: Vec<_> = (first..first + replicas).map(|at| hosts[at % hosts.len()]).collect();
            members.sort_unstable();
            members
        };
        Self {
            controllers: members(0),
            groups: (1..=groups).map(|group| (GroupId(group), members(group))).collect(),
        }
    }
}

/// A reconfiguration of the sharded cluster.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Change {
    /// Adds groups and rebalances the shards to include them.
    Join(Groups),
    /// Removes groups and spreads their shards over the others.
    Leave(VecSet<GroupId>),
    /// Moves one shard to another group, even if the groups are unbalanced afterwards.
    Move {
        /// The shard to move.
        shard: ShardId,
        /// The group that owns the shard from now on.
        to: GroupId,
    },
}

impl Change {
    /// Returns a digest of the reconfiguration that is stable across processes.
    pub fn digest(&self) -> u64 {
        match self {
            Self::Join(groups) => digest_groups(Digest::new(22), groups),
            Self::Leave(groups) => {
                groups.iter().fold(Digest::new(23), |digest, group| digest.word(u64::from(group.0)))
            }
            Self::Move { shard, to } => Digest::new(24).word(u64::from(shard.0)).word(u64::from(to.0)),
        }
        .finish()
    }
}

/// Adds groups and their members to a digest.
pub fn digest_groups(start: Digest, groups: &Groups) -> Digest {
    groups.iter().fold(start, |digest, (group, members)| {
        let digest = digest.word(u64::from(group.0)).word(members.len() as u64);
        members.iter().fold(digest, |digest, id| digest.word(u64::from(id.0)))
    })
}
