//! The built-in cluster as a system under test. The run configuration specifies its mode, size and workload.

use std::sync::{Arc, LazyLock};

use squall_cluster::bugs::{Bug, Mode};

use squall_engine::built_in::{BuiltInCluster, BuiltInWorkload, built_in_workloads};
use squall_engine::nemesis::{self, FaultSelection};
use squall_engine::systems::{self, SystemDescription};
use squall_engine::trial::{
    EnabledBug, OpenSizes, RunContext, RunResult, RunSettings, RunSpec, SeedSettings, SystemMode,
};
use squall_engine::trial::{InvalidPlan, RunOptions};
use squall_model::protocols::{ClusterTuning, ReadPath};

use super::config::{ExperimentConfig, steps_per_client};
use super::error::ExperimentError;
use super::names::{UnknownName, find, parse_mode, parse_simulator};
use super::scenarios::find_scenario;
use super::tested_system::{Runner, Subject, TestedSystem};
use super::{Experiment, MODES, check_steps};

/// The maximum duration of a fault-free client operation, including the preceding pause, in milliseconds.
const STEP_MS_MAX: u64 = 400;

#[derive(Debug)]
pub(super) struct BuiltIn;

impl Runner for BuiltIn {
    fn plan(&self, settings: &SeedSettings, seed: u64) -> RunSpec {
        cluster_and_workload(&settings.config).1.plan(settings, seed)
    }

    fn check(&self, plan: &RunSpec) -> Result<(), ExperimentError> {
        plan.check()?;
        let workload = check_config(&plan.config, parse_mode(plan.config.mode.name())?)?;
        check_steps(plan)?;
        Ok(workload.check(plan)?)
    }

    fn bugs(&self) -> &[String] {
        static NAMES: LazyLock<Vec<String>> =
            LazyLock::new(|| Bug::ALL.iter().map(|bug| bug.name().to_owned()).collect());
        &NAMES
    }

    fn run(&self, plan: &RunSpec, context: &RunContext) -> RunResult {
        let (cluster, workload) = cluster_and_workload(&plan.config);
        workload.run(&cluster, plan, context)
    }
}

impl Subject for BuiltIn {
    fn runner(&self) -> &dyn Runner {
        self
    }

    fn has_mode(&self, mode: &SystemMode) -> bool {
        mode.description().protocol.is_some()
    }

    fn options(&self) -> RunOptions {
        RunOptions { simulator: self.description().simulator, ..RunOptions::default() }
    }

    fn description(&self) -> &'static SystemDescription {
        &systems::PAXOS
    }

    fn experiment(
        &self,
        system: &TestedSystem,
        requested: &ExperimentConfig,
    ) -> Result<Experiment, ExperimentError> {
        let default = RunSettings::default();
        let scenario = requested.scenario.as_deref().map(find_scenario).transpose()?;
        let mode_of_scenario = scenario.map(|scenario| scenario.mode.name().to_owned());
        let mode_name = requested.mode.clone().or(mode_of_scenario).unwrap_or(default.mode.into());
        let mode = parse_mode(&mode_name)?;
        let workload_name = requested.workload.clone().unwrap_or(default.workload);
        find_workload(&workload_name, 1)?;
        let selection =
            scenario.map(|scenario| scenario.nemesis.to_owned()).or_else(|| requested.nemesis.clone());
        let selection =
            selection.unwrap_or(if requested.plan.is_some() { "none".into() } else { default.nemesis });
        let nemesis: FaultSelection = selection.parse()?;
        self.check_selection(&nemesis)?;
        let reads = scenario.map_or(default.tuning.reads, |scenario| scenario.reads);
        let clients = requested.clients.unwrap_or(default.clients);
        let steps_per_client =
            requested.operations.map(|total| steps_per_client(total, clients)).transpose()?;
        let duration_of_steps = steps_per_client.map(|steps| (u64::from(steps) + 1) * STEP_MS_MAX);
        let recovery_ms = if mode == Mode::Sharded { 5_000 } else { default.recovery_ms };
        let bugs = requested.bugs.iter().map(|name| Ok(EnabledBug::everywhere(parse_bug(name)?.name())));
        let config = RunSettings {
            mode: SystemDescription::of_protocol(mode).mode(),
            workload: workload_name,
            nemesis: match (&requested.scenario, &requested.plan) {
                (Some(name), _) => format!("scenario {name}"),
                (_, Some(plan)) => format!("plan {}", plan.file_name()),
                _ => selection,
            },
            nodes: requested.nodes.unwrap_or(default_nodes(mode)),
            clients,
            keys: requested.keys.unwrap_or(default.keys),
            duration_ms: requested.duration_ms.or(duration_of_steps).unwrap_or(default.duration_ms),
            gap_max_ms: scenario.map_or(0, |scenario| scenario.gap_max_ms),
            tuning: ClusterTuning {
                reads: requested.reads.as_deref().map(parse_read_path).transpose()?.unwrap_or(reads),
                ..default.tuning
            },
            bugs: bugs.collect::<Result<_, UnknownName>>()?,
            recovery_ms: requested.recovery_ms.unwrap_or(recovery_ms),
            ..RunSettings::default()
        };
        check_config(&config, mode)?;
        let mut faults = scenario.and_then(|scenario| scenario.planned_faults());
        if let Some(faults) = &faults {
            nemesis::check_plan(faults, &config.topology()).map_err(InvalidPlan::from)?;
        }
        if let Some(plan) = &requested.plan {
            faults = Some(plan.faults(&config)?);
        }
        let simulator = requested.simulator.as_deref().map(parse_simulator).transpose()?;
        let simulator = simulator.unwrap_or(self.options().simulator);
        let options = RunOptions { simulator, until_breach: requested.until_breach, ..RunOptions::default() };
        let usual = Experiment::new(
            system.clone(),
            SeedSettings { config, nemesis, steps_per_client, swarm: true, open: OpenSizes::default() },
        );
        Ok(Experiment { options, faults, may_leave_model: requested.plan.is_some(), ..usual })
    }
}

