//! Groups a soak's failures by mode and by the cause identified in their explanations.
//!
//! A thousand seeds that fail in the same way need one investigation. Each group shows its best-explained stored
//! failure, and the smallest one among equals.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use serde::{Deserialize, Serialize};

use crate::experiment::ClusterPlan;
use crate::explanation::OPEN_CAUSE;
use crate::shrink::PlanSize;
use squall_engine::trial::Explanation;
use squall_engine::trial::RunSpec;

use super::config::SoakConfig;
use super::evidence::Evidence;
use super::next_step::NextStep;
use super::result::FailureLine;
use super::seed_record::SeedRecord;
use super::statistics::insert_bounded;

/// The wording of [`OPEN_CAUSE`] in soaks stored by earlier releases.
const OLD_OPEN_CAUSE: &str = "The cause is open: no further run has proved one.";

/// The maximum number of failing seeds listed in a summary.
const FAILURES_NAMED_MAX: usize = 100;
/// The maximum number of seeds listed per failure group.
const SEEDS_MAX: usize = 10;

/// A failing run that is stored in full.
#[derive(Clone, Debug)]
pub struct StoredFailure {
    /// The seed that failed.
    pub seed: u64,
    /// The name of the cluster mode.
    pub mode: String,
    /// The name of the cause.
    pub cause: String,
    /// The explanation of the shrunk run if there is one, otherwise of the original run.
    pub story: Option<Explanation>,
    /// The description of the first violation, in one sentence.
    pub message: String,
    /// The run's results directory.
    pub folder: String,
    /// The shrunk plan, or `None` if the failure is not shrunk.
    pub shrunk: Option<ClusterPlan>,
}

/// Failures of a soak that have the same cause.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FailureGroup {
    /// The name of the cluster mode in which the seeds failed.
    pub mode: String,
    /// The name of the cause, such as `missed-write`.
    #[serde(default)]
    pub cause: String,
    /// True if the user has listed the cause as known.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_known: bool,
    /// The name of the check that failed for the group's lowest seed.
    pub check: String,
    /// The anomaly found for the smallest seed, such as `stale`.
    pub kind: String,
    /// The fault kinds in the example's shrunk plan, or `None` if no failure was shrunk.
    pub faults: Option<Vec<String>>,
    /// The number of failing seeds in the group.
    pub seeds: u64,
    /// The lowest-numbered failing seeds in the group.
    pub first_seeds: Vec<u64>,
    /// The best-explained failure, and the smallest among equals; absent if none is stored in full.
    pub example: Option<FailureExample>,
}

impl FailureGroup {
    /// Returns the group's title, made of its mode and cause: `paxos missed-write`.
    pub fn title(&self) -> String {
        format!("{} {}", self.mode, self.cause)
    }

    /// Returns a one-sentence description of what caused the group's example failure.
    pub fn sentence(&self) -> &str {
        let Some(example) = &self.example else { return "No failure of this group is stored in full." };
        example.story.as_ref().map_or(&example.message, |explanation| {
            described_cause(explanation).unwrap_or(&explanation.headline)
        })
    }

    /// Returns the explanation of the example as text, or one sentence if it has none.
    pub fn explanation(&self) -> String {
        let explanation = self.example.as_ref().and_then(|example| example.story.as_ref());
        explanation.map_or_else(|| self.sentence().into(), ToString::to_string)
    }

    #[doc(hidden)]
    #[deprecated(note = "renamed to `explanation`")]
    pub fn story(&self) -> String {
        self.explanation()
    }
}

/// The failure that a group shows as its example.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FailureExample {
    /// The seed of this failure.
    pub seed: u64,
    /// A one-sentence description of the run's first violation.
    pub message: String,
    /// The failure explanation, taken from the shrunk run if there is one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub story: Option<Explanation>,
    /// The run's results directory.
    pub results: String,
    /// The size of the shrunk plan; absent if the failure is not shrunk.
    pub shrunk: Option<PlanSize>,
}

/// Counts failing seeds by mode and cause.
#[derive(Clone, Debug, Default)]
pub(super) struct FailureTally {
    causes: BTreeMap<(String, String), CauseSeeds>,
    first: Vec<FailureLine>,
    /// The facts about the stored failures, by seed.
    evidence: BTreeMap<u64, Evidence>,
    /// The group names of the stored failures that a condition of `--known` sets apart, by seed.
    narrowed: BTreeMap<u64, String>,
}

/// How well a failure is explained, best first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Quality {
    Confirmed,
    DescribedWithParty,
    Described,
    Unexplained,
    NotStored,
}

#[derive(Clone, Debug, Default)]
struct CauseSeeds {
    count: u64,
    /// The names that the seeds had before counterfactual runs.
    observed: BTreeSet<String>,
    first: Vec<FailureLine>,
}

