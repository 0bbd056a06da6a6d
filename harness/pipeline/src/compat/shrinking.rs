//! Backward-compatible shrinking types and functions, based on [`ClusterPlan`].

use squall_engine::compat::plan::ClusterPlan;
use squall_engine::trial::{Explanation, Outcome, RunSpec, Simulator};

use crate::experiment::Experiment;
use crate::shrink::regression::replay_test;
use crate::shrink::{Cause, PlanSize, ShrinkOptions, ShrunkPlan, shrink_plan};

/// A variant of a plan with a single change, and the name of its file.
pub type ChangedPlan = (String, ClusterPlan);

/// A shrunk plan, with its run result and the cost of shrinking it.
#[derive(Clone, Debug)]
pub struct Shrunk {
    /// The shrunk plan. It does not require a minimum number of operations or faults.
    pub plan: ClusterPlan,
    /// The fully traced outcome of the shrunk plan. For the built-in cluster, it comes from turmoil.
    pub outcome: Outcome,
    /// The failed check and anomaly kind, which are the same for the original and the shrunk plan.
    pub cause: Cause,
    /// The number of runs that shrinking took.
    pub runs: u64,
    /// True if nothing more can be removed; false if a limit was reached first.
    pub is_minimal: bool,
    /// The simulator in which candidate plans ran.
    pub simulator: Simulator,
    /// True if the plan is for a user's system rather than the built-in cluster.
    pub is_own: bool,
}

impl Shrunk {
    /// Legacy equivalent of [`ShrunkPlan::explain`].
    pub fn explain(
        &self,
        experiment: &Experiment,
        should_stop: &dyn Fn() -> bool,
    ) -> Option<(Explanation, Vec<ChangedPlan>)> {
        let Self { plan, outcome, cause, runs, is_minimal, simulator, is_own } = self.clone();
        let shrunk = ShrunkPlan {
            plan: plan.into(),
            outcome: squall_engine::trial::RunResult { is_shrunk: true, ..outcome.into() },
            cause,
            runs,
            is_minimal,
            simulator,
            is_own,
        };
        let (checked, plans) = shrunk.explain(experiment, should_stop)?;
        Some((checked.explanation, plans.into_iter().map(|(name, plan)| (name, plan.into())).collect()))
    }
}

/// Legacy equivalent of [`shrink_plan`].
pub fn shrink(experiment: &Experiment, plan: &ClusterPlan, options: &ShrinkOptions<'_>) -> Option<Shrunk> {
    let ShrunkPlan { plan, outcome, cause, runs, is_minimal, simulator, is_own } =
        shrink_plan(experiment, &plan.clone().into(), options)?;
    Some(Shrunk { plan: plan.into(), outcome: outcome.into(), cause, runs, is_minimal, simulator, is_own })
}

/// Legacy equivalent of [`replay_test`].
pub fn rust_test(plan: &ClusterPlan, cause: &Cause) -> String {
    replay_test(&plan.clone().into(), cause)
}

impl Cause {
    /// Returns the cause of the first violation of a run, or `None` if the run did not fail.
    pub fn from_outcome(outcome: &Outcome) -> Option<Self> {
        Self::from_result(&outcome.clone().into())
    }

    /// Returns true if any violation of the run has this cause.
    pub fn occurs_in(&self, outcome: &Outcome) -> bool {
        self.is_in(&outcome.clone().into())
    }
}

impl From<&ClusterPlan> for PlanSize {
    fn from(plan: &ClusterPlan) -> Self {
        Self::from(&RunSpec::from(plan.clone()))
    }
}
