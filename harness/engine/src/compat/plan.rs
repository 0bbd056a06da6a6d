//! The stable plan types, their conversions, and the migration from schema 1.
//!
//! These types have no fields for newer settings. Workload settings are appended to the workload name, write-once keys
//! are implied by the key count, and a node that is exempt from a planted bug is appended to the bug name.

use serde::{Deserialize, Deserializer, Serialize, Serializer};
use squall_model::node::NodeId;
use squall_model::protocols::{ClusterTuning, Mode, ReadPath};
use squall_workloads::choice::{WorkloadChoice, WorkloadSettings};
use squall_workloads::{ClientScript, ScriptedStep, Workload};

use super::faults::{PlannedFault, decoded};
use crate::nemesis::{Limits, Selection, ToleratedCorruption, Topology};
use crate::sim::{LostMessage, PlannedSchedule};
use crate::trial::{
    EnabledBug, InvalidPlan, InvalidStep, Minima, OpenSizes, RunSettings, RunSpec, SCHEMA_LATEST,
    SeedSettings, SpecFile, SystemRules,
};

/// The schema version of a [`Plan`].
pub const SCHEMA: u32 = 1;
/// The first schema version in which a [`Plan`] has the fields of [`SCHEMA`], but newer semantics.
const SCHEMA_3: u32 = 3;

/// The key count in mode `servers`, unless the keys are write-once.
const SERVER_KEYS: u32 = 3;

/// The name of the mode that runs a user's system under turmoil.
pub const OWN_MODE: &str = "own";
/// The name of the mode that runs a user's system on Squall's hosts. Its runs differ from those under turmoil.
pub const HOSTED_MODE: &str = "own-hosts";
/// The name of the mode in which a user's [sans-IO nodes](crate::sans_io) run.
pub const DRIVEN_MODE: &str = "driven";
/// The name of the mode for [programs](crate::nemesis::SystemKind::Program) that speak the Maelstrom protocol.
pub const MAELSTROM_MODE: &str = "maelstrom";
/// The name of the mode for [servers](crate::nemesis::SystemKind::Server) that speak TCP.
pub const SERVERS_MODE: &str = "servers";

/// The configuration of a run. All times are in simulated milliseconds.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "RunSettings", into = "RunSettings")]
pub struct RunConfig {
    /// The mode of the built-in cluster, or how a user's system is run, such as [`HOSTED_MODE`].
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
    /// How the cluster serves reads. Configurable only in mode `paxos`.
    pub reads: ReadPath,
    /// The number of slots after which a replica takes a snapshot.
    pub compaction_slots: u64,
    /// The maximum number of log entries in a message between replicas.
    pub batch_entries: u64,
    /// The maximum number of in-flight proposals. A leader drops new requests while it is at this limit.
    pub in_flight: u64,
    /// True if each group in mode `sharded` has one replica instead of three. The shrinker tries this simplification.
    pub unreplicated: bool,
    /// The kinds of disk corruption that the user's system guarantees to survive.
    pub survives: ToleratedCorruption,
    /// The names of the planted bugs that are enabled in the servers.
    pub bugs: Vec<String>,
}

/// Everything that determines a run: its configuration, faults and operations.
///
/// `T` is the step type of the client scripts.
#[derive(Clone, Debug, PartialEq)]
pub struct Plan<T> {
    /// The schema version: [`SCHEMA`], or from 3 upward for a plan of a user's system with newer semantics.
    pub schema: u32,
    /// The seed that generated the plan. It has no effect on the run.
    pub seed: u64,
    /// The hash key from which all random decisions in the run, such as message latencies, are derived.
    pub key: u64,
    /// The run configuration: sizes, durations and flags.
    pub config: RunConfig,
    /// The minimum activity below which the run is vacuous. `None` for a shrunk or handwritten plan.
    pub minima: Option<Minima>,
    /// The fault model, and whether faults outside it are allowed.
    pub limits: Limits,
    /// The faults of the run, with their times.
    pub faults: Vec<PlannedFault>,
    /// An explicit message and timer schedule for part of the chaos phase, if any.
    pub schedule: Option<PlannedSchedule>,
    /// Individual messages to drop, in addition to those that faults drop.
    pub lost_messages: Vec<LostMessage>,
    /// The operations that each client issues, with pauses between them.
    pub script: Vec<ClientScript<T>>,
}

