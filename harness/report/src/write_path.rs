//! The path of a write through the servers, for the table in a run's report.

use serde::Serialize;

#[derive(Clone, Debug, Serialize)]
pub struct WritePath {
    pub operation: String,
    /// Sentences that say where the write could not be followed.
    pub notes: Vec<String>,
    pub nodes: Vec<NodePath>,
}

#[derive(Clone, Debug, Serialize)]
pub struct NodePath {
    pub node: String,
    pub events: Vec<PathEvent>,
}

#[derive(Clone, Debug, Serialize)]
pub struct PathEvent {
    pub at_us: u64,
    pub stage: Stage,
    /// The file or the peer.
    pub detail: String,
}

/// Something that a server does with an id.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Stage {
    Received,
    Logged,
    Written,
    Fsynced,
    Sent,
    Acknowledged,
    /// The server overwrote, truncated, renamed or deleted the file.
    Removed,
    /// A fault removed the value from the file.
    Lost,
}

