//! An experiment: the built-in cluster in one mode and size, or a user's own system, under one workload and a selection of
//! faults.
//!
//! An experiment comes from command-line flags, from the settings of a soak, or from a plan. It is checked when it
//! is created, so that it can always run. A seed or a plan decides everything else.

mod config;
mod error;
mod names;
mod own_system;
mod scenarios;

use std::collections::BTreeSet;
use std::sync::Arc;

use squall_cluster::bugs::Mode;

use crate::determinism::{NotDeterministic, rerun_with};
use crate::nemesis::{PlannedFault, Selection};
use crate::node::{BuiltInCluster, InvalidStep};
use crate::trial::{Minima, Outcome, PlanSettings, PlantedBug, RunConfig, RunOptions, Simulator, limits};

pub use crate::node::{ClusterPlan, ClusterWorkload, WorkloadConstructor, cluster_workloads};
pub use config::{ExperimentConfig, PlanText};
pub use error::ExperimentError;
pub use names::{UnknownName, create_workload, find_scenario, parse_bug, parse_mode, parse_simulator};
pub use own_system::OwnSystem;
pub(crate) use own_system::commanded;
pub(crate) use own_system::{TrialSubject, with_json_steps};
pub use scenarios::{SCENARIOS, Scenario};

/// The modes of the built-in cluster, with their names and descriptions.
pub const MODES: &[(Mode, &str, &str)] = &[
    (Mode::Single, "single", "one durable server"),
    (Mode::Paxos, "paxos", "one replicated state machine: Multi-Paxos over an odd number of replicas"),
    (Mode::PrimaryBackup, "primary-backup", "a view service (n1), a primary, a backup, and spares"),
    (
        Mode::Sharded,
        "sharded",
        "a controller and three replicated groups that share the keys, with transactions",
    ),
];

/// The cluster, the workload and the settings of a run: everything that decides it, except its seed.
#[derive(Clone, Debug)]
pub struct Experiment {
    subject: Subject,
    settings: PlanSettings,
    options: RunOptions,
    /// The list of faults that every run has instead of random ones.
    faults: Option<Vec<PlannedFault>>,
    /// True if the faults of this list begin even when they leave the fault model.
    may_leave_model: bool,
}

/// The system under test with its workload.
#[derive(Clone, Debug)]
enum Subject {
    BuiltIn(BuiltInCluster, Arc<dyn ClusterWorkload>),
    Own(Arc<dyn OwnSystem>),
}

/// Creates the cluster and the workload of a configuration, after checking that they fit each other and the bugs.
fn cluster_and_workload(config: &RunConfig, mode: Mode) -> Result<Subject, ExperimentError> {
    config.check()?;
    for name in &config.bugs {
        // In a plan, a bug may be switched off on one node.
        let bug = PlantedBug::parse(name).map_or_else(|| parse_bug(name), |planted| Ok(planted.bug))?;
        if !bug.modes().contains(&mode) {
            let possible: Vec<_> = bug.modes().iter().map(|mode| mode.name()).collect();
            return Err(ExperimentError::BugElsewhere {
                bug: bug.name(),
                mode: config.mode.clone(),
                possible: possible.join(" or "),
            });
        }
    }
    let workload = create_workload(&config.workload, config.keys)?;
    if !workload.suits(mode) {
        let possible = MODES.iter().filter(|(mode, ..)| workload.suits(*mode)).map(|(_, name, _)| *name);
        return Err(ExperimentError::WorkloadElsewhere {
            workload: config.workload.clone(),
            mode: config.mode.clone(),
            possible: possible.collect::<Vec<_>>().join(" or "),
        });
    }
    Ok(Subject::BuiltIn(BuiltInCluster::new(mode, config.nodes), workload))
}

impl Experiment {
    /// Returns the experiment that can run a plan.
    ///
    /// # Errors
    ///
    /// The first reason for which the plan cannot run.
    pub fn from_plan(plan: &ClusterPlan) -> Result<Self, ExperimentError> {
        plan.check()?;
        let config = plan.config.clone();
        if let Some(own) = own_system::commanded().filter(|own| own.config().mode == config.mode) {
            return own.for_plan(plan);
        }
        let subject = cluster_and_workload(&config, parse_mode(&config.mode)?)?;
        check_steps(plan)?;
        if let Subject::BuiltIn(_, workload) = &subject {
            workload.check(plan)?;
        }
        Ok(Self {
            subject,
            settings: PlanSettings { config, nemesis: Selection::None, steps_per_client: None, swarm: false },
            options: RunOptions::default(),
            faults: None,
            may_leave_model: false,
        })
    }