/// Creates the cluster and workload for a validated configuration.
pub(crate) fn cluster_and_workload(config: &RunSettings) -> (BuiltInCluster, Arc<dyn BuiltInWorkload>) {
    let mode = config.mode.description().protocol.expect("plans are checked before they are run");
    let workload =
        find_workload(&config.workload, config.keys).expect("plans are checked before they are run");
    (BuiltInCluster::new(mode, config.nodes), workload)
}

/// Checks that the configured mode, workload and bugs are compatible, and returns the workload.
fn check_config(config: &RunSettings, mode: Mode) -> Result<Arc<dyn BuiltInWorkload>, ExperimentError> {
    config.check()?;
    for switched in &config.bugs {
        let bug = parse_bug(&switched.name)?;
        if !bug.modes().contains(&mode) {
            let possible: Vec<_> = bug.modes().iter().map(|mode| mode.name()).collect();
            return Err(ExperimentError::BugElsewhere {
                bug: bug.name(),
                mode: config.mode.to_string(),
                possible: possible.join(" or "),
            });
        }
    }
    let workload = find_workload(&config.workload, config.keys)?;
    if !workload.suits(mode) {
        let possible = MODES.iter().filter(|(mode, ..)| workload.suits(*mode)).map(|(_, name, _)| *name);
        return Err(ExperimentError::WorkloadElsewhere {
            workload: config.workload.clone(),
            mode: config.mode.to_string(),
            possible: possible.collect::<Vec<_>>().join(" or "),
        });
    }
    Ok(workload)
}

fn default_nodes(mode: Mode) -> u32 {
    match mode {
        Mode::Single => 1,
        Mode::Paxos | Mode::PrimaryBackup => 5,
        Mode::Sharded => 7,
    }
}

/// Creates the workload with this name and number of keys.
///
/// # Errors
///
/// Returns an error if `name` is unknown.
pub fn find_workload(name: &str, keys: u32) -> Result<Arc<dyn BuiltInWorkload>, UnknownName> {
    find("workload", name, built_in_workloads(), |(_, name, _)| name).map(|(create, ..)| create(keys))
}

/// Returns the planted bug with this name or number.
///
/// # Errors
///
/// Returns an error if `name` is unknown.
pub fn parse_bug(name: &str) -> Result<Bug, UnknownName> {
    Bug::parse(name).map_or_else(|| find("bug", name, Bug::ALL, Bug::name), Ok)
}

fn parse_read_path(name: &str) -> Result<ReadPath, UnknownName> {
    find("read path", name, &ReadPath::ALL, ReadPath::name)
}