/// The settings for generating a plan from a seed.
#[derive(Clone, Debug, PartialEq)]
pub struct PlanSettings {
    /// The run configuration: sizes, durations and flags.
    pub config: RunConfig,
    /// The faults that the plan may contain.
    pub nemesis: Selection,
    /// The number of operations per client, or `None` to generate enough to fill the run's duration.
    pub steps_per_client: Option<u32>,
    /// True if the seed also varies latencies, pauses and the cluster's internal size limits (swarm testing).
    pub swarm: bool,
}

/// Parses a node name: `n2` for server 2, `c5` for client 5.
fn parse_node(text: &str) -> Option<NodeId> {
    let number = |digits: &str| digits.parse::<u32>().ok().filter(|number| *number < NodeId::FIRST_CLIENT);
    if let Some(client) = text.strip_prefix('c') {
        return number(client).map(|client| NodeId(NodeId::FIRST_CLIENT + client));
    }
    number(text.strip_prefix('n')?).filter(|server| *server > 0).map(NodeId)
}

/// Parses a planted bug from its schema 1 name.
pub(super) fn decoded_bug(text: &str) -> EnabledBug {
    let sparing =
        |(name, node): (&str, &str)| Some(EnabledBug { name: name.into(), except: Some(parse_node(node)?) });
    text.split_once(" except ").and_then(sparing).unwrap_or_else(|| EnabledBug::everywhere(text))
}

impl RunSettings {
    /// Migrates settings from schema 1.
    pub(crate) fn migrated(mut self) -> Self {
        if self.workload_settings.is_empty() {
            let choice = WorkloadChoice::parse(&self.workload);
            self = self.with_workload(choice);
        }
        if self.system().has_machines && self.workload == "register" && self.keys > SERVER_KEYS {
            self.workload_settings.write_once_from = Some(SERVER_KEYS);
        }
        for bug in self.bugs.iter_mut().filter(|bug| bug.except.is_none()) {
            *bug = decoded_bug(&bug.name);
        }
        self
    }
}

impl<T> RunSpec<T> {
    /// Migrates a plan from schema 1.
    pub(crate) fn migrated(self) -> Self {
        Self {
            config: self.config.migrated(),
            faults: self.faults.into_iter().map(decoded).collect(),
            ..self
        }
    }
}

impl RunConfig {
    /// Converts this configuration to the internal settings type.
    #[doc(hidden)]
    pub fn settings(&self) -> RunSettings {
        RunSettings::from(self.clone()).migrated()
    }

    /// Returns the name of the workload without its settings, which follow a colon in mode `maelstrom`.
    pub fn workload_name(&self) -> &str {
        let with_settings = self
            .workload
            .split_once(':')
            .filter(|(name, _)| self.mode == MAELSTROM_MODE || *name == "transactions");
        with_settings.map_or(&self.workload, |(name, _)| name)
    }

    /// Checks that every size and duration is in range and compatible with the mode.
    ///
    /// # Errors
    ///
    /// Returns an error for the first value that is out of range or incompatible with the mode.
    pub fn check(&self) -> Result<(), InvalidPlan> {
        self.settings().check()
    }

    /// Returns the run parameters that fault plans depend on: mode, sizes and duration.
    pub fn topology(&self) -> Topology {
        self.settings().topology().into()
    }

    /// Returns the mode whose fault model applies. A user's system is treated as replicated.
    pub fn fault_model(&self) -> Mode {
        self.settings().fault_model()
    }
}

impl Default for RunConfig {
    /// Returns a configuration with five replicas, ten clients and all faults, for ten simulated seconds.
    fn default() -> Self {
        RunSettings::default().into()
    }
}

