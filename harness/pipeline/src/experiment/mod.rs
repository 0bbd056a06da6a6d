//! An experiment: a system under test in one mode and size, under one workload and a selection of faults.
//!
//! An experiment comes from command-line flags, from the settings of a soak, or from a plan. It is checked when it
//! is created, so that it can always run. A seed or a plan decides everything else.

mod built_in;
mod config;
mod error;
mod left_out;
mod names;
mod released;
mod scenarios;
mod tested_system;
#[cfg(test)]
pub mod tests;
mod user_system;

use std::collections::BTreeSet;

use squall_model::protocols::Mode;

use crate::clocks::thread_cpu_time;
use crate::determinism::{ConfirmedRun, NotDeterministic, confirm, rerun_with};
use squall_engine::built_in::InvalidStep;
use squall_engine::nemesis::PlannedFault;
use squall_engine::trial::{Minima, Outcome, PlanSettings, RunConfig, RunOptions, Simulator, limits};

pub(crate) use built_in::cluster_and_workload;
pub use config::{ExperimentConfig, PlanText};
pub use error::ExperimentError;
use left_out::{LeftOut, happens_in_real_time};
pub use names::{UnknownName, create_workload, find_scenario, parse_bug, parse_mode, parse_simulator};
pub use scenarios::{SCENARIOS, Scenario};
pub use squall_engine::built_in::{ClusterPlan, ClusterWorkload, WorkloadConstructor, cluster_workloads};
pub use tested_system::OwnSystem;
pub use tested_system::TestedSystem;
pub use user_system::{TrialSubject, with_json_steps};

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

/// The system, the workload and the settings of a run: everything that decides it, except its seed.
#[derive(Clone, Debug)]
pub struct Experiment {
    system: TestedSystem,
    settings: PlanSettings,
    options: RunOptions,
    /// The list of faults that every run has instead of random ones.
    faults: Option<Vec<PlannedFault>>,
    /// True if the faults of this list begin even when they leave the fault model.
    may_leave_model: bool,
}

impl Experiment {
    /// Returns the experiment with random faults and the system's usual options.
    fn new(system: TestedSystem, settings: PlanSettings) -> Self {
        Self { options: system.subject.options(), system, settings, faults: None, may_leave_model: false }
    }

    /// Returns the experiment that runs a plan on the same system, with the same options.
    ///
    /// # Errors
    ///
    /// The first reason for which the plan cannot run.
    pub fn for_plan(&self, plan: &ClusterPlan) -> Result<Self, ExperimentError> {
        self.system.subject.runner().check(plan)?;
        let settings = PlanSettings { config: plan.config.clone(), ..self.settings.clone() };
        Ok(Self { settings, ..self.clone() })
    }

    /// Returns the system under test.
    pub fn system(&self) -> &TestedSystem {
        &self.system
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
        let mut plan = self.system.subject.runner().plan(&self.settings, seed);
        if self.system.is_in_real_time {
            plan.faults.retain(|planned| planned.on.is_none() && happens_in_real_time(&planned.fault));
            plan.minima
                .iter_mut()
                .for_each(|minima| minima.effective_faults *= u64::from(!plan.faults.is_empty()));
        }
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
        let began = thread_cpu_time();
        let mut outcome = self.system.subject.runner().run(plan, options);
        let mut usage = self.system.usage.lock().expect("no panic while it is held");
        *usage = (usage.0 + 1, usage.1 + thread_cpu_time().saturating_sub(began));
        drop(usage);
        // A plan without minima was shrunk or written by hand, so its faults no longer follow from the selection.
        let left_out = plan.minima.and_then(|_| LeftOut::find(&plan.config, self.system.is_in_real_time));
        outcome.remarks.extend(left_out.map(|left_out| left_out.remark));
        outcome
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

    /// Runs a plan again if it has failed or `is_repeated`: see [`confirm`].
    pub fn confirm(&self, plan: &ClusterPlan, first: Outcome, is_repeated: bool) -> ConfirmedRun {
        confirm(&|options| self.run_with(plan, options), self.options, first, is_repeated)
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
