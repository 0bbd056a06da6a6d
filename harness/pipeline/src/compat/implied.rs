//! Backward-compatible functions that take no system under test and default to the built-in cluster.
//!
//! The deprecated `programs::test_programs` overrides that default for the whole process, so this module stores the
//! override. Squall itself never calls it.

use std::sync::OnceLock;

use squall_engine::trial::SystemMode;

use super::experiment::checked;
use crate::experiment::{ClusterPlan, Experiment, ExperimentConfig, ExperimentError, TestedSystem};

static OF_TEST_PROGRAMS: OnceLock<TestedSystem> = OnceLock::new();

impl TestedSystem {
    /// Returns the default system for legacy functions that take no system argument.
    pub fn implied() -> Self {
        OF_TEST_PROGRAMS.get().cloned().unwrap_or_else(Self::built_in)
    }

    /// Installs this system as the [implied](Self::implied) default. Returns false if a default is already installed.
    #[cfg(feature = "programs")]
    pub(crate) fn imply(self) -> bool {
        OF_TEST_PROGRAMS.set(self).is_ok()
    }
}

impl ExperimentConfig {
    /// Checks the configuration and creates its experiment.
    ///
    /// # Errors
    ///
    /// Returns an error for the first unknown name or invalid value.
    pub fn experiment(&self) -> Result<Experiment, ExperimentError> {
        let implied = TestedSystem::implied();
        let has_mode = self.mode.as_ref().is_none_or(|mode| implied.has_mode(&SystemMode::from_name(mode)));
        if has_mode { implied } else { TestedSystem::built_in() }.experiment(self)
    }
}

impl Experiment {
    /// Returns the experiment that can run a plan.
    ///
    /// # Errors
    ///
    /// Returns the first problem that prevents the plan from running.
    pub fn from_plan(plan: &ClusterPlan) -> Result<Self, ExperimentError> {
        TestedSystem::implied().experiment_of(&checked(plan)?)
    }
}
