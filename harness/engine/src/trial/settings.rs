//! A run's settings: its system, workload, sizes, durations and flags.
//!
//! These values come from editable plan files and the command line, so each is validated before a run.

use std::fmt::{self, Display, Formatter};
use std::num::{NonZeroU32, NonZeroU64};

use serde::{Deserialize, Serialize};
use squall_model::machine::RuntimeOptions;
use squall_model::node::NodeId;
use squall_model::protocols::{ClusterTuning, DEFAULT_MODE};
use squall_workloads::choice::{WorkloadChoice, WorkloadSettings};

use super::config::{InvalidPlan, check_bounds, limits};
use super::counterfactual::{Counterfactual, Retiming};
use super::flattened::serde_with_flattened;
use crate::nemesis::{FaultId, ServerNames, ToleratedCorruption, TopologySpec};
use crate::systems::{SystemDescription, SystemMode};

/// The longest chaos phase of a Rust test, which may wait for timeouts of many minutes.
const TEST_DURATION_MS_MAX: u64 = 24 * 3_600_000;

/// The workloads whose final reads may be repeated and shared among the servers. In the others, they have side effects,
/// or a server may lag, so that only the reads of all servers together show a lost write.
const SAMPLED_WORKLOADS: [&str; 6] = ["register", "append", "transactions", "bank", "set", "counter"];

/// The settings of a run. All times are in simulated milliseconds.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, remote = "Self")]
pub struct RunSettings {
    /// The system under test.
    pub mode: SystemMode,
    /// The name of the workload.
    pub workload: String,
    /// The settings of the workload.
    #[serde(default, skip_serializing_if = "WorkloadSettings::is_empty")]
    pub workload_settings: WorkloadSettings,
    /// The selected faults, as the user wrote them: `all`, `none`, or names such as `partition,crash`.
    pub nemesis: String,
    /// The number of servers in the cluster.
    pub nodes: u32,
    /// The names of the servers, if the user has chosen them.
    #[serde(default, skip_serializing_if = "ServerNames::is_empty")]
    pub names: ServerNames,
    /// The number of concurrent clients.
    pub clients: u32,
    /// The number of keys that operations use at a time.
    pub keys: u32,
    /// The duration of the chaos phase, in which clients work and faults occur, in simulated milliseconds.
    pub duration_ms: u64,
    /// The time after which a client gives up on an operation, in simulated milliseconds.
    pub timeout_ms: u64,
    /// How soon operations must succeed again after the faults end, in simulated milliseconds.
    pub recovery_ms: u64,
    /// The maximum time without a successful operation during the chaos phase, or 0 for no limit. Intended for faults
    /// that leave a majority of the servers working.
    pub gap_max_ms: u64,
    /// The minimum message latency, in simulated milliseconds.
    pub latency_min_ms: u64,
    /// The maximum message latency in the absence of faults, in simulated milliseconds.
    pub latency_max_ms: u64,
    /// The minimum fsync latency, in simulated milliseconds.
    pub sync_min_ms: u64,
    /// The maximum fsync latency in the absence of faults, in simulated milliseconds.
    pub sync_max_ms: u64,
    /// The settings of the built-in cluster.
    #[serde(flatten, skip_deserializing)]
    pub tuning: ClusterTuning,
    /// The kinds of disk corruption that the user's system guarantees to survive.
    #[serde(default, skip_serializing_if = "ToleratedCorruption::is_none")]
    pub survives: ToleratedCorruption,
    /// The enabled planted bugs.
    pub bugs: Vec<EnabledBug>,
    /// Options for disk, thread and client behavior, and the time limits for startup and the final reads.
    #[serde(default, skip_serializing_if = "SystemRules::is_usual")]
    pub rules: SystemRules,
    /// The files and directories of servers that lose nothing in a power loss. A `*` matches any part of a name.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub assumed_synced: Vec<String>,
    /// The ids of the faults that did not fire in the run from which the plan was saved. A replay does not miss them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub idle_faults: Vec<FaultId>,
    /// For a counterfactual run, the suspected cause of the failure, which this run omits.
    #[serde(default, skip_serializing_if = "Option::is_none", rename = "undone")]
    pub counterfactual: Option<Counterfactual>,
    /// The new timing of a run that tests a suspected cause. Such runs are only counted, and never stored.
    #[serde(skip)]
    pub retiming: Option<Retiming>,
}

