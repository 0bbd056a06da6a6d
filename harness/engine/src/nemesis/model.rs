//! The fault model: the faults that each protocol guarantees to tolerate.
//!
//! Runs normally stay within the model. Faults outside it fire only if selected by name, and the verdict reports them.
//! Some faults are tolerated only on a minority of servers, counted over the whole run, so the interpreter checks the
//! model at injection time. If only the protocol knows whether a server can safely fail now, the interpreter asks the
//! `FaultSurface`.

pub use squall_model::protocols::Mode;

use serde::{Deserialize, Serialize};

use crate::systems::{EventSource, SystemDescription};

/// The number of shard groups in mode `sharded`, excluding the controller group.
pub const SHARD_GROUPS: u32 = 3;
/// The number of shards in mode `sharded`.
pub const SHARDS: u32 = squall_model::sharding::SHARDS;

/// The minimum cluster size in mode `primary-backup`: a view service, a primary and a backup.
pub const PRIMARY_BACKUP_NODES_MIN: u32 = 3;

/// The minimum cluster size in mode `sharded`, where each group has three replicas on different servers.
pub const SHARDED_NODES_MIN: u32 = 3;

/// Returns the protocol events that can trigger faults. The flag is true for events that occur only a few times per
/// run.
pub fn protocol_events(mode: Mode) -> &'static [(&'static str, bool)] {
    match mode {
        Mode::Single => &[("booted", true), ("executed", false), ("reply-sent", false)],
        Mode::Paxos => &[
            ("booted", true),
            ("candidate", true),
            ("leader-elected", true),
            ("step-down", true),
            ("promise-sent", true),
            ("accepted-sent", false),
            ("proposal-sent", false),
            ("chosen", false),
            ("learned", true),
            ("applied", false),
            ("snapshot-written", true),
            ("snapshot-installing", true),
            ("snapshot-installed", true),
            ("reply-sent", false),
        ],
        Mode::PrimaryBackup => &[
            ("view-chosen", true),
            ("view-acked", true),
            ("view-entered", true),
            ("state-installed", true),
            ("view-acknowledged", true),
            ("operation-performed", false),
            ("operation-completed", false),
        ],
        Mode::Sharded => &[
            ("leader-elected", true),
            ("step-down", true),
            ("promise-sent", true),
            ("accepted-sent", false),
            ("chosen", false),
            ("applied", false),
            ("configuration-made", true),
            ("configured", true),
            ("shard-frozen", true),
            ("transfer-sent", true),
            ("shard-installed", true),
            ("shard-dropped", true),
            ("transaction-begun", false),
            ("transaction-prepared", false),
            ("transaction-decided", false),
            ("transaction-finished", false),
            ("transaction-forgotten", false),
            ("reply-sent", false),
        ],
    }
}

/// The trigger event name that matches any event reported by a sans-IO node.
pub const REPORTED: &str = "reported";

/// The sans-IO node events that can trigger faults, in the format of [`protocol_events`].
const SANS_IO_EVENTS: &[(&str, bool)] =
    &[("leader-elected", true), ("step-down", true), ("reply-sent", false), (REPORTED, false)];

/// Emitted when a server starts an fsync.
pub const SYNC_BEGUN: &str = "sync-begun";
/// Emitted when a server replies to a client while one of its fsyncs is in flight.
pub const REPLY_DURING_SYNC: &str = "reply-during-sync";
/// Emitted for a server's first fsync that starts 10 to 80 ms after a fault stalled one of its threads.
pub const SYNC_AFTER_STALL: &str = "sync-after-stall";
/// Emitted when a server renames a file.
pub const RENAMED: &str = "renamed";
/// Emitted when a server's write to a file crosses a page boundary, so that a power loss can tear it.
pub const PAGE_CROSSED: &str = "page-crossed";
/// The events just before and after a crash point (an infrequent file operation). The server blocks there until the
/// fault has started.
pub const BEFORE_CRASH_POINT: &str = "before-crash-point";
pub const AFTER_CRASH_POINT: &str = "after-crash-point";
/// Emitted after a server passes a given kind of crash point for the first time.
pub const AFTER_NEW_CRASH_POINT: &str = "after-new-crash-point";
/// Emitted when a server has acknowledged a client's write.
pub const WRITE_ACKNOWLEDGED: &str = "write-acknowledged";
/// Emitted when a message from another server contains a written value or a unique argument.
pub const VALUE_RECEIVED: &str = "value-received";
/// Emitted when a maintenance task or a step of an operator action has succeeded.
pub const OPERATOR_DONE: &str = "operator-done";
/// The events observed on a server's machine. They do not support `before sync` or `before send`.
pub(super) const MACHINE_EVENTS: [&str; 11] = [
    WRITE_ACKNOWLEDGED,
    VALUE_RECEIVED,
    OPERATOR_DONE,
    SYNC_BEGUN,
    REPLY_DURING_SYNC,
    SYNC_AFTER_STALL,
    RENAMED,
    PAGE_CROSSED,
    BEFORE_CRASH_POINT,
    AFTER_CRASH_POINT,
    AFTER_NEW_CRASH_POINT,
];

/// The cluster and run parameters that a fault plan depends on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TopologySpec {
    /// The protocol whose fault model applies.
    pub mode: Mode,
    /// The number of servers; at least 1.
    pub servers: u32,
    /// The number of clients; at least 1.
    pub clients: u32,
    /// The length of the chaos phase, in milliseconds.
    pub horizon_ms: u64,
    /// How soon the cluster must be available again after a fault, in milliseconds. Long enough for an election.
    pub recovery_ms: u64,
    /// The maximum clock drift that the cluster tolerates, in parts per million. If set, clocks must not jump either.
    /// `None` if the cluster does not rely on clocks.
    pub clock_error_ppm_max: Option<u32>,
    /// The kinds of disk corruption that the user's system guarantees to survive.
    pub survives: ToleratedCorruption,
    /// The system under test.
    pub system: &'static SystemDescription,
}

