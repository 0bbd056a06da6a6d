//! Runs plans of the built-in cluster.

use squall::Outcome;
use squall_engine::trial::RunSpec;
use squall_pipeline::experiment::{Experiment, ExperimentConfig, ExperimentError, TestedSystem};

pub(crate) fn experiment_for(config: &ExperimentConfig) -> Result<Experiment, ExperimentError> {
    TestedSystem::built_in().experiment(config)
}

pub(crate) fn experiment_of(plan: &RunSpec) -> Result<Experiment, ExperimentError> {
    TestedSystem::built_in().experiment_of(plan)
}

/// Gives the result of an experiment's run as a user's test sees it.
pub(crate) trait Outcomes {
    fn run(&self, plan: &RunSpec) -> Outcome;
}

impl Outcomes for Experiment {
    fn run(&self, plan: &RunSpec) -> Outcome {
        self.execute(plan).into()
    }
}
