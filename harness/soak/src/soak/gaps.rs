//! What a soak has not tested, and what the user can do about it. A valid verdict says nothing about these gaps.
//!
//! What the user's flags exclude is no gap, because more seeds would not reach it.

use std::collections::BTreeMap;

use squall_pipeline::experiment::ExperimentConfig;
use squall_pipeline::swarm::faults::Class;

pub(super) use squall_engine::facts::Remedy;

/// The maximum number of subjects in a sentence. The summary's `checks` has all of them.
const NAMED_MAX: usize = 20;

/// A situation that occurred in no seed, or a state that no seed observed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Gap {
    /// A noun phrase, such as `a leader change`.
    subject: String,
    remedy: Remedy,
}

impl Gap {
    pub(super) fn new(subject: impl Into<String>, remedy: Remedy) -> Self {
        Self { subject: subject.into(), remedy }
    }
}

/// Returns the classes of faults that further seeds may draw. With a plan or a scenario, every seed has the same faults.
pub(super) fn faults_of_further_seeds(requested: &ExperimentConfig) -> Vec<Class> {
    if requested.plan.is_some() || requested.scenario.is_some() {
        return Vec::new();
    }
    let selection = requested.nemesis.as_deref().unwrap_or("all").parse();
    selection.map(|selection| Class::allowed_by(&selection)).unwrap_or_default()
}

/// Returns one sentence for each remedy. What a failure
/// has kept from being tested goes without saying if `has_new_failure` is set.
pub(super) fn sentences(gaps: &[Gap], has_new_failure: bool) -> Vec<String> {
    let mut subjects: BTreeMap<Remedy, Vec<&str>> = BTreeMap::new();
    for gap in gaps.iter().filter(|gap| !(has_new_failure && gap.remedy == Remedy::FixFailure)) {
        subjects.entry(gap.remedy).or_default().push(&gap.subject);
    }
    let sentence = |(remedy, subjects): (Remedy, Vec<&str>)| {
        let advice = match remedy {
            Remedy::FixFailure => "fix what ends the runs",
            Remedy::MoreSeeds => "run more seeds",
            Remedy::Configuration => "change the cluster file",
            Remedy::OtherFaults => "select other faults",
            Remedy::RepairOrRemove => "repair or remove it",
        };
        let (named, others) = subjects.split_at(subjects.len().min(NAMED_MAX));
        let others = if others.is_empty() { String::new() } else { format!(" and {} more", others.len()) };
        format!("{}{others}: {advice}", named.join(", "))
    };
    subjects.into_iter().map(sentence).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn gaps_with_the_same_remedy_share_a_sentence() {
        let gaps = [
            Gap::new("maintenance", Remedy::Configuration),
            Gap::new("a leader change", Remedy::MoreSeeds),
            Gap::new("a crash", Remedy::MoreSeeds),
        ];
        assert_eq!(
            sentences(&gaps, false),
            ["a leader change, a crash: run more seeds", "maintenance: change the cluster file"]
        );
        assert!(sentences(&[], false).is_empty());
    }

    #[test]
    fn further_seeds_have_only_the_faults_that_the_flags_allow() {
        let faults = |nemesis: &str| {
            faults_of_further_seeds(&ExperimentConfig {
                nemesis: Some(nemesis.into()),
                ..ExperimentConfig::default()
            })
        };
        assert!(faults("none").is_empty());
        assert!(faults("partition").iter().all(|class| *class == Class::Partition));
        assert!(
            faults("all").contains(&Class::PowerLoss) && faults("all").iter().any(|class| class.is_error())
        );
        assert!(
            faults("all,-power-loss").contains(&Class::Kill)
                && !faults("all,-power-loss").contains(&Class::PowerLoss)
        );
        let scenario = ExperimentConfig { scenario: Some("any".into()), ..ExperimentConfig::default() };
        assert!(faults_of_further_seeds(&scenario).is_empty());
    }
}
