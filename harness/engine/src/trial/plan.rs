//! The plan of a run: everything that decides what happens. The same plan gives the same run, to the last event.
//!
//! A seed only generates a plan. Replays, reports and shrinking use the plan and never the seed. Plans are JSON
//! files that people can edit, so every part of them is checked.

use serde::{Deserialize, Serialize};
use squall_workloads::{ClientScript, Decide, ScriptSize, ScriptedStep, Workload};

use crate::nemesis::{self, Limits, Mode, PlannedFault, Selection};
use crate::sim::{LostMessage, PlannedSchedule};

use super::config::{InvalidPlan, RunConfig, check_bounds, limits};
use super::planted_bug::PlantedBug;

/// The number of the plan format. It grows when an old plan would give another run.
pub const SCHEMA: u32 = 1;

/// Everything that decides a run: its configuration, faults and operations.
///
/// `T` is the type of one step in the scripts of the clients.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Plan<T> {
    /// The number of the plan's format, [`SCHEMA`].
    pub schema: u32,
    /// The seed that generated the plan. It has no effect on the run.
    pub seed: u64,
    /// The key of all random decisions in the run, such as the latency of a message.
    pub key: u64,
    /// The sizes, times and switches of the run.
    pub config: RunConfig,
    /// The least activity with which the run counts; `None` for a plan that was shrunk or written by hand.
    pub minima: Option<Minima>,
    /// The fault model, and whether faults may leave it.
    pub limits: Limits,
    /// The faults of the run, with their times.
    pub faults: Vec<PlannedFault>,
    /// The order of messages and timers in a part of the chaos phase, if the plan prescribes one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub schedule: Option<PlannedSchedule>,
    /// Single messages that are lost, in addition to those that faults lose.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub lost_messages: Vec<LostMessage>,
    /// The operations that each client issues, with pauses between them.
    pub script: Vec<ClientScript<T>>,
}

/// The least activity with which a run counts. A valid run with less is vacuous.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Minima {
    /// The least number of successful operations.
    pub ok: u64,
    /// The least share of successful operations, in percent.
    pub ok_percent: u64,
    /// The least share of completed operations that overlap another one on the same key, in percent.
    pub concurrent_percent: u64,
    /// The least number of faults that had an effect.
    pub effective_faults: u64,
}

/// The settings from which a seed generates a plan.
#[derive(Clone, Debug, PartialEq)]
pub struct PlanSettings {
    /// The sizes, times and switches of the run.
    pub config: RunConfig,
    /// The faults that the plan may contain.
    pub nemesis: Selection,
    /// The number of operations per client; `None` for as many as fit the duration.
    pub steps_per_client: Option<u32>,
    /// True if the seed also varies latencies, pauses and the sizes inside the cluster.
    pub swarm: bool,
}

impl<T> Plan<T> {
    /// Checks a plan that was read from a file.
    ///
    /// # Errors
    ///
    /// The first part of the plan that is invalid.
    pub fn check(&self) -> Result<(), InvalidPlan> {
        if self.schema != SCHEMA {
            return Err(InvalidPlan::Schema { found: self.schema });
        }
        self.config.check()?;
        let scripts = self.script.len() as u64;
        let clients = self.config.clients;
        if scripts != u64::from(clients) {
            return Err(InvalidPlan::Contradiction(format!(
                "the plan has {scripts} scripts for {clients} clients"
            )));
        }
        let steps = self.script.iter().map(|script| script.steps.len() as u64).sum();
        let drift_ppm = self.limits.clock_error_ppm_max.unwrap_or(0);
        check_bounds(&[
            ("operations", steps, 0, limits::OPERATIONS_MAX),
            ("lost_messages", self.lost_messages.len() as u64, 0, LostMessage::COUNT_MAX),
            ("clock_error_ppm_max", drift_ppm.into(), 0, nemesis::DRIFT_PPM_MAX.into()),
        ])?;
        if let Some(Minima { ok, ok_percent, concurrent_percent, effective_faults }) = self.minima {
            check_bounds(&[
                ("ok", ok, 0, limits::OPERATIONS_MAX),
                ("ok_percent", ok_percent, 0, 100),
                ("concurrent_percent", concurrent_percent, 0, 100),
                ("effective_faults", effective_faults, 0, nemesis::FAULTS_MAX as u64),
            ])?;
        }
        for name in &self.config.bugs {
            if self.config.topology().system == nemesis::SystemKind::BuiltIn
                && PlantedBug::parse(name).is_none()
            {
                return Err(InvalidPlan::Contradiction(format!(
                    "there is no bug named {name:?}: see squall list bugs"
                )));
            }
        }
        if let Some(planned) =
            self.faults.iter().find(|one| self.config.unreplicated && one.fault.needs_replication())
        {
            let name = planned.fault.name();
            return Err(InvalidPlan::Contradiction(format!(
                "no group survives the fault {name} without replicas: remove unreplicated"
            )));
        }
        nemesis::validate(&self.faults, &self.config.topology())?;
        if let Some(schedule) = &self.schedule {
            let RunConfig { nodes, clients, duration_ms, .. } = self.config;
            schedule
                .check(self.config.fault_model(), nodes, clients, duration_ms)
                .map_err(InvalidPlan::Contradiction)?;
        }
        Ok(())
    }

