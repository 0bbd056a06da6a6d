//! Backward-compatible types and functions for soaks and guided searches, based on [`ClusterPlan`].

use std::collections::BTreeMap;

use squall_engine::compat::plan::ClusterPlan;
use squall_engine::trial::Outcome;

use crate::guided::{GuidedPlan, GuidedRun, GuidedSearch};
use crate::soak::{Panicked, SeedLine, SeedResult, SoakSettings, soak_seeds_until};

/// The result of running one seed.
#[derive(Clone, Debug)]
pub struct SeedReport {
    /// The seed's record in `seeds.jsonl`.
    pub line: SeedLine,
    /// The plan and the full recording, if the run failed and the quota of stored failures is not used up.
    pub failure: Option<Box<(ClusterPlan, Outcome)>>,
}

/// Legacy equivalent of [`soak_seeds_until`].
///
/// # Errors
///
/// Returns the first error from `take`, or an error if Squall itself panics.
pub fn run_seeds<E: From<Panicked>>(
    mut settings: SoakSettings,
    should_stop: impl Fn() -> bool + Send + Sync + 'static,
    is_interrupted: &dyn Fn() -> bool,
    take: &mut dyn FnMut(SeedReport) -> Result<(), E>,
) -> Result<(), E> {
    let quota = std::mem::take(&mut settings.quota);
    soak_seeds_until(
        settings,
        move |_| should_stop(),
        |_, _| (),
        is_interrupted,
        &mut |SeedResult { record, failure, .. }| {
            let failure = failure.filter(|_| record.cause().is_some_and(|cause| quota.grant(&cause)));
            take(SeedReport {
                line: record.into(),
                failure: failure.map(|run| Box::new((run.0.into(), run.1.into()))),
            })
        },
    )
    .map(drop)
}

/// A plan that the guided search has generated but not yet run.
#[derive(Clone, Debug)]
pub struct Candidate {
    /// The plan to run.
    pub plan: ClusterPlan,
    /// True if the plan has more faults than its seed generates.
    pub is_changed: bool,
}

impl From<GuidedPlan> for Candidate {
    fn from(GuidedPlan { plan, is_changed }: GuidedPlan) -> Self {
        Self { plan: plan.into(), is_changed }
    }
}

impl GuidedSearch {
    /// Legacy equivalent of [`Self::next_plans`].
    pub fn batch(&mut self) -> Vec<Candidate> {
        self.next_plans().into_iter().map(Into::into).collect()
    }

    /// Legacy equivalent of [`Self::run_batch`].
    ///
    /// # Errors
    ///
    /// Returns the first error from `take`, or an error if Squall itself panics.
    pub fn step<E: From<Panicked>>(
        &mut self,
        jobs: usize,
        known: &mut BTreeMap<u64, GuidedRun>,
        is_interrupted: &dyn Fn() -> bool,
        take: &mut dyn FnMut(&GuidedRun) -> Result<(), E>,
    ) -> Result<Vec<(Candidate, GuidedRun)>, E> {
        Ok(self
            .run_batch(jobs, known, is_interrupted, take)?
            .into_iter()
            .map(|(plan, run)| (plan.into(), run))
            .collect())
    }
}
