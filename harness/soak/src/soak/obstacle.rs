//! Chooses the workarounds for a group of failures. They follow from the conclusion about its example.
//!
//! A shallow bug hides deeper ones: a missing fsync fails nearly every seed that has a power loss. But the next bug
//! usually needs crashes and partitions too, so excluding those is the last resort.

use std::cmp::Reverse;

use squall_engine::nemesis::{Family, FaultName, FaultSelection, PlannedFaultSpec, Target};
use squall_model::machine::path_pattern;
use squall_pipeline::experiment::{ExperimentConfig, TestedSystem};
use squall_pipeline::explanation::Culprit;

use super::evidence::Evidence;
use super::workaround::{Workaround, selection_without};

const POWER_LOSS: FaultName = FaultName::Kind("lose-unsynced");
const TORN_WRITE: FaultName = FaultName::Kind("torn-write");
const FAILED_SYNC: FaultName = FaultName::Kind("failed-sync");
/// The exclusions that take away the faults that most bugs need.
const BROAD: [FaultName; 3] = [POWER_LOSS, FaultName::Kind("crash"), FaultName::Family(Family::Partition)];

/// A group of failures to get past.
pub(super) struct Obstacle<'a> {
    pub(super) example: &'a Evidence,
    /// All stored failures of the group.
    pub(super) all: Vec<&'a Evidence>,
    /// True if listing the group as known would leave few seeds for other bugs.
    pub(super) fails_most_seeds: bool,
}

impl Obstacle<'_> {
    /// Returns the workarounds to try, the narrowest first.
    pub(super) fn workarounds(&self, system: &TestedSystem, requested: &ExperimentConfig) -> Vec<Workaround> {
        let (example, mut all) = (self.example, Vec::new());
        if let Some(Culprit::Unsynced(path)) = &example.conclusion.culprit {
            // A new file also needs an fsync of its directory.
            let directory = path.rsplit_once('/').map_or("", |(parent, _)| parent);
            all.push(Workaround::AssumeSynced(vec![path_pattern(path)]));
            if !path.is_empty() {
                all.push(Workaround::AssumeSynced(vec![path_pattern(directory), path_pattern(path)]));
            }
        }
        if requested.plan.is_some() || requested.scenario.is_some() || example.faults.is_empty() {
            return all;
        }
        if example.is_from_boot && example.conclusion.is_during_boot {
            all.push(Workaround::SpareFirstBoot);
        }
        let Some(name) = self.fault_to_exclude() else { return all };
        let fault = || name.as_excluded().to_owned();
        let roles = self.roles_hit_by(name, system).into_iter();
        all.extend(roles.map(|role| Workaround::ExcludeFromRole { role, fault: fault() }));
        let leaves_faults =
            selection_without(requested, name).is_some_and(|rest| rest.check(&example.topology).is_ok());
        if leaves_faults && (self.fails_most_seeds || !BROAD.contains(&name)) {
            all.push(Workaround::Exclude(fault()));
        }
        all
    }

    /// Returns the roles that take part in each of the example's faults of one kind.
    fn roles_hit_by(&self, name: FaultName, system: &TestedSystem) -> Vec<String> {
        let roles_of = |planned: &PlannedFaultSpec| -> Vec<String> {
            let actor = planned.on.as_ref().and_then(|trigger| trigger.of);
            let role = |target| match if target == Target::Actor { actor? } else { target } {
                Target::Server(server) => system.role_of(server),
                _ => None,
            };
            planned.fault.targets().into_iter().filter_map(role).collect()
        };
        let hit = self.example.faults.iter().filter(|planned| is_avoided(planned, name)).map(roles_of);
        let mut common = hit
            .reduce(|common, own| common.into_iter().filter(|role| own.contains(role)).collect())
            .unwrap_or_default();
        common.dedup();
        common
    }

    /// Returns the exclusion that avoids the example and most of its group, or `None` if nothing singles one out.
    fn fault_to_exclude(&self) -> Option<FaultName> {
        let example = self.example;
        let count_in = |failure: &Evidence, name: &FaultName| {
            failure.faults.iter().filter(|planned| is_avoided(planned, *name)).count()
        };
        let of_culprit = match example.conclusion.culprit {
            Some(Culprit::FailedSync(_)) => Some(FAILED_SYNC),
            Some(Culprit::InterruptedWrite(_)) => Some(TORN_WRITE),
            _ => None,
        };
        if let Some(name) = of_culprit.filter(|name| count_in(example, name) > 0) {
            return Some(name);
        }
        let mut candidates = example.needed.clone();
        if candidates.is_empty() {
            // Without a run that shows which fault is needed, only an exclusion of all of them is sure to help.
            candidates.extend(example.faults.iter().flat_map(|planned| planned.fault.avoided_by()));
            candidates.retain(|name| count_in(example, name) == example.faults.len());
            candidates.retain(|name| example.is_shrunk || !BROAD.contains(name));
        }
        if example.conclusion.fails_without_loss {
            candidates.retain(|name| ![POWER_LOSS, TORN_WRITE].contains(name));
        }
        let avoided =
            |name: &FaultName| self.all.iter().filter(|failure| count_in(failure, name) > 0).count();
        // A narrow exclusion is worth a few failures that it does not avoid.
        let is_narrow = |name: &FaultName| !BROAD.contains(name) && 2 * avoided(name) > self.all.len();
        candidates.into_iter().min_by_key(|name| (!is_narrow(name), Reverse(avoided(name))))
    }
}

/// Returns true if an exclusion removes a fault, or limits what it loses.
fn is_avoided(planned: &PlannedFaultSpec, name: FaultName) -> bool {
    planned.fault.avoided_by().contains(&name) || FaultSelection::ALL.without(name).excludes(&planned.fault)
}
