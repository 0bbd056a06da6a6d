//! Groups a soak's failures by mode and by the cause identified in their explanations.
//!
//! A thousand seeds that fail in the same way need one investigation. Each group shows its smallest stored failure.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::experiment::ClusterPlan;
use crate::explanation::OPEN_CAUSE;
use crate::shrink::PlanSize;
use squall_engine::trial::Explanation;
use squall_engine::trial::RunSpec;

use super::seed_line::SeedLine;
use super::statistics::{FailureLine, insert_bounded};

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
    /// The failure with the smallest plan; absent if none is stored in full.
    pub example: Option<FailureExample>,
}

impl FailureGroup {
    /// Returns the group's title, made of its mode and cause: `paxos missed-write`.
    pub fn title(&self) -> String {
        format!("{} {}", self.mode, self.cause)
    }

    /// Returns a one-sentence description of what caused the group's example failure.
    pub fn sentence(&self) -> &str {
        let Some(example) = &self.example else { return "No failure with this cause is stored in full." };
        example.story.as_ref().map_or(&example.message, |explanation| {
            explanation
                .cause
                .as_ref()
                .filter(|cause| !cause.starts_with(OPEN_CAUSE) && !cause.starts_with(OLD_OPEN_CAUSE))
                .unwrap_or(&explanation.headline)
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

/// The simplest failure in a group, shown as its example.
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
}

#[derive(Clone, Debug, Default)]
struct CauseSeeds {
    count: u64,
    first: Vec<FailureLine>,
}

impl FailureTally {
    /// Counts a seed if it failed.
    pub(super) fn add(&mut self, line: &SeedLine) {
        let (Some(cause), Some(violation)) = (line.cause(), line.run.violations.first()) else { return };
        let run = &line.run;
        let failure = FailureLine {
            seed: run.seed,
            check: violation.check.clone(),
            kind: violation.kind.clone(),
            message: violation.message.clone(),
            results: run.results.clone(),
        };
        insert_bounded(&mut self.first, failure.clone(), FAILURES_NAMED_MAX, |failure| failure.seed);
        let seeds = self.causes.entry((run.mode.clone(), cause)).or_default();
        seeds.count += 1;
        insert_bounded(&mut seeds.first, failure, SEEDS_MAX, |failure| failure.seed);
    }

    /// Returns the lowest-numbered failing seeds, with their violations.
    pub(super) fn first(&self) -> &[FailureLine] {
        &self.first
    }

    /// Groups the failures by cause, most frequent first. `stored` lists the failures whose runs were stored in full.
    pub(super) fn groups(&self, stored: &[StoredFailure]) -> Vec<FailureGroup> {
        let mut groups = Vec::new();
        for ((mode, cause), seeds) in &self.causes {
            let of_cause = |failure: &&StoredFailure| failure.mode == *mode && failure.cause == *cause;
            let easiest = stored.iter().filter(of_cause).min_by_key(|failure| reading_effort(failure));
            groups.push(FailureGroup {
                mode: mode.clone(),
                cause: cause.clone(),
                is_known: false,
                check: seeds.first[0].check.clone(),
                kind: seeds.first[0].kind.clone(),
                faults: easiest.and_then(|failure| failure.shrunk.clone()).map(|plan| kinds(&plan.into())),
                seeds: seeds.count,
                first_seeds: seeds.first.iter().map(|failure| failure.seed).collect(),
                example: easiest.map(example),
            });
        }
        groups.sort_by(|one, other| other.seeds.cmp(&one.seeds).then_with(|| one.mode.cmp(&other.mode)));
        groups
    }
}

/// Returns the distinct fault kinds in a plan, sorted.
fn kinds(plan: &RunSpec) -> Vec<String> {
    let mut kinds: Vec<String> = plan.faults.iter().map(|fault| fault.fault.name().to_owned()).collect();
    kinds.sort();
    kinds.dedup();
    kinds
}

/// Returns a sort key that puts the simplest failure first: fewest faults, then fewest operations and nodes.
fn reading_effort(failure: &StoredFailure) -> (bool, u64, u64, u32, u64) {
    let size = failure.shrunk.as_ref().map(PlanSize::from);
    let (faults, operations, nodes) =
        size.map_or((0, 0, 0), |size| (size.faults, size.operations, size.nodes));
    (size.is_none(), faults, operations, nodes, failure.seed)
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

    fn line(seed: u64, kind: &str) -> SeedLine {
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
        crate::soak::SeedRecord::new(run, &outcome, 0).line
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
    fn failures_with_one_cause_are_one_group_whether_or_not_they_were_shrunk() {
        let mut tally = FailureTally::default();
        for seed in (0..40).rev() {
            tally.add(&line(
                seed,
                match seed {
                    5 => "lost",
                    7 => "phantom",
                    _ => "stale",
                },
            ));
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
