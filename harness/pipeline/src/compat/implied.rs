//! The released functions that take no system under test. They test the built-in cluster.
//!
//! The deprecated `programs::test_programs` promises to change that for the whole process, so its programs are kept here.
//! Squall itself never calls it.

use std::sync::OnceLock;

use squall_engine::trial::SystemMode;

use super::experiment::checked;
use crate::experiment::{ClusterPlan, Experiment, ExperimentConfig, ExperimentError, TestedSystem};

static OF_TEST_PROGRAMS: OnceLock<TestedSystem> = OnceLock::new();

impl TestedSystem {
    /// Returns the system of the released functions that take none.
    pub fn implied() -> Self {
        OF_TEST_PROGRAMS.get().cloned().unwrap_or_else(Self::built_in)
    }

    /// Makes this system the [implied](Self::implied) one. Returns false if another one already is.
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
    /// The first unknown name or impossible value.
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
    /// The first reason for which the plan cannot run.
    pub fn from_plan(plan: &ClusterPlan) -> Result<Self, ExperimentError> {
        TestedSystem::implied().experiment_of(&checked(plan)?)
    }
}
