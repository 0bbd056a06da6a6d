//! Shard configurations, which assign shards to groups, and the controller requests that read or change them.
//!
//! Configurations are immutable: each change produces a new one. After groups join or leave, shard counts differ by at
//! most one between groups, and no more shards move than necessary. The next configuration is a pure function of the
//! previous one, so all controller replicas compute the same result. Shard migration is implemented elsewhere.

use alloc::vec;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};
use squall_model::sharding::digest_groups;
pub use squall_model::sharding::{Change, Groups, Layout};

use crate::bugs::{Bug, Bugs};
use crate::digest::Digest;
use crate::ids::{GroupId, ShardId};
use crate::node::NodeId;
use crate::vec_map::VecMap;

/// An assignment of every shard to a group.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Configuration {
    /// The configuration number. Configuration 0 is empty, and each change adds one.
    pub num: u64,
    /// The owner of every shard, by shard number.
    pub shards: Vec<GroupId>,
    /// The groups in the configuration, with their members.
    pub groups: Groups,
}

/// Why the controller rejected a request. A rejected change has no effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Refusal {
    /// The join request lists no groups, or a group that has already joined, is the controller or has no members.
    CannotJoin,
    /// The leave request lists no groups, or a group that is not in the configuration.
    CannotLeave,
    /// The change would remove the last group.
    LastGroup,
    /// The shard or the group does not exist, or the group owns the shard already.
    CannotMove,
    /// The requested configuration does not exist yet.
    UnknownConfiguration,
    /// The request reached a server that is not the controller.
    NotTheController,
}

/// A request to the controller.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Administration {
    /// Applies a change to the latest configuration, creating a new one.
    Change(Change),
    /// Reads the latest configuration, or an earlier one by its number.
    Query {
        /// The number of the configuration to read, or `None` for the latest.
        num: Option<u64>,
    },
}

impl Administration {
    /// Returns a digest of the request that is stable across processes.
    pub fn digest(&self) -> u64 {
        match self {
            Self::Change(change) => Digest::new(25).word(change.digest()),
            Self::Query { num } => Digest::new(26).word(num.map_or(0, |num| num + 1)),
        }
        .finish()
    }

    /// Returns the approximate encoded size of the request, in bytes.
    pub fn size_bytes(&self) -> usize {
        match self {
            Self::Change(Change::Join(groups)) => groups.values().map(|members| 16 + 8 * members.len()).sum(),
            Self::Change(Change::Leave(groups)) => 8 * groups.len(),
            Self::Change(Change::Move { .. }) | Self::Query { .. } => 16,
        }
    }
}

impl Configuration {
    /// Returns configuration 0, in which no shard has an owner.
    ///
    /// # Panics
    ///
    /// If `shards` is 0.
    pub fn empty(shards: usize) -> Self {
        assert!(shards > 0, "there is at least one shard");
        Self { num: 0, shards: vec![GroupId::CONTROLLER; shards], groups: Groups::new() }
    }

    /// Returns the group that owns a shard.
    ///
    /// # Panics
    ///
    /// If the shard does not exist.
    pub fn owner(&self, shard: ShardId) -> GroupId {
        self.shards[shard.0 as usize]
    }

    /// Returns the shard that holds a key.
    pub fn shard_of(&self, key: &str) -> ShardId {
        ShardId::from_key(key, self.shards.len())
    }

    /// Iterates over all shards, each with the group that owns it.
    pub fn assignments(&self) -> impl Iterator<Item = (ShardId, GroupId)> {
        (0_u32..).map(ShardId).zip(self.shards.iter().copied())
    }

    /// Returns the configuration after a change. `bugs` and `replica` matter only for planted bugs.
    ///
    /// # Errors
    ///
    /// Returns a [`Refusal`] if the change is invalid.
    pub fn changed(&self, change: &Change, bugs: Bugs, replica: NodeId) -> Result<Self, Refusal> {
        let mut next = Self { num: self.num + 1, ..self.clone() };
        match change {
            Change::Join(groups) => {
                let is_new = |(id, members): (&GroupId, &Vec<NodeId>)| {
                    *id != GroupId::CONTROLLER && !members.is_empty() && !self.groups.contains_key(id)
                };
                if groups.is_empty() || !groups.iter().all(is_new) {
                    return Err(Refusal::CannotJoin);
                }
                next.groups.extend(groups.clone());
                next.rebalance(bugs, replica);
            }
            Change::Leave(groups) => {
                if groups.is_empty() || !groups.iter().all(|id| self.groups.contains_key(id)) {
                    return Err(Refusal::CannotLeave);
                }
                if groups.len() == self.groups.len() {
                    return Err(Refusal::LastGroup);
                }
                next.groups.retain(|id, _| !groups.contains(id));
                next.rebalance(bugs, replica);
            }
            Change::Move { shard, to } => {
                let exists = (shard.0 as usize) < self.shards.len() && self.groups.contains_key(to);
                if !exists || self.owner(*shard) == *to {
                    return Err(Refusal::CannotMove);
                }
                next.shards[shard.0 as usize] = *to;
            }
        }
        Ok(next)
    }

