//! The monitor of a sharded cluster: configurations, moving shards, and transactions across groups.
//!
//! - C1: configuration numbers increase by one.
//! - C2: every shard belongs to a group in the configuration.
//! - C3: after groups join or leave, the numbers of shards per group differ by at most one.
//! - C4: no more shards move than necessary.
//! - C5: a configuration never changes.
//! - S1: at most one group serves a shard, and none does between freezing and installing it.
//! - S2: the versions of a shard have no gaps, and equal versions are the same mutation.
//! - S3: a shard is installed with the content with which it was frozen.
//! - S4: a group takes up every configuration, in order.
//! - S5: a copy is deleted only after the shard is installed elsewhere.
//! - T1: an attempt at a transaction has one decision, and a transaction commits in at most one attempt.
//! - T3: participants do what the coordinator has decided.
//! - E1, E3, E4: as in [`agreement`](super::agreement), for each shard.
//!
//! The first replica that applies a slot is judged, and the others are compared with it. A replica can crash after its
//! snapshot is durable and before its events are released. If no other replica has applied the same slots, the monitor
//! stops judging first applications.

#[cfg(test)]
mod tests;

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use super::{Breach, require};
use crate::configuration::moves_needed;
use crate::event::{Event, ShardEvent};
use crate::ids::{Attempt, ClientId, GroupId, ShardId, Slot, TransactionId};
use crate::node::NodeId;
use crate::vec_map::{VecMap, VecSet};

/// The number of executions, replies and attempts that the monitor remembers, each.
const REMEMBERED_MAX: usize = 1 << 15;

/// A configuration as the controller made it.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Made {
    digest: u64,
    shards: Vec<GroupId>,
    groups: Vec<GroupId>,
}

/// The location of a shard.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum ShardPlace {
    /// The group serves the shard.
    Serving(GroupId),
    /// One group has frozen the shard, and the next owner has not installed it.
    Moving {
        num: u64,
        to: GroupId,
        payload: u64,
        /// True if a replica of the next owner has started since. It may have installed the shard, notified the old
        /// owner on the same host, and crashed after that step was durable and before its events were released.
        may_be_unseen: bool,
    },
}

/// Describes the location of a shard, after its name and a comma.
fn in_words(place: Option<&ShardPlace>) -> String {
    match place {
        Some(ShardPlace::Serving(group)) => format!("which {group} served at that time"),
        Some(ShardPlace::Moving { to, .. }) => format!("which was on its way to {to}"),
        None => "which no group served".into(),
    }
}

/// A mutation in a shard, and its reply.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct ObservedExecution {
    client: ClientId,
    seq: u64,
    request: u64,
    reply: u64,
}

/// The observations about one attempt at a transaction.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
struct ObservedAttempt {
    /// `Some(None)` if the attempt was aborted, `Some(Some(digest))` if it was committed.
    decided: Option<Option<u64>>,
    /// The commit that a participant reported before the coordinator's decision was observed.
    claimed: Option<u64>,
    /// True if a participant has aborted the attempt.
    given_up: bool,
}

/// The monitor of all shard groups and the controller.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct ShardMonitor {
    made: VecMap<u64, Made>,
    in_effect: VecMap<GroupId, u64>,
    places: VecMap<ShardId, ShardPlace>,
    /// The completed moves, by configuration number and shard.
    installed: VecSet<(u64, ShardId)>,
    last_version: VecMap<ShardId, u64>,
    executions: BTreeMap<(ShardId, u64), ObservedExecution>,
    versions: BTreeMap<(ShardId, ClientId, u64), u64>,
    replies: BTreeMap<(ClientId, u64), u64>,
    attempts: BTreeMap<(TransactionId, Attempt), ObservedAttempt>,
    committed: BTreeMap<TransactionId, Attempt>,
    /// The last slot that any replica of a group has applied.
    furthest: VecMap<GroupId, Slot>,
    /// True if a snapshot contains slots whose application was never observed.
    is_blind: bool,
    /// For each replica, true if it was the first in its group to apply its last slot.
    is_first: VecMap<(NodeId, GroupId), bool>,
}

