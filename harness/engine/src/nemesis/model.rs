//! The fault model: the faults that each protocol promises to survive.
//!
//! A run is judged inside the model. Faults outside it fire only if they are selected by name, and the verdict says so.
//! Some faults are survived on a minority of the servers, counted over the whole run, so the interpreter decides when a
//! fault fires. Where only the protocol knows if a server may be lost now, the surface is asked.

pub use squall_model::protocols::Mode;

use super::system_kind::EventSource;
use serde::{Deserialize, Serialize};

/// The number of shard groups in mode `sharded`, without the controller.
pub const SHARD_GROUPS: u32 = 3;
/// The number of shards in mode `sharded`.
pub const SHARDS: u32 = squall_model::sharding::SHARDS;

/// The fewest servers in mode `primary-backup`: a view service, a primary and a backup.
pub const PRIMARY_BACKUP_NODES_MIN: u32 = 3;

/// The fewest servers in mode `sharded`: each group has three replicas on different servers.
pub const SHARDED_NODES_MIN: u32 = 3;

/// The events of a protocol at which faults are triggered. The second value is true if an event is rare: a few in a run.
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

/// The name by which triggers wait for any event that a sans-IO node has reported.
pub const REPORTED: &str = "reported";

/// The events of a user's sans-IO nodes at which faults are triggered, as in [`protocol_events`].
const DRIVEN_EVENTS: &[(&str, bool)] =
    &[("leader-elected", true), ("step-down", true), ("reply-sent", false), (REPORTED, false)];

/// The event that a server begins to sync a file.
#[doc(hidden)]
pub const SYNC_BEGUN: &str = "sync-begun";
/// The event that a server answers a client while one of its syncs is in flight.
pub(crate) const REPLY_DURING_SYNC: &str = "reply-during-sync";
/// The event that a server begins its first sync 10 to 80 ms after a fault has stalled one of its threads.
#[doc(hidden)]
pub const SYNC_AFTER_STALL: &str = "sync-after-stall";
/// The event that a server renames a file.
pub(crate) const RENAMED: &str = "renamed";
/// The events that a server is about to change its disk in a rare way, and has done so. It halts there until the fault has begun.
#[doc(hidden)]
pub const BEFORE_RARE_CALL: &str = "before-rare-call";
#[doc(hidden)]
pub const AFTER_RARE_CALL: &str = "after-rare-call";
/// The event that a server has ended its first rare call of a kind.
#[doc(hidden)]
pub const AFTER_NEW_CALL: &str = "after-new-call";
/// The events that the disk of a server shows. They have no moments before a sync or before sending.
pub(super) const DISK_EVENTS: [&str; 7] = [
    SYNC_BEGUN,
    REPLY_DURING_SYNC,
    SYNC_AFTER_STALL,
    RENAMED,
    BEFORE_RARE_CALL,
    AFTER_RARE_CALL,
    AFTER_NEW_CALL,
];

pub use super::system_kind::SystemKind;

/// The cluster and the run for which a plan is made.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Topology {
    /// The protocol that the servers run.
    pub mode: Mode,
    /// The number of servers; at least 1.
    pub servers: u32,
    /// The number of clients; at least 1.
    pub clients: u32,
    /// The length of the chaos phase, in milliseconds.
    pub horizon_ms: u64,
    /// The time in which the cluster must serve again after a fault, in milliseconds. An election fits into it.
    pub recovery_ms: u64,
    /// The greatest error of a clock's rate that the cluster tolerates, in parts per million; clocks must not jump. `None`:
    /// the cluster does not rely on clocks.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub clock_error_ppm_max: Option<u32>,
    /// The damage to disks that a user's system promises to survive.
    #[serde(default, skip_serializing_if = "SurvivedDamage::is_none")]
    pub survives: SurvivedDamage,
    /// The kind of the system under test.
    #[serde(default)]
    pub system: SystemKind,
}

impl Topology {
    /// The events at which faults are triggered. The second value is true if an event is rare: a few in a run.
    pub fn events(&self) -> &'static [(&'static str, bool)] {
        match self.system.traits().events {
            EventSource::None => &[],
            EventSource::Protocol => protocol_events(self.mode),
            EventSource::DrivenNodes => DRIVEN_EVENTS,
        }
    }

    /// The smallest number of servers that is a majority of the cluster.
    pub fn majority(&self) -> u32 {
        assert!(self.servers > 0, "a cluster has servers");
        self.servers / 2 + 1
    }

    /// The number of servers that the cluster can lose for good: all that a majority does not need, and one in mode
    /// `sharded`, because each group has three replicas.
    pub fn minority(&self) -> u32 {
        minority(self.mode, self.servers)
    }

    /// Returns the promises of the cluster.
    pub(super) fn promises(&self) -> Promises {
        Promises { mode: self.mode, clock_error_ppm_max: self.clock_error_ppm_max, survives: self.survives }
    }
}

