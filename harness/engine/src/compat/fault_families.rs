//! The stable fault enums, which are plain data. `fault_conversions` converts them to and from the internal ones.

use serde::{Deserialize, Serialize};
use strum::{EnumIter, IntoStaticStr};

use crate::nemesis::{ClientSide, ClusterChange, DiskLoss, Links, Target};

/// A fault of any family. In JSON, an object whose only key is the fault's name: `{"pause": {"target": "leader"}}`.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize)]
#[serde(untagged)]
pub enum Fault {
    /// A network partition between servers, or between clients and servers.
    Partition(PartitionFault),
    /// A fault that affects the messages on a set of links.
    Link(LinkFault),
    /// A crash, a pause or a slow server.
    Process(ProcessFault),
    /// Clock skew on one server.
    Clock(ClockFault),
    /// A disk fault on one server.
    Disk(DiskFault),
    /// A reconfiguration of a sharded cluster.
    Cluster(ClusterFault),
}

/// A network partition between servers, or between clients and servers.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, EnumIter, IntoStaticStr)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
#[strum(serialize_all = "kebab-case")]
pub enum PartitionFault {
    /// One server is isolated from all others, in both directions.
    Isolate {
        /// The server to isolate.
        target: Target,
        /// If true, the server's clients are isolated too.
        clients: ClientSide,
    },
    /// Two groups of servers are partitioned from each other, in both directions. A server in neither group reaches
    /// both.
    Split {
        /// The servers of one group; never empty.
        left: Vec<Target>,
        /// The servers of the other group. Empty means all servers that are not in `left`.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        right: Vec<Target>,
        /// If true, the servers' clients are partitioned too.
        clients: ClientSide,
    },
    /// Every server reaches a majority, but no two servers reach the same majority.
    Ring {
        /// How clients are affected. With `Follow`, they reach only the servers that their own server reaches.
        clients: ClientSide,
    },
    /// Two halves of the cluster cannot reach each other, but both reach one bridge server.
    Bridge {
        /// The bridge server, which can still communicate with both halves of the partition.
        over: Target,
        /// If true, the servers' clients are partitioned too.
        clients: ClientSide,
    },
    /// One server receives nothing from the others, but they receive what it sends.
    Deaf {
        /// The server that receives nothing.
        target: Target,
        /// How clients are affected. With `Follow`, the target also receives nothing from other servers' clients.
        clients: ClientSide,
    },
    /// One server receives everything from the others, but they receive nothing from it.
    Mute {
        /// The server whose outgoing messages are dropped.
        target: Target,
        /// How clients are affected. With `Follow`, other servers' clients also receive nothing from the target.
        clients: ClientSide,
    },
    /// One server is repeatedly isolated and reconnected.
    Flapping {
        /// The server to isolate.
        target: Target,
        /// The duration of each partition, in milliseconds.
        cut_ms: u64,
        /// The time between two partitions, in milliseconds.
        connected_ms: u64,
        /// If true, the server's clients are isolated too.
        clients: ClientSide,
    },
    /// Some clients are partitioned from one server or from all servers.
    ClientCut {
        /// The zero-based indices of the partitioned clients. Empty means all clients.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        clients: Vec<u32>,
        /// The server that the clients cannot reach, or `None` for all servers.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        server: Option<Target>,
    },
}

