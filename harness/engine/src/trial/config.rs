//! The configuration of a run: sizes, times and switches, with their bounds.
//!
//! People write and edit these values in plans and on the command line, so that each one is checked before a run.

use serde::{Deserialize, Serialize};
use squall_model::protocols::{self, ReadPath};

use crate::nemesis::{
    self, Mode, PRIMARY_BACKUP_NODES_MIN, SHARDED_NODES_MIN, SurvivedDamage, SystemKind, Topology,
};

use super::plan::SCHEMA;

/// The bounds of a run's configuration. Larger runs would not fit a machine.
pub mod limits {
    /// The maximum number of servers in a run.
    pub const NODES_MAX: u32 = 16;
    /// The maximum number of clients in a run.
    pub const CLIENTS_MAX: u32 = 200;
    /// The maximum number of programs that speak Maelstrom's protocol in a run.
    pub const PROGRAMS_MAX: u32 = 200;
    /// The maximum number of clients of such programs.
    pub const PROGRAM_CLIENTS_MAX: u32 = 500;
    /// The maximum number of keys that the operations of a run use at a time.
    pub const KEYS_MAX: u32 = 10_000;
    /// The maximum duration of the chaos phase, in simulated milliseconds.
    pub const DURATION_MS_MAX: u64 = 600_000;
    /// The maximum number of log slots between two snapshots of a replica.
    pub const COMPACTION_SLOTS_MAX: u64 = 50_000;
    /// The maximum number of log entries in a message between replicas, as a run may configure it.
    pub const BATCH_ENTRIES_MAX: u64 = 10_000;
    /// The maximum number of proposals that a leader has in flight, as a run may configure it.
    pub const IN_FLIGHT_MAX: u64 = 10_000;
    /// The maximum of every timeout and latency, in simulated milliseconds.
    pub const WAIT_MS_MAX: u64 = 60_000;
    /// The maximum number of operations in a run.
    pub const OPERATIONS_MAX: u64 = 200_000;
}

/// The configuration of a run. All times are in simulated milliseconds.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RunConfig {
    /// The mode of the built-in cluster, or the way in which a user's system runs, such as [`HOSTED_MODE`].
    pub mode: String,
    /// The name of the workload. In mode `maelstrom`, its settings may follow a colon.
    pub workload: String,
    /// The selected faults, as the user wrote them: `all`, `none`, or names such as `partition,crash`.
    pub nemesis: String,
    /// The number of servers in the cluster.
    pub nodes: u32,
    /// The number of concurrent clients.
    pub clients: u32,
    /// The number of keys that operations use at a time.
    pub keys: u32,
    /// The duration of the chaos phase, in which clients work and faults occur, in simulated milliseconds.
    pub duration_ms: u64,
    /// The time after which a client gives up on an operation, in simulated milliseconds.
    pub timeout_ms: u64,
    /// The time in which operations must succeed again after faults have ended, in simulated milliseconds.
    pub recovery_ms: u64,
    /// The longest allowed time without a successful operation during chaos; 0 for no limit. It is meant for faults
    /// that leave a majority working.
    pub gap_max_ms: u64,
    /// The shortest latency of a message, in simulated milliseconds.
    pub latency_min_ms: u64,
    /// The longest latency of a message without faults, in simulated milliseconds.
    pub latency_max_ms: u64,
    /// The shortest duration of a disk sync, in simulated milliseconds.
    pub sync_min_ms: u64,
    /// The longest duration of a disk sync without faults, in simulated milliseconds.
    pub sync_max_ms: u64,
    /// The way in which the cluster serves reads. Only mode paxos has a choice.
    #[serde(default)]
    pub reads: ReadPath,
    /// The number of slots after which a replica takes a snapshot.
    #[serde(default = "default_compaction_slots")]
    pub compaction_slots: u64,
    /// The maximum number of log entries in a message between replicas.
    #[serde(default = "default_batch_entries")]
    pub batch_entries: u64,
    /// The maximum number of proposals that a leader has in flight. It drops further requests.
    #[serde(default = "default_in_flight")]
    pub in_flight: u64,
    /// True if each group of mode sharded has one replica instead of three. Shrinking tries this.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub unreplicated: bool,
    /// The damage to disks that a user's system promises to survive.
    #[serde(default, skip_serializing_if = "SurvivedDamage::is_none")]
    pub survives: SurvivedDamage,
    /// The names of the planted bugs that are switched on in the servers.
    pub bugs: Vec<String>,
}

fn default_compaction_slots() -> u64 {
    protocols::COMPACTION_SLOTS
}

fn default_batch_entries() -> u64 {
    protocols::BATCH_ENTRIES as u64
}