    /// Distributes the shards evenly with as few moves as possible. If they do not divide evenly, the groups that
    /// currently own the most shards each get one extra.
    fn rebalance(&mut self, bugs: Bugs, replica: NodeId) {
        assert!(!self.groups.is_empty(), "the last group cannot leave");
        let mut held: VecMap<GroupId, Vec<ShardId>> =
            self.groups.keys().map(|group| (*group, Vec::new())).collect();
        let mut free = Vec::new();
        for (shard, group) in self.assignments() {
            match held.get_mut(&group) {
                Some(shards) if !bugs.has(Bug::RebalanceNotMinimal) => shards.push(shard),
                _ => free.push(shard),
            }
        }
        let mut order: Vec<GroupId> = held.keys().copied().collect();
        if bugs.has(Bug::RebalanceHashOrder) {
            let seed = Digest::new(u64::from(replica.0));
            order.sort_by_key(|group| seed.word(u64::from(group.0)).finish());
        }
        order.sort_by_key(|group| core::cmp::Reverse(held[group].len()));
        let (fair, larger) = (self.shards.len() / order.len(), self.shards.len() % order.len());
        let target = |place: usize| fair + usize::from(place < larger);
        for (place, group) in order.iter().enumerate() {
            let shards = held.get_mut(group).expect("every group is listed");
            free.extend(shards.drain(target(place).min(shards.len())..));
        }
        free.sort_unstable();
        let mut deficits: Vec<(GroupId, usize)> = order
            .iter()
            .enumerate()
            .map(|(place, group)| (*group, target(place) - held[group].len()))
            .collect();
        if !bugs.has(Bug::RebalanceHashOrder) {
            deficits.sort_unstable();
        }
        let mut free = free.into_iter();
        for (group, missing) in deficits {
            for shard in free.by_ref().take(missing) {
                self.shards[shard.0 as usize] = group;
            }
        }
        assert!(free.next().is_none(), "every shard has an owner");
    }

    /// Returns the approximate encoded size of the configuration, in bytes.
    pub fn size_bytes(&self) -> usize {
        let members: usize = self.groups.values().map(|members| 16 + 8 * members.len()).sum();
        16 + 8 * self.shards.len() + members
    }

    /// Returns a digest of the configuration that is stable across processes.
    pub fn digest(&self) -> u64 {
        let shards = self
            .shards
            .iter()
            .fold(Digest::new(21).word(self.num), |digest, group| digest.word(u64::from(group.0)));
        digest_groups(shards, &self.groups).finish()
    }
}