/// A fault that affects the messages on a set of links. `ppm` is a probability in parts per million. `kinds` restricts
/// the fault to those message kinds; empty means all.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, EnumIter, IntoStaticStr)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
#[strum(serialize_all = "kebab-case")]
pub enum LinkFault {
    /// Some messages are lost at random.
    Loss {
        /// The links on which messages are lost.
        links: Links,
        /// The probability that a message is lost, in parts per million.
        ppm: u32,
        /// The message kinds to drop. Empty means all.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        kinds: Vec<String>,
    },
    /// Some messages arrive twice.
    Duplication {
        /// The links on which messages are duplicated.
        links: Links,
        /// The probability that a message arrives twice, in parts per million.
        ppm: u32,
        /// The message kinds to duplicate. Empty means all.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        kinds: Vec<String>,
    },
    /// Some messages are held back, so that later ones arrive before them.
    Reordering {
        /// The links on which messages are reordered.
        links: Links,
        /// The probability that a message is held back, in parts per million.
        ppm: u32,
        /// The message kinds to reorder. Empty means all.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        kinds: Vec<String>,
    },
    /// Messages arrive later. Each message gets its own random extra delay.
    Delay {
        /// The links on which messages are delayed.
        links: Links,
        /// The minimum extra delay, in milliseconds.
        min_ms: u64,
        /// The maximum extra delay, in milliseconds.
        max_ms: u64,
        /// The message kinds to delay. Empty means all.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        kinds: Vec<String>,
    },
    /// Some messages are corrupted in flight. The receiver detects the checksum mismatch and drops them.
    Corruption {
        /// The links on which messages are corrupted.
        links: Links,
        /// The probability that a message is corrupted, in parts per million.
        ppm: u32,
        /// The message kinds to corrupt. Empty means all.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        kinds: Vec<String>,
    },
    /// All messages of some kinds are lost.
    Filter {
        /// The links on which messages of these kinds are lost.
        links: Links,
        /// The message kinds to drop. Never empty.
        kinds: Vec<String>,
    },
    /// Servers are isolated one by one, then reconnected in a different order.
    Swizzle {
        /// Zero-based server indices, in the order in which they are isolated during the first half of the fault.
        cut: Vec<u32>,
        /// The same servers, in the order in which they are reconnected during the second half.
        restore: Vec<u32>,
        /// If true, the servers' clients are isolated too.
        clients: ClientSide,
    },
}

/// A crash, a pause or a slow server.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, EnumIter, IntoStaticStr)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
#[strum(serialize_all = "kebab-case")]
pub enum ProcessFault {
    /// One server crashes, and starts again when the fault ends.
    Crash {
        /// The server that crashes.
        target: Target,
        /// The records that the server's disk loses in the crash.
        loss: DiskLoss,
    },
    /// One client crashes and restarts immediately, losing its state.
    ClientCrash {
        /// The zero-based index of the client that crashes.
        client: u32,
    },
    /// One server crashes and restarts repeatedly.
    CrashLoop {
        /// The server that crashes.
        target: Target,
        /// How long a server stays down after each crash, in milliseconds.
        down_ms: u64,
        /// How long the server runs before it crashes again, in milliseconds.
        up_ms: u64,
        /// The records that the server's disk loses in each crash.
        loss: DiskLoss,
    },
    /// All servers crash at the same time, and start again when the fault ends.
    CrashAll {
        /// The records that each disk loses in the crash.
        loss: DiskLoss,
    },
    /// The servers crash and restart one at a time, evenly spaced over the fault's duration.
    RollingRestart {
        /// How long a server stays down after each crash, in milliseconds.
        down_ms: u64,
        /// The records that the server's disk loses in each crash.
        loss: DiskLoss,
    },
    /// One server is suspended. Its messages and timers are queued until it resumes.
    Pause {
        /// The server that is paused.
        target: Target,
    },
    /// One server takes longer to handle each message and timer. In a program, threads stall at random syscalls
    /// instead.
    Slow {
        /// The server that is slow.
        target: Target,
        /// The extra processing time per message or timer, in microseconds. For programs, the maximum thread stall.
        cost_us: u64,
    },
}

/// Clock skew on one server. When the fault ends, a jump is reverted but accumulated drift remains.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, EnumIter, IntoStaticStr)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
#[strum(serialize_all = "kebab-case")]
pub enum ClockFault {
    /// A server's clock is offset by a fixed amount.
    ClockJump {
        /// The server whose clock is skewed.
        target: Target,
        /// The clock offset in milliseconds. Positive is ahead, negative is behind.
        by_ms: i64,
    },
    /// A server's clock runs too fast or too slowly.
    ClockDrift {
        /// The server whose clock is skewed.
        target: Target,
        /// The drift rate in parts per million. Negative values slow the clock down.
        ppm: i32,
    },
    /// A server's clock repeatedly jumps away from the true time and back.
    ClockStrobe {
        /// The server whose clock is skewed.
        target: Target,
        /// The size of each jump in milliseconds. Negative values jump backwards.
        by_ms: i64,
        /// The time between two jumps, in milliseconds.
        period_ms: u64,
    },
}

