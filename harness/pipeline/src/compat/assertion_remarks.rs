//! Writes and reads the assertions of a soak in the notes of its files, where schema 1 has them.
//!
//! The line of a seed has a note for each assertion that it has not met, and one with short digests of those that it has. So a
//! resumed or merged soak finds the same ones.

use std::hash::Hasher;

use siphasher::sip::SipHasher13;
use squall_engine::compat::sentences::ASSERTION_CHECK;
use squall_engine::facts::Assertion;
use squall_engine::trial::run_summary::pluralize;

/// The beginning of the note that lists the met assertions.
const MET: &str = "assertions that were met:";
/// The beginning of the note of a soak that fails for its assertions.
const REQUIRED: &str = "--require-assertions fails this soak: ";
/// The largest number of unmet assertions in a line, and of characters of each.
const UNMET_MAX: usize = 1_000;
const NAME_MAX: usize = 300;

/// The fact that a note of a seed or a soak holds.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Remark<'a> {
    /// An assertion was not met. `missing` says in which way, for people.
    Unmet { digest: String, name: &'a str, missing: &'a str },
    /// The assertions with these digests were met.
    Met { digests: Vec<&'a str> },
    /// The soak fails for assertions that no seed has met.
    Required,
    /// The note is not about assertions.
    Other,
}

impl<'a> Remark<'a> {
    pub(crate) fn read(remark: &'a str) -> Self {
        if let Some(digests) = remark.strip_prefix(MET) {
            return Self::Met { digests: digests.split_whitespace().collect() };
        }
        // The name of an assertion ends with a quote.
        match remark.rfind('"').filter(|_| remark.starts_with(ASSERTION_CHECK)) {
            Some(end) => {
                let (name, missing) = remark.split_at(end + 1);
                Self::Unmet { digest: digest(name), name, missing: missing.trim_start() }
            }
            None if remark.starts_with(REQUIRED) => Self::Required,
            None => Self::Other,
        }
    }
}

fn digest(name: &str) -> String {
    let mut hasher = SipHasher13::new();
    hasher.write(name.as_bytes());
    format!("{:012x}", hasher.finish() >> 16)
}

/// Returns the notes about the assertions of a run, for the line of its seed.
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

/// Returns the note of a soak that fails for so many assertions.
pub(crate) fn required(count: u64) -> String {
    format!("{REQUIRED}no seed met {}", pluralize(count, "assertion"))
}
