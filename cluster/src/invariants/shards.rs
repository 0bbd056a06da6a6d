//! The invariant monitor for a sharded cluster: configurations, shard migration and cross-group transactions.
//!
//! - C1: configuration numbers increase by one.
//! - C2: every shard belongs to a group in the configuration.
//! - C3: after groups join or leave, shard counts differ by at most one between groups.
//! - C4: no more shards move than necessary.
//! - C5: configurations are immutable.
//! - S1: at most one group serves a shard, and none does between freezing and installing it.
//! - S2: shard versions have no gaps, and each version identifies one mutation.
//! - S3: a shard is installed with the same contents it had when it was frozen.
//! - S4: a group applies every configuration, in order.
//! - S5: the old owner deletes a shard only after the new owner has installed it.
//! - T1: each transaction attempt has one decision, and at most one attempt per transaction commits.
//! - T3: participants follow the coordinator's decision.
//! - E1, E3, E4: as in [`agreement`](super::agreement), for each shard.
//!
//! The monitor checks the first replica to apply a slot, and compares the other replicas with it. A replica can crash
//! after persisting a snapshot but before releasing its events. If no other replica has applied those slots, the
//! monitor has missed events and disables the first-replica checks.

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

/// The maximum number of executions, replies and transaction attempts that the monitor tracks (per kind).
const REMEMBERED_MAX: usize = 1 << 15;

/// A configuration created by the controller.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct ObservedConfiguration {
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
        /// True if a replica of the next owner has booted since the freeze. That replica may have durably installed the
        /// shard and notified the old owner on the same host, then crashed before releasing its events.
        may_be_unseen: bool,
    },
}