serde_with_flattened!(RunSettings, tuning: ClusterTuning);

/// Options for a system's disks, threads and clients, and its time limits for startup and the final reads. `None`
/// selects the default limit.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields, remote = "Self")]
pub struct SystemRules {
    /// True if a Rust system's disks provide only the durability that POSIX guarantees.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub strict_disks: bool,
    /// True if the scenario of a Rust test issues the operations and injects the faults. The duration is its time limit.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub scripted: bool,
    /// True if the servers are the nodes of a Rust test, which run as processes.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub rust_nodes: bool,
    /// The time limit for the system's first response, in simulated milliseconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub start_ms: Option<u64>,
    /// The time limit for the final reads, in simulated milliseconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub final_reads_ms: Option<u64>,
    /// True if fault injection and client operations start during the servers' first boot.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub from_boot: bool,
    /// The randomness key used until the servers and one client per server are up. Plans with the same key boot
    /// identically, so their runs can share a snapshot.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub shared_boot: Option<u64>,
    /// How far the shared boot extends into the chaos phase, in milliseconds. Plans whose operations and faults are the
    /// same until then share a snapshot of the aged servers.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub aging_ms: Option<NonZeroU64>,
    /// If set, the final reads cover each key through one server, and a sample of the keys at risk through all of them.
    /// The sample is drawn with this key. Faults may then wait for the steps of the ending.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub final_reads_sample: Option<u64>,
    /// True if a machine counts its file operations from zero after the shared boot and whenever a program starts on it,
    /// so that earlier work does not use up its crash points.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub recounts_crash_points: bool,
    /// True if a disk error affects every fsync, or every new byte, until its fault ends. Otherwise each fault draws a variant.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub lasting_disk_errors: bool,
    /// True if client programs outlive a crash of their server.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub lasting_clients: bool,
    /// True if a call waits for a busy client program instead of starting another one at once, and if a call of an
    /// application may continue long after its timeout.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub pooled_clients: bool,
    /// True if services are supervised as in Docker: a container has an empty stdin and its image's shell, and a failing
    /// start is retried with backoff. Slow loops of exits are detected, and pages are requested in every workload.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub supervised_services: bool,
    /// The time after the faults, in simulated milliseconds, after which all services must be healthy and an
    /// application's checks must still hold. `None` ends the run after the final reads.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub quiet_ms: Option<u64>,
    /// The options for the servers' language runtimes.
    #[serde(flatten, skip_deserializing)]
    pub runtimes: RuntimeOptions,
    /// True if server disks are flushed when the cluster first becomes available, as if it had booted long ago.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub durable_boot: bool,
    /// True if a fault may stall server threads at any kind of system call.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub stalls_anywhere: bool,
    /// True if a fault stalls the threads of native servers at function entries instead of system calls.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub stalls_at_functions: bool,
    /// True if client programs stall between system calls, so that their transactions overlap.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub slow_clients: bool,
    /// How many times per second each active key is replaced by a new one. `None` means once.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub keys_per_second: Option<std::num::NonZeroU8>,
    /// How long each key stays active, in simulated milliseconds. `None` means one second. If set, the recovery
    /// operations use fresh keys, so that they cannot overwrite the evidence of a lost write.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub key_life_ms: Option<NonZeroU32>,
    /// The number of clients, counted from the first, that send their whole script to their home server.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sticky_clients: Option<NonZeroU32>,
    /// True if the clients that are not sticky send each scripted operation to the server that accepted the latest write.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub clients_follow_leader: bool,
    /// The timeout for scripted operations, in simulated milliseconds. `None` selects the run's timeout.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub script_timeout_ms: Option<NonZeroU32>,
    /// True if most scripted reads ask for the latest acknowledged write, or for a write that a fault has put at risk.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub targeted_reads: bool,
    /// The length of the warm-up, in simulated milliseconds. A run is vacuous if no later operation succeeds.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub warm_up_ms: Option<u64>,
    /// The maximum number of messages that a server may receive from one peer between restarts. More end the run with
    /// an unknown verdict, because a message storm can take hours to simulate.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub peer_messages_max: Option<u64>,
    /// True if the run also ends once a peer repeats the same few messages far more often than heartbeats would.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub limits_repeats: bool,
    /// True if one in four connections between servers is reset when it loses data, as a firewall may do.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub resetting_partitions: bool,
    /// How the plan is executed. In a plan file, this is implied by the schema version.
    #[serde(skip)]
    pub semantics: Semantics,
}