impl TopologySpec {
    /// Returns the description of the protocol whose fault model applies.
    pub(super) fn protocol(&self) -> &'static SystemDescription {
        SystemDescription::of_protocol(self.mode)
    }

    /// Returns the events that can trigger faults. The flag is true for events that occur only a few times per run.
    pub fn events(&self) -> &'static [(&'static str, bool)] {
        match self.system.events {
            EventSource::None => &[],
            EventSource::Protocol => protocol_events(self.mode),
            EventSource::SansIoNodes => SANS_IO_EVENTS,
        }
    }

    /// Returns the size of a majority quorum.
    pub fn majority(&self) -> u32 {
        assert!(self.servers > 0, "a cluster has servers");
        self.servers / 2 + 1
    }

    /// Returns how many servers the cluster can lose permanently and keep a majority. In mode `sharded` this is one,
    /// because each group has three replicas.
    pub fn minority(&self) -> u32 {
        minority(self.mode, self.servers)
    }

    /// Returns the cluster's fault tolerance guarantees.
    pub(super) fn guarantees(&self) -> Guarantees {
        Guarantees { mode: self.mode, clock_error_ppm_max: self.clock_error_ppm_max, survives: self.survives }
    }
}

/// Returns how many servers a cluster can lose permanently. See [`TopologySpec::minority`].
pub(super) fn minority(mode: Mode, servers: u32) -> u32 {
    if SystemDescription::of_protocol(mode).has_groups { 1 } else { (servers - 1) / 2 }
}

/// The faults that destroy synced data and that a user's system guarantees to survive on a minority of its servers.
///
/// Most consensus libraries assume that synced data is never lost, so `all` excludes these faults by default.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(default, rename_all = "kebab-case", deny_unknown_fields)]
pub struct ToleratedCorruption {
    /// Fsyncs report success without making data durable.
    pub lying_sync: bool,
    /// A bit of synced data flips.
    pub bit_flip: bool,
    /// All data on a disk is lost.
    pub wipe: bool,
}

impl ToleratedCorruption {
    /// Returns true if the system tolerates none of these faults.
    pub fn is_none(&self) -> bool {
        *self == Self::default()
    }

    /// Returns true if the system guarantees to survive the named fault.
    pub(super) fn contains(mut self, name: &str) -> bool {
        self.guarantee(name).is_some_and(|is_guaranteed| *is_guaranteed)
    }

    fn guarantee(&mut self, name: &str) -> Option<&mut bool> {
        match name {
            "lying-sync" => Some(&mut self.lying_sync),
            "bit-flip" => Some(&mut self.bit_flip),
            "wipe" => Some(&mut self.wipe),
            _ => None,
        }
    }
}

impl std::str::FromStr for ToleratedCorruption {
    type Err = String;

    /// Parses a comma-separated list of fault names.
    fn from_str(text: &str) -> Result<Self, String> {
        let mut corruption = Self::default();
        for name in text.split(',').map(str::trim) {
            let unknown =
                || format!("{name:?} is not a fault that corrupts a disk: use lying-sync, bit-flip or wipe");
            *corruption.guarantee(name).ok_or_else(unknown)? = true;
        }
        Ok(corruption)
    }
}

/// The cluster properties that determine its fault model. See [`TopologySpec`] for the fields.
#[derive(Clone, Copy, Debug)]
pub(super) struct Guarantees {
    pub(super) mode: Mode,
    pub(super) clock_error_ppm_max: Option<u32>,
    pub(super) survives: ToleratedCorruption,
}

/// The extent to which a protocol is guaranteed to tolerate a fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Tolerance {
    /// The protocol survives the fault at any time, on any server.
    Always,
    /// The protocol survives the fault on a minority of the servers, counted over the whole run.
    Minority,
    /// The fault is outside the protocol's fault model, for the given reason.
    Never(&'static str),
}

/// The default reason why a fault is outside the fault model.
pub(super) const NOT_GUARANTEED: &str = "the mode does not promise to survive it";

/// Restrictions on which faults may fire. They affect the run, so they are stored with the plan.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Limits {
    /// The protocol whose guarantees define the fault model.
    pub mode: Mode,
    /// True if faults outside the fault model may be injected. Otherwise they are withheld.
    pub may_leave: bool,
    /// See [`Topology::clock_error_ppm_max`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub clock_error_ppm_max: Option<u32>,
    /// See [`Topology::survives`].
    #[serde(default, skip_serializing_if = "ToleratedCorruption::is_none")]
    pub survives: ToleratedCorruption,
}

impl Limits {
    /// Returns limits that allow only faults within the mode's fault model.
    pub fn inside(mode: Mode) -> Self {
        Self { mode, may_leave: false, clock_error_ppm_max: None, survives: ToleratedCorruption::default() }
    }

    /// Returns limits that allow every fault. [`Nemesis::outside_model`](super::Nemesis::outside_model) reports whether
    /// a fault outside the model fired.
    pub fn none(mode: Mode) -> Self {
        Self { may_leave: true, ..Self::inside(mode) }
    }

    /// Returns the cluster's fault tolerance guarantees.
    pub(super) fn guarantees(&self) -> Guarantees {
        Guarantees { mode: self.mode, clock_error_ppm_max: self.clock_error_ppm_max, survives: self.survives }
    }
}