    /// Converts every step of the scripts. `convert` gets the index of the client, the index of the step, and the step.
    ///
    /// # Errors
    ///
    /// The first error of `convert`.
    pub fn try_map<U, E>(
        &self,
        mut convert: impl FnMut(usize, usize, &T) -> Result<U, E>,
    ) -> Result<Plan<U>, E> {
        let mut converted = |client: usize, script: &ClientScript<T>| {
            let steps = script.steps.iter().enumerate().map(|(index, scripted)| {
                let ScriptedStep { id, pause_ms, step } = scripted;
                Ok(ScriptedStep { id: *id, pause_ms: *pause_ms, step: convert(client, index, step)? })
            });
            Ok(ClientScript { steps: steps.collect::<Result<_, E>>()? })
        };
        let script = self.script.iter().enumerate().map(|(client, script)| converted(client, script));
        Ok(self.with_script(script.collect::<Result<_, E>>()?))
    }

    /// Returns the part of the chaos phase that the schedule covers, in milliseconds. It is empty without a schedule.
    pub fn scheduled_ms(&self) -> std::ops::Range<u64> {
        self.schedule.as_ref().map_or(0..0, |schedule| schedule.from_ms..schedule.until_ms)
    }

    /// Returns true if the chaos phase begins with a schedule.
    pub fn begins_with_schedule(&self) -> bool {
        self.schedule.as_ref().is_some_and(|schedule| schedule.from_ms == 0)
    }

    /// Returns a copy of the plan without the operations of the clients.
    pub(crate) fn without_script(&self) -> Plan<()> {
        self.with_script(Vec::new())
    }

    fn with_script<U>(&self, script: Vec<ClientScript<U>>) -> Plan<U> {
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
            script,
        }
    }

    /// Generates the plan of a run from a seed. The same arguments give the same plan.
    pub fn generate<W: Workload<Step = T>>(settings: &PlanSettings, workload: &W, seed: u64) -> Self {
        let decide = Decide::new(seed);
        let mut config = settings.config.clone();
        let pause_ms_mean = if settings.swarm { vary(&mut config, &decide) } else { 50 };
        // An operation without faults takes about 8 ms. Steps that do not fit the duration are skipped.
        let fitting = config.duration_ms / (u64::from(pause_ms_mean) + 8) + 4;
        let steps = settings.steps_per_client.map_or(fitting, u64::from);
        let steps = steps.min(limits::OPERATIONS_MAX / u64::from(config.clients));
        let shape = ScriptSize {
            clients: config.clients,
            steps_per_client: u32::try_from(steps).expect("bounded"),
            pause_ms_mean,
        };
        let faults = nemesis::generate(&settings.nemesis, &decide, &config.topology());
        let limits = Limits {
            mode: config.fault_model(),
            may_leave: settings.nemesis.leaves_model(&config.topology()),
            clock_error_ppm_max: config.clock_error_ppm_max(),
            survives: config.survives,
        };
        let minima = Minima {
            ok: (steps * u64::from(config.clients) / 2).min(100),
            ok_percent: 20,
            concurrent_percent: 10,
            effective_faults: u64::from(!faults.is_empty() && workload.needs_messages()),
        };
        let script = workload.script(&shape, &decide);
        let key = decide.at("key", &[]).u64();
        Self {
            schema: SCHEMA,
            seed,
            key,
            config,
            minima: Some(minima),
            limits,
            faults,
            schedule: None,
            lost_messages: Vec::new(),
            script,
        }
    }
}

/// Varies the latencies and the sizes inside the cluster with the seed. Returns the mean pause between two
/// operations of a client, in milliseconds.
///
/// Small sizes make rare events common: snapshots, promises in several messages, dropped requests. Production sizes
/// would need long runs to show them.
fn vary(config: &mut RunConfig, decide: &Decide) -> u32 {
    let mut swarm = decide.at("swarm", &[]);
    config.latency_min_ms = 1;
    config.latency_max_ms = *swarm.pick(&[1, 2, 3, 5, 8]);
    config.sync_min_ms = 1;
    config.sync_max_ms = *swarm.pick(&[1, 2, 4]);
    if [Mode::Paxos, Mode::Sharded].iter().any(|mode| config.mode == mode.name()) {
        // A run of ten seconds applies some thousand slots.
        config.compaction_slots = *decide.at("compaction", &[]).pick(&[10, 30, 100, 300]);
        config.batch_entries = *decide.at("batch", &[]).pick(&[4, 256, 256, 256]);
        let few = (u64::from(config.clients) * 2 / 5).max(4);
        config.in_flight = *decide.at("in-flight", &[]).pick(&[few, 128, 128, 128]);
    }
    // A single server answers so fast that operations overlap only after short pauses.
    let pauses: &[u32] = if config.nodes == 1 { &[20, 30, 40] } else { &[60, 90, 120, 160] };
    *swarm.pick(pauses)
}
