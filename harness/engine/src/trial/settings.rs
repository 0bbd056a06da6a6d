//! A run's settings: its system, workload, sizes, durations and flags.
//!
//! These values come from editable plan files and the command line, so each is validated before a run.

use std::fmt::{self, Display, Formatter};

use serde::{Deserialize, Serialize};
use squall_model::node::NodeId;
use squall_model::protocols::{ClusterTuning, DEFAULT_MODE};
use squall_workloads::choice::{WorkloadChoice, WorkloadSettings};

use super::config::{InvalidPlan, check_bounds, limits};
use super::counterfactual::{Counterfactual, Retiming};
use super::flattened::serde_with_flattened;
use super::system_rules::{BootRules, SystemRules};
use crate::facts::Check;
use crate::nemesis::{FaultId, FaultSelection, ServerNames, ToleratedCorruption, TopologySpec};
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
    /// The checks that failed in the run from which the plan was saved. A replay that does not perform them is vacuous.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub failed_checks: Vec<Check>,
    /// The kinds of violation that a soak's `--known` lists. A log rule or a storm among them does not end the run.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub known: Vec<String>,
    /// For a counterfactual run, the suspected cause of the failure, which this run omits.
    #[serde(default, skip_serializing_if = "Option::is_none", rename = "undone")]
    pub counterfactual: Option<Counterfactual>,
    /// The new timing of a run that tests a suspected cause. Such runs are only counted, and never stored.
    #[serde(skip)]
    pub retiming: Option<Retiming>,
}

serde_with_flattened!(RunSettings, tuning: ClusterTuning);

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
            failed_checks: Vec::new(),
            known: Vec::new(),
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
            ("quiet_ms", self.rules.checks.quiet_ms.unwrap_or(0), 0, limits::DURATION_MS_MAX),
            ("final_reads_ms", self.rules.final_reads_ms(), 0, limits::DURATION_MS_MAX),
        ];
        check_bounds(&bounds)?;
        self.check_built_in()?;
        self.mode_contradiction().map_or(Ok(()), |reason| Err(InvalidPlan::Contradiction(reason)))
    }

    /// Returns true if a seed has chosen the faults, and false if the user has written them.
    pub(crate) fn has_generated_faults(&self) -> bool {
        self.nemesis.parse::<FaultSelection>().is_ok()
    }

    /// Returns true if the workload allows the rule `final_reads_sample`.
    pub fn can_sample_final_reads(workload: &str) -> bool {
        SAMPLED_WORKLOADS.contains(&workload)
    }

    /// Returns true if the run ends in the steps that [`EndingEvent`](crate::nemesis::EndingEvent) names.
    pub(crate) fn has_common_ending(&self) -> bool {
        self.rules.checks.final_reads_sample.is_some() && self.system().has_machines && !self.rules.scripted
    }

    /// Returns true if only the Rust test that made a run can replay it.
    pub fn needs_its_test(&self) -> bool {
        self.system().is_of_a_test || self.rules.scripted || self.rules.rust_nodes
    }

    /// Describes the first setting that is incompatible with the mode, if any.
    fn mode_contradiction(&self) -> Option<String> {
        let (mode, system) = (self.mode.label(), self.system());
        if !self.survives.is_none() && !system.may_survive_corruption {
            return Some(format!(
                "survives is for servers, sans-IO nodes and systems on Squall's hosts, not for mode {mode}: remove it"
            ));
        }
        if self.counterfactual.is_some() && !system.has_programs {
            return Some(format!("undone is for programs and servers, not for mode {mode}: remove it"));
        }
        if !self.names.is_empty() && !system.has_machines {
            return Some(format!("names is for servers, not for mode {mode}: remove it"));
        }
        if !self.assumed_synced.is_empty() && !system.has_machines {
            return Some(format!("assumed_synced is for servers, not for mode {mode}: remove it"));
        }
        if self.rules.checks.final_reads_sample.is_some() && !Self::can_sample_final_reads(&self.workload) {
            return Some("this workload needs all its final reads: remove final_reads_sample".into());
        }
        let BootRules { from_boot, durable_boot, .. } = self.rules.boot;
        let (slow_clients, keys_per_second) =
            (self.rules.clients.slow_clients, self.rules.clients.keys_per_second);
        let has_stall_rules = self.rules.machines.stalls_anywhere || self.rules.machines.stalls_at_functions;
        if (from_boot || durable_boot || has_stall_rules || slow_clients || keys_per_second.is_some())
            && !system.has_machines
        {
            return Some(format!("these rules are for servers, not for mode {mode}: remove them"));
        }
        if keys_per_second.is_some() && self.workload == "lease" {
            return Some("leases keep their keys: remove keys_per_second".into());
        }
        if self.rules.clients.key_life_ms.is_some() && self.workload == "lease" {
            return Some("leases keep their keys: remove key_life_ms".into());
        }
        None
    }

    /// Returns the timeout for the operations in the clients' scripts.
    pub fn script_timeout_ms(&self) -> u64 {
        self.rules.clients.script_timeout_ms.map_or(self.timeout_ms, |timeout_ms| timeout_ms.get().into())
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
