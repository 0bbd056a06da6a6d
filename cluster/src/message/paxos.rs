//! Multi-Paxos messages and the log entries they carry.
//!
//! Entries are sent in pages of bounded size, so a promise or a transfer of chosen entries can take several round
//! trips.

use alloc::sync::Arc;
use alloc::vec::Vec;
use core::fmt::Debug;
use core::hash::Hash;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::digest::Digest;
use crate::ids::{Ballot, Slot};
use crate::node::Micros;

/// A command that a replicated log can hold.
pub trait Command: Clone + Ord + Hash + Debug + Serialize + DeserializeOwned + 'static {
    /// Returns a digest of the command that is stable across processes.
    fn digest(&self) -> u64;
    /// Returns the approximate encoded size of the command, in bytes.
    fn size_bytes(&self) -> usize;
}

/// The content of a log slot.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Entry<C> {
    /// A no-op, which a new leader uses to fill holes in the log.
    Noop,
    /// A command to apply to the replicated state.
    Command(C),
}

impl<C: Command> Entry<C> {
    /// Returns a digest of the log entry that is stable across processes.
    pub fn digest(&self) -> u64 {
        match self {
            Self::Noop => Digest::new(8).finish(),
            Self::Command(command) => Digest::new(9).word(command.digest()).finish(),
        }
    }

    /// Returns the approximate encoded size of the entry in bytes, including its slot and ballot.
    pub fn size_bytes(&self) -> usize {
        match self {
            Self::Noop => 32,
            Self::Command(command) => 48 + command.size_bytes(),
        }
    }
}

/// A message between the replicas of one group.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum PaxosMessage<C> {
    /// Phase 1a: a candidate asks for a promise that covers every slot from `from` on.
    Prepare {
        /// The candidate's ballot.
        ballot: Ballot,
        /// The first slot that the candidate does not know to be chosen.
        from: Slot,
    },
    /// Phase 1b: an acceptor promises the ballot and reports what it has accepted.
    Promise {
        /// The promised ballot.
        ballot: Ballot,
        /// One page of the accepted and chosen entries.
        page: PromisePage<C>,
    },
    /// Rejects a message whose ballot is too low, or rejects a candidate because a leader is still alive.
    Nack {
        /// The highest ballot that the sender has promised.
        promised: Ballot,
    },
    /// Phase 2a: a leader proposes entries for consecutive slots.
    Accept {
        /// The leader's ballot.
        ballot: Ballot,
        /// The slot of the first entry.
        first: Slot,
        /// The proposed entries.
        entries: Vec<Entry<C>>,
        /// The leader's commit index: all slots up to this one are chosen.
        commit: Slot,
    },
    /// Phase 2b: an acceptor accepted the proposed entries.
    Accepted {
        /// The ballot of the proposal.
        ballot: Ballot,
        /// The accepted slots.
        slots: Vec<Slot>,
        /// The sender's commit index: all slots up to this one are chosen.
        commit: Slot,
    },
    /// A leader announces that it is alive and asks followers to confirm its leadership.
    Heartbeat {
        /// The leader's ballot.
        ballot: Ballot,
        /// The leader's commit index: all slots up to this one are chosen.
        commit: Slot,
        /// The heartbeat round number.
        id: u64,
        /// The send time on the leader's clock, or 0 if the group does not use leases.
        sent: Micros,
    },
    /// A follower acknowledges a heartbeat, confirming that it has not promised a higher ballot.
    HeartbeatAck {
        /// The ballot of the heartbeat.
        ballot: Ballot,
        /// The sender's commit index: all slots up to this one are chosen.
        commit: Slot,
        /// The heartbeat round number.
        id: u64,
        /// The heartbeat's send time, echoed back to the leader.
        sent: Micros,
    },
    /// Requests chosen entries.
    LearnRequest {
        /// The first requested slot.
        from: Slot,
    },
    /// Carries the chosen entries for a range of consecutive slots.
    Learn {
        /// The slot of the first entry.
        first: Slot,
        /// The chosen entries.
        entries: Vec<Entry<C>>,
        /// The sender's commit index: all slots up to this one are chosen.
        commit: Slot,
    },
    /// A page of a snapshot, for a peer that needs slots which the sender has compacted away.
    InstallSnapshot {
        /// The last slot covered by the snapshot.
        last: Slot,
        /// The size of the whole snapshot in bytes.
        size: u64,
        /// The offset of this page in bytes.
        offset: u64,
        /// The snapshot data in this page.
        #[serde(with = "crate::bytes")]
        bytes: Arc<[u8]>,
        /// The sender's commit index: all slots up to this one are chosen.
        commit: Slot,
    },
    /// Acknowledges a page of a snapshot. If `received` is the full size, the snapshot is installed and durable, or
    /// the peer did not need it.
    SnapshotAck {
        /// The last slot covered by the snapshot.
        last: Slot,
        /// The number of bytes received so far.
        received: u64,
    },
}

/// A page of the accepted and chosen entries that an acceptor reports in phase 1b.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct PromisePage<C> {
    /// The first slot of the page.
    pub from: Slot,
    /// The sender's commit index: all slots up to this one are chosen.
    pub commit: Slot,
    /// The accepted entries above the sender's commit index, each with the ballot in which it was accepted.
    pub accepted: Vec<(Slot, Ballot, Entry<C>)>,
    /// The chosen entries in slots up to the sender's commit index.
    pub chosen: Vec<(Slot, Entry<C>)>,
    /// The first slot of the next page, or `None` if this is the last.
    pub next: Option<Slot>,
}

kinds! {
    [C] PaxosMessage<C>, [] {
        Prepare "prepare",
        Promise "promise",
        Nack "nack",
        Accept "accept",
        Accepted "accepted",
        Heartbeat "heartbeat",
        HeartbeatAck "heartbeat-ack",
        LearnRequest "learn-request",
        Learn "learn",
        InstallSnapshot "install-snapshot",
        SnapshotAck "snapshot-ack",
    }
}

impl<C> PaxosMessage<C> {
    /// Returns the ballot in the message, if it has one.
    pub fn ballot(&self) -> Option<Ballot> {
        match self {
            Self::Prepare { ballot, .. }
            | Self::Promise { ballot, .. }
            | Self::Accept { ballot, .. }
            | Self::Accepted { ballot, .. }
            | Self::Heartbeat { ballot, .. }
            | Self::HeartbeatAck { ballot, .. }
            | Self::Nack { promised: ballot } => Some(*ballot),
            Self::LearnRequest { .. }
            | Self::Learn { .. }
            | Self::InstallSnapshot { .. }
            | Self::SnapshotAck { .. } => None,
        }
    }
}
