//! Tests whether a failure is one that a `file` or `needs` line of `--known`, or the diagnosis of another failure, describes.
//!
//! A power loss discards the changes to many files, so a suspected file is often innocent. A failure is known by its
//! file only if it disappears when that file is synced.

use squall_checker::Verdict;
use squall_engine::facts::Spared;
use squall_engine::trial::{Counterfactual, RunResult, RunSpec};
use squall_pipeline::experiment::{Phase, TestedSystem};
use squall_pipeline::record::RunLine;

use super::failure_details::{Condition, FailureDetails};
use super::known_causes::KnownCauses;
use super::needed_faults::FaultKinds;
use super::seed_record::SeedRecord;
use super::seed_result::SeedResult;

/// Reruns a failing plan with power losses that discard nothing. Returns true unless it fails again.
pub fn needs_lost_data(plan: &RunSpec, system: &TestedSystem) -> bool {
    let mut plan = plan.clone();
    plan.config.counterfactual = Some(Counterfactual::Loss { spared: Spared::Everything, from_ms: 0 });
    system.experiment_of(&plan).is_ok_and(|experiment| {
        experiment.in_phase(Phase::Counterfactual).execute_seed(&plan).verdict() != Verdict::Invalid
    })
}

impl SeedResult {
    /// Reruns a failure without the faults of each `needs` line that may describe it. If it fails again, that failure
    /// takes its place. Otherwise it is known, unless its diagnosis may yet blame a suspected file.
    pub fn rule_out_known_faults(&mut self, known: &KnownCauses, system: &TestedSystem) {
        for kinds in known.needs_lines(&self.record) {
            let is_new = known.is_new_failure(&self.record);
            let (Some((plan, outcome)), Some(details)) = (self.failure.as_deref(), &mut self.record.details)
            else {
                return;
            };
            if !is_new || details.culprit.is_some() || !kinds.are_among(&FaultKinds::injected_in(outcome)) {
                continue;
            }
            if kinds.are_needed_by(plan, system) {
                details.culprit = (!details.has_files()).then(|| Condition::Needs(kinds.clone()));
            } else if let Some((plan, outcome)) = kinds.failure_without(plan, system) {
                self.replace_failure(plan, outcome);
            }
        }
    }

    fn replace_failure(&mut self, plan: RunSpec, outcome: RunResult) {
        let line = RunLine::from_result(&plan.config, plan.seed, &outcome, 0, String::new());
        self.record.run.violations = SeedRecord::new(line, &outcome, 0).run.violations;
        self.set_failure(plan, outcome);
    }

    /// Reruns a failure with an assumed fsync for its known files. If it fails again, that failure takes its place, so
    /// that shrinking cannot run into the known bug.
    pub fn rule_out_known_files(&mut self, known: &KnownCauses, system: &TestedSystem) {
        let Some((plan, _)) = self.failure.as_deref().filter(|(_, outcome)| outcome.is_repeatable) else {
            return;
        };
        let lines = known.file_lines(&self.record, self.suspected.iter().flatten());
        let Some((name, _)) = lines.first().filter(|_| !known.lists_name(&self.record)) else { return };
        let patterns: Vec<String> = lines.iter().map(|(_, pattern)| pattern.clone()).collect();
        let mut plan = plan.clone();
        plan.config.assumed_synced.extend(patterns.iter().cloned());
        let Ok(experiment) = system.experiment_of(&plan) else { return };
        let outcome = experiment.in_phase(Phase::Counterfactual).execute_traced(&plan);
        match outcome.verdict() {
            Verdict::Invalid => {
                self.replace_failure(plan, outcome);
                // No fsync prevents a torn write or the effects of a failed fsync.
                self.record
                    .details
                    .iter_mut()
                    .for_each(|details| details.keep_files_only_if_blamed(&patterns));
            }
            Verdict::Valid | Verdict::Vacuous if self.record.cause().as_ref() != Some(name) => {
                self.record.observed_name = self.record.cause();
                self.record.cause_name = Some(name.clone());
            }
            // A rerun without a verdict does not show that the file is to blame.
            Verdict::Unknown => self.record.details.iter_mut().for_each(FailureDetails::forget_files),
            _ => {}
        }
    }
}