    /// Returns the experiment that runs a plan on the same system, with the same options.
    ///
    /// # Errors
    ///
    /// The first reason for which the plan cannot run.
    pub fn for_plan(&self, plan: &ClusterPlan) -> Result<Self, ExperimentError> {
        let Subject::Own(system) = &self.subject else {
            return Ok(Self::from_plan(plan)?.with_options(self.options));
        };
        system.check(plan)?;
        let settings = PlanSettings { config: plan.config.clone(), ..self.settings.clone() };
        Ok(Self { settings, ..self.clone() })
    }

    /// Returns true if the experiment tests a user's own system.
    pub fn is_own(&self) -> bool {
        matches!(self.subject, Subject::Own(_))
    }

    /// Returns the built-in cluster and its workload; `None` for a user's own system.
    pub(crate) fn built_in(&self) -> Option<(&BuiltInCluster, &dyn ClusterWorkload)> {
        match &self.subject {
            Subject::BuiltIn(cluster, workload) => Some((cluster, &**workload)),
            Subject::Own(_) => None,
        }
    }

    /// Returns the configuration of the runs. A seed may vary some of its times.
    pub fn config(&self) -> &RunConfig {
        &self.settings.config
    }

    /// Returns the mode of the built-in cluster whose fault model applies.
    pub fn mode(&self) -> Mode {
        self.settings.config.fault_model()
    }

    /// Returns the plan that a seed generates in this experiment.
    pub fn plan(&self, seed: u64) -> ClusterPlan {
        let mut plan = match &self.subject {
            Subject::BuiltIn(_, workload) => workload.plan(&self.settings, seed),
            Subject::Own(system) => system.plan(&self.settings, seed),
        };
        if let Some(faults) = &self.faults {
            plan.faults.clone_from(faults);
            plan.limits.may_leave |= self.may_leave_model;
            plan.minima = plan.minima.map(|minima| Minima { effective_faults: 1, ..minima });
        }
        plan
    }

    /// Returns the options with which plans are run: the simulator, and how much is recorded.
    pub fn options(&self) -> RunOptions {
        self.options
    }

    /// Returns this experiment with other options for its runs.
    #[must_use]
    pub fn with_options(self, options: RunOptions) -> Self {
        Self { options, ..self }
    }

    /// Returns this experiment with another simulator for its runs.
    #[must_use]
    pub fn with_simulator(mut self, simulator: Simulator) -> Self {
        self.options.simulator = simulator;
        self
    }

    /// Runs a plan with the options of this experiment.
    pub fn run(&self, plan: &ClusterPlan) -> Outcome {
        self.run_with(plan, self.options)
    }

    fn run_with(&self, plan: &ClusterPlan, options: RunOptions) -> Outcome {
        match &self.subject {
            Subject::BuiltIn(cluster, workload) => workload.run(cluster, plan, options),
            Subject::Own(system) => system.run(plan, options),
        }
    }

    /// Runs a plan like [`run`](Self::run), and also records every message and event.
    pub fn run_traced(&self, plan: &ClusterPlan) -> Outcome {
        self.run_with(plan, self.options.traced())
    }

    /// Runs a plan again, with every message and event recorded if `is_traced`. Returns the second outcome if both runs are
    /// equal.
    ///
    /// # Errors
    ///
    /// The first event that differs between the runs.
    pub fn rerun(
        &self,
        plan: &ClusterPlan,
        first: &Outcome,
        is_traced: bool,
    ) -> Result<Outcome, Box<NotDeterministic>> {
        let options = if is_traced { self.options.traced() } else { self.options };
        rerun_with(&|options| self.run_with(plan, options), first, options)
    }
}

/// Checks that every step of a script has an id of its own, and no endless pause. With a repeated id two operations would
/// write the same element, and the verdict on a correct cluster would be invalid.
fn check_steps(plan: &ClusterPlan) -> Result<(), ExperimentError> {
    /// The first id that a script must not use: ids from here on belong to operations outside the script.
    const ID_MAX: u32 = 1 << 30;
    let mut seen = BTreeSet::new();
    for (client, script) in plan.script.iter().enumerate() {
        for (step, scripted) in script.steps.iter().enumerate() {
            let problem = if scripted.id >= ID_MAX {
                format!("id {} is too large; use one below {ID_MAX}", scripted.id)
            } else if !seen.insert(scripted.id) {
                format!("id {} is used by an earlier step; give each step an id of its own", scripted.id)
            } else if u64::from(scripted.pause_ms) > limits::DURATION_MS_MAX {
                format!("pause_ms is {}; it must be at most {}", scripted.pause_ms, limits::DURATION_MS_MAX)
            } else {
                continue;
            };
            return Err(InvalidStep { client, step, problem }.into());
        }
    }
    Ok(())
}