/// The behavior of the simulation that a plan was made for. `docs/compatibility.md` lists the differences.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Semantics {
    /// Clocks start up to 10 s apart, clients start once a read succeeds, disk faults have only one form, and simulated
    /// hosts use fixed orders and no spurious wakeups.
    Schema2,
    /// All traffic from one server to another is ordered, TCP's timers are short, and disks write back nothing.
    Schema3,
    #[default]
    Schema4,
}

serde_with_flattened!(SystemRules, runtimes: RuntimeOptions);

impl SystemRules {
    /// The default time limit for the first response, in milliseconds.
    pub const START_MS: u64 = 10_000;
    /// The default time limit for the final reads, in milliseconds.
    pub const FINAL_READS_MS: u64 = 20_000;

    /// Returns true if all rules have their default values.
    pub fn is_usual(&self) -> bool {
        Self { semantics: Semantics::default(), ..*self } == Self::default()
    }

    /// Returns true if the plan is for a user's nodes and predates schema 3.
    pub fn has_legacy_semantics(&self) -> bool {
        self.semantics == Semantics::Schema2
    }

    /// Returns true if the order of messages, TCP's timers and background writeback are those of Linux.
    pub fn follows_linux(&self) -> bool {
        self.semantics >= Semantics::Schema4
    }

    /// Returns true if the fsyncs, handshakes and buffers of Rust hosts are those of current kernels. Those of servers
    /// always are.
    pub fn follows_current_linux(&self) -> bool {
        self.semantics >= Semantics::Schema4
    }

    /// Returns the time limit for the first response, in milliseconds.
    pub fn start_ms(&self) -> u64 {
        self.start_ms.unwrap_or(Self::START_MS)
    }

    /// Returns the time limit for the final reads, in milliseconds.
    pub fn final_reads_ms(&self) -> u64 {
        self.final_reads_ms.unwrap_or(Self::FINAL_READS_MS)
    }

    /// Returns these rules, falling back to `other` for those left at their defaults.
    #[must_use]
    pub fn or(self, other: Self) -> Self {
        Self {
            strict_disks: self.strict_disks || other.strict_disks,
            rust_nodes: self.rust_nodes || other.rust_nodes,
            start_ms: self.start_ms.or(other.start_ms),
            final_reads_ms: self.final_reads_ms.or(other.final_reads_ms),
            ..self
        }
    }

    /// Returns the shared boot's randomness key. Always `None` if faults start during boot.
    pub fn boot_key(&self) -> Option<u64> {
        self.shared_boot.filter(|_| !self.from_boot)
    }

    /// Returns the time within the chaos phase at which the shared boot ends, if it includes the aging of the servers.
    pub fn aged_at_ms(&self) -> Option<u64> {
        self.boot_key().and(self.aging_ms).map(NonZeroU64::get)
    }
}

/// An enabled planted bug. Exempting one node and rerunning the plan shows whether that node caused the failure.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "WrittenBug", into = "WrittenBug")]
pub struct EnabledBug {
    /// The name of the bug.
    pub name: String,
    /// The node that is exempt from the bug, or `None` if the bug is enabled on all nodes.
    pub except: Option<NodeId>,
}

/// The representation of a planted bug in a plan file.
#[derive(Serialize, Deserialize)]
#[serde(
    untagged,
    deny_unknown_fields,
    expecting = r#"the name of a bug, or {"name": "local-reads", "except": 2}"#
)]
enum WrittenBug {
    Everywhere(String),
    Sparing { name: String, except: NodeId },
}

