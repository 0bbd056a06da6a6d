//! What explanations claim about a run, as data that [`check`] compares with the recording.
//!
//! This module is in a lower layer than the explanations, so the checker cannot share their inference code.

mod check;
#[cfg(test)]
mod tests;

use squall_engine::facts::{ServerEvent, TraceEvent, TraceKind};
use squall_engine::trial::FaultEpisode;
use squall_model::ids::TransactionId;

use crate::observed::roles::RoleChange;

pub(crate) use check::ClaimChecker;

/// A claim about one instant of a run. An `operation` is the history index of its invocation.
#[derive(Clone, Debug)]
pub(crate) enum Claim {
    /// A fault begins.
    Fault(Box<FaultEpisode>),
    /// A server crashes, boots, logs, waits, or has a disk event.
    Server(Box<ServerEvent>),
    /// A node reports a protocol event, or sends or receives a message, which contains `id` if there is one.
    Traced {
        event: Box<TraceEvent>,
        id: Option<String>,
    },
    Role(RoleChange),
    Begins {
        operation: usize,
    },
    Ends {
        operation: usize,
    },
    /// An operation's request reaches a server.
    Request {
        node: String,
    },
    /// A server sends the result of an operation: to its client, or in a message that contains the result.
    Answers {
        node: String,
        operation: usize,
    },
    Executes {
        node: String,
        request: TransactionId,
    },
    Panics {
        node: String,
    },
    File {
        node: String,
        value: u32,
        file: String,
        change: FileChange,
    },
    /// Exactly these files of a server contain a value.
    Holds {
        node: String,
        value: u32,
        files: Vec<String>,
    },
    /// A server boots, and exactly these of its files contain a value.
    Restarts {
        node: String,
        value: u32,
        files: Vec<String>,
    },
    /// A server executes none of these requests in the whole run.
    NeverExecutes {
        node: String,
        requests: Vec<TransactionId>,
    },
    /// A server reports exactly this many events of a kind from now on.
    Reports {
        node: String,
        kind: TraceKind,
        count: usize,
    },
    /// A value has reached a server, or else no other server has delivered it there.
    HasReceived {
        node: String,
        value: u32,
        has: bool,
    },
    /// A server has stored a write, or the write was acknowledged, so that the server had a duty to keep it.
    Accepted {
        node: String,
        value: u32,
        operation: usize,
    },
    /// No fsync of a file that began after `since_us` has completed.
    Unsynced {
        node: String,
        file: String,
        since_us: u64,
    },
    /// A leader has a successor, and nothing suggests that it has become a follower.
    StaleLeader {
        election: RoleChange,
        successor: RoleChange,
    },
    /// A partition blocks at least one direction between two servers.
    Partitioned {
        node: String,
        peer: String,
    },
    /// A node sends or logs a message with `id` that was sent or logged at `first_us` too.
    Repeats {
        id: String,
        first_us: u64,
    },
    /// A server sends no data to other servers from now until `to_us`, or none that contains `id`.
    Silent {
        node: String,
        id: Option<String>,
        to_us: u64,
    },
    /// Exactly this many faults have begun.
    FaultCount(usize),
    /// A count of omitted steps or of other runs, which this recording cannot contradict.
    Summary,
}

/// A change to a value in a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum FileChange {
    Written,
    /// The server overwrites, truncates, renames or deletes the file.
    Removed,
    /// A fault removes the value.
    Lost,
}
