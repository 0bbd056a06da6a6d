//! Tracks program assertions that must be met by at least one seed of a soak.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::hash::Hasher;

use serde::{Deserialize, Serialize};
use siphasher::sip::SipHasher13;
use squall_engine::facts::{Assertion, Unmet};

/// Limits on the number of unmet assertions per seed record and on the characters in each assertion name.
const UNMET_MAX: usize = 1_000;
const NAME_MAX: usize = 300;

/// An assertion that was not met.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct UnmetAssertion {
    /// The [display name](Assertion::name), truncated to [`NAME_MAX`] characters.
    pub(crate) name: String,
    pub(crate) reason: Unmet,
}

impl fmt::Display for UnmetAssertion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.name, self.reason)
    }
}

/// The assertion results of one seed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct SeedAssertions {
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) unmet: Vec<UnmetAssertion>,
    /// Digests of the names of the met assertions. These names are never displayed, and digests keep the record short.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) met: Vec<String>,
}

impl SeedAssertions {
    pub(super) fn new<'a>(assertions: impl Iterator<Item = &'a Assertion>) -> Self {
        let mut results = Self::default();
        for assertion in assertions {
            let mut name = assertion.name();
            if let Some((end, _)) = name.char_indices().nth(NAME_MAX) {
                name.replace_range(end.., "…\"");
            }
            match assertion.unmet {
                Some(reason) => results.unmet.push(UnmetAssertion { name, reason }),
                None => results.met.push(digest(&name)),
            }
        }
        results.unmet.truncate(UNMET_MAX);
        results
    }
}

/// Returns the digest of an assertion name. Stored soaks depend on this function.
fn digest(name: &str) -> String {
    let mut hasher = SipHasher13::new();
    hasher.write(name.as_bytes());
    format!("{:012x}", hasher.finish() >> 16)
}

/// Assertion results accumulated over all seeds so far.
#[derive(Clone, Debug, Default)]
pub(super) struct AssertionTally {
    /// The assertions that some seed did not meet, keyed by digest.
    unmet: BTreeMap<String, UnmetAssertion>,
    met: BTreeSet<String>,
}

impl AssertionTally {
    pub(super) fn add(&mut self, seed: &SeedAssertions) {
        self.unmet.extend(seed.unmet.iter().map(|unmet| (digest(&unmet.name), unmet.clone())));
        self.met.extend(seed.met.iter().cloned());
    }

    /// Returns the assertions that no seed has met.
    pub(super) fn unmet(&self) -> BTreeSet<UnmetAssertion> {
        self.unmet
            .iter()
            .filter(|(digest, _)| !self.met.contains(*digest))
            .map(|(_, unmet)| unmet.clone())
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_assertion_is_met_if_any_seed_meets_it() {
        let assertion = |message: &str, unmet| Assertion { message: message.into(), unmet };
        let mut tally = AssertionTally::default();
        tally.add(&SeedAssertions::new(
            [assertion("a", Some(Unmet::NeverHeld)), assertion("b", Some(Unmet::NeverReached))].iter(),
        ));
        tally.add(&SeedAssertions::default());
        tally.add(&SeedAssertions::new([assertion("a", None)].iter()));
        let unmet: Vec<String> = tally.unmet().iter().map(ToString::to_string).collect();
        assert_eq!(unmet, ["the assertion \"b\" was never reached"]);
    }
}
