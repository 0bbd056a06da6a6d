//! Multi-Paxos with a stable leader (Lamport, *Paxos Made Simple*, 2001), for commands of any type.
//!
//! A leader runs phase 1 once for the rest of the log and phase 2 once per entry:
//!
//! ```text
//! n1 -> all  prepare(4.n1, from #7)                   phase 1a: n1 starts an election in ballot 4.n1
//! n2 -> n1   promise(4.n1, accepted #7: x in 2.n3)    phase 1b: n1 has a majority and leads
//! n1 -> all  accept(4.n1, #7: x), accept(4.n1, #8: y) phase 2a: old entries first, then a new one
//! n2 -> n1   accepted(4.n1, #7, #8)                   phase 2b: both entries are chosen
//! ```
//!
//! Records are persisted before any output that depends on them is released. Commands are opaque to this module, and
//! the caller decides when to apply them.

mod acceptor;
mod config;
mod context;
mod election;
mod leader;
mod learner;
mod log;
mod reads;
mod snapshot;
#[cfg(test)]
mod tests;

use alloc::vec;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use crate::bugs::Bug;
use crate::event::Event;
use crate::message::PaxosMessage;
use crate::node::{NodeId, Stored};

pub use config::{Config, Limits, Timing};
pub(crate) use context::WithPaxos;
pub use context::{EmbedsPaxos, PaxosContext, PaxosEffects};
use election::{Candidate, LeaderStatus};
use leader::Leader;
pub use log::Log;
use reads::HeartbeatReply;
pub use reads::{ReadPath, ReadPermit};
pub use snapshot::Snapshot;
use snapshot::{SnapshotPage, SnapshotTransfers};

pub use crate::ids::Ballot;
pub use crate::ids::Slot;
pub use crate::message::Command;
pub use crate::message::Entry;

/// The timers that a replica can set.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Timer {
    /// The leader sends its next heartbeat.
    Heartbeat,
    /// A follower starts an election, or a leader checks that a majority is still responding.
    Election,
    /// The replica retransmits unacknowledged messages.
    Resend,
}

/// A record that a replica persists to disk.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Record<C> {
    /// Identifies the node that owns the disk. Written once, before the first boot.
    Identity {
        /// The address of the node that owns the disk.
        node: NodeId,
    },
    /// A promise to reject proposals with lower ballots.
    Promise {
        /// The promised ballot.
        ballot: Ballot,
    },
    /// An accepted entry, which implies a promise for the entry's ballot.
    Accept {
        /// The entry's log slot.
        slot: Slot,
        /// The ballot in which the entry was accepted.
        ballot: Ballot,
        /// The accepted entry.
        entry: Entry<C>,
    },
    /// A snapshot that replaces the records of the slots it covers.
    Snapshot(Snapshot),
}

/// Returns the records to write to a new disk before the first boot.
pub fn identity_records<C>(config: &Config) -> Vec<Record<C>> {
    assert!(config.members.contains(&config.id), "a replica is a member of its own group");
    vec![Record::Identity { node: config.id }]
}

/// A replica's role: follower, candidate or leader.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum ReplicaRole<C> {
    Follower,
    Candidate(Candidate<C>),
    Leader(Leader<C>),
}

impl<C> ReplicaRole<C> {
    /// Returns the replica's own ballot if it is a leader or candidate.
    fn ballot(&self) -> Option<Ballot> {
        match self {
            Self::Follower => None,
            Self::Candidate(candidate) => Some(candidate.ballot),
            Self::Leader(leader) => Some(leader.ballot),
        }
    }
}

/// A replica's Paxos state: acceptor, learner and, at times, leader.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Paxos<C> {
    role: ReplicaRole<C>,
    /// True if the disk is intact. A replica that has lost records permanently becomes a non-voting learner.
    can_vote: bool,
    /// The highest promised ballot. It is persisted before any message that depends on it is sent.
    promised: Ballot,
    /// The starting slot of the most recent promise page sent for the promised ballot.
    promised_page: Slot,
    log: Log<C>,
    leader_status: LeaderStatus,
    /// The current leader, as far as this replica knows.
    leader: Option<NodeId>,
    /// The highest round in any ballot seen so far.
    highest_round: u64,
    /// The starting slot of the outstanding request for chosen entries, if any.
    requested: Option<Slot>,
    /// The latest snapshot and any snapshot transfers in progress.
    transfers: SnapshotTransfers,
    /// Records whose write a planted bug has deferred.
    deferred: Vec<Record<C>>,
}

