//! Backward-compatible experiment methods, which take a [`ClusterPlan`] and return an [`Outcome`].

use std::sync::OnceLock;

use squall_engine::compat::plan::ClusterPlan;
use squall_engine::compat::runs::context;
use squall_engine::trial::{Outcome, RunConfig, RunOptions, RunSettings, RunSpec};

use super::determinism::{NotDeterministic, rerun_with};
use crate::experiment::{Experiment, ExperimentError};

/// Items re-exported by the `experiment` module.
pub(crate) mod offered {
    use squall_engine::trial::{Outcome, PlanSettings, RunOptions};

    use crate::experiment::ExperimentError;

    pub use squall_engine::compat::plan::ClusterPlan;
    #[cfg(feature = "built-in")]
    pub use {
        super::of_built_in::create_workload,
        squall_engine::built_in::{ClusterWorkload, WorkloadConstructor, cluster_workloads},
    };

    /// A system paired with a workload. Plan steps are JSON values, so all workloads share one plan type.
    pub trait OwnSystem: std::fmt::Debug + Send + Sync {
        /// Generates the plan for `seed` with the given settings.
        fn plan(&self, settings: &PlanSettings, seed: u64) -> ClusterPlan;

        /// Checks that the system can run a plan.
        ///
        /// # Errors
        ///
        /// Returns the first problem that prevents the plan from running.
        fn check(&self, plan: &ClusterPlan) -> Result<(), ExperimentError>;

        /// Returns the names of the planted bugs that a plan can enable.
        fn bugs(&self) -> &[String];

        /// Runs a plan that has passed [`check`](Self::check).
        fn run(&self, plan: &ClusterPlan, options: RunOptions) -> Outcome;
    }
}

/// Caches the legacy configuration that `config()` returns by reference. A clone starts empty, because the cloned
/// settings may be modified.
#[derive(Debug, Default)]
pub(crate) struct ReleasedConfig(OnceLock<Box<RunConfig>>);

impl Clone for ReleasedConfig {
    fn clone(&self) -> Self {
        Self::default()
    }
}

impl ReleasedConfig {
    fn of(&self, settings: &RunSettings) -> &RunConfig {
        self.0.get_or_init(|| Box::new(settings.clone().into()))
    }
}

/// Validates a legacy plan and converts it to a `RunSpec`.
pub(super) fn checked(plan: &ClusterPlan) -> Result<RunSpec, ExperimentError> {
    plan.check()?;
    Ok(plan.clone().into())
}

impl Experiment {
    /// Returns an experiment for running `plan`, with the same system and options as this one.
    ///
    /// # Errors
    ///
    /// Returns the first problem that prevents the plan from running.
    pub fn for_plan(&self, plan: &ClusterPlan) -> Result<Self, ExperimentError> {
        self.for_spec(&checked(plan)?)
    }

    /// Returns the run configuration. Some of its durations may vary by seed.
    pub fn config(&self) -> &RunConfig {
        self.released_config.of(self.settings())
    }

    /// Returns the plan that a seed generates in this experiment.
    pub fn plan(&self, seed: u64) -> ClusterPlan {
        self.spec(seed).into()
    }

    /// Runs a plan with the options of this experiment.
    pub fn run(&self, plan: &ClusterPlan) -> Outcome {
        self.run_with(plan, self.options())
    }

    /// Runs a plan like [`run`](Self::run), and also records every message and event.
    pub fn run_traced(&self, plan: &ClusterPlan) -> Outcome {
        self.run_with(plan, self.options().traced())
    }

    fn run_with(&self, plan: &ClusterPlan, options: RunOptions) -> Outcome {
        self.execute_in(&plan.clone().into(), &context(options)).into()
    }

    /// Reruns a plan and returns the second outcome if both runs are identical. If `is_traced` is set, every message
    /// and event is recorded.
    ///
    /// # Errors
    ///
    /// Returns an error with the first diverging event if the two runs differ.
    pub fn rerun(
        &self,
        plan: &ClusterPlan,
        first: &Outcome,
        is_traced: bool,
    ) -> Result<Outcome, Box<NotDeterministic>> {
        let (plan, options) =
            (plan.clone().into(), if is_traced { self.options().traced() } else { self.options() });
        rerun_with(&|context| self.execute_in(&plan, context), &first.clone().into(), options).map(Into::into)
    }

    /// Returns true if the experiment tests a user's system rather than the built-in cluster.
    pub fn is_own(&self) -> bool {
        !self.system().description().is_in_squall
    }
}

#[cfg(feature = "built-in")]
mod of_built_in {
    use std::sync::Arc;

    use squall_engine::built_in::{ClusterWorkload, cluster_workloads};
    use squall_engine::nemesis::PlannedFault;

    use super::{ClusterPlan, RunConfig};
    use crate::experiment::{Scenario, UnknownName, find};
    use crate::explore::{Origin, OriginError, RecordedRun};

    /// Creates the workload with this name and number of keys.
    ///
    /// # Errors
    ///
    /// Returns an error if `name` is unknown.
    pub fn create_workload(name: &str, keys: u32) -> Result<Arc<dyn ClusterWorkload>, UnknownName> {
        find("workload", name, cluster_workloads(), |(_, name, _)| name).map(|(create, ..)| create(keys))
    }

    impl Scenario {
        /// Parses the fixed list of faults. Returns `None` if faults are random.
        pub fn faults(&self) -> Option<Vec<PlannedFault>> {
            Some(self.planned_faults()?.into_iter().map(Into::into).collect())
        }
    }

    impl Origin {
        /// Returns the configuration of the cluster.
        pub fn config(&self) -> &RunConfig {
            self.released_config.of(self.settings())
        }
    }

    impl RecordedRun {
        /// Legacy equivalent of [`Self::from_spec`].
        ///
        /// # Errors
        ///
        /// Returns an error if an exploration cannot start from this run.
        pub fn new(plan: ClusterPlan, operations: Option<&str>) -> Result<Self, OriginError> {
            Self::from_spec(plan.into(), operations)
        }
    }
}
