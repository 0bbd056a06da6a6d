//! Finds the moment from which a failure of servers no longer needs luck or a further fault.
//!
//! Runs resume the failing one at a moment, and go on in other ways. A bisection looks for the first moment at which all of them fail.

use squall_engine::trial::{Futures, RunPhase, Undoing};
use squall_workloads::Decide;

use super::ShrunkPlan;
use super::timetable::Timetable;
use crate::experiment::Experiment;
use crate::story::undone;

/// The number of runs from each moment.
const RUNS: u8 = 4;
/// The number of moments that are spread evenly, besides those at which something happens.
const EVEN_MOMENTS: u64 = 4;

impl ShrunkPlan {
    /// Tries other futures of the failure until `should_stop` returns true. Returns none unless its plan has a shared boot.
    pub(crate) fn try_futures(
        &self,
        experiment: &Experiment,
        should_stop: &dyn Fn() -> bool,
    ) -> Vec<Futures> {
        let config = &self.plan.config;
        if config.rules.boot_key().is_none() || config.undone.is_some() || !self.outcome.is_repeatable {
            return Vec::new();
        }
        let (moments, mut tried) = (self.moments_ms(), Vec::new());
        let mut open = &moments[..];
        while let (earlier, [from_ms, later @ ..]) = open.split_at(open.len() / 2) {
            let fails = |nth: u8| {
                let key = Decide::new(self.plan.key).at("future", &[*from_ms, nth.into()]).u64();
                let plan = undone(&self.plan, &Undoing::Future { from_ms: *from_ms, key });
                (!should_stop()).then(|| u8::from(self.cause.is_in(&experiment.execute_variation(&plan))))
            };
            let Some(failing) = (0..RUNS).map(fails).sum() else { break };
            tried.push(Futures { from_ms: *from_ms, runs: RUNS, failing });
            open = if failing == RUNS { earlier } else { later };
        }
        tried.sort_by_key(|futures| futures.from_ms);
        tried
    }

    /// Lists the moments that are worth a try, from the start of the run: around each fault, and each operation of the violation.
    fn moments_ms(&self) -> Vec<u64> {
        let Some((_, chaos_us)) = self.outcome.phases.iter().find(|(phase, _)| *phase == RunPhase::Chaos)
        else {
            return Vec::new();
        };
        let Timetable { operations, fired_ms, proof, failed_ms } = Timetable::new(&self.plan, &self.outcome);
        let last_ms = failed_ms.min(self.plan.config.duration_ms).saturating_sub(1);
        let steps = proof.into_iter().map(|(client, position)| operations[client][position]);
        let mut moments: Vec<u64> = (0..=EVEN_MOMENTS).map(|nth| last_ms * nth / EVEN_MOMENTS).collect();
        moments.extend(fired_ms.into_values().flat_map(|at_ms| [at_ms, at_ms + 1]));
        moments.extend(steps.flat_map(|step| [Some(step.invoked_ms), step.completed_ms]).flatten());
        moments.sort_unstable();
        moments.dedup();
        moments.into_iter().filter(|at_ms| *at_ms <= last_ms).map(|at_ms| chaos_us / 1_000 + at_ms).collect()
    }
}
