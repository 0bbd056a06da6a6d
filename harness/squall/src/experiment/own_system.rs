//! A user's own system as the subject of experiments, so that it is shrunk, soaked and searched by the same code as the
//! built-in cluster.
//!
//! The commands of squall find the system under its mode, such as `own-hosts` or `driven`, once a trial has made it known
//! to the process.

use std::fmt;
use std::sync::{Arc, OnceLock};

use squall_workloads::Workload;

use crate::clocks::charge_thread;
use crate::nemesis::{self, Selection};
use crate::node::with_steps_of;
use crate::trial::{InvalidPlan, Outcome, Plan, PlanSettings, RunOptions, SystemUnderTest};

use super::config::{ExperimentConfig, steps_per_client};
use super::error::ExperimentError;
use super::names::parse_simulator;
use super::{ClusterPlan, Experiment, Subject, check_steps};

/// The experiment of the trial whose commands this process executes.
static COMMANDED: OnceLock<Experiment> = OnceLock::new();

/// A user's system under a workload. The steps of its plans are JSON values, so that all plans have one type.
pub trait OwnSystem: fmt::Debug + Send + Sync {
    /// Generates the plan that a seed stands for under these settings.
    fn plan(&self, settings: &PlanSettings, seed: u64) -> ClusterPlan;

    /// Checks that the system can run a plan.
    ///
    /// # Errors
    ///
    /// The first reason for which it cannot.
    fn check(&self, plan: &ClusterPlan) -> Result<(), ExperimentError>;

    /// Returns the names of the bugs that plans can switch on.
    fn bugs(&self) -> &[String];

    /// Runs a plan that has passed [`check`](Self::check).
    fn run(&self, plan: &ClusterPlan, options: RunOptions) -> Outcome;
}

/// The system and the workload of a trial.
pub(crate) struct TrialSubject<S, W> {
    pub(crate) system: Arc<S>,
    pub(crate) workload: W,
    /// The names of the bugs that are planted in the system.
    pub(crate) bugs: Vec<String>,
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
        let outcome = self.system.run(&self.workload, &plan, options);
        charge_thread(outcome.processor_time);
        outcome
    }
}

/// Returns a copy of a plan with its steps as JSON values.
pub(crate) fn with_json_steps<T: serde::Serialize>(plan: &Plan<T>) -> ClusterPlan {
    plan.try_map(|_, _, step| serde_json::to_value(step)).expect("steps are plain data")
}

/// Returns the user's system that the commands of this process test, if there is one.
pub(crate) fn commanded() -> Option<&'static Experiment> {
    COMMANDED.get()
}

impl Experiment {
    /// Returns the experiment of a user's own system.
    pub(crate) fn own(system: Arc<dyn OwnSystem>, settings: PlanSettings, options: RunOptions) -> Self {
        Self { subject: Subject::Own(system), settings, options, faults: None, may_leave_model: false }
    }

    /// Lets the commands of this process test the system of this experiment. Returns false if they already test another one.
    pub(crate) fn command(self) -> bool {
        COMMANDED.set(self).is_ok()
    }

    /// Returns the names of the bugs that are planted in a user's system.
    pub(crate) fn own_bugs(&self) -> &[String] {
        if let Subject::Own(system) = &self.subject { system.bugs() } else { &[] }
    }

    /// Returns this experiment of a user's system with other settings.
    pub(super) fn configured(&self, requested: &ExperimentConfig) -> Result<Self, ExperimentError> {
        let mut experiment = self.clone();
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
            if !self.own_bugs().contains(bug) {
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
