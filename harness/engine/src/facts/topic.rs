//! What the messages and events of the built-in cluster are about, so that an explanation can relate them by fields.

use serde::{Deserialize, Serialize};
use squall_model::ids::{Ballot, GroupId, ShardId, Slot, TransactionId};

/// A thing that a message or event is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Topic {
    /// The replica group in a sharded cluster. Each group has its own ballots and slots.
    Group(GroupId),
    Ballot(Ballot),
    /// A slot of the log, or the last one that a snapshot covers.
    Slot(Slot),
    /// A message says that all slots up to this one are chosen.
    ChosenUpTo(Slot),
    /// The log entry with this digest.
    Entry(u64),
    View(u64),
    /// An operation of a primary and its backup, by its number.
    Operation(u64),
    Shard(ShardId),
    Configuration(u64),
}

/// An entry of the replicated log, as a message carries it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogEntry {
    pub slot: Slot,
    pub digest: u64,
    /// A noun phrase, in which `a request` or `a transaction` stands for the client's operation.
    pub words: String,
    pub request: Option<TransactionId>,
    /// The ballot in which the sender of a promise had accepted the entry.
    pub accepted_in: Option<Ballot>,
}

/// What a replica has found on its disk.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Recovered {
    pub promised: Ballot,
    pub accepted: Vec<(Slot, Ballot)>,
    /// The last slot that its snapshot covers.
    pub snapshot: Slot,
}
