//! Tells failures without a culprit apart by the kinds of faults that they need.
//!
//! Two such failures share only a symptom, such as a lost write. One that needs a graceful stop is another bug than one
//! that needs a checkpoint and a crash. The kinds are coarse, because one bug has many triggers.

use std::collections::BTreeSet;
use std::fmt;

use serde::{Deserialize, Serialize};
use squall_checker::Verdict;
use squall_engine::nemesis::{Family, FaultSpec};
use squall_engine::trial::{RunResult, RunSpec};
use squall_pipeline::diagnosis::FinishedRun;
use squall_pipeline::experiment::{Phase, TestedSystem};
use squall_pipeline::swarm::faults::Class;
use squall_report::FAULTS_FEW;

/// The text that stands for the empty set.
const NO_FAULT: &str = "no fault";

/// Coarse kinds of faults, such as `crash` and `maintain`.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct FaultKinds(pub(super) BTreeSet<String>);

fn kind_of(fault: &FaultSpec) -> &'static str {
    match (Class::of(fault), fault.family()) {
        (Class::Kill | Class::PowerLoss | Class::TornWrite, _) => "crash",
        (Class::SyncError | Class::DiskError, _) => "disk error",
        (Class::Corruption, _) => "corruption",
        (Class::Partition | Class::Hang, _) | (_, Family::Link) => "network or pause",
        (_, Family::Clock) => "clock",
        _ => fault.name(),
    }
}

impl FaultKinds {
    /// Returns the kinds that a run has injected.
    pub fn injected_in(outcome: &RunResult) -> Self {
        let begun = outcome.faults.iter().filter(|episode| episode.withheld.is_none());
        Self(begun.filter_map(|episode| episode.fault.as_ref()).map(|fault| kind_of(fault).into()).collect())
    }

    /// Returns the kinds without which a shrunk run passes, or `None` if its reruns single out none.
    pub fn needed_by(shrunk: &FinishedRun) -> Option<Self> {
        if shrunk.outcome.faults_injected() > FAULTS_FEW {
            return None;
        }
        let Self(mut kinds) = Self::injected_in(&shrunk.outcome);
        let has_faults = !kinds.is_empty();
        kinds.retain(|kind| passes(rerun(&shrunk.plan, &shrunk.system, |own| own != kind)));
        (has_faults != kinds.is_empty()).then_some(Self(kinds))
    }

    /// Returns true if `other` has all of these kinds.
    pub fn are_among(&self, other: &Self) -> bool {
        self.0.is_subset(&other.0)
    }

    /// Returns true if a failing plan passes without each of these kinds. If there are none, it must fail without faults.
    pub fn are_needed_by(&self, plan: &RunSpec, system: &TestedSystem) -> bool {
        if self.0.is_empty() {
            return plan.faults.is_empty() || rerun(plan, system, |_| false) == Some(Verdict::Invalid);
        }
        self.0.iter().all(|kind| passes(rerun(plan, system, |own| own != kind)))
    }

    /// Returns a plan that lacks one of these kinds and still fails, with its traced run. It shows another bug, and
    /// shrinking it cannot run into the one that needs them all.
    pub fn failure_without(&self, plan: &RunSpec, system: &TestedSystem) -> Option<(RunSpec, RunResult)> {
        self.0.iter().find_map(|kind| {
            let plan = with_only(plan, |own| own != kind);
            let outcome =
                system.experiment_of(&plan).ok()?.in_phase(Phase::Counterfactual).execute_traced(&plan);
            (outcome.verdict() == Verdict::Invalid).then_some((plan, outcome))
        })
    }

    /// Reads the text of a `needs` condition.
    pub(super) fn from_text(text: &str) -> Self {
        Self(text.split(',').map(str::trim).filter(|kind| *kind != NO_FAULT).map(String::from).collect())
    }
}

impl fmt::Display for FaultKinds {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let kinds: Vec<_> = self.0.iter().map(String::as_str).collect();
        f.write_str(&if kinds.is_empty() { NO_FAULT.into() } else { kinds.join(", ") })
    }
}

fn with_only(plan: &RunSpec, is_kept: impl Fn(&str) -> bool) -> RunSpec {
    let mut plan = plan.clone();
    plan.faults.retain(|planned| is_kept(kind_of(&planned.fault)));
    plan
}

/// Reruns a plan with only the kinds of faults that `is_kept` accepts. Returns `None` if it cannot run that way.
fn rerun(plan: &RunSpec, system: &TestedSystem, is_kept: impl Fn(&str) -> bool) -> Option<Verdict> {
    let plan = with_only(plan, is_kept);
    let experiment = system.experiment_of(&plan).ok()?;
    Some(experiment.in_phase(Phase::Counterfactual).execute_seed(&plan).verdict())
}

fn passes(verdict: Option<Verdict>) -> bool {
    matches!(verdict, Some(Verdict::Valid | Verdict::Vacuous))
}
