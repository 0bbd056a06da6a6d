//! Reruns the failing seeds of a group with each workaround, so that a soak suggests only what it has tried.
//!
//! A shrunk plan cannot tell whether a workaround helps. It shows one way to the bug, and the seeds may have others.

use std::collections::BTreeSet;
use std::mem::discriminant;
use std::path::PathBuf;

use squall_checker::Verdict;
use squall_engine::trial::{RunResult, RunSpec};
use squall_files::results::{StoreError, write_result};
use squall_pipeline::experiment::{Experiment, Phase, TestedSystem};
use squall_pipeline::explanation::{explain, name_of_mistake, suspected_names};
use squall_pipeline::shrink::Cause;
use squall_programs::ClusterEdit;

use super::campaign::Campaign;
use super::config::SoakConfig;
use super::failure_details::Condition;
use super::known_files::needs_lost_data;
use super::needed_faults::FaultKinds;
use super::seeds::Seeds;
use super::workaround::{TriedWorkaround, Workaround, excluding};

/// A workaround counts only once this many seeds, or all seeds of the soak, have been rerun. The seed that has failed
/// shows just one way to the bug.
const SEEDS_MIN: usize = 3;
/// The maximum number of seeds per workaround, for programs and for other systems.
const SEEDS_MAX: (usize, usize) = (6, 10);

/// The workarounds to try for one group of failures.
#[derive(Clone, Debug)]
pub struct WorkaroundTrial {
    /// The directory of the group's example, which gets the result.
    pub(super) directory: PathBuf,
    pub(super) workarounds: Vec<Workaround>,
    pub(super) failing_seeds: Vec<u64>,
    /// The names of the group's failures: those of their violations, and those before and after their diagnosis.
    pub(super) names: BTreeSet<String>,
    pub(super) culprit: Option<Condition>,
    /// The faults that the soak's other groups with these names need.
    pub(super) needs_of_others: Vec<FaultKinds>,
}

impl WorkaroundTrial {
    /// Stores the first workaround that gets past the group, or that none does. `campaign` is that of the soak.
    /// `may_run` is called before each run, and returns false once the budget is spent.
    pub fn run(
        &self,
        (system, config, campaign): (&TestedSystem, &SoakConfig, &Campaign),
        may_run: &dyn Fn() -> bool,
    ) -> Result<(), StoreError> {
        let count = if system.has_programs() { SEEDS_MAX.0 } else { SEEDS_MAX.1 };
        let seeds = seeds_to_try(&config.seeds, &self.failing_seeds, count);
        let tried = self.workarounds.iter().find_map(|workaround| {
            let after = |edit| campaign.changed(&system.after(&edit)?, &config.requested);
            let campaign = match workaround {
                Workaround::AssumeSynced(_) => campaign.clone(),
                Workaround::SpareFirstBoot => after(ClusterEdit::SpareFirstBoot)?,
                Workaround::ExcludeFromRole { role, fault } => {
                    after(ClusterEdit::Exclude { role: role.clone(), fault: fault.clone() })?
                }
                Workaround::Exclude(fault) => {
                    campaign.changed(system, &excluding(&config.requested, fault)?)?
                }
            };
            let seeds = self.count_past(workaround, &campaign, &seeds, may_run)?;
            Some(TriedWorkaround { workaround: workaround.clone(), seeds })
        });
        let text = serde_json::to_string(&tried).expect("plain data") + "\n";
        write_result(&self.directory, TriedWorkaround::FILE, text.as_bytes())
    }

    /// Returns the number of seeds that were rerun, or `None` if they do not show that the workaround helps.
    fn count_past(
        &self,
        workaround: &Workaround,
        campaign: &Campaign,
        seeds: &[u64],
        may_run: &dyn Fn() -> bool,
    ) -> Option<u64> {
        let mut verdicts = Vec::new();
        for &seed in seeds.iter().take_while(|_| may_run()) {
            let experiment = campaign.experiment_for(seed).experiment.in_phase(Phase::Confirmation);
            let (mut plan, _) = campaign.plan(&experiment, seed);
            if let Workaround::AssumeSynced(patterns) = workaround {
                plan.config.assumed_synced.extend_from_slice(patterns);
            }
            let outcome = experiment.execute_seed(&plan);
            if outcome.verdict() == Verdict::Unknown || self.recurs_in(&experiment, &plan, &outcome, may_run)
            {
                return None;
            }
            verdicts.push(outcome.verdict());
        }
        let is_enough = verdicts.len() >= seeds.len().min(SEEDS_MIN)
            && verdicts.iter().any(|verdict| *verdict != Verdict::Vacuous);
        is_enough.then_some(verdicts.len() as u64)
    }

    /// Returns true unless a run has passed, or has clearly met another bug.
    fn recurs_in(
        &self,
        experiment: &Experiment,
        plan: &RunSpec,
        outcome: &RunResult,
        may_run: &dyn Fn() -> bool,
    ) -> bool {
        let Some(cause) = Cause::from_result(outcome) else { return false };
        let is_own =
            |name: &String| self.names.iter().any(|own| name_of_mistake(own) == name_of_mistake(name));
        let injected = FaultKinds::injected_in(outcome);
        let fits_another_group = || {
            self.needs_of_others.iter().any(|kinds| {
                kinds.are_among(&injected) && may_run() && kinds.are_needed_by(plan, experiment.system())
            })
        };
        let is_unblamed = match &self.culprit {
            Some(Condition::Needs(own)) if !own.are_among(&injected) && fits_another_group() => return false,
            Some(Condition::Needs(_)) | None => true,
            Some(Condition::File(_) | Condition::Message(_)) => false,
        };
        if is_unblamed && is_own(&cause.name()) || !may_run() {
            return true;
        }
        let traced = experiment.execute_traced(plan);
        let Some(explained) = explain(&plan.config, &traced, None) else { return true };
        // A diagnosis may replace a file by a message, so only two of a kind tell bugs apart.
        if let Some((own, other)) = self.culprit.as_ref().zip(Condition::of(&explained))
            && discriminant(own) == discriminant(&other)
        {
            return *own == other;
        }
        let suspected = suspected_names(plan, &traced).unwrap_or_default();
        [cause.name(), explained.explanation.name].iter().chain(&suspected).any(is_own)
            // A file is to blame only for a failure that needs a power loss to discard something.
            && (!matches!(self.culprit, Some(Condition::File(_))) || !may_run() || needs_lost_data(plan, experiment.system()))
    }
}

/// Returns up to `count` seeds of a soak: the failing ones, those after them, and then the earlier ones. The later ones
/// are the better test, because the earlier ones have passed once.
fn seeds_to_try(seeds: &Seeds, failing: &[u64], count: usize) -> Vec<u64> {
    let last = failing.iter().filter_map(|seed| seeds.position(*seed)).max().unwrap_or(0);
    let later = (last..).map_while(|position| seeds.nth(position));
    let earlier = (0..last).filter_map(|position| seeds.nth(position));
    let others = later.chain(earlier).filter(|seed| !failing.contains(seed));
    failing.iter().copied().chain(others).take(count).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_seeds_after_a_failure_are_tried_before_those_that_have_passed() {
        assert_eq!(seeds_to_try(&Seeds::all(10..100), &[13], 4), [13, 14, 15, 16]);
        assert_eq!(seeds_to_try(&Seeds::all(10..15), &[11, 13], 6), [11, 13, 14, 10, 12]);
    }
}