/// Returns the minimum number of shard moves needed to rebalance from `owners` to `groups`. A shard must move if its
/// owner has left or holds more than its largest fair share.
pub(crate) fn moves_needed(owners: &[GroupId], groups: &[GroupId]) -> usize {
    let count = groups.len().max(1);
    let (fair, larger) = (owners.len() / count, owners.len() % count);
    let held = |group: &GroupId| owners.iter().filter(|owner| *owner == group).count();
    let mut held: Vec<usize> = groups.iter().map(held).collect();
    held.sort_unstable_by(|left, right| right.cmp(left));
    let kept = held.iter().enumerate().map(|(place, held)| (*held).min(fair + usize::from(place < larger)));
    owners.len() - kept.sum::<usize>()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const ONE: NodeId = NodeId(1);

    fn groups(ids: &[u32]) -> Groups {
        ids.iter().map(|id| (GroupId(*id), vec![NodeId(*id)])).collect()
    }

    fn counts(configuration: &Configuration) -> VecMap<GroupId, usize> {
        let mut counts: VecMap<GroupId, usize> =
            configuration.groups.keys().map(|group| (*group, 0)).collect();
        for (_, group) in configuration.assignments() {
            *counts.get_mut(&group).expect("every owner is in the configuration") += 1;
        }
        counts
    }

    fn fewest_moves(before: &Configuration, after: &Configuration) -> usize {
        moves_needed(&before.shards, &after.groups.keys().copied().collect::<Vec<_>>())
    }

    fn moves_made(before: &Configuration, after: &Configuration) -> usize {
        before.shards.iter().zip(&after.shards).filter(|(left, right)| left != right).count()
    }

    fn apply(configuration: &Configuration, change: &Change) -> Result<Configuration, Refusal> {
        configuration.changed(change, Bugs::NONE, ONE)
    }

    #[test]
    fn impossible_changes_are_refused() {
        let empty = Configuration::empty(8);
        let two = apply(&empty, &Change::Join(groups(&[1, 2]))).expect("new groups join");
        let refused = |change| apply(&two, &change).expect_err("rejected");
        assert_eq!(refused(Change::Join(groups(&[2, 3]))), Refusal::CannotJoin);
        assert_eq!(refused(Change::Join(groups(&[0]))), Refusal::CannotJoin);
        assert_eq!(refused(Change::Join(groups(&[]))), Refusal::CannotJoin);
        assert_eq!(refused(Change::Leave([GroupId(3)].into())), Refusal::CannotLeave);
        assert_eq!(refused(Change::Leave([].into())), Refusal::CannotLeave);
        assert_eq!(refused(Change::Leave([GroupId(1), GroupId(2)].into())), Refusal::LastGroup);
        let to_itself = Change::Move { shard: ShardId(0), to: two.owner(ShardId(0)) };
        assert_eq!(refused(to_itself), Refusal::CannotMove);
        assert_eq!(refused(Change::Move { shard: ShardId(8), to: GroupId(1) }), Refusal::CannotMove);
        assert_eq!(refused(Change::Move { shard: ShardId(0), to: GroupId(3) }), Refusal::CannotMove);
    }

    #[test]
    fn first_groups_share_everything() {
        let first = apply(&Configuration::empty(8), &Change::Join(groups(&[1, 2, 3]))).expect("joins");
        assert_eq!(first.num, 1);
        assert_eq!(counts(&first).values().copied().collect::<Vec<_>>(), [3, 3, 2]);
    }

    /// Generates a random sequence of changes. Tests skip the changes that are rejected.
    fn changes() -> impl Strategy<Value = Vec<Change>> {
        let ids = || prop::collection::btree_set(1_u32..9, 1..4);
        prop::collection::vec(
            prop_oneof![
                3 => ids().prop_map(|ids| Change::Join(groups(&ids.into_iter().collect::<Vec<_>>()))),
                2 => ids().prop_map(|ids| Change::Leave(ids.into_iter().map(GroupId).collect())),
                2 => (0_u32..12, 1_u32..9)
                    .prop_map(|(shard, to)| Change::Move { shard: ShardId(shard), to: GroupId(to) }),
            ],
            1..20,
        )
    }

    proptest! {
        #[test]
        fn rebalancing_is_complete_balanced_minimal_and_deterministic(
            shards in 1_usize..12,
            script in changes(),
        ) {
            let mut current = Configuration::empty(shards);
            for change in &script {
                let Ok(next) = apply(&current, change) else { continue };
                prop_assert_eq!(next.num, current.num + 1);
                let counts = counts(&next);
                if let Change::Move { .. } = change {
                    prop_assert_eq!(moves_made(&current, &next), 1);
                } else {
                    let (least, most) = (counts.values().min(), counts.values().max());
                    prop_assert!(most.expect("groups") - least.expect("groups") <= 1, "{counts:?}");
                    prop_assert_eq!(moves_made(&current, &next), fewest_moves(&current, &next));
                }
                prop_assert_eq!(next.clone(), current.changed(change, Bugs::NONE, NodeId(2)).expect("same"));
                current = next;
            }
        }

        #[test]
        fn a_careless_rebalance_never_moves_fewer_shards(script in changes()) {
            let mut current = Configuration::empty(11);
            let greedy = Bugs::new(&[Bug::RebalanceNotMinimal]);
            for change in &script {
                let Ok(next) = apply(&current, change) else { continue };
                let careless = current.changed(change, greedy, ONE).expect("same refusals");
                prop_assert!(moves_made(&current, &careless) >= moves_made(&current, &next));
                current = next;
            }
        }
    }

    #[test]
    fn bugs_of_rebalancing_move_too_much_or_diverge() {
        let two = apply(&Configuration::empty(8), &Change::Join(groups(&[1, 2]))).expect("joins");
        let join = Change::Join(groups(&[3]));
        let careless = two.changed(&join, Bugs::new(&[Bug::RebalanceNotMinimal]), ONE).expect("joins");
        assert!(moves_made(&two, &careless) > fewest_moves(&two, &careless));
        let hashed = Bugs::new(&[Bug::RebalanceHashOrder]);
        let three = apply(&two, &join).expect("joins");
        let leave = Change::Leave([GroupId(3)].into());
        let differs = (1..40).any(|replica| {
            three.changed(&leave, hashed, NodeId(replica)) != three.changed(&leave, hashed, ONE)
        });
        assert!(differs, "replicas agree although each has its own order");
    }
}
