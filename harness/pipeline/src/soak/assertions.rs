//! The assertions that programs must meet at least once in a soak, in any seed.
//!
//! The line of a seed has a remark for each assertion that it has not met, and one with short digests of those that it has. So a
//! resumed or merged soak finds the same ones.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::Hasher;

use siphasher::sip::SipHasher13;
use squall_checker::Verdict;
use squall_programs::ASSERTION_CHECK;

use squall_engine::trial::Outcome;
use squall_engine::trial::run_summary::pluralize;

use super::statistics::SoakSummary;

/// The beginning of the remark that lists the met assertions.
const MET: &str = "assertions that were met:";
/// The beginning of the remark of a soak that fails for its assertions.
const REQUIRED: &str = "--require-assertions fails this soak: ";
/// The largest number of unmet assertions in a line, and of characters of each.
const UNMET_MAX: usize = 1_000;
const NAME_MAX: usize = 300;

/// Returns true for a remark about the assertions of a seed.
pub(super) fn is_about_assertions(remark: &str) -> bool {
    remark.starts_with(ASSERTION_CHECK) || remark.starts_with(MET)
}

/// Splits the remark about an unmet assertion into its name, which ends with a quote, and what is missing.
fn split(remark: &str) -> Option<(&str, &str)> {
    let end = remark.rfind('"').filter(|_| remark.starts_with(ASSERTION_CHECK))?;
    Some((&remark[..=end], remark[end + 1..].trim_start()))
}

fn digest(name: &str) -> String {
    let mut hasher = SipHasher13::new();
    hasher.write(name.as_bytes());
    format!("{:012x}", hasher.finish() >> 16)
}

/// Returns the remarks about the assertions of a run, for the line of its seed.
pub(super) fn remarks(outcome: &Outcome) -> Vec<String> {
    let (mut unmet, mut met) = (Vec::new(), String::new());
    for check in outcome.checks.iter().filter(|check| check.check.starts_with(ASSERTION_CHECK)) {
        let end = check.check.char_indices().nth(NAME_MAX);
        let name = end.map_or_else(|| check.check.clone(), |(end, _)| format!("{}…\"", &check.check[..end]));
        match &check.reason {
            Some(missing) => unmet.push(format!("{name} {missing}")),
            None => met += &format!(" {}", digest(&name)),
        }
    }
    unmet.into_iter().take(UNMET_MAX).chain((!met.is_empty()).then(|| format!("{MET}{met}"))).collect()
}

/// The assertions of all seeds so far.
#[derive(Clone, Debug, Default)]
pub(super) struct AssertionTally {
    /// The remarks about assertions that a seed has not met, by their digests.
    unmet: BTreeMap<String, String>,
    met: BTreeSet<String>,
}

impl AssertionTally {
    pub(super) fn add(&mut self, remarks: &[String]) {
        for remark in remarks {
            self.unmet.extend(split(remark).map(|(name, _)| (digest(name), remark.clone())));
            self.met
                .extend(remark.strip_prefix(MET).unwrap_or_default().split_whitespace().map(str::to_owned));
        }
    }

    /// Returns a remark for each assertion that no seed has met.
    pub(super) fn unmet(&self) -> BTreeSet<&String> {
        self.unmet
            .iter()
            .filter(|(digest, _)| !self.met.contains(*digest))
            .map(|(_, remark)| remark)
            .collect()
    }
}

impl SoakSummary {
    /// Returns the assertions that no seed has met: the name of each, and what is missing.
    pub(crate) fn unmet_assertions(&self) -> Vec<(&str, &str)> {
        self.common_remarks.iter().filter_map(|remark| split(remark)).collect()
    }

    /// Makes the soak invalid if no seed has met one of the assertions.
    pub fn require_assertions(&mut self) {
        let count = self.unmet_assertions().len() as u64;
        if count > 0 {
            self.common_remarks.push(format!("{REQUIRED}no seed met {}", pluralize(count, "assertion")));
            (self.verdict, self.failure_probability_max) = (Verdict::Invalid, None);
        }
    }

    /// Returns true if the soak fails for assertions that no seed has met.
    pub fn fails_for_assertions(&self) -> bool {
        self.common_remarks.iter().any(|remark| remark.starts_with(REQUIRED))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_assertion_is_met_if_any_seed_meets_it() {
        let [a, b] = ["a", "b"].map(|name| format!("{ASSERTION_CHECK}{name:?}"));
        let mut tally = AssertionTally::default();
        tally.add(&[format!("{a} never held"), format!("{b} was never reached")]);
        tally.add(&[]);
        tally.add(&[format!("{MET} {}", digest(&a))]);
        assert_eq!(tally.unmet(), [&format!("{b} was never reached")].into());
    }
}
