//! A user's Rust system or programs as a system under test. Each has a single mode, such as `own-hosts` or `sans_io`,
//! and a single workload.

use std::fmt;
use std::sync::Arc;

use squall_engine::trial::scenario::run_supervised;
use squall_workloads::Workload;

use crate::clocks::charge_thread;
use squall_engine::nemesis::{self, FaultSelection};
use squall_engine::systems::{self, SystemDescription};
use squall_engine::trial::{
    EnabledBug, RunContext, RunResult, RunSpec, SeedSettings, SystemMode, SystemRules,
};
use squall_engine::trial::{InvalidPlan, RunOptions, SystemUnderTest, TrialRules};
use squall_workloads::choice::WorkloadChoice;

use super::config::{ExperimentConfig, steps_per_client};
use super::error::ExperimentError;
use super::names::{UnknownName, parse_simulator};
use super::tested_system::{Runner, Subject, TestedSystem};
use super::{Experiment, check_steps};

/// The system and the workload of a trial.
pub struct TrialSubject<S, W> {
    pub system: Arc<S>,
    pub workload: W,
    /// The names of the bugs that are planted in the system.
    pub bugs: Vec<String>,
    pub rules: TrialRules,
}

impl<S, W> fmt::Debug for TrialSubject<S, W> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("TrialSubject").finish_non_exhaustive()
    }
}

impl<S: SystemUnderTest<W>, W: Workload + Clone + Send> Runner for TrialSubject<S, W> {
    fn plan(&self, settings: &SeedSettings, seed: u64) -> RunSpec {
        crate::swarm::plan(settings, &self.workload, seed).with_json_steps()
    }

    fn check(&self, plan: &RunSpec) -> Result<(), ExperimentError> {
        plan.check()?;
        let (nodes, mode) = (plan.config.nodes, plan.config.mode.label());
        if !self.system.can_have(nodes) {
            let expected = self.system.nodes();
            let reason =
                format!("the system of mode {mode} has {expected} nodes, and the plan is for {nodes}");
            return Err(InvalidPlan::Contradiction(reason).into());
        }
        check_steps(plan)?;
        plan.with_steps_of(&self.workload)?;
        Ok(())
    }

    fn bugs(&self) -> &[String] {
        &self.bugs
    }

    fn run(&self, plan: &RunSpec, context: &RunContext) -> RunResult {
        let plan = plan.with_steps_of(&self.workload).expect("plans are checked before they are run");
        let outcome = run_supervised(
            &self.system,
            &self.workload,
            &plan,
            RunContext { rules: self.rules.clone(), ..context.clone() },
        );
        charge_thread(outcome.cpu_time);
        outcome
    }
}

impl Experiment {
    /// Creates the default experiment for a user's system.
    pub fn of_runner(runner: Arc<dyn Runner>, settings: SeedSettings, options: RunOptions) -> Self {
        Self::new(TestedSystem::new(UserSystem { runner, usual: settings.clone(), options }), settings)
    }
}

/// A user's system with its default settings, which flags can override.
#[derive(Debug)]
struct UserSystem {
    runner: Arc<dyn Runner>,
    usual: SeedSettings,
    options: RunOptions,
}

impl Subject for UserSystem {
    fn runner(&self) -> &dyn Runner {
        &*self.runner
    }

    fn has_mode(&self, mode: &SystemMode) -> bool {
        self.usual.config.mode == *mode
    }

    fn options(&self) -> RunOptions {
        self.options
    }

    fn rules(&self) -> SystemRules {
        self.usual.config.rules
    }

