//! The records that a built-in server finds on its disk. They tell a write that never happened from one that is ignored.

use std::fmt::{self, Display, Formatter};

use serde::{Deserialize, Serialize};
use squall_model::ids::{Ballot, Slot, TransactionId};

use super::trace::{Content, TraceEvent};

/// A record on the disk of a built-in server.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum DiskRecord {
    /// The first record, which names the disk's server.
    Identity,
    Promise(Ballot),
    /// An accepted entry, which is also a promise of its ballot.
    Vote {
        slot: Slot,
        ballot: Ballot,
        request: Option<TransactionId>,
    },
    /// A snapshot up to this slot.
    Snapshot(Slot),
    /// A request that an unreplicated server has executed.
    Request(TransactionId),
    View(u64),
    ViewAcknowledgement(u64),
    /// A record whose checksum is wrong.
    Corrupt,
}

impl Display for DiskRecord {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::Identity => f.write_str("its name"),
            Self::Promise(ballot) => write!(f, "the promise of ballot {ballot}"),
            Self::Vote { slot, ballot, .. } => write!(f, "its vote for slot {} in ballot {ballot}", slot.0),
            Self::Snapshot(last) => write!(f, "a snapshot up to slot {}", last.0),
            Self::Request(_) => f.write_str("a request"),
            Self::View(number) => write!(f, "view {number}"),
            Self::ViewAcknowledgement(number) => write!(f, "the acknowledgement of view {number}"),
            Self::Corrupt => f.write_str("one with a wrong checksum"),
        }
    }
}

impl TraceEvent {
    /// Describes the records that a server reads when it restarts.
    pub(crate) fn of_disk(records: Vec<DiskRecord>) -> Self {
        let words = match &records[..] {
            [] => "finds its disk empty".into(),
            [only] => format!("reads a single record from its disk: {only}"),
            [.., last] => format!("reads {} records from its disk, ending with {last}", records.len()),
        };
        let requests =
            if let Some(DiskRecord::Request(id)) = records.last() { vec![*id] } else { Vec::new() };
        Self {
            detail: words.clone(),
            words,
            requests,
            content: Some(Content::Disk(records)),
            ..Self::default()
        }
    }
}
