//! Groups the files that get random names, as from `mkstemp`.
//!
//! File names are of one kind if they differ only in words that contain a digit. A third of random words have none, so
//! they are found by observation: temporary files that are each created once, in one directory, with names that differ
//! in one word. Call sites cannot tell, because Java and Python create all files from a few places in their runtimes.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use serde::{Deserialize, Serialize};
use squall_engine::facts::{FileOperation, ServerEventKind};
use squall_engine::trial::RunResult;
use squall_model::machine::{CrashPoint, path_pattern};

/// The number of random characters in a name from `mkstemp` or `mkdtemp`. No library uses fewer.
const RANDOM_LENGTH: usize = 6;
/// The number of names that show a random word within one run. Two, such as `header.tmp` and `footer.tmp`, may be fixed.
const NAMES_MIN: usize = 3;

/// The place of a word in a path: the text before it, its length, and the text after it. Numbers are masked.
type Slot = (String, usize, String);

/// The words of file names that are known to be random.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RandomNames(BTreeSet<Slot>);

impl RandomNames {
    /// Returns these words, and those that a run shows to be random.
    #[must_use]
    pub fn with_those_of(&self, outcome: &RunResult) -> Self {
        self.with_those_among(&temporary_files(outcome))
    }

    fn with_those_among(&self, paths: &BTreeSet<&str>) -> Self {
        let (mut all, mut counts) = (self.clone(), BTreeMap::<Slot, usize>::new());
        for path in paths {
            for (word, slot) in slots(path) {
                let count = counts.entry(slot.clone()).or_default();
                *count += 1;
                // A word with a digit is no part of the kind anyway, and its next value may have none.
                if *count >= NAMES_MIN || path[word].contains(char::is_numeric) {
                    all.0.insert(slot);
                }
            }
        }
        all
    }

    /// Returns the random words of a run. If it leaves a word in doubt, `repeat` must run it with other random decisions.
    pub(crate) fn by_comparison(outcome: &RunResult, repeat: impl FnOnce() -> Option<RunResult>) -> Self {
        let own = temporary_files(outcome);
        let mut names = Self::default().with_those_among(&own);
        let is_in_doubt = |path: &&str| slots(path).next().is_some() && names.numbered_path(path) == *path;
        if own.iter().any(is_in_doubt)
            && let Some(other) = repeat()
        {
            names.add_differences(&own, &temporary_files(&other));
        }
        names
    }

    fn add_differences(&mut self, one: &BTreeSet<&str>, other: &BTreeSet<&str>) {
        let [one, other] = [one - other, other - one].map(|paths| -> BTreeSet<Slot> {
            paths.into_iter().flat_map(slots).map(|(_, slot)| slot).collect()
        });
        self.0.extend(&one & &other);
    }

    /// Returns a crash point in which each random word of the path is replaced with a number.
    pub fn numbered(&self, call: &CrashPoint) -> CrashPoint {
        CrashPoint { file: self.numbered_path(&call.file), ..call.clone() }
    }

    fn numbered_path(&self, path: &str) -> String {
        let mut numbered = path.to_owned();
        let random =
            slots(path).filter(|(word, slot)| self.0.contains(slot) || looks_random(&path[word.clone()]));
        for (word, _) in random.collect::<Vec<_>>().into_iter().rev() {
            numbered.replace_range(word, "0");
        }
        numbered
    }
}

/// Returns the files that a run has created once, and renamed or removed.
fn temporary_files(outcome: &RunResult) -> BTreeSet<&str> {
    let mut files = BTreeMap::<&str, (u32, bool)>::new();
    for event in &outcome.node_events {
        if let ServerEventKind::CrashPoint(call) = &event.what
            && !call.has_returned
        {
            let (creations, is_gone) = files.entry(&call.file).or_default();
            *creations += u32::from(call.act == FileOperation::Create);
            *is_gone |= matches!(call.act, FileOperation::Rename { .. } | FileOperation::Remove);
        }
    }
    files.into_iter().filter(|(_, life)| *life == (1, true)).map(|(path, _)| path).collect()
}

/// Returns the words of a path's file name that could be random, each with its place.
fn slots(path: &str) -> impl Iterator<Item = (Range<usize>, Slot)> {
    let is_sign = |letter: char| !letter.is_ascii_alphanumeric();
    let mut start = path.rfind('/').map_or(0, |slash| slash + 1);
    path[start..].split_inclusive(is_sign).filter_map(move |piece| {
        let word = piece.trim_end_matches(is_sign);
        let range = start..start + word.len();
        start += piece.len();
        (word.len() >= RANDOM_LENGTH && word.contains(char::is_alphabetic)).then(|| {
            let slot = (path_pattern(&path[..range.start]), word.len(), path_pattern(&path[range.end..]));
            (range, slot)
        })
    })
}

/// Returns true for six letters in mixed case, which need no observation.
fn looks_random(word: &str) -> bool {
    let word = word.strip_prefix("tmp").unwrap_or(word);
    word.len() == RANDOM_LENGTH && word.contains(char::is_lowercase) && word[1..].contains(char::is_uppercase)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_random_words_become_numbers() {
        let numbered = |path| RandomNames::default().numbered_path(path);
        assert_eq!(numbered("sentinel.conf.CfDuhg"), "sentinel.conf.0");
        assert_eq!(numbered("größe/.tmpECFmOA"), "größe/.0");
        for name in ["currentEpoch.tmp", "WiredTiger.turtle", "Backup/LOCKED", ""] {
            assert_eq!(numbered(name), name);
        }
    }

    #[test]
    fn a_word_is_random_if_it_keeps_changing_in_one_place() {
        let seen = |paths: &[&str]| RandomNames::default().with_those_among(&paths.iter().copied().collect());
        for names in [seen(&["a/db.qwerty", "a/db.asdfgh", "a/db.zxcvbn"]), seen(&["a/db.q1erty"])] {
            let numbered =
                ["a/db.uiopas", "b/db.uiopas", "a/db.manifest"].map(|path| names.numbered_path(path));
            assert_eq!(numbered, ["a/db.0", "b/db.uiopas", "a/db.manifest"]);
        }
        assert_eq!(seen(&["header.tmp", "footer.tmp"]), RandomNames::default());

        let mut names = RandomNames::default();
        names.add_differences(&["header.tmp", ".qwerty"].into(), &["header.tmp", ".asdfgh"].into());
        assert_eq!(["header.tmp", ".zxcvbn"].map(|path| names.numbered_path(path)), ["header.tmp", ".0"]);
    }
}