/// Removes the smallest keys of a map that has grown too large.
fn bound<K: Ord, V>(map: &mut BTreeMap<K, V>) {
    while map.len() > REMEMBERED_MAX {
        map.pop_first();
    }
}

impl ShardMonitor {
    /// Checks the next event of a replica in a group.
    ///
    /// # Errors
    ///
    /// The invariant that the event breaks.
    pub fn observe(&mut self, node: NodeId, group: GroupId, event: &Event) -> Result<(), Breach> {
        match event {
            Event::Applied { slot, .. } => {
                let furthest = self.furthest.entry(group).or_default();
                self.is_first.insert((node, group), *slot > *furthest);
                *furthest = (*furthest).max(*slot);
                Ok(())
            }
            Event::SnapshotInstalled { last, .. } | Event::SnapshotRestored { last, .. } => {
                let furthest = self.furthest.entry(group).or_default();
                self.is_blind |= *last > *furthest;
                *furthest = (*furthest).max(*last);
                Ok(())
            }
            Event::Booted { .. } => {
                for place in self.places.values_mut() {
                    if let ShardPlace::Moving { to, may_be_unseen, .. } = place {
                        *may_be_unseen |= *to == group;
                    }
                }
                Ok(())
            }
            Event::ReplySent { client, seq, mutation: true, reply } if group != GroupId::CONTROLLER => {
                self.on_reply((*client, *seq), *reply)
            }
            Event::Shard(event) => {
                let is_first = !self.is_blind && self.is_first.get(&(node, group)).copied().unwrap_or(true);
                self.on_shard_event(group, is_first, event)
            }
            _ => Ok(()),
        }
    }

    fn on_shard_event(&mut self, group: GroupId, is_first: bool, event: &ShardEvent) -> Result<(), Breach> {
        match event {
            ShardEvent::ConfigurationMade { num, digest, shards, groups } => {
                let made = Made { digest: *digest, shards: shards.clone(), groups: groups.clone() };
                self.on_made(*num, made)
            }
            ShardEvent::Executed { shard, version, client, seq, request, reply } => {
                let execution =
                    ObservedExecution { client: *client, seq: *seq, request: *request, reply: *reply };
                self.on_executed((group, is_first), *shard, *version, execution)
            }
            _ if !is_first => Ok(()),
            ShardEvent::Configured { num, digest } => self.on_configured(group, *num, *digest),
            ShardEvent::Served { num, shard } => {
                let before = self.places.insert(*shard, ShardPlace::Serving(group));
                require(*num == 1 && before.is_none(), "S1", || {
                    format!(
                        "{group} began to serve shard {shard} in configuration {num}, {}",
                        in_words(before.as_ref())
                    )
                })
            }
            ShardEvent::Frozen { num, shard, to, payload } => {
                let moving =
                    ShardPlace::Moving { num: *num, to: *to, payload: *payload, may_be_unseen: false };
                let before = self.places.insert(*shard, moving);
                require(before == Some(ShardPlace::Serving(group)), "S1", || {
                    format!(
                        "{group} gave away shard {shard} in configuration {num}, {}",
                        in_words(before.as_ref())
                    )
                })
            }
            ShardEvent::Installed { num, shard, payload } => self.on_installed(group, *num, *shard, *payload),
            ShardEvent::Dropped { num, shard } => {
                let is_unseen = matches!(
                    self.places.get(shard),
                    Some(ShardPlace::Moving { num: of, may_be_unseen: true, .. }) if of == num
                );
                require(is_unseen || self.installed.contains(&(*num, *shard)), "S5", || {
                    format!(
                        "{group} deleted its copy of shard {shard} before the new owner had taken it over"
                    )
                })
            }
            ShardEvent::Decided { id, attempt, commit } => self.on_decided(*id, *attempt, *commit),
            ShardEvent::Finished { id, attempt, commit } => self.on_finished(group, *id, *attempt, *commit),
            ShardEvent::TransferSent { .. }
            | ShardEvent::Begun { .. }
            | ShardEvent::Prepared { .. }
            | ShardEvent::Forgotten { .. } => Ok(()),
        }
    }

