//! Finds the point of no return of a server failure, after which it depends on neither timing nor further faults.
//!
//! The failing run is resumed from a checkpoint with different random decisions. Bisection finds the first checkpoint
//! from which all such continuations fail.

use squall_checker::SharedSort;
use squall_engine::trial::{BranchResults, Counterfactual, RunPhase};
use squall_workloads::Decide;

use super::ShrunkPlan;
use super::timetable::Timetable;
use crate::experiment::Experiment;
use crate::explanation::counterfactual_plan;

/// The number of continuations to run from each checkpoint.
const RUNS: u8 = 4;
/// The number of evenly spaced checkpoints, in addition to those at faults and operations.
const EVEN_CHECKPOINTS: u64 = 4;

impl ShrunkPlan {
    /// Runs alternative continuations of the failing run until `should_stop` returns true. Returns an empty list unless
    /// the plan has a shared boot.
    pub(crate) fn try_continuations(
        &self,
        experiment: &Experiment,
        should_stop: &dyn Fn() -> bool,
    ) -> Vec<BranchResults> {
        let config = &self.plan.config;
        if config.rules.boot_key().is_none() || config.counterfactual.is_some() || !self.outcome.is_repeatable
        {
            return Vec::new();
        }
        let (checkpoints, mut tried) = (self.checkpoints_ms(), Vec::new());
        let mut open = &checkpoints[..];
        while let (earlier, [from_ms, later @ ..]) = open.split_at(open.len() / 2) {
            let fails = |nth: u8| {
                let key = Decide::new(self.plan.key).at("future", &[*from_ms, nth.into()]).u64();
                let plan =
                    counterfactual_plan(&self.plan, &Counterfactual::Future { from_ms: *from_ms, key });
                (!should_stop()).then(|| u8::from(self.cause.is_in(&experiment.execute_variation(&plan))))
            };
            let Some(failing) = (0..RUNS).map(fails).sum() else { break };
            tried.push(BranchResults { from_ms: *from_ms, runs: RUNS, failing });
            open = if failing == RUNS { earlier } else { later };
        }
        tried.sort_shared_by_key(|futures| futures.from_ms);
        tried
    }

    /// Lists candidate checkpoints, in milliseconds since the start of the run: around each fault and each witness
    /// operation.
    fn checkpoints_ms(&self) -> Vec<u64> {
        let Some((_, chaos_us)) = self.outcome.phases.iter().find(|(phase, _)| *phase == RunPhase::Chaos)
        else {
            return Vec::new();
        };
        let Timetable { operations, fired_ms, proof, failed_ms, .. } =
            Timetable::new(&self.plan, &self.outcome);
        let last_ms = failed_ms.min(self.plan.config.duration_ms).saturating_sub(1);
        let steps = proof.into_iter().map(|(client, position)| operations[client][position]);
        let mut checkpoints: Vec<u64> =
            (0..=EVEN_CHECKPOINTS).map(|nth| last_ms * nth / EVEN_CHECKPOINTS).collect();
        checkpoints.extend(fired_ms.into_values().flat_map(|at_ms| [at_ms, at_ms + 1]));
        checkpoints.extend(steps.flat_map(|step| [Some(step.invoked_ms), step.completed_ms]).flatten());
        checkpoints.sort_unstable();
        checkpoints.dedup();
        checkpoints
            .into_iter()
            .filter(|at_ms| *at_ms <= last_ms)
            .map(|at_ms| chaos_us / 1_000 + at_ms)
            .collect()
    }
}