impl FailureTally {
    /// Counts a seed if it failed. `narrowed` replaces the name of its cause.
    pub(super) fn add(&mut self, line: &SeedRecord, narrowed: Option<String>) {
        let (Some(cause), Some(violation)) = (line.cause(), line.run.violations.first()) else { return };
        let run = &line.run;
        self.narrowed.extend(narrowed.clone().filter(|_| run.results.is_some()).map(|name| (run.seed, name)));
        let cause = narrowed.unwrap_or(cause);
        let failure = FailureLine {
            seed: run.seed,
            check: violation.check.clone(),
            kind: violation.kind.clone(),
            message: violation.message.clone(),
            results: run.results.clone(),
        };
        insert_bounded(&mut self.first, failure.clone(), FAILURES_NAMED_MAX, |failure| failure.seed);
        let seeds = self.causes.entry((run.mode.clone(), cause.clone())).or_default();
        seeds.observed.insert(line.observed_name.clone().unwrap_or(cause));
        seeds.count += 1;
        insert_bounded(&mut seeds.first, failure, SEEDS_MAX, |failure| failure.seed);
    }

    /// Returns the lowest-numbered failing seeds, with their violations.
    pub(super) fn first(&self) -> &[FailureLine] {
        &self.first
    }

    /// Reads the facts that rank a stored failure from its directory.
    pub(super) fn read_evidence(&mut self, failure: &StoredFailure) {
        let needs = failure.story.as_ref().map_or(&[][..], |explanation| &explanation.needs);
        if let Some(evidence) = Evidence::read(Path::new(&failure.folder), failure.shrunk.is_some(), needs) {
            self.evidence.insert(failure.seed, evidence);
        }
    }

    fn quality(&self, failure: &StoredFailure) -> Quality {
        let is_confirmed = self.evidence.get(&failure.seed).is_some_and(|evidence| evidence.is_confirmed);
        match failure.story.as_ref().filter(|explanation| described_cause(explanation).is_some()) {
            Some(_) if is_confirmed => Quality::Confirmed,
            Some(explanation) if explanation.party.is_some() => Quality::DescribedWithParty,
            Some(_) => Quality::Described,
            None => Quality::Unexplained,
        }
    }

    /// Returns a sort key that puts the simplest failure first: fewest faults, then fewest operations and nodes.
    fn reading_effort(&self, failure: &StoredFailure) -> (bool, u64, u64, u32) {
        match (failure.shrunk.as_ref().map(PlanSize::from), self.evidence.get(&failure.seed)) {
            (Some(size), _) => (false, size.faults, size.operations, size.nodes),
            (None, Some(own)) => (true, own.faults.len() as u64, own.operations, own.topology.servers),
            (None, None) => (true, u64::MAX, u64::MAX, u32::MAX),
        }
    }

    /// Returns the stored failures of a group, the best example first.
    fn ranked<'a>(&self, mode: &str, cause: &str, stored: &'a [StoredFailure]) -> Vec<&'a StoredFailure> {
        let mut own: Vec<_> = stored
            .iter()
            .filter(|failure| {
                failure.mode == mode && self.narrowed.get(&failure.seed).unwrap_or(&failure.cause) == cause
            })
            .collect();
        own.sort_by_key(|failure| (self.quality(failure), self.reading_effort(failure), failure.seed));
        own
    }

    /// Returns the names that a group's seeds had before counterfactual runs.
    pub(super) fn observed_names(&self, group: &FailureGroup) -> BTreeSet<String> {
        self.causes[&(group.mode.clone(), group.cause.clone())].observed.clone()
    }

    /// Returns advice on how to get past a group.
    pub(super) fn next_step(
        &self,
        config: &SoakConfig,
        group: &FailureGroup,
        stored: &[StoredFailure],
    ) -> Option<NextStep> {
        let example = group.example.as_ref()?;
        let failures = self.ranked(&group.mode, &group.cause, stored);
        let all: Vec<_> = failures.iter().filter_map(|failure| self.evidence.get(&failure.seed)).collect();
        NextStep::find(config, &example.results, self.evidence.get(&example.seed)?, &all)
    }

    /// Groups the failures by cause: the best-explained first, then the most frequent.
    /// `stored` lists the failures whose runs were stored in full.
    pub(super) fn groups(&self, stored: &[StoredFailure]) -> Vec<FailureGroup> {
        let mut groups = Vec::new();
        for ((mode, cause), seeds) in &self.causes {
            let best = self.ranked(mode, cause, stored).first().copied();
            let group = FailureGroup {
                mode: mode.clone(),
                cause: cause.clone(),
                is_known: false,
                check: seeds.first[0].check.clone(),
                kind: seeds.first[0].kind.clone(),
                faults: best.and_then(|failure| failure.shrunk.clone()).map(|plan| kinds(&plan.into())),
                seeds: seeds.count,
                first_seeds: seeds.first.iter().map(|failure| failure.seed).collect(),
                example: best.map(example),
            };
            groups.push((best.map_or(Quality::NotStored, |failure| self.quality(failure)), group));
        }
        groups.sort_by_key(|(quality, group)| (*quality, Reverse(group.seeds)));
        groups.into_iter().map(|(_, group)| group).collect()
    }
}