    fn on_made(&mut self, num: u64, made: Made) -> Result<(), Breach> {
        if let Some(known) = self.made.get(&num) {
            return require(*known == made, "C5", || {
                format!("two replicas of the controller made different configurations {num}")
            });
        }
        let last = self.made.keys().next_back().map_or(0, |num| *num);
        require(num == last + 1, "C1", || {
            format!("the controller made configuration {num} after configuration {last}")
        })?;
        let stray = made.shards.iter().find(|group| !made.groups.contains(group));
        require(stray.is_none(), "C2", || {
            format!("configuration {num} gives a shard to a group that has no part in it")
        })?;
        if let Some(before) = self.made.get(&last) {
            let moved = before.shards.iter().zip(&made.shards).filter(|(old, new)| old != new).count();
            let needed =
                if before.groups == made.groups { 1 } else { moves_needed(&before.shards, &made.groups) };
            require(moved == needed, "C4", || {
                format!("configuration {num} moved {moved} shards where {needed} moves would do")
            })?;
        }
        let count = |group: &GroupId| made.shards.iter().filter(|owner| *owner == group).count();
        let (least, most) = (made.groups.iter().map(count).min(), made.groups.iter().map(count).max());
        let is_balanced = most.unwrap_or(0) - least.unwrap_or(0) <= 1;
        let has_changed = self.made.get(&last).is_none_or(|before| before.groups != made.groups);
        require(is_balanced || !has_changed, "C3", || {
            format!("in configuration {num}, groups have between {least:?} and {most:?} shards")
        })?;
        self.made.insert(num, made);
        if self.made.len() > REMEMBERED_MAX {
            self.made.pop_first();
        }
        Ok(())
    }

    fn on_configured(&mut self, group: GroupId, num: u64, digest: u64) -> Result<(), Breach> {
        let before = self.in_effect.insert(group, num).unwrap_or(0);
        require(num == before + 1, "S4", || {
            format!("{group} took up configuration {num} right after configuration {before}")
        })?;
        let made = self.made.get(&num).map(|made| made.digest);
        require(made.is_none_or(|made| made == digest), "C5", || {
            format!("{group} took up a configuration {num} that the controller did not make")
        })
    }

    fn on_installed(&mut self, group: GroupId, num: u64, shard: ShardId, payload: u64) -> Result<(), Breach> {
        let before = self.places.insert(shard, ShardPlace::Serving(group));
        self.installed.insert((num, shard));
        if self.installed.len() > REMEMBERED_MAX {
            self.installed.pop_first();
        }
        let Some(ShardPlace::Moving { num: frozen_in, to, payload: frozen, .. }) = before else {
            return require(false, "S1", || {
                format!(
                    "{group} took over shard {shard} in configuration {num}, {}",
                    in_words(before.as_ref())
                )
            });
        };
        require((frozen_in, to) == (num, group), "S1", || {
            format!(
                "{group} took over shard {shard} in configuration {num}, but it was on its way to {to} in configuration {frozen_in}"
            )
        })?;
        require(frozen == payload, "S3", || {
            format!("{group} took over shard {shard} with other data than its old owner had given away")
        })
    }

