//! Runs the built-in cluster with a fault plan given as text.

use squall::checker::Verdict;
use squall_engine::trial::Outcome;
use squall_pipeline::experiment::{ExperimentConfig, PlanText};

use crate::common::experiments::{Outcomes, experiment_for};

/// Runs a mode and workload with the given fault plan, and asserts that the run is valid. `adjust` can override other
/// settings.
pub(crate) fn run(
    (mode, workload, seed): (&str, &str, u64),
    faults: &str,
    adjust: impl FnOnce(&mut ExperimentConfig),
) -> Outcome {
    let mut requested = ExperimentConfig {
        mode: Some(mode.into()),
        workload: Some(workload.into()),
        nemesis: Some("none".into()),
        plan: (!faults.is_empty()).then(|| PlanText { path: "faults".into(), text: faults.into() }),
        simulator: Some("event-loop".into()),
        duration_ms: Some(6_000),
        ..ExperimentConfig::default()
    };
    adjust(&mut requested);
    let experiment = experiment_for(&requested).expect("possible");
    let outcome = experiment.run(&experiment.spec(seed));
    assert_eq!(outcome.verdict, Verdict::Valid, "{workload}: {:?} {:?}", outcome.violations, outcome.remarks);
    outcome
}