/// Leaves the workload and bug names in their schema 1 encoding.
impl From<RunConfig> for RunSettings {
    fn from(config: RunConfig) -> Self {
        let RunConfig {
            mode,
            workload,
            bugs,
            nemesis,
            nodes,
            clients,
            keys,
            duration_ms,
            timeout_ms,
            recovery_ms,
            gap_max_ms,
            latency_min_ms,
            latency_max_ms,
            sync_min_ms,
            sync_max_ms,
            reads,
            compaction_slots,
            batch_entries,
            in_flight,
            unreplicated,
            survives,
        } = config;
        let bugs = bugs.iter().map(|name| EnabledBug::everywhere(name)).collect();
        Self {
            mode: mode.into(),
            workload,
            workload_settings: WorkloadSettings::default(),
            bugs,
            rules: SystemRules::default(),
            assumed_synced: Vec::new(),
            idle_faults: Vec::new(),
            failed_checks: Vec::new(),
            known: Vec::new(),
            counterfactual: None,
            retiming: None,
            names: crate::nemesis::ServerNames::default(),
            nemesis,
            nodes,
            clients,
            keys,
            duration_ms,
            timeout_ms,
            recovery_ms,
            gap_max_ms,
            latency_min_ms,
            latency_max_ms,
            sync_min_ms,
            sync_max_ms,
            tuning: ClusterTuning { reads, compaction_slots, batch_entries, in_flight, unreplicated },
            survives,
        }
    }
}

/// Drops the system's rules, which a trial stores separately.
impl From<RunSettings> for RunConfig {
    fn from(settings: RunSettings) -> Self {
        let workload = settings.workload_choice().to_string();
        let RunSettings {
            mode,
            bugs,
            nemesis,
            nodes,
            clients,
            keys,
            duration_ms,
            timeout_ms,
            recovery_ms,
            gap_max_ms,
            latency_min_ms,
            latency_max_ms,
            sync_min_ms,
            sync_max_ms,
            tuning: ClusterTuning { reads, compaction_slots, batch_entries, in_flight, unreplicated },
            survives,
            ..
        } = settings;
        let bugs = bugs.iter().map(ToString::to_string).collect();
        Self {
            mode: mode.into(),
            workload,
            bugs,
            nemesis,
            nodes,
            clients,
            keys,
            duration_ms,
            timeout_ms,
            recovery_ms,
            gap_max_ms,
            latency_min_ms,
            latency_max_ms,
            sync_min_ms,
            sync_max_ms,
            reads,
            compaction_slots,
            batch_entries,
            in_flight,
            unreplicated,
            survives,
        }
    }
}

impl From<&PlanSettings> for SeedSettings {
    fn from(settings: &PlanSettings) -> Self {
        let PlanSettings { config, nemesis, steps_per_client, swarm } = settings.clone();
        Self {
            config: config.settings(),
            nemesis: (&nemesis).into(),
            steps_per_client,
            swarm,
            open: OpenSizes::default(),
        }
    }
}

impl From<&SeedSettings> for PlanSettings {
    fn from(settings: &SeedSettings) -> Self {
        let SeedSettings { config, nemesis, steps_per_client, swarm, open: _ } = settings.clone();
        Self { config: config.into(), nemesis: (&nemesis).into(), steps_per_client, swarm }
    }
}

impl<T> From<RunSpec<T>> for Plan<T> {
    fn from(spec: RunSpec<T>) -> Self {
        let schema = if spec.schema() >= SCHEMA_3 { spec.schema() } else { SCHEMA };
        let RunSpec { config, faults, seed, key, minima, limits, schedule, lost_messages, script } = spec;
        let faults = faults.into_iter().map(Into::into).collect();
        Self {
            schema,
            config: config.into(),
            faults,
            seed,
            key,
            minima,
            limits,
            schedule,
            lost_messages,
            script,
        }
    }
}

impl<T> From<Plan<T>> for RunSpec<T> {
    fn from(plan: Plan<T>) -> Self {
        plan.into_fields().migrated()
    }
}

impl<T: Serialize> Serialize for Plan<T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.file_fields().into_file(self.schema).serialize(serializer)
    }
}

/// Deserializes a plan of any schema version.
impl<'de, T: Deserialize<'de>> Deserialize<'de> for Plan<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let file = SpecFile::deserialize(deserializer)?;
        let unknown = Some(file.schema).filter(|schema| !(SCHEMA..=SCHEMA_LATEST).contains(schema));
        let plan = Self::from(file.into_fields());
        Ok(Self { schema: unknown.unwrap_or(plan.schema), ..plan })
    }
}

