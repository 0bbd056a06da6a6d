//! The events that monitors, triggers and reports observe.
//!
//! Like a message, an event is released only after the step that emitted it is durable. Events are not part of a node's
//! state, and nodes never read them. Values and states are represented by digests. All modes share one enum, so
//! monitors do not need to know which protocol is running.

mod primary_backup;
mod sharded;
mod words;

use alloc::boxed::Box;
use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::ids::{Ballot, ClientId, GroupId, Slot};

pub use self::primary_backup::ViewEvent;
pub use sharded::ShardEvent;

/// An event that a node reports to monitors.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Event {
    /// The node started.
    Booted {
        /// The incarnation number: 1 on first boot, incremented after each crash.
        incarnation: u64,
        /// The highest promised ballot recovered from disk.
        promised: Ballot,
        /// The accepted slots recovered from disk, with their ballots.
        accepted: Arc<[(Slot, Ballot)]>,
        /// The last slot covered by the snapshot on the disk.
        snapshot: Slot,
        /// True if the node lost some or all of its disk contents. Such a replica becomes a non-voting learner, and an
        /// unreplicated server stops serving requests.
        learner: bool,
    },
    /// The node started an election.
    Candidate {
        /// The candidate's ballot.
        ballot: Ballot,
    },
    /// The node was elected leader.
    Leader {
        /// The ballot in which the node was elected.
        ballot: Ballot,
        /// The highest slot that phase 1 reported as accepted or chosen.
        recovered: Slot,
    },
    /// The node stepped down as leader or candidate.
    StepDown {
        /// The ballot that the node abandoned.
        ballot: Ballot,
        /// Why the node stepped down.
        reason: StepDownReason,
    },
    /// The node promised a ballot, and will reject proposals with lower ballots.
    PromiseSent {
        /// The promised ballot.
        ballot: Ballot,
    },
    /// The node accepted entries and acknowledged them. A leader also emits this for its own vote.
    AcceptedSent {
        /// The ballot in which the entries were accepted.
        ballot: Ballot,
        /// The slots of the entries.
        slots: Vec<Slot>,
    },
    /// The leader proposed an entry.
    ProposalSent {
        /// The ballot of the proposal.
        ballot: Ballot,
        /// The entry's log slot.
        slot: Slot,
        /// The digest of the entry.
        entry: u64,
    },
    /// The leader saw that a majority accepted an entry.
    Chosen {
        /// The entry's log slot.
        slot: Slot,
        /// The ballot in which a majority accepted the entry.
        ballot: Ballot,
        /// The digest of the entry.
        entry: u64,
    },
    /// The node's commit index advanced.
    Committed {
        /// The commit index: all slots up to this one are known to be chosen.
        slot: Slot,
    },
    /// The node received chosen entries from a peer.
    Learned {
        /// The commit index: all slots up to this one are known to be chosen.
        slot: Slot,
    },
    /// The node applied a log entry to its state.
    Applied {
        /// The entry's log slot.
        slot: Slot,
        /// The digest of the entry.
        entry: u64,
        /// The state digest after applying the entry.
        state: u64,
    },
    /// The node executed a client's request.
    Executed {
        /// The client that sent the request.
        client: ClientId,
        /// The sequence number of the request.
        seq: u64,
        /// The shard version after executing the request.
        version: u64,
        /// True if the request can change data.
        mutation: bool,
        /// The digest of the reply.
        reply: u64,
        /// The client whose session the execution evicted.
        evicted: Option<ClientId>,
    },
    /// The node replied to a client request.
    ReplySent {
        /// The client that sent the request.
        client: ClientId,
        /// The sequence number of the request.
        seq: u64,
        /// True if the request can change data.
        mutation: bool,
        /// The digest of the reply.
        reply: u64,
    },
    /// The leader dropped a request, because the log is full or too many proposals are in flight.
    LogFull {
        /// The next free slot.
        slot: Slot,
    },
    /// The node compacted a prefix of its log into a snapshot.
    SnapshotWritten {
        /// The last slot covered by the snapshot.
        last: Slot,
        /// The size of the snapshot in bytes.
        bytes: u64,
    },
    /// The first page of a snapshot arrived from a peer.
    SnapshotInstalling {
        /// The last slot covered by the snapshot.
        last: Slot,
        /// The size of the snapshot in bytes.
        bytes: u64,
    },
    /// The node installed a snapshot from a peer.
    SnapshotInstalled {
        /// The last slot covered by the snapshot.
        last: Slot,
        /// The digest of the state in the snapshot.
        state: u64,
        /// The version of the shard in the snapshot.
        version: u64,
    },
    /// The node started from the snapshot on its disk.
    SnapshotRestored {
        /// The last slot covered by the snapshot.
        last: Slot,
        /// The digest of the state in the snapshot.
        state: u64,
        /// The version of the shard in the snapshot.
        version: u64,
    },
    /// An event in primary-backup mode.
    View(ViewEvent),
    /// An event about a shard, a configuration or a transaction.
    Shard(ShardEvent),
    /// An event in one of the groups of a sharded cluster.
    InGroup {
        /// The id of the group.
        group: GroupId,
        /// The event in that group.
        event: Box<Event>,
    },
}

/// Why a leader or candidate stepped down.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum StepDownReason {
    /// Another node uses a higher ballot.
    Preempted,
    /// Fewer than a majority of replicas responded within an election period.
    Unheard,
    /// The leader could not fetch entries that it knew to be chosen.
    Behind,
}

kinds! {
    [] Event, [ViewEvent::KINDS, ShardEvent::KINDS] {
        Booted "booted",
        Candidate "candidate",
        Leader "leader-elected",
        StepDown "step-down",
        PromiseSent "promise-sent",
        AcceptedSent "accepted-sent",
        ProposalSent "proposal-sent",
        Chosen "chosen",
        Committed "committed",
        Learned "learned",
        Applied "applied",
        Executed "executed",
        ReplySent "reply-sent",
        LogFull "log-full",
        SnapshotWritten "snapshot-written",
        SnapshotInstalling "snapshot-installing",
        SnapshotInstalled "snapshot-installed",
        SnapshotRestored "snapshot-restored",
    }
    Self::View(event) => event.kind(),
    Self::Shard(event) => event.kind(),
    Self::InGroup { event, .. } => event.kind(),
}
