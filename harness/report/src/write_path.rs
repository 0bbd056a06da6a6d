//! The path of a write through the servers, for the table in a run's report.

use serde::Serialize;

/// Where a write has been seen, server by server.
#[derive(Clone, Debug, Serialize)]
pub struct WritePath {
    /// The write and its client, in words.
    pub operation: String,
    /// Sentences that say where the write could not be followed.
    pub notes: Vec<String>,
    /// One row for each server.
    pub nodes: Vec<NodePath>,
}

/// What a server has done with the write.
#[derive(Clone, Debug, Serialize)]
pub struct NodePath {
    /// The name of the server.
    pub node: String,
    /// Its steps, without repetitions.
    pub events: Vec<PathEvent>,
}

/// One step of a server with the write.
#[derive(Clone, Debug, Serialize)]
pub struct PathEvent {
    /// The simulated time, in microseconds.
    pub at_us: u64,
    /// What the server has done.
    pub stage: Stage,
    /// The file or the peer.
    pub detail: String,
}

/// Something that a server does with an id.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Stage {
    /// It has arrived in a message.
    Received,
    /// It appears in the server's output.
    Logged,
    /// It has been written to a file.
    Written,
    /// That file has been synced.
    Fsynced,
    /// It has left in a message.
    Sent,
    /// The client has been answered.
    Acknowledged,
    /// The server overwrote, truncated, renamed or deleted the file.
    Removed,
    /// A fault removed the value from the file.
    Lost,
}