    fn on_executed(
        &mut self,
        (group, is_first): (GroupId, bool),
        shard: ShardId,
        version: u64,
        execution: ObservedExecution,
    ) -> Result<(), Breach> {
        let ObservedExecution { client, seq, reply, .. } = execution;
        let last = self.last_version.get(&shard).copied().unwrap_or(0);
        if is_first {
            let place = self.places.get(&shard);
            require(place == Some(&ShardPlace::Serving(group)), "S1", || {
                format!(
                    "{group} executed a request of client {} on shard {shard}, {}",
                    client.number(),
                    in_words(place)
                )
            })?;
            require(version == last + 1, "S2", || {
                format!("{group} took shard {shard} from version {last} of its data to version {version}")
            })?;
        }
        self.last_version.insert(shard, last.max(version));
        let known = *self.executions.entry((shard, version)).or_insert(execution);
        require(known == execution, "S2", || {
            format!(
                "{group} executed another request as mutation {version} of shard {shard} than was executed before"
            )
        })?;
        let other = *self.versions.entry((shard, client, seq)).or_insert(version);
        require(other == version, "E1", || {
            format!(
                "a request of client {} was executed twice, as mutation {other} and {version} of shard {shard}",
                client.number()
            )
        })?;
        let known = *self.replies.entry((client, seq)).or_insert(reply);
        require(known == reply, "E3", || {
            format!(
                "{group} got another result for a request of client {} than was known before",
                client.number()
            )
        })?;
        bound(&mut self.executions);
        bound(&mut self.versions);
        bound(&mut self.replies);
        Ok(())
    }

    fn on_reply(&self, (client, seq): (ClientId, u64), reply: u64) -> Result<(), Breach> {
        let Some(executed) = self.replies.get(&(client, seq)) else {
            return require(self.is_blind || self.replies.len() >= REMEMBERED_MAX, "E4", || {
                format!("a request of client {} was answered that no server had executed", client.number())
            });
        };
        require(*executed == reply, "E3", || {
            format!("client {} got another answer than the result of its request", client.number())
        })
    }

    fn on_decided(&mut self, id: TransactionId, attempt: Attempt, commit: Option<u64>) -> Result<(), Breach> {
        let observed = self.attempts.entry((id, attempt)).or_default();
        let before = observed.decided.replace(commit);
        let ObservedAttempt { claimed, given_up, .. } = *observed;
        bound(&mut self.attempts);
        require(before.is_none_or(|before| before == commit), "T1", || {
            format!("one attempt at a transaction of client {} was decided in two ways", id.client.number())
        })?;
        require(claimed.is_none() || claimed == commit, "T3", || {
            format!(
                "a group committed a transaction of client {} otherwise than it was decided",
                id.client.number()
            )
        })?;
        if commit.is_none() {
            return Ok(());
        }
        require(!given_up, "T3", || {
            format!(
                "a transaction of client {} commits, although a group had given it up",
                id.client.number()
            )
        })?;
        let first = *self.committed.entry(id).or_insert(attempt);
        bound(&mut self.committed);
        require(first == attempt, "T1", || {
            format!("a transaction of client {} was committed twice", id.client.number())
        })
    }

    fn on_finished(
        &mut self,
        group: GroupId,
        id: TransactionId,
        attempt: Attempt,
        commit: Option<u64>,
    ) -> Result<(), Breach> {
        let observed = self.attempts.entry((id, attempt)).or_default();
        observed.given_up |= commit.is_none();
        let decided = observed.decided;
        // A coordinator on the same host may have notified this participant, and crashed before its decision was
        // observed. The decision must then agree with what the participant did.
        let claimed = observed.claimed;
        if decided.is_none() {
            observed.claimed = claimed.or(commit);
        }
        bound(&mut self.attempts);
        let agrees = match commit {
            Some(_) => decided.map_or(claimed.is_none() || claimed == commit, |decided| decided == commit),
            None => !matches!(decided, Some(Some(_))),
        };
        require(agrees, "T3", || {
            let word = if commit.is_some() { "committed" } else { "aborted" };
            format!(
                "{group} {word} a transaction of client {} otherwise than it was decided",
                id.client.number()
            )
        })
    }
}
