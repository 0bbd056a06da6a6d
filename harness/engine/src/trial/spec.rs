//! A run's plan: everything that determines what happens. The same plan always produces exactly the same run.
//!
//! A seed only generates a plan. Replays, reports and shrinking use the plan and never the seed. Plans are JSON files that people can
//! edit, so every part of them is checked.

use serde::Deserialize;
use serde_json::Value;
use squall_workloads::{ClientScript, Decide, ScriptSize, ScriptedStep, Workload};

use crate::nemesis::{self, FaultSelection, Limits, PlannedFaultSpec};
use crate::sim::Timing;
use crate::sim::{LostMessage, PlannedSchedule};

use super::config::{InvalidPlan, check_bounds, limits};
use super::plan::Minima;
use super::settings::RunSettings;

/// The latest plan schema version.
pub const SCHEMA_LATEST: u32 = 6;

/// Everything that determines a run: its configuration, faults and operations.
///
/// `T` is the step type of the client scripts. The default, JSON values, lets plans of all workloads share one type.
#[derive(Clone, Debug, PartialEq)]
pub struct RunSpec<T = Value> {
    /// The seed that generated the plan. It has no effect on the run.
    pub seed: u64,
    /// The hash key from which all random decisions in the run, such as message latencies, are derived.
    pub key: u64,
    /// The run configuration: sizes, durations and flags.
    pub config: RunSettings,
    /// The minimum activity below which the run is vacuous. `None` for a shrunk or handwritten plan.
    pub minima: Option<Minima>,
    /// The fault model, and whether faults outside it are allowed.
    pub limits: Limits,
    /// The faults of the run, with their times.
    pub faults: Vec<PlannedFaultSpec>,
    /// An explicit message and timer schedule for part of the chaos phase, if any.
    pub schedule: Option<PlannedSchedule>,
    /// Individual messages to drop, in addition to those that faults drop.
    pub lost_messages: Vec<LostMessage>,
    /// The operations that each client issues, with pauses between them.
    pub script: Vec<ClientScript<T>>,
}

/// The settings for generating a plan from a seed.
#[derive(Clone, Debug, PartialEq)]
pub struct SeedSettings {
    /// The run configuration: sizes, durations and flags.
    pub config: RunSettings,
    /// The faults that the plan may contain.
    pub nemesis: FaultSelection,
    /// The number of operations per client, or `None` to generate enough to fill the run's duration.
    pub steps_per_client: Option<u32>,
    /// True if the seed also varies latencies, pauses and the cluster's internal size limits (swarm testing).
    pub swarm: bool,
    /// The run sizes that the user left unspecified, which the seed may choose.
    pub open: OpenSizes,
}

/// Which run sizes the seed may choose. None by default.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct OpenSizes {
    /// True if the seed may choose the number of clients.
    pub clients: bool,
    /// True if the seed may choose the duration of the chaos phase.
    pub duration: bool,
}

