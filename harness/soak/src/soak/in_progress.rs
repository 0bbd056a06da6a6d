//! Tracks the seeds that have started but whose results the soak has not taken yet.
//!
//! A failure is kept here from its first run on, so it is not lost if the soak stops before it has been taken.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

use squall_checker::Verdict;
use squall_pipeline::experiment::UNCONFIRMED;

use super::seed_record::SeedRecord;
use super::seed_result::SeedResult;
use super::shortfall::Shortfall;

#[derive(Debug)]
struct OpenFailure {
    result: SeedResult,
    is_confirmed: bool,
}

#[derive(Debug, Default)]
pub(super) struct SeedsInProgress(Mutex<BTreeMap<u64, Option<OpenFailure>>>);

/// The seeds that were in progress when a soak stopped.
#[derive(Debug, Default)]
#[non_exhaustive]
pub struct AbandonedSeeds {
    /// The results of those that had already failed.
    pub failures: Vec<SeedResult>,
    /// The records of those that had failed only under breakpoints, which must not decide a verdict. They are unknown.
    pub undecided: Vec<SeedRecord>,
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

    pub(super) fn keep_failure(&self, result: SeedResult, is_confirmed: bool) {
        self.lock().insert(result.record.run.seed, Some(OpenFailure { result, is_confirmed }));
    }

    /// Drains and returns all seeds.
    pub(super) fn abandon(&self) -> AbandonedSeeds {
        let mut abandoned = AbandonedSeeds::default();
        let seeds = std::mem::take(&mut *self.lock());
        for (seed, failure) in seeds {
            let Some(OpenFailure { mut result, is_confirmed }) = failure else {
                abandoned.shortfall.stopped_seeds.push(seed);
                continue;
            };
            if let Some((_, outcome)) = result.failure.as_deref_mut()
                && !is_confirmed
            {
                abandoned.shortfall.unconfirmed_seeds.push(seed);
                if outcome.has_breakpoints {
                    let mut record = result.record;
                    let message = record.run.violations.first().map_or("", |first| &first.message);
                    let note = format!(
                        "seed {seed:#x} failed while breakpoints measured its coverage, and was not run again without them: {message}"
                    );
                    abandoned.shortfall.undecided_failures.push(note.clone());
                    (record.run.verdict, record.run.violations, record.notes) =
                        (Verdict::Unknown, Vec::new(), vec![note]);
                    abandoned.undecided.push(record);
                    continue;
                }
                result.record.notes.insert(0, UNCONFIRMED.into());
                outcome.findings.add_notes([UNCONFIRMED.into()]);
            }
            abandoned.failures.push(result);
        }
        abandoned
    }
}
