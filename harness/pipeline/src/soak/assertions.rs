//! Tracks program assertions that must be met by at least one seed of a soak.

use std::collections::{BTreeMap, BTreeSet};

use squall_checker::Verdict;

use super::statistics::SoakSummary;
use crate::compat::assertion_notes::{Note, required};

/// Returns true if a seed's note encodes assertion results.
pub(super) fn is_about_assertions(note: &str) -> bool {
    Note::read(note) != Note::Other
}

/// Assertion results accumulated over all seeds so far.
#[derive(Clone, Debug, Default)]
pub(super) struct AssertionTally {
    /// The notes for assertions that some seed did not meet, keyed by assertion digest.
    unmet: BTreeMap<String, String>,
    met: BTreeSet<String>,
}

impl AssertionTally {
    pub(super) fn add(&mut self, notes: &[String]) {
        for note in notes {
            match Note::read(note) {
                Note::Unmet { digest, .. } => drop(self.unmet.insert(digest, note.clone())),
                Note::Met { digests } => self.met.extend(digests.into_iter().map(str::to_owned)),
                Note::Required | Note::Other => {}
            }
        }
    }

    /// Returns a note for each assertion that no seed has met.
    pub(super) fn unmet(&self) -> BTreeSet<&String> {
        self.unmet.iter().filter(|(digest, _)| !self.met.contains(*digest)).map(|(_, note)| note).collect()
    }
}

impl SoakSummary {
    /// Returns the name and reason for each assertion that no seed met.
    pub(crate) fn unmet_assertions(&self) -> Vec<(&str, &str)> {
        let unmet = |note| {
            if let Note::Unmet { name, missing, .. } = note { Some((name, missing)) } else { None }
        };
        self.common_remarks.iter().map(|note| Note::read(note)).filter_map(unmet).collect()
    }

    /// Marks the soak as invalid if any assertion was not met by any seed.
    pub fn require_assertions(&mut self) {
        let count = self.unmet_assertions().len() as u64;
        if count > 0 {
            self.common_remarks.push(required(count));
            (self.verdict, self.failure_probability_max) = (Verdict::Invalid, None);
        }
    }

    /// Returns true if the soak fails because of unmet assertions.
    pub fn fails_for_assertions(&self) -> bool {
        self.common_remarks.iter().any(|note| Note::read(note) == Note::Required)
    }
}

#[cfg(test)]
mod tests {
    use squall_engine::facts::{Assertion, Unmet};

    use super::*;
    use crate::compat::assertion_notes::of_seed;

    #[test]
    fn an_assertion_is_met_if_any_seed_meets_it() {
        let assertion = |message: &str, unmet| Assertion { message: message.into(), unmet };
        let mut tally = AssertionTally::default();
        tally.add(&of_seed(
            [assertion("a", Some(Unmet::NeverHeld)), assertion("b", Some(Unmet::NeverReached))].iter(),
        ));
        tally.add(&[]);
        tally.add(&of_seed([assertion("a", None)].iter()));
        assert_eq!(tally.unmet(), [&"the assertion \"b\" was never reached".to_owned()].into());
    }
}