impl<T> Plan<T> {
    /// Returns the plan's fields in their schema 1 encoding.
    #[doc(hidden)]
    pub fn into_fields(self) -> RunSpec<T> {
        let Self { schema, config, faults, seed, key, minima, limits, schedule, lost_messages, script } =
            self;
        let faults = faults.into_iter().map(Into::into).collect();
        RunSpec { config: config.into(), faults, seed, key, minima, limits, schedule, lost_messages, script }
            .of_schema(schema)
    }

    /// Returns the plan's fields, encoded for its own schema version.
    #[doc(hidden)]
    pub fn file_fields(&self) -> RunSpec<&T> {
        if (SCHEMA_3..=SCHEMA_LATEST).contains(&self.schema) {
            self.borrowed().into()
        } else {
            self.borrowed().into_fields()
        }
    }

    /// Returns a copy of this plan that borrows its steps.
    #[doc(hidden)]
    pub fn borrowed(&self) -> Plan<&T> {
        fn steps<T>(script: &ClientScript<T>) -> ClientScript<&T> {
            let steps = script.steps.iter().map(|one| ScriptedStep {
                id: one.id,
                pause_ms: one.pause_ms,
                step: &one.step,
            });
            ClientScript { steps: steps.collect() }
        }
        Plan {
            schema: self.schema,
            seed: self.seed,
            key: self.key,
            config: self.config.clone(),
            minima: self.minima,
            limits: self.limits,
            faults: self.faults.clone(),
            schedule: self.schedule.clone(),
            lost_messages: self.lost_messages.clone(),
            script: self.script.iter().map(steps).collect(),
        }
    }

    /// Checks a plan that was read from a file.
    ///
    /// # Errors
    ///
    /// Returns an error for the first invalid part of the plan.
    pub fn check(&self) -> Result<(), InvalidPlan> {
        if self.schema != SCHEMA && !(SCHEMA_3..=SCHEMA_LATEST).contains(&self.schema) {
            return Err(InvalidPlan::Schema { found: self.schema });
        }
        let spec = RunSpec::from(self.borrowed());
        spec.check()?;
        #[cfg(feature = "built-in")]
        if let Some(name) =
            self.config.bugs.iter().find(|name| super::planted_bug::PlantedBug::parse(name).is_none())
            && spec.config.system().is_protocol_known
        {
            return Err(InvalidPlan::Contradiction(format!(
                "there is no bug named {name:?}: see squall list bugs"
            )));
        }
        Ok(())
    }

    /// Converts every script step. `convert` receives the client index, the step index and the step.
    ///
    /// # Errors
    ///
    /// Returns the first error from `convert`.
    pub fn try_map<U, E>(
        &self,
        mut convert: impl FnMut(usize, usize, &T) -> Result<U, E>,
    ) -> Result<Plan<U>, E> {
        let converted =
            self.borrowed().into_fields().try_map(|client, index, step| convert(client, index, step))?;
        Ok(Plan { schema: self.schema, ..converted.into() })
    }

    /// Returns the chaos phase interval covered by the explicit message and timer schedule, in milliseconds. The range
    /// is empty if the plan has no schedule.
    pub fn scheduled_ms(&self) -> std::ops::Range<u64> {
        self.schedule.as_ref().map_or(0..0, |schedule| schedule.from_ms..schedule.until_ms)
    }

    /// Returns true if the plan's explicit message and timer schedule starts at the beginning of the chaos phase.
    pub fn begins_with_schedule(&self) -> bool {
        self.schedule.as_ref().is_some_and(|schedule| schedule.from_ms == 0)
    }

    /// Deterministically generates a plan from a seed.
    pub fn generate<W: Workload<Step = T>>(settings: &PlanSettings, workload: &W, seed: u64) -> Self {
        RunSpec::generate(&settings.into(), workload, seed).into()
    }
}

/// A plan for the built-in cluster. Its steps are JSON values, so that plans of all workloads have one type.
pub type ClusterPlan = Plan<serde_json::Value>;

/// Converts the JSON values of a plan to the steps of a workload.
///
/// # Errors
///
/// Returns an error for the first step that does not belong to the workload.
pub fn with_steps_of<W: Workload>(workload: &W, plan: &ClusterPlan) -> Result<Plan<W::Step>, InvalidStep> {
    Ok(Plan { schema: plan.schema, ..plan.clone().into_fields().with_steps_of(workload)?.into() })
}