impl EnabledBug {
    /// Enables a bug on all nodes.
    pub fn everywhere(name: &str) -> Self {
        Self { name: name.into(), except: None }
    }
}

impl From<WrittenBug> for EnabledBug {
    fn from(bug: WrittenBug) -> Self {
        match bug {
            WrittenBug::Everywhere(name) => Self { name, except: None },
            WrittenBug::Sparing { name, except } => Self { name, except: Some(except) },
        }
    }
}

impl From<EnabledBug> for WrittenBug {
    fn from(EnabledBug { name, except }: EnabledBug) -> Self {
        match except {
            None => Self::Everywhere(name),
            Some(except) => Self::Sparing { name, except },
        }
    }
}

impl Display for EnabledBug {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.write_str(&self.name)?;
        self.except.map_or(Ok(()), |node| write!(f, " except {node}"))
    }
}

impl Default for RunSettings {
    /// Returns a configuration with five replicas, ten clients and all faults, for ten simulated seconds.
    fn default() -> Self {
        Self {
            mode: SystemDescription::of_protocol(DEFAULT_MODE).mode(),
            workload: "append".into(),
            workload_settings: WorkloadSettings::default(),
            rules: SystemRules::default(),
            assumed_synced: Vec::new(),
            idle_faults: Vec::new(),
            counterfactual: None,
            retiming: None,
            names: ServerNames::default(),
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
            tuning: ClusterTuning::default(),
            survives: ToleratedCorruption::default(),
            bugs: Vec::new(),
        }
    }
}

