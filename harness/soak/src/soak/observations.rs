//! Totals what a soak has seen inside its servers: suspicions, a log rule that they have obeyed, and a project's tests.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use squall_engine::facts::{
    Finding, Findings, LeaderPattern, Suspicion, SuspicionKind, TestResults, TestTotals,
};
use squall_pipeline::record::RunLine;
use squall_report::pluralize;

/// The maximum number of groups of suspicions, and of patterns, that a soak tracks.
const GROUPS_MAX: usize = 100;

/// The observations of one seed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct SeedObservations {
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) suspicions: Vec<Suspicion>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    leader_pattern: Option<LeaderPattern>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    tests: Option<TestResults>,
}

impl SeedObservations {
    pub(super) fn new(findings: &Findings) -> Self {
        let pattern = |finding: &Finding| {
            if let Finding::LeaderPattern(found) = finding { Some(found.clone()) } else { None }
        };
        Self {
            suspicions: findings.suspicions().cloned().collect(),
            leader_pattern: findings.0.iter().find_map(pattern),
            tests: findings.tests().cloned(),
        }
    }
}

/// The seeds that have raised the same suspicion.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct SuspicionGroup {
    /// The suspicion as the smallest seed has raised it.
    #[serde(flatten)]
    pub suspicion: Suspicion,
    pub seeds: u64,
    pub first_seed: u64,
    /// The command that repeats the smallest seed.
    pub replay: String,
}

impl SuspicionGroup {
    /// Returns the group's title and its number of seeds.
    pub fn headline(&self) -> String {
        format!("{}: {}", self.suspicion.title(), pluralize(self.seeds, "seed"))
    }
}

#[derive(Clone, Debug, Default)]
pub(super) struct ObservationTally {
    groups: BTreeMap<(SuspicionKind, String), SuspicionGroup>,
    /// The number of seeds that have obeyed each pattern.
    leader_patterns: BTreeMap<String, u64>,
    /// True if some seed has not obeyed its pattern.
    has_broken_pattern: bool,
    tests: Option<TestResults>,
}

impl ObservationTally {
    pub(super) fn add(&mut self, run: &RunLine, seen: &SeedObservations) {
        for suspicion in &seen.suspicions {
            let key = (suspicion.kind, suspicion.subject.clone());
            let new = SuspicionGroup {
                suspicion: suspicion.clone(),
                seeds: 1,
                first_seed: run.seed,
                replay: run.replay.clone(),
            };
            if let Some(group) = self.groups.get_mut(&key) {
                let seeds = group.seeds + 1;
                *group =
                    SuspicionGroup { seeds, ..if run.seed < group.first_seed { new } else { group.clone() } };
            } else if self.groups.len() < GROUPS_MAX {
                self.groups.insert(key, new);
            }
        }
        if let Some(tests) = &seen.tests {
            self.tests.get_or_insert_default().add(tests);
        }
        let has_room = self.leader_patterns.len() < GROUPS_MAX;
        self.has_broken_pattern |= seen.leader_pattern.as_ref().is_some_and(|found| !found.is_obeyed);
        if let Some(found) = seen.leader_pattern.as_ref()
            && has_room
        {
            *self.leader_patterns.entry(found.pattern.clone()).or_default() += 1;
        }
    }

    pub(super) fn tests(&self) -> Option<TestTotals> {
        self.tests.as_ref().map(TestResults::totals)
    }

    /// Returns the groups of suspicions, the most frequent first.
    pub(super) fn groups(&self) -> Vec<SuspicionGroup> {
        let mut groups: Vec<_> = self.groups.values().cloned().collect();
        groups.sort_by_key(|group| u64::MAX - group.seeds);
        groups
    }

    /// Returns a table for the cluster file, unless some term has had two leaders.
    pub(super) fn offered_rule(&self) -> Option<String> {
        let is_obeyed = !self.has_broken_pattern
            && self.groups.keys().all(|(kind, _)| *kind != SuspicionKind::TwoLeaders);
        if !is_obeyed {
            return None;
        }
        let (pattern, _) = self.leader_patterns.iter().max_by_key(|(_, seeds)| **seeds)?;
        Some(format!(
            "[log_rules.one-leader]\npattern = '{pattern}'\nkey = \"term\"\ndetermines = \"server\"\nafter_crash = \"keep\""
        ))
    }
}
