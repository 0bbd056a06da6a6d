//! Finds the patterns for `--assume-synced` that get past a failure.

use squall_checker::Verdict;
use squall_engine::trial::{Counterfactual, RunSpec};
use squall_model::machine::path_pattern;

use super::FinishedRun;
use crate::experiment::Experiment;
use crate::explanation::{Culprit, explain, suspected_files};

/// Returns the fewest patterns with which a run passes, or blames another file. Each attempt takes one run.
pub(super) fn find(run: &FinishedRun, experiment: &Experiment) -> Vec<String> {
    let FinishedRun { plan, outcome, .. } = run;
    let own = match run.explained.as_ref().and_then(|checked| checked.conclusion.culprit.as_ref()) {
        _ if !plan.config.system().has_machines || !outcome.is_repeatable => return Vec::new(),
        Some(Culprit::Unsynced(path)) => Some(vec![path_pattern(path)]),
        Some(Culprit::FailedSync(_) | Culprit::InterruptedWrite(_)) => return Vec::new(),
        _ if matches!(outcome.proof, Some(Counterfactual::Loss { .. })) => None,
        _ => return Vec::new(),
    };
    // A new file also needs an fsync of its directory.
    let mut untested = outcome.clone();
    untested.proof = None;
    let mut all: Vec<String> =
        suspected_files(plan, &untested).iter().map(|path| path_pattern(path)).collect();
    all.extend(own.iter().flatten().cloned());
    all.sort();
    all.dedup();
    let is_different = own.as_ref() != Some(&all) && !all.is_empty();
    let mut attempts = own.into_iter().chain(is_different.then_some(all));
    attempts.find(|patterns| gets_past(plan, patterns, experiment)).unwrap_or_default()
}

fn gets_past(plan: &RunSpec, patterns: &[String], experiment: &Experiment) -> bool {
    if patterns.iter().all(|pattern| plan.config.assumed_synced.contains(pattern)) {
        return false;
    }
    let mut plan = RunSpec { minima: None, ..plan.clone() };
    plan.config.assumed_synced.extend_from_slice(patterns);
    let outcome = experiment.execute_traced(&plan);
    match explain(&plan.config, &outcome, None).and_then(|checked| checked.conclusion.culprit) {
        Some(Culprit::Unsynced(path)) => !patterns.contains(&path_pattern(&path)),
        _ => outcome.verdict() == Verdict::Valid,
    }
}
