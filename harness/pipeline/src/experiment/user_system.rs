//! A user's Rust system or programs as a system under test. They have one mode, such as `own-hosts` or `driven`, and one
//! workload.

use std::fmt;
use std::sync::Arc;

use squall_workloads::Workload;

use crate::clocks::charge_thread;
use squall_engine::built_in::with_steps_of;
use squall_engine::nemesis::{self, Selection};
use squall_engine::trial::{
    InvalidPlan, Outcome, Plan, PlanSettings, RunOptions, SystemUnderTest, TrialRules,
};

use super::config::{ExperimentConfig, steps_per_client};
use super::error::ExperimentError;
use super::names::{UnknownName, parse_simulator};
use super::tested_system::{OwnSystem, Subject, TestedSystem, Traits};
use super::{ClusterPlan, Experiment, check_steps};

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

impl<S: SystemUnderTest<W>, W: Workload + Send> OwnSystem for TrialSubject<S, W> {
    fn plan(&self, settings: &PlanSettings, seed: u64) -> ClusterPlan {
        with_json_steps(&Plan::generate(settings, &self.workload, seed))
    }

    fn check(&self, plan: &ClusterPlan) -> Result<(), ExperimentError> {
        plan.check()?;
        let (nodes, mode) = (plan.config.nodes, &plan.config.mode);
        if !self.system.can_have(nodes) {
            let expected = self.system.nodes();
            let reason =
                format!("the system of mode {mode} has {expected} nodes, and the plan is for {nodes}");
            return Err(InvalidPlan::Contradiction(reason).into());
        }
        check_steps(plan)?;
        with_steps_of(&self.workload, plan)?;
        Ok(())
    }

    fn bugs(&self) -> &[String] {
        &self.bugs
    }

    fn run(&self, plan: &ClusterPlan, options: RunOptions) -> Outcome {
        let plan = with_steps_of(&self.workload, plan).expect("plans are checked before they are run");
        let outcome = self.system.run_by(&self.workload, &plan, options, &self.rules);
        charge_thread(outcome.processor_time);
        outcome
    }
}

/// Returns a copy of a plan with its steps as JSON values.
pub fn with_json_steps<T: serde::Serialize>(plan: &Plan<T>) -> ClusterPlan {
    plan.try_map(|_, _, step| serde_json::to_value(step)).expect("steps are plain data")
}

impl Experiment {
    /// Returns the usual experiment of a user's system.
    pub fn own(runner: Arc<dyn OwnSystem>, settings: PlanSettings, options: RunOptions) -> Self {
        Self::new(TestedSystem::new(UserSystem { runner, usual: settings.clone(), options }), settings)
    }
}

/// A user's system with the settings that flags change.
#[derive(Debug)]
struct UserSystem {
    runner: Arc<dyn OwnSystem>,
    usual: PlanSettings,
    options: RunOptions,
}

impl Subject for UserSystem {
    fn runner(&self) -> &dyn OwnSystem {
        &*self.runner
    }

    fn has_mode(&self, mode: &str) -> bool {
        self.usual.config.mode == mode
    }

    fn options(&self) -> RunOptions {
        self.options
    }

    fn traits(&self) -> Traits {
        Traits { second_simulator: None, is_slow: true, is_in_squall: false }
    }

    fn experiment(
        &self,
        system: &TestedSystem,
        requested: &ExperimentConfig,
    ) -> Result<Experiment, ExperimentError> {
        if let Some(mode) = requested.mode.as_ref().filter(|mode| !self.has_mode(mode)) {
            return Err(UnknownName::new("mode of your system", mode, &[&self.usual.config.mode]).into());
        }
        let mut experiment = Experiment::new(system.clone(), self.usual.clone());
        let PlanSettings { config, nemesis, steps_per_client: steps, .. } = &mut experiment.settings;
        config.nodes = requested.nodes.unwrap_or(config.nodes);
        config.clients = requested.clients.unwrap_or(config.clients);
        config.duration_ms = requested.duration_ms.unwrap_or(config.duration_ms);
        config.recovery_ms = requested.recovery_ms.unwrap_or(config.recovery_ms);
        if let Some(operations) = requested.operations {
            *steps = Some(steps_per_client(operations, config.clients)?);
        }
        if let Some(selection) = &requested.nemesis {
            *nemesis = selection.parse::<Selection>()?;
            nemesis.check(&config.topology())?;
            config.nemesis.clone_from(selection);
        }
        for bug in &requested.bugs {
            if !self.runner.bugs().contains(bug) {
                return Err(ExperimentError::BugNotPlanted { bug: bug.clone() });
            }
            config.bugs.push(bug.clone());
        }
        config.check()?;
        if let Some(plan) = &requested.plan {
            let faults = plan.faults(config)?;
            nemesis::validate(&faults, &config.topology()).map_err(InvalidPlan::from)?;
            config.nemesis = format!("plan {}", plan.file_name());
            (experiment.faults, experiment.may_leave_model) = (Some(faults), true);
        }
        if let Some(simulator) = &requested.simulator {
            experiment.options.simulator = parse_simulator(simulator)?;
        }
        experiment.options.until_breach = requested.until_breach;
        if requested.nodes.is_some() {
            // Only the system knows which sizes it can have.
            experiment.for_plan(&experiment.plan(0))?;
        }
        Ok(experiment)
    }
}
