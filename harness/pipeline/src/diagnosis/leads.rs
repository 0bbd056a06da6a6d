//! Names the functions of a native server in which a small failing run has reached code that passing runs have not.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use squall_checker::Verdict;
use squall_engine::trial::{CodeLead, RunSpec};
use squall_model::code_coverage::{CodeCoverage, CoveredFile};
use squall_workloads::Decide;

use crate::code_coverage::{has_sources, is_of_application};
use crate::experiment::Experiment;
use crate::shrink::ShrunkPlan;

const LEADS_MAX: usize = 3;
/// The maximum number of similar plans that are run, and of those with new timing.
const SIMILAR_MAX: usize = 5;
const RETIMED: u64 = 2;

/// Returns the leads, or none if no passing run is there to compare with.
pub(super) fn find(
    small: &ShrunkPlan,
    experiment: &Experiment,
    should_stop: &dyn Fn() -> bool,
) -> Vec<CodeLead> {
    if !experiment.system().can_measure_coverage() || should_stop() {
        return Vec::new();
    }
    let failing = experiment.execute_covered(&small.plan);
    if !small.cause.is_in(&failing) {
        return Vec::new();
    }
    let mut own = failing.code_coverage.unwrap_or_default();
    if is_of_application(&small.plan.config.workload) {
        own.executables.retain(has_sources);
    }
    subtract(&mut own, &experiment.system().passing_coverage());
    // That is not enough, because the first run to reach the ordinary code may have failed.
    let mut has_passing = false;
    for plan in similar_plans(&small.plan).take(SIMILAR_MAX) {
        if should_stop() || leads(&own).is_empty() {
            break;
        }
        let outcome = experiment.execute_covered(&plan);
        if outcome.verdict() == Verdict::Valid
            && let Some(passing) = &outcome.code_coverage
        {
            subtract(&mut own, passing);
            has_passing = true;
        }
    }
    if has_passing { leads(&own) } else { Vec::new() }
}

/// Returns the plan with new timing, and then without each of its faults.
fn similar_plans(plan: &RunSpec) -> impl Iterator<Item = RunSpec> {
    let retimed = (0..RETIMED)
        .map(|nth| RunSpec { key: Decide::new(plan.key).derive("leads", &[nth]).key, ..plan.clone() });
    retimed.chain((0..plan.faults.len()).map(|index| {
        let mut fewer = plan.clone();
        fewer.faults.remove(index);
        fewer
    }))
}

/// Unmarks the code that has also run in `other`.
fn subtract(own: &mut CodeCoverage, other: &CodeCoverage) {
    for executable in &mut own.executables {
        let same = other.executables.iter().filter(|other| other.id == executable.id);
        for (file, other) in executable.files.iter_mut().zip(same.flat_map(|other| &other.files)) {
            for (function, other) in file.functions.iter_mut().zip(&other.functions) {
                function.has_run &= !other.has_run;
            }
            for (line, has_run) in &mut file.lines {
                *has_run &= other.lines.get(line) != Some(&true);
            }
        }
    }
}

/// Returns the functions with the most code that has run.
fn leads(coverage: &CodeCoverage) -> Vec<CodeLead> {
    let files = coverage.executables.iter().flat_map(|executable| &executable.files);
    let mut all: Vec<_> = files.flat_map(leads_in).collect();
    all.sort_by_cached_key(|(amount, _)| Reverse(*amount));
    all.into_iter().take(LEADS_MAX).map(|(_, lead)| lead).collect()
}

/// Returns each function of a file with its number of lines that have run or, without line information, its size.
fn leads_in(file: &CoveredFile) -> Vec<(u64, CodeLead)> {
    let Some(path) = &file.path else {
        let called = file.functions.iter().filter(|function| function.has_run);
        return called.map(|one| (one.bytes, CodeLead { function: one.name.clone(), place: None })).collect();
    };
    let starts: BTreeMap<u32, &String> =
        file.functions.iter().filter_map(|function| Some((function.line?, &function.name))).collect();
    let mut leads: BTreeMap<u32, (u64, CodeLead)> = BTreeMap::new();
    for (line, _) in file.lines.iter().filter(|(_, has_run)| **has_run) {
        let Some((start, name)) = starts.range(..=line).next_back() else { continue };
        let lead = || (0, CodeLead { function: (*name).clone(), place: Some((path.clone(), *line)) });
        leads.entry(*start).or_insert_with(lead).0 += 1;
    }
    leads.into_values().collect()
}