fn default_in_flight() -> u64 {
    protocols::IN_FLIGHT as u64
}

impl Default for RunConfig {
    /// Returns a run of five replicas, ten clients and faults of every kind for ten simulated seconds.
    fn default() -> Self {
        Self {
            mode: Mode::Paxos.name().into(),
            workload: "append".into(),
            nemesis: "all".into(),
            nodes: 5,
            clients: 10,
            keys: 5,
            duration_ms: 10_000,
            timeout_ms: 1_000,
            recovery_ms: 2_000,
            gap_max_ms: 0,
            latency_min_ms: 1,
            latency_max_ms: 3,
            sync_min_ms: 1,
            sync_max_ms: 2,
            reads: ReadPath::default(),
            compaction_slots: default_compaction_slots(),
            batch_entries: default_batch_entries(),
            in_flight: default_in_flight(),
            unreplicated: false,
            survives: SurvivedDamage::default(),
            bugs: Vec::new(),
        }
    }
}

/// The name of the mode in which a user's own system runs under turmoil.
pub const OWN_MODE: &str = "own";
/// The name of the mode in which a user's own system runs on Squall's own hosts. The two modes give different runs.
pub const HOSTED_MODE: &str = "own-hosts";
/// The name of the mode in which a user's [driven nodes](crate::driven) run.
pub const DRIVEN_MODE: &str = "driven";

/// The name of the mode in which [programs](crate::nemesis::SystemKind::Program) run that speak Maelstrom's protocol.
pub const MAELSTROM_MODE: &str = "maelstrom";

/// The name of the mode in which [servers](crate::nemesis::SystemKind::Server) run that speak TCP.
pub const SERVERS_MODE: &str = "servers";

/// The reason why a plan cannot run.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidPlan {
    /// The plan has a format that this build does not read.
    #[error(
        "the plan's schema is {found}; this build reads schema {SCHEMA}: generate the plan again from its seed"
    )]
    Schema {
        /// The number of the plan's format.
        found: u32,
    },
    /// A size or time is out of its bounds.
    #[error("{name} is {value}; it must be between {min} and {max}")]
    OutOfBounds {
        /// The name of the size or time.
        name: &'static str,
        /// The invalid value in the plan.
        value: u64,
        /// The smallest valid value.
        min: u64,
        /// The largest valid value.
        max: u64,
    },
    /// Two parts of the plan contradict each other.
    #[error("{0}")]
    Contradiction(String),
    /// A fault of the plan cannot run on its cluster.
    #[error("the plan's faults: {0}")]
    Faults(#[from] nemesis::PlanError),
}