    fn description(&self) -> &'static SystemDescription {
        let system = self.usual.config.system();
        // The built-in cluster with a user's workload or scenario runs only as part of that user's test.
        if system.is_in_squall { &systems::CUSTOM } else { system }
    }

    fn remove_ignored_flags(&self, requested: &mut ExperimentConfig) -> Vec<&'static str> {
        // Destructure every field, so that a new flag cannot be silently ignored.
        let ExperimentConfig {
            workload,
            scenario,
            keys,
            reads,
            until_breach,
            mode: _,
            nemesis,
            nodes: _,
            clients: _,
            operations,
            duration_ms: _,
            recovery_ms: _,
            bugs: _,
            plan,
            simulator: _,
        } = requested;
        let usual = &self.usual.config;
        // The workload for programs is chosen when they are set up. A Rust test always runs the workload it defines.
        let is_unused = |name: &mut String| {
            !usual.system().speaks_maelstrom
                && WorkloadChoice::parse(name).name != usual.workload_choice().name
        };
        let flags = [
            ("--workload", workload.take_if(is_unused).is_some()),
            ("--scenario", scenario.take().is_some()),
            ("--keys", keys.take().is_some()),
            ("--reads", reads.take().is_some()),
            ("--nemesis", nemesis.take_if(|_| usual.rules.scripted).is_some()),
            ("--ops", operations.take_if(|_| usual.rules.scripted).is_some()),
            ("--plan", plan.take_if(|plan| usual.rules.scripted && !plan.is_whole()).is_some()),
            // A run of programs always ends when one of them fails.
            ("--until-breach", usual.system().has_programs && std::mem::take(until_breach)),
        ];
        flags.into_iter().filter(|(_, is_removed)| *is_removed).map(|(flag, _)| flag).collect()
    }

    fn experiment(
        &self,
        system: &TestedSystem,
        requested: &ExperimentConfig,
    ) -> Result<Experiment, ExperimentError> {
        let (name, label) = (self.usual.config.mode.name(), self.usual.config.mode.label());
        if let Some(mode) = requested.mode.as_ref().filter(|mode| *mode != name && *mode != label) {
            return Err(UnknownName::new("mode of your system", mode, &[label]).into());
        }
        let mut experiment = Experiment::new(system.clone(), self.usual.clone());
        let SeedSettings { config, nemesis, steps_per_client: steps, open, .. } = &mut experiment.settings;
        open.clients &= requested.clients.is_none();
        // An explicit operation count or fault list assumes the default duration.
        open.duration &=
            requested.duration_ms.is_none() && requested.operations.is_none() && requested.plan.is_none();
        config.nodes = requested.nodes.unwrap_or(config.nodes);
        config.clients = requested.clients.unwrap_or(config.clients);
        config.duration_ms = requested.duration_ms.unwrap_or(config.duration_ms);
        config.recovery_ms = requested.recovery_ms.unwrap_or(config.recovery_ms);
        if let Some(operations) = requested.operations {
            *steps = Some(steps_per_client(operations, config.clients)?);
        }
        if let Some(selection) = &requested.nemesis {
            *nemesis = selection.parse::<FaultSelection>()?;
            nemesis.check(&config.topology())?;
            self.runner.check_selection(nemesis)?;
            config.nemesis.clone_from(selection);
        }
        for bug in &requested.bugs {
            if !self.runner.bugs().contains(bug) {
                return Err(ExperimentError::BugNotPlanted { bug: bug.clone() });
            }
            config.bugs.push(EnabledBug::everywhere(bug));
        }
        config.check()?;
        if let Some(plan) = &requested.plan {
            let faults = plan.faults(config)?;
            nemesis::check_plan(&faults, &config.topology()).map_err(InvalidPlan::from)?;
            config.nemesis = format!("plan {}", plan.file_name());
            *nemesis = FaultSelection::NONE;
            (experiment.faults, experiment.may_leave_model) = (Some(faults), true);
        }
        if let Some(simulator) = &requested.simulator {
            experiment.options.simulator = parse_simulator(simulator)?;
        }
        experiment.options.until_breach = requested.until_breach;
        if requested.nodes.is_some() {
            // Only the system itself can validate its cluster size.
            experiment.for_spec(&experiment.spec(0))?;
        }
        Ok(experiment)
    }
}
