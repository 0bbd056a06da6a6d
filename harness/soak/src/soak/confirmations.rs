//! Decides which failures of programs a soak reruns. A shallow bug fails most seeds, and a rerun costs more than a seed.
//!
//! Only a rerun has the trace that can reveal a second bug behind a familiar symptom. So a failure goes without one only
//! if the last few with its symptom were explained alike, and its faults are nothing new. Some are rerun even then.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

use squall_engine::trial::{RunResult, RunSpec};
use squall_model::machine::path_pattern;
use squall_pipeline::explanation::suspected_files;
use squall_pipeline::shrink::Cause;

use super::needed_faults::FaultKinds;
use super::seed_result::SeedResult;

/// The number of reruns in a row that must agree, and the number of further failures of which one is rerun.
const AGREEING_MIN: u32 = 4;
const SAMPLED: u32 = 4;
/// The maximum number of symptoms that are remembered. Failures with further ones are always rerun.
const SYMPTOMS_MAX: usize = 1_000;

/// The note on a failure that was not rerun.
const NOT_RERUN: &str =
    "this failure was not rerun, and takes its name from similar ones that were; replay it to be sure";

/// What the first run of a failure shows.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Symptom {
    cause: Cause,
    /// The violation with `*` for each number, unless it is about operations, which differ in every seed.
    message: String,
    lost_files: Vec<String>,
}

impl Symptom {
    pub(super) fn of(plan: &RunSpec, outcome: &RunResult) -> Option<Self> {
        let violation = outcome.first_violation()?;
        Some(Self {
            cause: Cause::from_result(outcome)?,
            message: if violation.operations.is_empty() {
                path_pattern(&violation.message)
            } else {
                String::new()
            },
            lost_files: suspected_files(plan, outcome).iter().map(|file| path_pattern(file)).collect(),
        })
    }
}

/// The latest reruns of one symptom, which all had the same name and culprit.
#[derive(Debug)]
struct Streak {
    /// The latest of them, without its recording.
    model: SeedResult,
    length: u32,
    /// The kinds of faults that all of them had, and those that any had.
    common: FaultKinds,
    seen: FaultKinds,
    /// The number of failures that have resembled them.
    similar: u32,
}

#[derive(Debug, Default)]
pub(super) struct Confirmations(Mutex<BTreeMap<Symptom, Streak>>);

impl Confirmations {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<Symptom, Streak>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Records the result of a failure that has been rerun.
    pub(super) fn note(&self, symptom: Symptom, faults: FaultKinds, result: &SeedResult) {
        let key = |result: &SeedResult| {
            (
                result.record.cause(),
                result.record.details.as_ref().and_then(|details| details.culprit.clone()),
            )
        };
        let model = SeedResult {
            record: result.record.clone(),
            failure: None,
            suspected: result.suspected.clone(),
            is_rerun: true,
        };
        let mut streaks = self.lock();
        let streak = match streaks.remove(&symptom).filter(|streak| key(&streak.model) == key(&model)) {
            Some(Streak { length, common, seen, similar, .. }) => Streak {
                model,
                length: length.saturating_add(1),
                common: FaultKinds(&common.0 & &faults.0),
                seen: FaultKinds(&seen.0 | &faults.0),
                similar,
            },
            None => Streak { model, length: 1, common: faults.clone(), seen: faults, similar: 0 },
        };
        if streaks.len() < SYMPTOMS_MAX && streak.model.record.cause().is_some() {
            streaks.insert(symptom, streak);
        }
    }

    /// Names a failure after similar ones, unless it must be rerun. Returns true if it has.
    pub(super) fn name_by_analogy(
        &self,
        symptom: &Symptom,
        faults: &FaultKinds,
        result: &mut SeedResult,
    ) -> bool {
        let mut streaks = self.lock();
        let Some(streak) = streaks.get_mut(symptom) else { return false };
        if streak.length < AGREEING_MIN || !streak.common.are_among(faults) || !faults.are_among(&streak.seen)
        {
            return false;
        }
        streak.similar = streak.similar.wrapping_add(1);
        if streak.similar.is_multiple_of(SAMPLED) {
            return false;
        }
        let (record, model) = (&mut result.record, &streak.model);
        (record.cause_name, record.details) = (model.record.cause_name.clone(), model.record.details.clone());
        record.notes.insert(0, NOT_RERUN.into());
        (result.suspected, result.is_rerun) = (model.suspected.clone(), false);
        true
    }
}

#[cfg(test)]
mod tests {
    use squall_checker::Verdict;
    use squall_pipeline::record::RunLine;

    use super::*;
    use crate::soak::SeedRecord;
    use crate::test_experiments::experiment;

    #[test]
    fn only_a_failure_with_nothing_new_goes_without_a_rerun() {
        let experiment = experiment("--nodes 3 --clients 3 --duration 300ms --bug hash-order-apply");
        let runs = (0..50).map(|seed| experiment.spec(seed)).map(|plan| (experiment.execute(&plan), plan));
        let (outcome, plan) =
            { runs }.find(|(outcome, _)| outcome.verdict() == Verdict::Invalid).expect("a failure");
        let symptom = Symptom::of(&plan, &outcome).expect("a failure");
        let named = |name: &str| {
            let line = RunLine::from_result(&plan.config, plan.seed, &outcome, 0, String::new());
            let record = SeedRecord { cause_name: Some(name.into()), ..SeedRecord::new(line, &outcome, 0) };
            SeedResult { record, failure: None, suspected: None, is_rerun: true }
        };
        let all = Confirmations::default();
        let note = |faults, name| all.note(symptom.clone(), FaultKinds::from_text(faults), &named(name));
        let is_spared =
            |faults| all.name_by_analogy(&symptom, &FaultKinds::from_text(faults), &mut named(""));
        for faults in ["crash", "crash, clock", "crash", "crash"] {
            assert!(!is_spared("crash"));
            note(faults, "first");
        }
        assert!(!is_spared("clock") && !is_spared("crash, stop"));
        assert_eq!(["crash"; 5].map(is_spared), [true, true, true, false, true]);
        note("crash", "second");
        assert!(!is_spared("crash"));
    }
}
