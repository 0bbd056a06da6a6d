//! What a soak has not tested, and what the user can do about it. A valid verdict says nothing about these gaps.

use std::collections::BTreeMap;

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

/// Returns one sentence for each remedy. `has_all_faults` is false if the user has restricted the faults. What a failure
/// has kept from being tested goes without saying if `has_new_failure` is set.
pub(super) fn sentences(gaps: &[Gap], has_all_faults: bool, has_new_failure: bool) -> Vec<String> {
    let mut subjects: BTreeMap<Remedy, Vec<&str>> = BTreeMap::new();
    for gap in gaps.iter().filter(|gap| !(has_new_failure && gap.remedy == Remedy::FixFailure)) {
        subjects.entry(gap.remedy).or_default().push(&gap.subject);
    }
    let sentence = |(remedy, subjects): (Remedy, Vec<&str>)| {
        let advice = match remedy {
            Remedy::FixFailure => "fix what ends the runs",
            Remedy::MoreSeeds if has_all_faults => "run more seeds",
            Remedy::MoreSeeds => "run more seeds, or allow more kinds of faults",
            Remedy::Configuration => "change the cluster file",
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
            sentences(&gaps, true, false),
            ["a leader change, a crash: run more seeds", "maintenance: change the cluster file"]
        );
        assert!(sentences(&gaps, false, false)[0].ends_with("or allow more kinds of faults"));
        assert!(sentences(&[], true, false).is_empty());
    }
}
