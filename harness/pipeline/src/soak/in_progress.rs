//! Tracks the seeds that have started but whose results the soak has not taken yet.
//!
//! A failure is kept here while it is confirmed and its cause is tested. If the soak stops in between, the failure is
//! not lost, and says which of these steps it lacks.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

use squall_engine::trial::{RunResult, RunSpec};

use super::SeedResult;
use super::failure_quota::FailureQuota;
use super::seed_record::SeedRecord;
use super::shortfall::Shortfall;
use crate::experiment::{Phase, UNTESTED};
use crate::explanation::find_explanation;

/// The note on a failure whose second run was stopped.
const UNCONFIRMED: &str =
    "the confirmation was cut short, so this failure has no trace and may not be reproducible; replay it";

/// A failure, and the phase that comes next for it.
#[derive(Debug)]
struct OpenFailure {
    next: Phase,
    record: SeedRecord,
    run: Box<(RunSpec, RunResult)>,
}

#[derive(Debug, Default)]
pub(super) struct SeedsInProgress(Mutex<BTreeMap<u64, Option<OpenFailure>>>);

/// The seeds that were in progress when a soak stopped.
#[doc(hidden)]
#[derive(Debug, Default)]
#[non_exhaustive]
pub struct AbandonedSeeds {
    /// The results of those that had already failed.
    pub failures: Vec<SeedResult>,
    /// What each of them lacks.
    pub shortfall: Shortfall,
}

impl SeedsInProgress {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<u64, Option<OpenFailure>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn begin(&self, seed: u64) {
        self.lock().insert(seed, None);
    }

    pub(super) fn end(&self, seed: u64) {
        self.lock().remove(&seed);
    }

    /// Keeps a copy of a failure before the phase `next` begins.
    pub(super) fn keep_failure(&self, next: Phase, record: &SeedRecord, plan: &RunSpec, outcome: &RunResult) {
        let failure =
            OpenFailure { next, record: record.clone(), run: Box::new((plan.clone(), outcome.clone())) };
        self.lock().insert(record.run.seed, Some(failure));
    }

    /// Drains and returns all seeds. `quota` decides which failures are stored in full.
    pub(super) fn abandon(&self, quota: &FailureQuota) -> AbandonedSeeds {
        let mut abandoned = AbandonedSeeds::default();
        let seeds = std::mem::take(&mut *self.lock());
        for (seed, failure) in seeds {
            let Some(OpenFailure { next, mut record, mut run }) = failure else {
                abandoned.shortfall.stopped_seeds.push(seed);
                continue;
            };
            let (seeds, note) = match next {
                Phase::Counterfactual => (&mut abandoned.shortfall.untested_seeds, UNTESTED),
                _ => (&mut abandoned.shortfall.unconfirmed_seeds, UNCONFIRMED),
            };
            seeds.push(seed);
            record.notes.insert(0, note.into());
            run.1.findings.add_notes([note.into()]);
            record.cause_name = find_explanation(&run.0.config, &run.1).map(|explanation| explanation.name);
            let is_stored = record.cause().is_some_and(|cause| quota.grant(&cause));
            abandoned.failures.push(SeedResult { record, failure: is_stored.then_some(run) });
        }
        abandoned
    }
}
