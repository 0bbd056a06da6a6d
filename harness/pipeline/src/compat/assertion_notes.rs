//! Converts typed assertion results to and from notes, the only form that [`SeedLine`] and [`SoakSummary`] can hold.
//!
//! Notes are parsed only if they come from a line that an older release stored, or from a caller of the released API.

use serde::{Deserialize, Serialize};
use squall_engine::compat::sentences::ASSERTION_CHECK;
use squall_engine::facts::Unmet;

use crate::soak::{SeedAssertions, SeedLine, SeedRecord, SoakResult, SoakSummary, UnmetAssertion};

/// The prefix of the note that lists the digests of the met assertions.
const MET: &str = "assertions that were met: ";

/// A line of `seeds.jsonl`. It repeats the assertions as notes, for programs that read it as a [`SeedLine`].
#[derive(Serialize, Deserialize)]
pub(crate) struct StoredSeed {
    #[serde(flatten)]
    line: SeedLine,
    /// Absent in lines stored by releases up to c160ee2.
    assertions: Option<SeedAssertions>,
}

impl From<SeedRecord> for StoredSeed {
    fn from(record: SeedRecord) -> Self {
        Self { assertions: Some(record.assertions.clone()), line: record.into_released() }
    }
}

impl From<StoredSeed> for SeedRecord {
    fn from(StoredSeed { mut line, assertions }: StoredSeed) -> Self {
        let Some(assertions) = assertions else { return Self::from_released(line) };
        let repeated = notes(&assertions);
        line.remarks.retain(|note| !repeated.contains(note));
        Self { line, assertions }
    }
}

impl SeedRecord {
    pub(super) fn into_released(mut self) -> SeedLine {
        self.line.remarks.extend(notes(&self.assertions));
        self.line
    }

    pub(super) fn from_released(mut line: SeedLine) -> Self {
        let mut assertions = SeedAssertions::default();
        for note in std::mem::take(&mut line.remarks) {
            if let Some(digests) = note.strip_prefix(MET) {
                assertions.met.extend(digests.split_whitespace().map(str::to_owned));
            } else if let Some(unmet) = parse_unmet(&note) {
                assertions.unmet.push(unmet);
            } else {
                line.remarks.push(note);
            }
        }
        Self { line, assertions }
    }
}

impl SoakResult {
    /// Converts a summary from the released API.
    pub(crate) fn from_released(summary: &SoakSummary) -> Self {
        let unmet_assertions = summary.common_remarks.iter().filter_map(|note| parse_unmet(note)).collect();
        Self {
            unmet_assertions,
            fails_for_assertions: summary.fails_for_assertions(),
            ..Self::new(summary.clone())
        }
    }
}

impl SoakSummary {
    /// Marks the soak as invalid if any assertion was not met by any seed.
    pub fn require_assertions(&mut self) {
        let mut result = SoakResult::from_released(self);
        result.require_assertions();
        *self = result.summary;
    }

    /// Returns true if [`require_assertions`](Self::require_assertions) has failed the soak.
    pub fn fails_for_assertions(&self) -> bool {
        self.common_remarks.iter().any(|note| note.starts_with(SoakResult::ASSERTIONS_REQUIRED))
    }
}

fn notes(SeedAssertions { unmet, met }: &SeedAssertions) -> Vec<String> {
    let met = (!met.is_empty()).then(|| format!("{MET}{}", met.join(" ")));
    unmet.iter().map(ToString::to_string).chain(met).collect()
}

fn parse_unmet(note: &str) -> Option<UnmetAssertion> {
    let suffixes = [(" never held", Unmet::NeverHeld), (" was never reached", Unmet::NeverReached)];
    suffixes.into_iter().find_map(|(suffix, reason)| {
        let name = note.strip_suffix(suffix).filter(|name| name.starts_with(ASSERTION_CHECK))?;
        Some(UnmetAssertion { name: name.into(), reason })
    })
}