impl<T> RunSpec<T> {
    /// Checks a plan that was read from a file.
    ///
    /// # Errors
    ///
    /// Returns an error for the first invalid part of the plan.
    pub fn check(&self) -> Result<(), InvalidPlan> {
        self.config.check()?;
        let scripts = self.script.len() as u64;
        let clients = self.config.clients;
        if scripts != u64::from(clients) {
            return Err(InvalidPlan::Contradiction(format!(
                "the plan has {scripts} scripts for {clients} clients"
            )));
        }
        let steps = self.script.iter().map(|script| script.steps.len() as u64).sum();
        if self.config.rules.scripted && (steps > 0 || !self.faults.is_empty() || self.schedule.is_some()) {
            let reason = "a scripted plan gets its operations and faults from its scenario: remove them";
            return Err(InvalidPlan::Contradiction(reason.into()));
        }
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

        if let Some(planned) =
            self.faults.iter().find(|one| self.config.tuning.unreplicated && one.fault.needs_replication())
        {
            let name = planned.fault.name();
            return Err(InvalidPlan::Contradiction(format!(
                "no group survives the fault {name} without replicas: remove unreplicated"
            )));
        }
        let mut topology = self.config.topology();
        // A counterfactual run ends early, but its faults keep their lengths, which determine their steps.
        if self.config.counterfactual.is_some() {
            topology.horizon_ms = topology.horizon_ms.max(limits::DURATION_MS_MAX);
        }
        nemesis::check_plan(&self.faults, &topology)?;
        if let Some(schedule) = &self.schedule {
            let RunSettings { nodes, clients, duration_ms, .. } = self.config;
            schedule
                .check(self.config.fault_model(), nodes, clients, duration_ms)
                .map_err(InvalidPlan::Contradiction)?;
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
    ) -> Result<RunSpec<U>, E> {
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

    /// Returns a copy of this plan with its steps as JSON values.
    pub fn with_json_steps(&self) -> RunSpec
    where
        T: serde::Serialize,
    {
        self.try_map(|_, _, step| serde_json::to_value(step)).expect("steps are plain data")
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

    /// Returns a copy of the plan without the client scripts.
    pub fn without_script(&self) -> RunSpec<()> {
        self.with_script(Vec::new())
    }

    /// Returns the randomness key and latencies that the run starts with, which are the shared boot's if there is one.
    pub fn first_timing(&self) -> Timing {
        // Use a fixed latency, because a random one would also depend on the number of clients.
        let of_boot = |key| Timing { key, latency_ms: (1, 1), sync_ms: (1, 2) };
        self.config.rules.boot_key().map_or(self.timing(), of_boot)
    }

    /// Returns the plan's own randomness key and latencies.
    pub fn timing(&self) -> Timing {
        let RunSettings { latency_min_ms, latency_max_ms, sync_min_ms, sync_max_ms, .. } = self.config;
        Timing {
            key: self.key,
            latency_ms: (latency_min_ms, latency_max_ms),
            sync_ms: (sync_min_ms, sync_max_ms),
        }
    }

    fn with_script<U>(&self, script: Vec<ClientScript<U>>) -> RunSpec<U> {
        RunSpec {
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

    /// Replaces the faults with handwritten ones, at least one of which must have an effect.
    pub fn replace_faults(&mut self, faults: &[PlannedFaultSpec]) {
        self.faults = faults.to_vec();
        self.config.rules.machines.resetting_partitions = false;
        self.minima = self.minima.map(|minima| Minima { effective_faults: 1, ..minima });
    }

    /// Deterministically generates a plan from a seed.
    pub fn generate<W: Workload<Step = T>>(settings: &SeedSettings, workload: &W, seed: u64) -> Self {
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
        let mut script = workload.script(&shape, &decide);
        // The built-in cluster tags its messages with their requests, so it can keep short values.
        if !config.system().is_protocol_known
            && let Some(values) = workload.values_per_step()
        {
            for step in script.iter_mut().flat_map(|script| &mut script.steps) {
                step.id += crate::facts::traceable::BASE / values;
            }
        }
        let faults = nemesis::generate_fault_plan(&settings.nemesis, &decide, &config.topology());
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
        let key = decide.at("key", &[]).u64();
        let mut plan = Self {
            seed,
            key,
            config,
            minima: Some(minima),
            limits,
            faults,
            schedule: None,
            lost_messages: Vec::new(),
            script,
        };
        if plan.config.rules.scripted {
            plan.script.iter_mut().for_each(|script| script.steps.clear());
            (plan.faults, plan.minima, plan.limits.may_leave) = (Vec::new(), None, true);
        }
        plan
    }
}

/// Randomizes the latencies and the cluster's internal size limits. Returns the mean client think time in milliseconds.
fn vary(config: &mut RunSettings, decide: &Decide) -> u32 {
    let mut swarm = decide.at("swarm", &[]);
    config.latency_min_ms = 1;
    config.latency_max_ms = *swarm.pick(&[1, 2, 3, 5, 8]);
    config.sync_min_ms = 1;
    config.sync_max_ms = *swarm.pick(&[1, 2, 4]);
    config.vary_tuning(decide);
    // A single server responds so quickly that operations overlap only if think times are short.
    let pauses: &[u32] = if config.nodes == 1 { &[20, 30, 40] } else { &[60, 90, 120, 160] };
    *swarm.pick(pauses)
}

/// The error for a script step that the workload cannot run.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("in the plan file, operation {step} of client {client} under \"script\" cannot be run: {problem}")]
pub struct InvalidStep {
    /// The zero-based index of the client whose step is invalid.
    pub client: usize,
    /// The zero-based index of the invalid step in the client's script.
    pub step: usize,
    /// What is wrong with the step, with a suggested fix if there is one.
    pub problem: String,
}

impl RunSpec {
    /// Converts the JSON values of this plan to the steps of a workload.
    ///
    /// # Errors
    ///
    /// Returns an error for the first step that does not belong to the workload.
    pub fn with_steps_of<W: Workload>(&self, workload: &W) -> Result<RunSpec<W::Step>, InvalidStep> {
        self.try_map(|client, step_index, value| {
            let step = W::Step::deserialize(value).map_err(|error| error.to_string());
            let checked = step.and_then(|step| workload.check_step(&step).map(|()| step));
            checked.map_err(|problem| InvalidStep { client, step: step_index, problem })
        })
    }
}
