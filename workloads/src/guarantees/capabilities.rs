//! The `[capabilities]` table of a cluster file: optional guarantees and client functions.

use serde::Deserialize;

/// The optional features of the servers and their client, which let a workload check more.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Capabilities {
    /// True if all keys share one revision counter, which never restarts.
    pub store_wide_revisions: bool,
    /// True if the client implements `poll_watch`.
    pub open_watches: bool,
    /// True if the client implements `remove`, and its watches deliver removals.
    pub watch_removals: bool,
    /// True if the client implements `defer` and `ack_deferred`.
    pub late_acks: bool,
    /// How long a server may wait before it redelivers an unacknowledged message, up to 255 seconds. Default: 30.
    pub redelivery_timeout_s: u8,
}

impl Default for Capabilities {
    fn default() -> Self {
        Self {
            store_wide_revisions: false,
            open_watches: false,
            watch_removals: false,
            late_acks: false,
            // The default of NATS JetStream and Amazon SQS.
            redelivery_timeout_s: 30,
        }
    }
}