/// Checks numbers of a plan. Each has its name in the file, its value, and the smallest and largest valid value.
pub(super) fn check_bounds(numbers: &[(&'static str, u64, u64, u64)]) -> Result<(), InvalidPlan> {
    let wrong = numbers.iter().find(|(_, value, min, max)| value < min || value > max);
    wrong.map_or(Ok(()), |&(name, value, min, max)| Err(InvalidPlan::OutOfBounds { name, value, min, max }))
}

impl RunConfig {
    /// Returns the name of the workload without its settings, which follow a colon in mode `maelstrom`.
    pub fn workload_name(&self) -> &str {
        let with_settings = self
            .workload
            .split_once(':')
            .filter(|(name, _)| self.mode == MAELSTROM_MODE || *name == "transactions");
        with_settings.map_or(&self.workload, |(name, _)| name)
    }

    /// Checks that every size and time is within its bounds, and that the values fit the mode.
    ///
    /// # Errors
    ///
    /// The first value that is out of its bounds or contradicts the mode.
    pub fn check(&self) -> Result<(), InvalidPlan> {
        // A single client shows no concurrency, but it is Maelstrom's default for a single node.
        let (nodes_max, clients_min, clients_max) = match self.mode.as_str() {
            MAELSTROM_MODE => (limits::PROGRAMS_MAX, 1, limits::PROGRAM_CLIENTS_MAX),
            HOSTED_MODE | OWN_MODE | DRIVEN_MODE => (limits::NODES_MAX, 1, limits::CLIENTS_MAX),
            _ => (limits::NODES_MAX, 2, limits::CLIENTS_MAX),
        };
        let bounds = [
            ("nodes", u64::from(self.nodes), 1, u64::from(nodes_max)),
            ("clients", u64::from(self.clients), clients_min, u64::from(clients_max)),
            ("keys", u64::from(self.keys), 1, u64::from(limits::KEYS_MAX)),
            ("duration_ms", self.duration_ms, 1, limits::DURATION_MS_MAX),
            ("timeout_ms", self.timeout_ms, 1, limits::WAIT_MS_MAX),
            ("recovery_ms", self.recovery_ms, 1, limits::WAIT_MS_MAX),
            ("gap_max_ms", self.gap_max_ms, 0, limits::DURATION_MS_MAX),
            ("latency_min_ms", self.latency_min_ms, 1, limits::WAIT_MS_MAX),
            ("latency_max_ms", self.latency_max_ms, self.latency_min_ms, limits::WAIT_MS_MAX),
            ("sync_min_ms", self.sync_min_ms, 1, limits::WAIT_MS_MAX),
            ("sync_max_ms", self.sync_max_ms, self.sync_min_ms, limits::WAIT_MS_MAX),
            ("compaction_slots", self.compaction_slots, 1, limits::COMPACTION_SLOTS_MAX),
            ("in_flight", self.in_flight, 1, limits::IN_FLIGHT_MAX),
            ("batch_entries", self.batch_entries, 1, limits::BATCH_ENTRIES_MAX),
        ];
        check_bounds(&bounds)?;
        self.mode_contradiction().map_or(Ok(()), |reason| Err(InvalidPlan::Contradiction(reason)))
    }

    /// Describes the first value that contradicts the mode of the cluster; `None` if all values fit.
    fn mode_contradiction(&self) -> Option<String> {
        let (mode, nodes) = (&self.mode, self.nodes);
        let is = |other: Mode| mode == other.name();
        if self.reads != ReadPath::Log && !is(Mode::Paxos) {
            let reads = self.reads.name();
            return Some(format!(
                "mode {mode} has no choice of reads: use --mode paxos for {reads}, or --reads log"
            ));
        }
        // The workload config names the replicas of groups, and a group without replicas is unavailable during a fault.
        if self.unreplicated && (!is(Mode::Sharded) || self.workload == "config" || self.gap_max_ms > 0) {
            return Some(
                "unreplicated is for mode sharded, without the workload config and gap_max_ms: remove it"
                    .into(),
            );
        }
        if !self.survives.is_none() && ![HOSTED_MODE, DRIVEN_MODE, SERVERS_MODE].contains(&mode.as_str()) {
            return Some(format!(
                "survives is for servers, driven nodes and systems on Squall's hosts, not for mode {mode}: remove it"
            ));
        }
        if is(Mode::Single) && nodes != 1 {
            return Some(format!("mode single has one server, not {nodes}: use --nodes 1"));
        }
        if is(Mode::Paxos) && nodes.is_multiple_of(2) {
            return Some(format!(
                "mode paxos needs an odd number of replicas, not {nodes}: an even number tolerates no more failures than one replica fewer"
            ));
        }
        if is(Mode::Sharded) && nodes < SHARDED_NODES_MIN {
            return Some(format!(
                "mode sharded has groups of three replicas on different hosts, not {nodes}: use --nodes \
                 {SHARDED_NODES_MIN} or more"
            ));
        }
        if is(Mode::PrimaryBackup) && nodes < PRIMARY_BACKUP_NODES_MIN {
            return Some(format!(
                "mode primary-backup has a view service and at least two servers, not {nodes} nodes: use --nodes \
                 {PRIMARY_BACKUP_NODES_MIN} or more"
            ));
        }
        None
    }

    /// Returns the data of the run on which a plan of faults depends: mode, sizes and duration.
    pub fn topology(&self) -> Topology {
        Topology {
            mode: self.fault_model(),
            servers: self.nodes,
            clients: self.clients,
            horizon_ms: self.duration_ms,
            recovery_ms: self.recovery_ms,
            clock_error_ppm_max: self.clock_error_ppm_max(),
            survives: self.survives,
            system: match self.mode.as_str() {
                OWN_MODE => SystemKind::Own,
                HOSTED_MODE => SystemKind::Hosted,
                DRIVEN_MODE => SystemKind::Driven,
                MAELSTROM_MODE => SystemKind::Program,
                SERVERS_MODE => SystemKind::Server,
                _ => SystemKind::BuiltIn,
            },
        }
    }

    /// Returns the largest error of a clock's rate that the cluster tolerates. Only leases depend on clocks.
    pub(super) fn clock_error_ppm_max(&self) -> Option<u32> {
        (self.reads == ReadPath::Lease).then_some(protocols::CLOCK_ERROR_PPM)
    }

    /// Returns the mode whose fault model applies. A user's own system is treated like a replicated one.
    pub fn fault_model(&self) -> Mode {
        let modes = [Mode::Single, Mode::PrimaryBackup, Mode::Sharded];
        modes.into_iter().find(|mode| self.mode == mode.name()).unwrap_or(Mode::Paxos)
    }
}
