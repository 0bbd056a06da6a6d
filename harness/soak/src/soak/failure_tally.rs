//! Groups a soak's failures, so that no bug hides in the group of another.
//!
//! Failures belong together if they have the same mode and mistake, and blame the same file or message, or need the same
//! kinds of faults. Each group shows a shrunk failure if it has one: the best-explained, and the smallest among equals.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use squall_checker::{CheckKind, ViolationKind};
use squall_engine::trial::{RunSpec, SystemMode};
use squall_pipeline::experiment::TestedSystem;
use squall_pipeline::explanation::{name_of_mistake, name_of_violation};
use squall_pipeline::shrink::plan_size;
use squall_report::Explanation;

use super::config::SoakConfig;
use super::distribution::insert_bounded;
use super::evidence::Evidence;
use super::failure_details::Condition;
use super::failure_groups::{FailureExample, FailureGroup, StoredFailure, described_cause};
use super::known_causes::{EXACTLY, KnownCauses};
use super::next_step::NextStep;
use super::obstacle::Obstacle;
use super::result::FailureLine;
use super::seed_record::SeedRecord;
use super::workaround_trial::WorkaroundTrial;

/// The maximum number of failing seeds listed in a summary.
const FAILURES_NAMED_MAX: usize = 100;
/// The maximum number of seeds listed per failure group.
const SEEDS_MAX: usize = 10;

/// Counts failing seeds by mode, mistake and culprit.
#[derive(Clone, Debug, Default)]
pub(super) struct FailureTally {
    causes: BTreeMap<(String, String), BTreeMap<Option<Condition>, CauseSeeds>>,
    first: Vec<FailureLine>,
    /// The facts about the stored failures, by seed.
    evidence: BTreeMap<u64, Evidence>,
    pub(super) used_known_lines: BTreeSet<usize>,
}

/// The harm that a failure does, the worst first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Harm {
    WrongData,
    NoService,
    Other,
}

impl Harm {
    fn of(group: &FailureGroup) -> Self {
        match CheckKind::named(&group.check) {
            _ if ViolationKind::named(&group.kind) == Some(ViolationKind::Exit) => Self::NoService,
            Some(
                CheckKind::Availability
                | CheckKind::Health
                | CheckKind::Panic
                | CheckKind::Recovery
                | CheckKind::Start,
            ) => Self::NoService,
            Some(CheckKind::Settled | CheckKind::Suspicion) => Self::Other,
            _ => Self::WrongData,
        }
    }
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
    /// The number of those that `--known` does not cover.
    new: u64,
    /// The names of the seeds after their diagnosis, and before it.
    names: BTreeSet<String>,
    observed: BTreeSet<String>,
    first: Vec<FailureLine>,
    stored: BTreeSet<u64>,
}

impl CauseSeeds {
    fn add(&mut self, other: &Self) {
        (self.count, self.new) = (self.count + other.count, self.new + other.new);
        self.names.extend(other.names.iter().cloned());
        self.observed.extend(other.observed.iter().cloned());
        self.stored.extend(&other.stored);
        for failure in &other.first {
            insert_bounded(&mut self.first, failure.clone(), SEEDS_MAX, |failure| failure.seed);
        }
    }
}

/// A group, with the facts about it that `summary.json` omits.
pub(super) struct TalliedGroup {
    pub(super) group: FailureGroup,
    /// The names that its seeds had before and after their diagnosis.
    pub(super) names: BTreeSet<String>,
    /// The line of `--known` that covers it.
    known_line: String,
    culprit: Option<Condition>,
    /// Its stored failures, the best example first.
    pub(super) stored: Vec<FailureExample>,
    quality: Quality,
}