/// A disk fault on one server.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, EnumIter, IntoStaticStr)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
#[strum(serialize_all = "kebab-case")]
pub enum DiskFault {
    /// Slows down fsyncs. Halfway through the fault, the server crashes and loses its unsynced writes.
    LoseUnsynced {
        /// The server whose disk is slow.
        target: Target,
        /// The extra latency of each fsync before the crash, in milliseconds.
        sync_ms: u64,
    },
    /// Like [`LoseUnsynced`](Self::LoseUnsynced), but the last write is torn: only a prefix reaches the disk.
    TornWrite {
        /// The server whose disk is slow.
        target: Target,
        /// The extra latency of each fsync before the crash, in milliseconds.
        sync_ms: u64,
    },
    /// Fsyncs report success without making data durable. Halfway through the fault, the server crashes and loses that
    /// data.
    LyingSync {
        /// The server whose fsyncs have no effect.
        target: Target,
    },
    /// An fsync fails. Software that uses files gets an I/O error (`EIO`). Built-in servers and sans-IO nodes stop
    /// instead, and restart when the fault ends.
    FailedSync {
        /// The server whose fsync fails.
        target: Target,
    },
    /// Every fsync takes longer.
    SlowSync {
        /// The server whose disk is slow.
        target: Target,
        /// The extra latency of each fsync, in milliseconds.
        sync_ms: u64,
    },
    /// The server crashes, and one bit of a synced record flips. The server starts again when the fault ends.
    BitFlip {
        /// The server whose disk is corrupted.
        target: Target,
    },
    /// The server crashes, and its last synced records are lost. The server starts again when the fault ends.
    Truncate {
        /// The server whose disk is corrupted.
        target: Target,
        /// The maximum number of records to lose.
        records: u32,
    },
    /// The disk is full. Software that uses files gets `ENOSPC`. Built-in servers and sans-IO nodes stop at their next
    /// write instead, and restart when the fault ends.
    DiskFull {
        /// The server whose disk is full.
        target: Target,
    },
    /// The server crashes and its disk is wiped. The server restarts when the fault ends.
    Wipe {
        /// The server whose disk is wiped.
        target: Target,
    },
}

/// A reconfiguration of a sharded cluster. Invalid changes, such as a group joining twice, are rejected by the cluster
/// and have no effect.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, EnumIter, IntoStaticStr)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
#[strum(serialize_all = "kebab-case")]
pub enum ClusterFault {
    /// The operator changes the configuration once: a group joins or leaves, or a shard moves.
    Reconfigure {
        /// The configuration change to apply.
        change: ClusterChange,
    },
    /// The operator changes the configuration several times, evenly spaced over the fault's duration.
    Storm {
        /// The configuration changes, in order. Never empty.
        changes: Vec<ClusterChange>,
    },
}

/// The fault types, with one module per family.
pub mod faults {
    pub use super::Fault;
    pub use crate::nemesis::Family;

    /// Clock faults: jumps, drift and strobing.
    pub mod clock {
        pub use super::super::{ClockFault, ClockFaultIter};
    }

    /// Reconfigurations of a sharded cluster.
    pub mod cluster {
        pub use super::super::{ClusterFault, ClusterFaultIter};
        pub use crate::nemesis::ClusterChange;
    }

    /// Disk faults: lost, torn, corrupt or slow writes.
    pub mod disk {
        pub use super::super::{DiskFault, DiskFaultIter};
    }

    /// Link faults: message loss, duplication, reordering, delay and corruption.
    pub mod link {
        pub use super::super::{LinkFault, LinkFaultIter};
    }

    /// Network partitions between servers, or between clients and servers.
    pub mod partition {
        pub use super::super::{PartitionFault, PartitionFaultIter};
    }

    /// Process faults: server and client crashes, pauses, and slow servers.
    pub mod process {
        pub use super::super::{ProcessFault, ProcessFaultIter};
        pub use crate::nemesis::DiskLoss;
    }
}