impl<C: Command> Paxos<C> {
    /// Starts a replica from its on-disk records. `incarnation` increases by one on every boot.
    #[inline(never)] // so that other crates do not compile it again
    pub fn start(context: &mut PaxosContext<'_, C>, incarnation: u64, disk: &[Stored<Record<C>>]) -> Self {
        let mut paxos = Self::recover(context.config, disk);
        let accepted = paxos.log.accepted().map(|(slot, ballot, _)| (slot, ballot)).collect();
        context.effects.event(Event::Booted {
            incarnation,
            promised: paxos.promised,
            accepted,
            snapshot: paxos.log.base(),
            learner: !paxos.can_vote,
        });
        if !paxos.can_vote {
            // Clear a corrupt disk so that its remaining records do not look intact on the next boot.
            if disk.iter().any(Stored::is_corrupt) {
                context.effects.replace(Vec::new());
            }
        } else if context.config.members.len() == 1 {
            paxos.start_election(context);
        } else if context.config.reads == ReadPath::Lease {
            // The replica may have granted a lease before the crash, and leases are not persisted.
            paxos.leader_status = LeaderStatus::Alive;
            let election_min = context.config.timing.election_min;
            context.effects.arm_after(Timer::Election, election_min);
        } else {
            paxos.restart_election_timer(context);
        }
        paxos
    }

    /// Handles a message, ignoring it unless the sender is another replica in the group.
    #[inline(never)] // so that other crates do not compile it again
    pub fn on_message(&mut self, context: &mut PaxosContext<'_, C>, from: NodeId, message: PaxosMessage<C>) {
        if from != context.config.id && context.config.members.contains(&from) {
            self.on_peer_message(context, from, message);
        }
        self.write_deferred(context, false);
    }

    /// Handles a heartbeat, election or resend timer that has fired.
    #[inline(never)] // so that other crates do not compile it again
    pub fn on_timer(&mut self, context: &mut PaxosContext<'_, C>, timer: Timer) {
        match timer {
            Timer::Heartbeat => self.send_heartbeats(context),
            Timer::Election => self.on_election_timer(context),
            Timer::Resend => self.on_resend_timer(context),
        }
        self.write_deferred(context, true);
    }

    /// Rebuilds the state from the records on the disk.
    fn recover(config: &Config, disk: &[Stored<Record<C>>]) -> Self {
        let known = disk
            .iter()
            .any(|stored| stored.intact && stored.record == Some(Record::Identity { node: config.id }));
        let corrupt = disk.iter().any(Stored::is_corrupt);
        let votes = config.bugs.has(Bug::WipedReplicaVotes)
            || (known && (!corrupt || config.bugs.has(Bug::ChecksumUnchecked)));
        let mut paxos = Self {
            role: ReplicaRole::Follower,
            can_vote: votes,
            promised: Ballot::ZERO,
            promised_page: Slot::ZERO,
            log: Log::default(),
            leader_status: LeaderStatus::Unknown,
            leader: None,
            highest_round: 0,
            requested: None,
            transfers: SnapshotTransfers::default(),
            deferred: Vec::new(),
        };
        if !votes && corrupt {
            return paxos;
        }
        let dropped = usize::from(config.bugs.has(Bug::LastRecordDropped) && disk.len() > 1);
        for stored in &disk[..disk.len() - dropped] {
            // A learner's disk holds only snapshots.
            let counts = votes || matches!(stored.record, Some(Record::Snapshot(_)));
            if counts && (stored.intact || config.bugs.has(Bug::ChecksumUnchecked)) {
                paxos.recover_record(config, stored.record.as_ref());
            }
        }
        paxos
    }

    fn recover_record(&mut self, config: &Config, record: Option<&Record<C>>) {
        match record {
            None | Some(Record::Identity { .. }) => {}
            Some(Record::Promise { ballot }) => {
                if config.is_plausible(*ballot) {
                    self.promised = self.promised.max(*ballot);
                }
            }
            Some(Record::Accept { slot, ballot, entry }) => {
                if config.is_plausible(*ballot) && self.log.has_room(*slot, &config.limits) {
                    self.promised = self.promised.max(*ballot);
                    self.log.accept(*slot, *ballot, entry.clone());
                }
            }
            Some(Record::Snapshot(snapshot)) => {
                if snapshot.last > self.log.base() {
                    self.log.install(snapshot.last);
                    self.transfers.restore(snapshot.clone());
                }
            }
        }
    }