impl RunSettings {
    /// Returns the description of the system under test.
    pub fn system(&self) -> &'static SystemDescription {
        self.mode.description()
    }

    /// Returns the workload with its settings.
    pub fn workload_choice(&self) -> WorkloadChoice {
        WorkloadChoice { name: self.workload.clone(), settings: self.workload_settings.clone() }
    }

    /// Returns these settings with the workload replaced by `choice`.
    #[must_use]
    pub fn with_workload(self, choice: WorkloadChoice) -> Self {
        Self { workload: choice.name, workload_settings: choice.settings, ..self }
    }

    /// Checks that every size and duration is in range and compatible with the mode.
    ///
    /// # Errors
    ///
    /// Returns an error for the first value that is out of range or incompatible with the mode.
    pub fn check(&self) -> Result<(), InvalidPlan> {
        let SystemDescription { nodes_max, clients_min, clients_max, .. } = *self.system();
        let clients_min = if self.needs_its_test() { 1 } else { clients_min };
        let duration_ms_max =
            if self.needs_its_test() { TEST_DURATION_MS_MAX } else { limits::DURATION_MS_MAX };
        let bounds = [
            ("nodes", u64::from(self.nodes), 1, nodes_max.into()),
            ("clients", u64::from(self.clients), clients_min.into(), clients_max.into()),
            ("keys", u64::from(self.keys), 1, u64::from(limits::KEYS_MAX)),
            ("duration_ms", self.duration_ms, 1, duration_ms_max),
            ("timeout_ms", self.timeout_ms, 1, limits::WAIT_MS_MAX),
            ("script_timeout_ms", self.script_timeout_ms(), 1, limits::WAIT_MS_MAX),
            ("recovery_ms", self.recovery_ms, 1, limits::RECOVERY_MS_MAX),
            ("gap_max_ms", self.gap_max_ms, 0, limits::DURATION_MS_MAX),
            ("latency_min_ms", self.latency_min_ms, 1, limits::WAIT_MS_MAX),
            ("latency_max_ms", self.latency_max_ms, self.latency_min_ms, limits::WAIT_MS_MAX),
            ("sync_min_ms", self.sync_min_ms, 1, limits::WAIT_MS_MAX),
            ("sync_max_ms", self.sync_max_ms, self.sync_min_ms, limits::WAIT_MS_MAX),
            ("start_ms", self.rules.start_ms(), 0, limits::DURATION_MS_MAX),
            ("quiet_ms", self.rules.quiet_ms.unwrap_or(0), 0, limits::DURATION_MS_MAX),
            ("final_reads_ms", self.rules.final_reads_ms(), 0, limits::DURATION_MS_MAX),
        ];
        check_bounds(&bounds)?;
        self.check_built_in()?;
        self.mode_contradiction().map_or(Ok(()), |reason| Err(InvalidPlan::Contradiction(reason)))
    }

    /// Returns true if the plan is for a user's system and has schema 4, in which every node runs and is read at the end.
    pub(crate) fn has_schema_4(&self) -> bool {
        self.system().has_later_schemas && self.rules.semantics >= Semantics::Schema4
    }

    /// Returns true if the workload allows the rule `final_reads_sample`.
    pub fn can_sample_final_reads(workload: &str) -> bool {
        SAMPLED_WORKLOADS.contains(&workload)
    }

    /// Returns true if the run ends in the steps that [`EndingEvent`](crate::nemesis::EndingEvent) names.
    pub(crate) fn has_common_ending(&self) -> bool {
        self.rules.final_reads_sample.is_some() && self.system().has_machines && !self.rules.scripted
    }

    /// Returns true if only the Rust test that made a run can replay it.
    pub fn needs_its_test(&self) -> bool {
        self.system().is_of_a_test || self.rules.scripted || self.rules.rust_nodes
    }

    /// Describes the first setting that is incompatible with the mode, if any.
    fn mode_contradiction(&self) -> Option<String> {
        let mode = &self.mode;
        if !self.survives.is_none() && !mode.description().may_survive_corruption {
            return Some(format!(
                "survives is for servers, sans-IO nodes and systems on Squall's hosts, not for mode {mode}: remove it"
            ));
        }
        if self.counterfactual.is_some() && !mode.description().has_programs {
            return Some(format!("undone is for programs and servers, not for mode {mode}: remove it"));
        }
        if !self.names.is_empty() && !mode.description().has_machines {
            return Some(format!("names is for servers, not for mode {mode}: remove it"));
        }
        if !self.assumed_synced.is_empty() && !mode.description().has_machines {
            return Some(format!("assumed_synced is for servers, not for mode {mode}: remove it"));
        }
        if self.rules.final_reads_sample.is_some() && !Self::can_sample_final_reads(&self.workload) {
            return Some("this workload needs all its final reads: remove final_reads_sample".into());
        }
        let SystemRules { from_boot, durable_boot, stalls_anywhere, slow_clients, keys_per_second, .. } =
            self.rules;
        let has_stall_rules = stalls_anywhere || self.rules.stalls_at_functions;
        if (from_boot || durable_boot || has_stall_rules || slow_clients || keys_per_second.is_some())
            && !mode.description().has_machines
        {
            return Some(format!("these rules are for servers, not for mode {mode}: remove them"));
        }
        if keys_per_second.is_some() && self.workload == "lease" {
            return Some("leases keep their keys: remove keys_per_second".into());
        }
        if self.rules.key_life_ms.is_some() && self.workload == "lease" {
            return Some("leases keep their keys: remove key_life_ms".into());
        }
        None
    }

    /// Returns the timeout for the operations in the clients' scripts.
    pub fn script_timeout_ms(&self) -> u64 {
        self.rules.script_timeout_ms.map_or(self.timeout_ms, |timeout_ms| timeout_ms.get().into())
    }

    /// Returns the run parameters that fault plans depend on: mode, sizes and duration.
    pub fn topology(&self) -> TopologySpec {
        TopologySpec {
            mode: self.fault_model(),
            servers: self.nodes,
            clients: self.clients,
            horizon_ms: self.duration_ms,
            recovery_ms: self.recovery_ms,
            clock_error_ppm_max: self.clock_error_ppm_max(),
            survives: self.survives,
            system: self.system(),
        }
    }

    /// Returns the client timeout before the chaos phase. With a shared boot it is at least the default, so that plans
    /// with short timeouts can share the boot too.
    pub fn boot_timeout_ms(&self) -> u64 {
        self.rules.boot_key().map_or(self.timeout_ms, |_| self.timeout_ms.max(Self::default().timeout_ms))
    }
}
