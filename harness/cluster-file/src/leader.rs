//! Leader detection as configured in the cluster file.

use serde::Deserialize;

use crate::client_protocol::CommandLine;

/// How to detect that a server is the leader.
#[derive(Clone, Debug, Deserialize)]
#[serde(untagged, deny_unknown_fields, expecting = "a log message, or { command = \"COMMAND\" }")]
pub enum LeaderDetection {
    /// The server logs this string when it becomes the leader.
    Text(String),
    /// This command succeeds on the server's machine while the server is the leader.
    Command { command: CommandLine },
}