    fn on_peer_message(&mut self, context: &mut PaxosContext<'_, C>, from: NodeId, message: PaxosMessage<C>) {
        if let Some(ballot) = message.ballot() {
            self.highest_round = self.highest_round.max(ballot.round);
        }
        match message {
            PaxosMessage::Prepare { ballot, from: first } => {
                self.on_prepare(context, from, ballot, first);
            }
            PaxosMessage::Promise { ballot, page } => self.on_promise(context, from, ballot, page),
            PaxosMessage::Nack { promised } => self.on_nack(context, promised),
            PaxosMessage::Accept { ballot, first, entries, commit } => {
                self.on_accept(context, from, ballot, first, entries, commit);
            }
            PaxosMessage::Accepted { ballot, slots, commit } => {
                self.on_accepted(context, from, ballot, &slots, commit);
            }
            PaxosMessage::Heartbeat { ballot, commit, id, sent } => {
                let sent = if context.has(Bug::LeaseByPeerClock) {
                    Self::stamp(context.config, context.now)
                } else {
                    sent
                };
                self.on_heartbeat(context, from, ballot, commit, HeartbeatReply { round: id, sent });
            }
            PaxosMessage::HeartbeatAck { ballot, commit, id, sent } => {
                self.on_heartbeat_ack(context, from, ballot, commit, HeartbeatReply { round: id, sent });
            }
            PaxosMessage::LearnRequest { from: first } => self.on_learn_request(context, from, first),
            PaxosMessage::InstallSnapshot { last, size, offset, bytes, commit } => {
                let page = SnapshotPage { last, size, offset, bytes };
                self.on_install_snapshot(context, from, page, commit);
            }
            PaxosMessage::SnapshotAck { last, received } => {
                self.on_snapshot_ack(context, from, last, received);
            }
            PaxosMessage::Learn { first, entries, commit } => {
                self.on_learn(context, from, first, entries, commit);
            }
        }
    }

    /// Resets the heartbeat round counter to 0 when reads go through the log, because nothing uses it then.
    pub(crate) fn forget_unread(&mut self, config: &Config) {
        if config.reads == ReadPath::Log
            && let ReplicaRole::Leader(leader) = &mut self.role
        {
            leader.round = 0;
        }
    }

    /// Normalizes a disk: returns the records that compaction would write after recovering from `records`.
    pub(crate) fn canonical_disk(config: &Config, records: Vec<Record<C>>) -> Vec<Record<C>> {
        if config.bugs.has(Bug::LastRecordDropped) {
            return records;
        }
        let disk: Vec<Stored<Record<C>>> = records.into_iter().map(Stored::new).collect();
        Self::recover(config, &disk).records(config)
    }

    /// Returns the replica's log of accepted and chosen entries.
    pub fn log(&self) -> &Log<C> {
        &self.log
    }

    /// Returns the highest ballot that the replica has promised.
    pub fn promised(&self) -> Ballot {
        self.promised
    }

    /// Returns false if the replica has lost disk records and is therefore a non-voting learner.
    pub fn can_vote(&self) -> bool {
        self.can_vote
    }

    /// Returns this replica's ballot if it is the leader.
    pub fn leading_ballot(&self) -> Option<Ballot> {
        match &self.role {
            ReplicaRole::Leader(leader) => Some(leader.ballot),
            ReplicaRole::Follower | ReplicaRole::Candidate(_) => None,
        }
    }

    /// Returns the current leader, as far as this replica knows.
    pub fn leader_hint(&self) -> Option<NodeId> {
        self.leader
    }

    /// Returns the replica's role: `leader`, `candidate`, `follower`, or `learner` if it never votes.
    pub fn role(&self) -> &'static str {
        match &self.role {
            _ if !self.can_vote => "learner",
            ReplicaRole::Follower => "follower",
            ReplicaRole::Candidate(_) => "candidate",
            ReplicaRole::Leader(_) => "leader",
        }
    }

    /// Persists a record, or defers the write if the planted bug `deferring` is enabled.
    fn persist_or_defer(&mut self, context: &mut PaxosContext<'_, C>, record: Record<C>, deferring: Bug) {
        if context.has(deferring) {
            self.deferred.push(record);
        } else {
            context.effects.persist(record);
        }
    }

    fn write_deferred(&mut self, context: &mut PaxosContext<'_, C>, is_timer: bool) {
        const DEFERRED_MAX: usize = 8;
        if is_timer || self.deferred.len() >= DEFERRED_MAX {
            self.deferred.drain(..).for_each(|record| context.effects.persist(record));
        }
        assert!(self.deferred.len() < DEFERRED_MAX, "the number of deferred records is limited");
    }
}
