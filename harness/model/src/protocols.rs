//! Protocol names and constants used in plans: modes, event kinds, message kinds and default sizes.
//!
//! These names appear in every stored plan, even for a user's system, so they must be available without the built-in
//! cluster. A test in the cluster crate checks that they match its code.

use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

/// The protocol that the cluster runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Mode {
    /// One durable server without replication.
    Single,
    /// One replicated group with Multi-Paxos.
    Paxos,
    /// A view service, a primary, a backup and spare servers.
    PrimaryBackup,
    /// A controller and several replica groups, with the keys partitioned among the groups.
    Sharded,
}

names! {
    Mode {
        Single "single",
        Paxos "paxos",
        PrimaryBackup "primary-backup",
        Sharded "sharded",
    }
}

/// The mode of a run that specifies none.
pub const DEFAULT_MODE: Mode = Mode::Paxos;

/// How reads are served.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ReadPath {
    /// Sends reads through the replicated log, like writes.
    #[default]
    Log,
    /// Reads the leader's state after a heartbeat round has confirmed its leadership.
    ReadIndex,
    /// Reads the leader's state while it holds a lease from a majority. Requires clocks that never jump and that drift
    /// by at most [`CLOCK_ERROR_PPM`].
    Lease,
}

names! {
    ReadPath {
        Log "log",
        ReadIndex "read-index",
        Lease "lease",
    }
}

/// The maximum clock drift that leases tolerate, in parts per million.
pub const CLOCK_ERROR_PPM: u32 = 50_000;
/// The default number of log slots between a replica's snapshots.
pub const COMPACTION_SLOTS: u64 = 1_000;
/// The default maximum number of log entries in a message between replicas.
pub const BATCH_ENTRIES: usize = 256;
/// The default maximum number of proposals that a leader has in flight.
pub const IN_FLIGHT: usize = 128;

/// The settings of the built-in cluster in a plan.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ClusterTuning {
    /// How the cluster serves reads. Configurable only in mode `paxos`.
    pub reads: ReadPath,
    /// The number of slots after which a replica takes a snapshot.
    pub compaction_slots: u64,
    /// The maximum number of log entries in a message between replicas.
    pub batch_entries: u64,
    /// The maximum number of proposals that a leader has in flight. It drops further requests.
    pub in_flight: u64,
    /// True if each group in mode `sharded` has one replica instead of three. The shrinker tries this simplification.
    #[serde(skip_serializing_if = "core::ops::Not::not")]
    pub unreplicated: bool,
}

impl ClusterTuning {
    /// The names of the fields in a plan file.
    pub const FIELDS: &[&str] = &["reads", "compaction_slots", "batch_entries", "in_flight", "unreplicated"];
}

impl Default for ClusterTuning {
    fn default() -> Self {
        Self {
            reads: ReadPath::default(),
            compaction_slots: COMPACTION_SLOTS,
            batch_entries: BATCH_ENTRIES as u64,
            in_flight: IN_FLIGHT as u64,
            unreplicated: false,
        }
    }
}

/// The event kinds that a trigger can wait for.
pub const EVENT_KINDS: &[&str] = &[
    "booted",
    "candidate",
    "leader-elected",
    "step-down",
    "promise-sent",
    "accepted-sent",
    "proposal-sent",
    "chosen",
    "committed",
    "learned",
    "applied",
    "executed",
    "reply-sent",
    "log-full",
    "snapshot-written",
    "snapshot-installing",
    "snapshot-installed",
    "snapshot-restored",
    "view-chosen",
    "view-acked",
    "server-started",
    "view-entered",
    "state-installed",
    "view-acknowledged",
    "operation-performed",
    "operation-completed",
    "configuration-made",
    "configured",
    "shard-served",
    "shard-frozen",
    "transfer-sent",
    "shard-installed",
    "shard-dropped",
    "shard-executed",
    "transaction-begun",
    "transaction-prepared",
    "transaction-decided",
    "transaction-finished",
    "transaction-forgotten",
];

/// Returns the kinds of messages that a mode uses.
pub fn message_kinds(mode: Mode) -> Vec<&'static str> {
    const CLIENTS: &[&str] = &["request", "reply", "not-leader"];
    const PAXOS: &[&str] = &[
        "prepare",
        "promise",
        "nack",
        "accept",
        "accepted",
        "heartbeat",
        "heartbeat-ack",
        "learn-request",
        "learn",
        "install-snapshot",
        "snapshot-ack",
    ];
    const VIEWS: &[&str] =
        &["ping", "get-view", "view-reply", "forward", "forward-ack", "transfer", "transfer-ack", "refused"];
    const SHARDS: &[&str] = &[
        "wrong-group",
        "locked",
        "configuration",
        "configuration-request",
        "shard-transfer",
        "shard-transfer-ack",
        "transaction-prepare",
        "transaction-vote",
        "transaction-decision",
        "transaction-finished",
    ];
    match mode {
        Mode::Single => ["request", "reply"].into(),
        Mode::Paxos => [CLIENTS, PAXOS].concat(),
        Mode::PrimaryBackup => [CLIENTS, VIEWS].concat(),
        Mode::Sharded => [CLIENTS, PAXOS, SHARDS].concat(),
    }
}
