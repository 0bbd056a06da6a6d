//! Paxos replica configuration: group membership, timeouts and size limits.
//!
//! Configuration is not part of a node's state and does not change while the node runs.

use alloc::vec::Vec;
use squall_model::protocols;

use super::ReadPath;
use crate::bugs::{Bug, Bugs};
use crate::ids::Ballot;
use crate::node::{Micros, NodeId};

/// A replica's timeouts, measured on its local clock.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Timing {
    /// The interval between leader heartbeats.
    pub heartbeat: Micros,
    /// The minimum election timeout. A follower assumes its leader is alive for this long after hearing from it.
    pub election_min: Micros,
    /// The maximum random jitter added to the election timeout.
    pub election_spread: Micros,
    /// How long to wait for a response before retransmitting a message.
    pub resend: Micros,
    /// The maximum clock drift that leases tolerate, in parts per million.
    pub clock_error_ppm: u32,
}

impl Default for Timing {
    fn default() -> Self {
        Self {
            heartbeat: Micros::from_millis(30),
            election_min: Micros::from_millis(150),
            election_spread: Micros::from_millis(150),
            resend: Micros::from_millis(40),
            clock_error_ppm: protocols::CLOCK_ERROR_PPM,
        }
    }
}

/// Size limits for a replica's log, proposals and messages.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Limits {
    /// The maximum number of log slots after the snapshot. When the log is full, the leader drops new commands and
    /// emits [`Event::LogFull`](crate::event::Event::LogFull).
    pub log_slots_max: u64,
    /// The number of applied slots after which a replica takes the next snapshot.
    pub compaction_slots: u64,
    /// The maximum number of in-flight proposals. At this limit, the leader drops new commands.
    pub in_flight_max: usize,
    /// The maximum number of entries per message.
    pub batch_entries_max: usize,
    /// The approximate size limit for the entries in one message, in bytes. A single larger entry is still sent.
    pub batch_bytes_max: usize,
    /// The maximum number of messages retransmitted to one peer at a time.
    pub resend_batches_max: usize,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            log_slots_max: 100_000,
            compaction_slots: protocols::COMPACTION_SLOTS,
            in_flight_max: protocols::IN_FLIGHT,
            batch_entries_max: protocols::BATCH_ENTRIES,
            batch_bytes_max: 40_000,
            resend_batches_max: 4,
        }
    }
}

/// The configuration of a replica.
#[derive(Clone, Debug)]
pub struct Config {
    /// The address of the replica.
    pub id: NodeId,
    /// All replicas of the group, including this one, in ascending order.
    pub members: Vec<NodeId>,
    /// The timeouts, measured on the replica's local clock.
    pub timing: Timing,
    /// The log and message size limits.
    pub limits: Limits,
    /// How reads are served.
    pub reads: ReadPath,
    /// The enabled planted bugs.
    pub bugs: Bugs,
}

impl Config {
    /// Creates a Paxos replica's configuration with default timeouts and limits.
    pub fn new(id: NodeId, mut members: Vec<NodeId>) -> Self {
        members.sort_unstable();
        members.dedup();
        assert!(members.contains(&id), "a replica is a member of its own group");
        let (timing, limits) = (Timing::default(), Limits::default());
        Self { id, members, timing, limits, reads: ReadPath::default(), bugs: Bugs::NONE }
    }

    /// Returns the quorum size.
    pub fn quorum(&self) -> usize {
        assert!(!self.members.is_empty(), "a group has members");
        if self.bugs.has(Bug::QuorumOfHalf) {
            return (self.members.len() / 2).max(1);
        }
        self.members.len() / 2 + 1
    }

    /// Iterates over the other replicas of the group.
    pub fn peers(&self) -> impl Iterator<Item = NodeId> {
        self.members.iter().copied().filter(|member| *member != self.id)
    }

    /// Returns true if `ballot` could be valid. One planted bug accepts corrupt records, and the replica must still
    /// start.
    pub(super) fn is_plausible(&self, ballot: Ballot) -> bool {
        const ROUND_MAX: u64 = 1 << 48;
        ballot.round < ROUND_MAX && self.members.contains(&ballot.node)
    }
}
