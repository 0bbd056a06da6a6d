//! Reads the results of assertions from the notes of a seed, where early releases stored them and later ones repeated them.

use squall_engine::facts::Unmet;

use crate::soak::assertions::{SeedAssertions, UnmetAssertion};

/// The prefix of the note that lists the digests of the met assertions.
const MET: &str = "assertions that were met: ";

/// Returns the notes that stand for a seed's assertions.
pub(super) fn notes(SeedAssertions { unmet, met }: &SeedAssertions) -> Vec<String> {
    let met = (!met.is_empty()).then(|| format!("{MET}{}", met.join(" ")));
    unmet.iter().map(ToString::to_string).chain(met).collect()
}

/// Removes the notes that stand for assertions, and returns those assertions. They are `stored` if the line has that field.
pub(crate) fn take_assertions(notes: &mut Vec<String>, stored: Option<SeedAssertions>) -> SeedAssertions {
    if let Some(assertions) = stored {
        let repeated = self::notes(&assertions);
        notes.retain(|note| !repeated.contains(note));
        return assertions;
    }
    let mut assertions = SeedAssertions::default();
    for note in std::mem::take(notes) {
        if let Some(digests) = note.strip_prefix(MET) {
            assertions.met.extend(digests.split_whitespace().map(str::to_owned));
        } else if let Some(unmet) = parse_unmet(&note) {
            assertions.unmet.push(unmet);
        } else {
            notes.push(note);
        }
    }
    assertions
}

/// Parses the note for an assertion that was not met.
fn parse_unmet(note: &str) -> Option<UnmetAssertion> {
    let suffixes = [(" never held", Unmet::NeverHeld), (" was never reached", Unmet::NeverReached)];
    suffixes.into_iter().find_map(|(suffix, reason)| {
        let name = note.strip_suffix(suffix).filter(|name| name.starts_with("the assertion "))?;
        Some(UnmetAssertion { name: name.into(), reason })
    })
}
