//! Encodes and decodes a soak's assertion results as notes, which is how schema 1 files store them.
//!
//! Each seed record contains one note per unmet assertion, plus one note with short digests of the assertions that were
//! met. A resumed or merged soak can therefore reconstruct the same results.

use std::hash::Hasher;

use siphasher::sip::SipHasher13;
use squall_engine::compat::sentences::ASSERTION_CHECK;
use squall_engine::facts::Assertion;
use squall_engine::trial::run_summary::pluralize;

/// The prefix of the note that lists the met assertions.
const MET: &str = "assertions that were met:";
/// The prefix of the note that marks a soak as failed because of unmet assertions.
const REQUIRED: &str = "--require-assertions fails this soak: ";
/// Limits on the number of unmet assertions per seed record and on the characters in each assertion name.
const UNMET_MAX: usize = 1_000;
const NAME_MAX: usize = 300;

/// A parsed note from a seed record or a soak summary.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Note<'a> {
    /// An assertion was not met. `missing` is the human-readable reason.
    Unmet { digest: String, name: &'a str, missing: &'a str },
    /// The assertions with these digests were met.
    Met { digests: Vec<&'a str> },
    /// The soak failed because some assertions were not met by any seed.
    Required,
    /// The note is not about assertions.
    Other,
}

impl<'a> Note<'a> {
    pub(crate) fn read(note: &'a str) -> Self {
        if let Some(digests) = note.strip_prefix(MET) {
            return Self::Met { digests: digests.split_whitespace().collect() };
        }
        // The name of an assertion ends with a quote.
        match note.rfind('"').filter(|_| note.starts_with(ASSERTION_CHECK)) {
            Some(end) => {
                let (name, missing) = note.split_at(end + 1);
                Self::Unmet { digest: digest(name), name, missing: missing.trim_start() }
            }
            None if note.starts_with(REQUIRED) => Self::Required,
            None => Self::Other,
        }
    }
}

fn digest(name: &str) -> String {
    let mut hasher = SipHasher13::new();
    hasher.write(name.as_bytes());
    format!("{:012x}", hasher.finish() >> 16)
}

/// Encodes a run's assertion results as notes for its seed record.
pub(crate) fn of_seed<'a>(assertions: impl Iterator<Item = &'a Assertion>) -> Vec<String> {
    let (mut unmet, mut met) = (Vec::new(), String::new());
    for assertion in assertions {
        let whole = assertion.name();
        let name = whole
            .char_indices()
            .nth(NAME_MAX)
            .map_or_else(|| whole.clone(), |(end, _)| format!("{}…\"", &whole[..end]));
        match assertion.unmet {
            Some(missing) => unmet.push(format!("{name} {missing}")),
            None => met += &format!(" {}", digest(&name)),
        }
    }
    unmet.into_iter().take(UNMET_MAX).chain((!met.is_empty()).then(|| format!("{MET}{met}"))).collect()
}

/// Returns the note for a soak that fails because of `count` unmet assertions.
pub(crate) fn required(count: u64) -> String {
    format!("{REQUIRED}no seed met {}", pluralize(count, "assertion"))
}