impl FailureTally {
    /// Counts a seed if it failed. A failure that a line with a condition covers is set apart.
    pub(super) fn add(&mut self, line: &SeedRecord, known: &KnownCauses) {
        let (Some(cause), Some(violation)) = (line.cause(), line.run.violations.first()) else { return };
        self.used_known_lines.extend(known.lines_used_by(line));
        let run = &line.run;
        let failure = FailureLine {
            seed: run.seed,
            check: violation.check.clone(),
            kind: violation.kind.clone(),
            message: violation.message.clone(),
            results: run.results.clone(),
        };
        insert_bounded(&mut self.first, failure.clone(), FAILURES_NAMED_MAX, |failure| failure.seed);
        let observed = line.observed_name.iter().chain([&cause]).cloned().collect();
        let (name, culprit) = match known.narrowed_name(line) {
            Some(narrowed) => (narrowed, None),
            None => (cause, line.details.as_ref().and_then(|details| details.culprit.clone())),
        };
        let is_protocol_known = SystemMode::from_name(&run.mode).description().is_protocol_known;
        let mistake = if is_protocol_known { &name } else { name_of_mistake(&name) };
        let culprits = self.causes.entry((run.mode.clone(), mistake.into())).or_default();
        culprits.entry(culprit).or_default().add(&CauseSeeds {
            count: 1,
            new: known.is_new_failure(line).into(),
            names: [name].into(),
            observed,
            first: vec![failure],
            stored: run.results.iter().map(|_| run.seed).collect(),
        });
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

    /// Returns a sort key that puts the simplest failure first, in the order of the shrinker.
    fn reading_effort(&self, failure: &StoredFailure) -> (u64, u64, u32, u32) {
        match (failure.shrunk.as_ref().map(plan_size), self.evidence.get(&failure.seed)) {
            (Some(size), _) => size.order(),
            (None, Some(own)) => (own.faults.len() as u64, own.operations, 0, own.topology.servers),
            (None, None) => (u64::MAX, 0, 0, 0),
        }
    }

    /// Returns the workarounds to try for a group that is not known, if any. `seeds` is the number of all seeds.
    pub(super) fn trial(
        &self,
        (system, config): (&TestedSystem, &SoakConfig),
        seeds: u64,
        TalliedGroup { group, names, culprit, stored, .. }: TalliedGroup,
    ) -> Option<WorkaroundTrial> {
        let (false, Some(example)) = (group.is_known, &group.example) else { return None };
        let obstacle = Obstacle {
            example: self.evidence.get(&example.seed)?,
            all: stored.iter().filter_map(|one| self.evidence.get(&one.seed)).collect(),
            fails_most_seeds: 2 * group.seeds > seeds,
        };
        let workarounds = obstacle.workarounds(system, &config.requested);
        let namesakes = self.causes.iter().filter(|((mode, mistake), _)| {
            *mode == group.mode && names.iter().any(|name| name_of_mistake(name) == mistake)
        });
        let needs_of_others = namesakes
            .flat_map(|(_, culprits)| culprits.keys().filter(|other| **other != culprit))
            .filter_map(
                |other| if let Some(Condition::Needs(kinds)) = other { Some(kinds.clone()) } else { None },
            )
            .collect();
        (!workarounds.is_empty()).then(|| WorkaroundTrial {
            needs_of_others,
            directory: example.results.clone().into(),
            workarounds,
            failing_seeds: group.first_seeds.clone(),
            names: names.into_iter().chain([name_of_violation(&group.check, &group.kind)]).collect(),
            culprit,
        })
    }

    /// Returns advice on how to get past a group that is not known.
    pub(super) fn next_step(
        &self,
        config: &SoakConfig,
        known: &KnownCauses,
        TalliedGroup { group, known_line, .. }: &TalliedGroup,
    ) -> Option<NextStep> {
        let (false, Some(example)) = (group.is_known, &group.example) else { return None };
        let example = self.evidence.get(&example.seed)?;
        let tried =
            example.workaround.as_ref().and_then(|tried| NextStep::with_workaround(config, known, tried));
        Some(
            tried
                .unwrap_or_else(|| NextStep::as_known(config, known, known_line, !example.faults.is_empty())),
        )
    }

    /// Returns the groups: the most harmful first, then the best-explained, then the most frequent.
    /// `stored` lists the failures whose runs were stored in full.
    pub(super) fn groups(&self, stored: &[StoredFailure]) -> Vec<TalliedGroup> {
        let mut groups = Vec::new();
        for ((mode, mistake), culprits) in &self.causes {
            for (culprit, seeds) in culprits {
                let mut one = self.group(mode, mistake, seeds, stored);
                let condition = culprit.as_ref().map(|culprit| format!(" {culprit}")).unwrap_or_default();
                if culprits.len() > 1 {
                    one.group.cause += &condition;
                }
                one.known_line += &condition;
                // A rerun decides whether a `file` line applies, and the built-in cluster has no broader names.
                let is_precise = matches!(culprit, Some(Condition::File(_)))
                    || SystemMode::from_name(mode).description().is_protocol_known;
                if !is_precise {
                    one.known_line += &format!(" {EXACTLY}");
                }
                one.culprit.clone_from(culprit);
                groups.push(one);
            }
        }
        groups.sort_by_key(|one| (Harm::of(&one.group), one.quality, Reverse(one.group.seeds)));
        groups
    }

    fn group(&self, mode: &str, mistake: &str, seeds: &CauseSeeds, stored: &[StoredFailure]) -> TalliedGroup {
        let cause = seeds.names.first().filter(|_| seeds.names.len() == 1).map_or(mistake, String::as_str);
        let mut own: Vec<_> = stored.iter().filter(|failure| seeds.stored.contains(&failure.seed)).collect();
        own.sort_by_key(|failure| {
            (failure.shrunk.is_none(), self.quality(failure), self.reading_effort(failure), failure.seed)
        });
        let best = own.first().copied();
        let group = FailureGroup {
            mode: mode.into(),
            cause: cause.into(),
            is_known: seeds.new == 0,
            check: seeds.first[0].check.clone(),
            kind: seeds.first[0].kind.clone(),
            faults: best.and_then(|failure| failure.shrunk.as_ref()).map(kinds),
            seeds: seeds.count,
            first_seeds: seeds.first.iter().map(|failure| failure.seed).collect(),
            example: best.map(example),
        };
        TalliedGroup {
            known_line: group.title(),
            culprit: None,
            group,
            names: seeds.observed.clone(),
            stored: own.iter().copied().map(example).collect(),
            quality: best.map_or(Quality::NotStored, |failure| self.quality(failure)),
        }
    }
}

/// Returns the distinct fault kinds in a plan, sorted.
fn kinds(plan: &RunSpec) -> Vec<String> {
    let mut kinds: Vec<String> = plan.faults.iter().map(|fault| fault.fault.name().to_owned()).collect();
    kinds.sort();
    kinds.dedup();
    kinds
}

fn example(failure: &StoredFailure) -> FailureExample {
    FailureExample {
        seed: failure.seed,
        message: failure.message.clone(),
        story: failure.story.clone().map(|explanation| Explanation { variations: None, ..explanation }),
        results: failure.folder.clone(),
        shrunk: failure.shrunk.as_ref().map(plan_size),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::test_experiments::experiment;
    use squall_checker::Verdict;
    use squall_pipeline::explanation::{Conclusion, OPEN_CAUSE};
    use squall_pipeline::record::{RunLine, ViolationLine};

    fn line(seed: u64, kind: &str) -> SeedRecord {
        let experiment = experiment("--clients 2 --ops 2");
        let outcome = experiment.execute(&experiment.spec(1));
        let mut run = RunLine::from_result(experiment.settings(), seed, &outcome, 1, String::new());
        run.verdict = Verdict::Invalid;
        run.results = Some(format!("failures/{seed}"));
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
        let plan = |nemesis| experiment(&format!("--nemesis {nemesis} --duration 500ms")).spec(seed);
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
            tally.add(&line(seed, kind), &KnownCauses::default());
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
                is_from_boot: false,
                conclusion: Conclusion::default(),
                workaround: None,
            };
            tally.evidence.insert(seed, evidence);
        }
        let examples: Vec<_> =
            tally.groups(&all).into_iter().map(|one| one.group.example.unwrap().seed).collect();
        assert_eq!(examples, [5, 4, 1]);
    }

    #[test]
    fn a_shrunk_failure_is_the_example_even_if_another_has_a_fuller_explanation() {
        let mut tally = FailureTally::default();
        (0..2).for_each(|seed| tally.add(&line(seed, "stale"), &KnownCauses::default()));
        let story = Some(Explanation { cause: Some("n1 did it.".into()), ..Explanation::default() });
        let all = [StoredFailure { story, ..stored(0, "stale", None) }, stored(1, "stale", Some("crash"))];
        assert_eq!(tally.groups(&all)[0].group.example.as_ref().map(|example| example.seed), Some(1));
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
                &KnownCauses::default(),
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
            .map(|TalliedGroup { group, .. }| {
                (group.cause.as_str(), group.seeds, group.example.as_ref().map(|example| example.seed))
            })
            .collect();
        assert_eq!(found, [("missed-write", 39, Some(2)), ("phantom", 1, None)]);
        assert_eq!(groups[0].group.first_seeds, [0, 1, 2, 3, 4, 5, 6, 8, 9, 10]);
        assert_eq!(tally.first().first().map(|failure| failure.seed), Some(0));
    }
}