/// Returns the distinct fault kinds in a plan, sorted.
fn kinds(plan: &RunSpec) -> Vec<String> {
    let mut kinds: Vec<String> = plan.faults.iter().map(|fault| fault.fault.name().to_owned()).collect();
    kinds.sort();
    kinds.dedup();
    kinds
}

/// Returns the description of the cause, unless it only says that the cause is unconfirmed.
fn described_cause(explanation: &Explanation) -> Option<&String> {
    explanation
        .cause
        .as_ref()
        .filter(|cause| !cause.starts_with(OPEN_CAUSE) && !cause.starts_with(OLD_OPEN_CAUSE))
}

fn example(failure: &StoredFailure) -> FailureExample {
    FailureExample {
        seed: failure.seed,
        message: failure.message.clone(),
        story: failure.story.clone().map(|explanation| Explanation { variations: None, ..explanation }),
        results: failure.folder.clone(),
        shrunk: failure.shrunk.as_ref().map(PlanSize::from),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::experiment::tests::experiment;
    use squall_checker::Verdict;
    use squall_engine::trial::record::{RunLine, ViolationLine};

    fn line(seed: u64, kind: &str) -> SeedRecord {
        let experiment = experiment("--clients 2 --ops 2");
        let outcome = experiment.execute(&experiment.spec(1));
        let mut run = RunLine::from_result(experiment.settings(), seed, &outcome, 1, String::new());
        run.verdict = Verdict::Invalid;
        run.violations = vec![ViolationLine {
            check: "linearizable".into(),
            kind: kind.into(),
            key: None,
            message: "wrong".into(),
            operations: Vec::new(),
            cycle: None,
            longest_order: Vec::new(),
        }];
        crate::soak::SeedRecord::new(run, &outcome, 0)
    }

    fn stored(seed: u64, kind: &str, nemesis: Option<&str>) -> StoredFailure {
        let plan = |nemesis| experiment(&format!("--nemesis {nemesis} --duration 500ms")).plan(seed);
        StoredFailure {
            seed,
            mode: "paxos".into(),
            cause: kind.into(),
            story: None,
            message: "wrong".into(),
            folder: format!("failures/{seed}"),
            shrunk: nemesis.map(plan),
        }
    }

    #[test]
    fn the_best_explained_failure_leads() {
        let (mut tally, mut all) = (FailureTally::default(), Vec::new());
        let plan = experiment("--nemesis crash").spec(1);
        for (seed, kind, cause, is_confirmed, faults) in [
            (0, "frequent", OPEN_CAUSE, false, 8),
            (1, "frequent", OPEN_CAUSE, false, 1),
            (2, "frequent", OPEN_CAUSE, false, 4),
            (3, "described", OPEN_CAUSE, false, 1),
            (4, "described", "n1 did it.", false, 5),
            (5, "proved", "n1 did it.", true, 9),
        ] {
            tally.add(&line(seed, kind), None);
            let story = Some(Explanation { cause: Some(cause.into()), ..Explanation::default() });
            all.push(StoredFailure { story, ..stored(seed, kind, None) });
            let (faults, topology) = (vec![plan.faults[0].clone(); faults], plan.config.topology());
            let evidence = Evidence {
                is_confirmed,
                is_shrunk: false,
                faults,
                operations: 9,
                topology,
                needed: Vec::new(),
                unsynced: None,
            };
            tally.evidence.insert(seed, evidence);
        }
        let examples: Vec<_> =
            tally.groups(&all).into_iter().map(|group| group.example.unwrap().seed).collect();
        assert_eq!(examples, [5, 4, 1]);
    }

    #[test]
    fn failures_with_one_cause_are_one_group_whether_or_not_they_were_shrunk() {
        let mut tally = FailureTally::default();
        for seed in (0..40).rev() {
            tally.add(
                &line(
                    seed,
                    match seed {
                        5 => "lost",
                        7 => "phantom",
                        _ => "stale",
                    },
                ),
                None,
            );
        }
        let stored = [
            stored(1, "missed-write", Some("crash")),
            stored(2, "missed-write", Some("none")),
            stored(4, "missed-write", None),
        ];
        let groups = tally.groups(&stored);
        let found: Vec<_> = groups
            .iter()
            .map(|group| {
                (group.cause.as_str(), group.seeds, group.example.as_ref().map(|example| example.seed))
            })
            .collect();
        assert_eq!(found, [("missed-write", 39, Some(2)), ("phantom", 1, None)]);
        assert_eq!(groups[0].first_seeds, [0, 1, 2, 3, 4, 5, 6, 8, 9, 10]);
        assert_eq!(tally.first().first().map(|failure| failure.seed), Some(0));
    }
}