/// Describes a shard's location as a relative clause, such as "which no group had taken over yet".
fn describe_location(place: Option<&ShardPlace>) -> String {
    match place {
        Some(ShardPlace::Serving(group)) => format!("which {group} was already serving"),
        Some(ShardPlace::Moving { to, .. }) => format!("which was on its way to {to}"),
        None => "which no group had taken over yet".into(),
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

/// What the monitor has observed about one transaction attempt.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
struct ObservedAttempt {
    /// `Some(None)` if the attempt was aborted, `Some(Some(digest))` if it was committed.
    decided: Option<Option<u64>>,
    /// The commit digest that a participant reported before the monitor saw the coordinator's decision.
    claimed: Option<u64>,
    /// True if a participant has aborted the attempt.
    given_up: bool,
}

/// Checks the invariants that span the shard groups and the controller.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct ShardMonitor {
    made: VecMap<u64, ObservedConfiguration>,
    in_effect: VecMap<GroupId, u64>,
    places: VecMap<ShardId, ShardPlace>,
    /// The completed shard migrations, as (configuration number, shard) pairs.
    installed: VecSet<(u64, ShardId)>,
    last_version: VecMap<ShardId, u64>,
    executions: BTreeMap<(ShardId, u64), ObservedExecution>,
    versions: BTreeMap<(ShardId, ClientId, u64), u64>,
    replies: BTreeMap<(ClientId, u64), u64>,
    attempts: BTreeMap<(TransactionId, Attempt), ObservedAttempt>,
    committed: BTreeMap<TransactionId, Attempt>,
    /// The last slot that any replica of a group has applied.
    furthest: VecMap<GroupId, Slot>,
    /// True if a snapshot covers slots that the monitor never saw being applied.
    has_missed_events: bool,
    /// For each replica, whether it applied its latest slot before any other replica in its group.
    is_first: VecMap<(NodeId, GroupId), bool>,
}

/// Evicts the smallest keys until `map` has at most `REMEMBERED_MAX` entries.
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
    /// Returns a [`Breach`] if the event violates an invariant.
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
                self.has_missed_events |= *last > *furthest;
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
                let is_first =
                    !self.has_missed_events && self.is_first.get(&(node, group)).copied().unwrap_or(true);
                self.on_shard_event(group, is_first, event)
            }
            _ => Ok(()),
        }
    }

    fn on_shard_event(&mut self, group: GroupId, is_first: bool, event: &ShardEvent) -> Result<(), Breach> {
        match event {
            ShardEvent::ConfigurationMade { num, digest, shards, groups } => {
                let made =
                    ObservedConfiguration { digest: *digest, shards: shards.clone(), groups: groups.clone() };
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
                        describe_location(before.as_ref())
                    )
                })
            }
            ShardEvent::Frozen { num, shard, to, payload } => {
                let moving =
                    ShardPlace::Moving { num: *num, to: *to, payload: *payload, may_be_unseen: false };
                let before = self.places.insert(*shard, moving);
                require(before == Some(ShardPlace::Serving(group)), "S1", || {
                    format!(
                        "{group} handed off shard {shard} in configuration {num}, {}",
                        describe_location(before.as_ref())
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
                    format!("{group} deleted its copy of shard {shard} before the new owner had installed it")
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

    fn on_made(&mut self, num: u64, made: ObservedConfiguration) -> Result<(), Breach> {
        if let Some(known) = self.made.get(&num) {
            return require(*known == made, "C5", || {
                format!("two controller replicas created different versions of configuration {num}")
            });
        }
        let last = self.made.keys().next_back().map_or(0, |num| *num);
        require(num == last + 1, "C1", || {
            format!("the controller created configuration {num} after configuration {last}")
        })?;
        let stray = made.shards.iter().find(|group| !made.groups.contains(group));
        require(stray.is_none(), "C2", || {
            format!("configuration {num} assigns a shard to a group that is not in the configuration")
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
            let [least, most] = [least, most].map(Option::unwrap_or_default);
            format!("in configuration {num}, groups have between {least} and {most} shards")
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
            format!("{group} applied configuration {num} right after configuration {before}")
        })?;
        let made = self.made.get(&num).map(|made| made.digest);
        require(made.is_none_or(|made| made == digest), "C5", || {
            format!("{group} applied a configuration {num} that the controller did not create")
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
                    "{group} installed the transfer of configuration {num} for shard {shard}, {}",
                    describe_location(before.as_ref())
                )
            });
        };
        require((frozen_in, to) == (num, group), "S1", || {
            format!(
                "{group} took over shard {shard} in configuration {num}, but it was on its way to {to} in configuration {frozen_in}"
            )
        })?;
        require(frozen == payload, "S3", || {
            format!(
                "{group} took over shard {shard} with other data or client sessions than the old owner had handed off"
            )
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
                    describe_location(place)
                )
            })?;
            require(version == last + 1, "S2", || {
                format!("{group} moved shard {shard} from version {last} to version {version}")
            })?;
        }
        self.last_version.insert(shard, last.max(version));
        let known = *self.executions.entry((shard, version)).or_insert(execution);
        require(known == execution, "S2", || {
            format!(
                "{group} executed a request of client {} in position {version} of the order of writes to shard \
                 {shard}, although another write already had that position",
                client.number()
            )
        })?;
        let other = *self.versions.entry((shard, client, seq)).or_insert(version);
        require(other == version, "E1", || {
            format!(
                "a request of client {} was executed twice, in positions {other} and {version} of the order of writes to shard {shard}",
                client.number()
            )
        })?;
        let known = *self.replies.entry((client, seq)).or_insert(reply);
        require(known == reply, "E3", || {
            format!(
                "{group} computed a result for a request of client {} that differs from the earlier result",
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
            return require(self.has_missed_events || self.replies.len() >= REMEMBERED_MAX, "E4", || {
                format!(
                    "a request of client {} was answered before any server had executed it",
                    client.number()
                )
            });
        };
        require(*executed == reply, "E3", || {
            format!(
                "a request of client {} was answered with another result than its execution had produced",
                client.number()
            )
        })
    }

    fn on_decided(&mut self, id: TransactionId, attempt: Attempt, commit: Option<u64>) -> Result<(), Breach> {
        let observed = self.attempts.entry((id, attempt)).or_default();
        let before = observed.decided.replace(commit);
        let ObservedAttempt { claimed, given_up, .. } = *observed;
        bound(&mut self.attempts);
        require(before.is_none_or(|before| before == commit), "T1", || {
            format!(
                "the coordinator both committed and aborted the same attempt at a transaction of client {}",
                id.client.number()
            )
        })?;
        require(claimed.is_none() || claimed == commit, "T3", || {
            format!(
                "a group committed a transaction of client {} in conflict with the coordinator's decision",
                id.client.number()
            )
        })?;
        if commit.is_none() {
            return Ok(());
        }
        require(!given_up, "T3", || {
            format!(
                "a transaction of client {} committed, although a group had aborted it",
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
                "{group} {word} a transaction of client {} in conflict with the coordinator's decision",
                id.client.number()
            )
        })
    }
}