/// The number of servers that a cluster can lose for good. See [`Topology::minority`].
pub(super) fn minority(mode: Mode, servers: u32) -> u32 {
    if mode == Mode::Sharded { 1 } else { (servers - 1) / 2 }
}

/// The faults that take synced data from a disk, and that a user's system promises to survive on a minority of its servers.
///
/// Most consensus libraries assume that synced data stays, so by default `all` has none of these faults.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(default, rename_all = "kebab-case", deny_unknown_fields)]
pub struct SurvivedDamage {
    /// Syncs report success and keep nothing.
    pub lying_sync: bool,
    /// A bit of synced data flips.
    pub bit_flip: bool,
    /// Everything on a disk is gone.
    pub wipe: bool,
}

impl SurvivedDamage {
    /// Returns true if the system promises to survive none of the faults.
    pub fn is_none(&self) -> bool {
        *self == Self::default()
    }

    /// Returns true if the system promises to survive the fault with this name.
    pub(super) fn contains(mut self, name: &str) -> bool {
        self.promise(name).is_some_and(|is_promised| *is_promised)
    }

    fn promise(&mut self, name: &str) -> Option<&mut bool> {
        match name {
            "lying-sync" => Some(&mut self.lying_sync),
            "bit-flip" => Some(&mut self.bit_flip),
            "wipe" => Some(&mut self.wipe),
            _ => None,
        }
    }
}

impl std::str::FromStr for SurvivedDamage {
    type Err = String;

    /// Parses names of faults, separated by commas.
    fn from_str(text: &str) -> Result<Self, String> {
        let mut damage = Self::default();
        for name in text.split(',').map(str::trim) {
            let unknown =
                || format!("{name:?} is not a fault that corrupts a disk: use lying-sync, bit-flip or wipe");
            *damage.promise(name).ok_or_else(unknown)? = true;
        }
        Ok(damage)
    }
}

/// The properties of a cluster that decide which faults are inside its fault model. [`Topology`] describes each.
#[derive(Clone, Copy, Debug)]
pub(super) struct Promises {
    pub(super) mode: Mode,
    pub(super) clock_error_ppm_max: Option<u32>,
    pub(super) survives: SurvivedDamage,
}

/// How far a protocol promises to survive a fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Tolerance {
    /// The protocol survives the fault at any time, on any server.
    Always,
    /// The protocol survives the fault on a minority of the servers, counted over the whole run.
    Minority,
    /// The protocol does not promise to survive the fault, for this reason.
    Never(&'static str),
}

/// The usual reason why a protocol does not survive a fault.
pub(super) const NOT_PROMISED: &str = "the mode does not promise to survive it";

/// The limits within which faults fire. Stored with the plan, because they decide which faults fire.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Limits {
    /// The protocol whose promises decide which faults are inside the model.
    pub mode: Mode,
    /// True if faults outside the fault model fire. Otherwise they are withheld.
    pub may_leave: bool,
    /// See [`Topology::clock_error_ppm_max`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub clock_error_ppm_max: Option<u32>,
    /// See [`Topology::survives`].
    #[serde(default, skip_serializing_if = "SurvivedDamage::is_none")]
    pub survives: SurvivedDamage,
}

impl Limits {
    /// Limits within which only those faults fire that the mode promises to survive.
    pub fn inside(mode: Mode) -> Self {
        Self { mode, may_leave: false, clock_error_ppm_max: None, survives: SurvivedDamage::default() }
    }

    /// Limits within which every fault fires. [`Nemesis::outside_model`](super::Nemesis::outside_model) then tells if a
    /// fault outside the model did.
    pub fn none(mode: Mode) -> Self {
        Self { may_leave: true, ..Self::inside(mode) }
    }

    /// Returns the promises of the cluster.
    pub(super) fn promises(&self) -> Promises {
        Promises { mode: self.mode, clock_error_ppm_max: self.clock_error_ppm_max, survives: self.survives }
    }
}
