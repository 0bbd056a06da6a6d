//! Counts a file's errors, statuses and flags and how each was interpreted. Records an ambiguity for those with several
//! plausible interpretations.

use std::borrow::Cow;

use super::columns::Columns;
use super::outcome::{AmbiguityCause, Outcome, Plausible, Signals, observes_absence};
use super::words::{ErrorKind, matches, pattern};
use crate::format::ambiguity::{Ambiguity, Choice, MapPairs, Strictness};
use crate::format::error::shortened;
use crate::format::functions::Signature;
use crate::format::outcomes::OutcomeCount;
use crate::format::outcomes::OutcomeInterpretation::{
    self, Absent, Completed, Failed, Indeterminate, Mismatch,
};
use crate::format::recording::Notes;
use crate::hash::{HashSet, IndexMap, IndexSet};
use crate::sort::SharedSort;

/// The maximum number of distinct outcome strings. Beyond this, strings are grouped by prefix.
const TEXTS_MAX: usize = 100;
/// The prefix lengths, in characters, tried when grouping outcome strings.
const BEGINNINGS: [usize; 4] = [24, 8, 1, 0];

/// An operation that did not complete normally.
pub(crate) struct Ended<'e> {
    pub(crate) signals: Signals,
    pub(crate) signature: Signature,
    pub(crate) function: &'e str,
    pub(crate) key: Option<&'e str>,
    pub(crate) error: Option<&'e str>,
    /// The status or flag verbatim, such as `failed` or `swapped=false`.
    pub(crate) status: &'e str,
    pub(crate) offset: usize,
}

/// A distinct error or status string and its plausible interpretations.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct OutcomeLabel {
    text: String,
    signature: Signature,
    plausible: Plausible,
}

/// Counts operations by their recorded error or status.
#[derive(Debug, Default)]
pub(crate) struct OutcomeLog {
    /// For each outcome string, the number of operations and the byte offset of the first one.
    counts: IndexMap<OutcomeLabel, (usize, usize)>,
    /// True if any operation completed normally.
    pub(crate) has_completed: bool,
    /// True if any read or compare-and-set completed normally.
    pub(crate) has_certain_result: bool,
    /// True if any read completed and returned nil.
    pub(crate) has_nil_reads: bool,
}

impl OutcomeLog {
    /// Determines an operation's outcome and counts it.
    pub(crate) fn read(&mut self, ended: &Ended<'_>, given: &Columns) -> Outcome {
        let Ended { signals, signature, .. } = *ended;
        // A false flag or a failure means something different for each function.
        let is_denial = signals.error == ErrorKind::None
            && (signals.is_vague || signals.lacks_flag || signals.success == Some(false));
        let written = match ended.error {
            Some(error) => Cow::Borrowed(error),
            None if is_denial => Cow::Owned(format!("{} {}", ended.function, ended.status)),
            None => Cow::Borrowed(ended.status),
        };
        let text = pattern(&written, ended.key.filter(|_| ended.error.is_some()));
        // A string may be mapped to several meanings, each applying to the operations it makes sense for.
        let meanings = match signature {
            Signature::Query => [Absent, Completed, Indeterminate, Failed, Mismatch],
            Signature::Cas => [Mismatch, Completed, Indeterminate, Failed, Absent],
            _ => [Completed, Indeterminate, Failed, Mismatch, Absent],
        };
        let is_given = |reading: &OutcomeInterpretation| {
            given.outcomes(*reading).any(|given| given == text || (given != "*" && matches(given, &written)))
        };
        let plausible =
            meanings.into_iter().find(is_given).map_or_else(|| signals.plausible(signature), Plausible::only);
        self.add(OutcomeLabel { text, signature, plausible }, (1, ended.offset));
        Outcome::new(plausible.usual, signature)
    }

    /// Counts operations that are indeterminate because they have no completion.
    pub(crate) fn add_uncompleted(&mut self, text: &str, count: usize) {
        let (signature, plausible) = (Signature::Other, Plausible::only(Indeterminate));
        if count > 0 {
            self.add(OutcomeLabel { text: text.to_owned(), signature, plausible }, (count, usize::MAX));
        }
    }

    fn add(&mut self, label: OutcomeLabel, (count, offset): (usize, usize)) {
        self.counts.entry(label).or_insert((0, offset)).0 += count;
    }

    /// Merges in the log from a later chunk of the file.
    pub(crate) fn merge(&mut self, later: Self) {
        self.has_completed |= later.has_completed;
        self.has_certain_result |= later.has_certain_result;
        self.has_nil_reads |= later.has_nil_reads;
        later.counts.into_iter().for_each(|(label, count)| self.add(label, count));
    }

    /// Adds the counts and ambiguities to a recording's notes.
    pub(crate) fn finish(mut self, notes: &mut Notes) {
        notes.has_certain_result = self.has_certain_result;
        self.rule_out();
        for chars in BEGINNINGS {
            if self.counts.len() > TEXTS_MAX {
                for (mut label, count) in std::mem::take(&mut self.counts) {
                    if let Some((end, _)) = label.text.char_indices().nth(chars) {
                        label.text.replace_range(end.., if chars == 0 { "**" } else { "*" });
                    }
                    self.add(label, count);
                }
            }
        }
        let mut listed: IndexMap<(&str, OutcomeInterpretation), usize> = IndexMap::default();
        for (OutcomeLabel { text, signature, plausible }, (count, _)) in &self.counts {
            let is_failure = plausible.usual == Absent && !observes_absence(*signature);
            *listed.entry((text, if is_failure { Failed } else { plausible.usual })).or_default() += count;
        }
        let listed = listed.into_iter().map(|((text, reading), count)| OutcomeCount {
            text: text.to_owned(),
            count,
            reading,
        });
        notes.outcomes = listed.collect();
        notes.outcomes.sort_shared_by_key(|outcome| usize::MAX - outcome.count);
        notes.ambiguities.extend(self.status_ambiguities().into_iter().chain(self.error_ambiguity()));
    }

    /// Discards interpretations that the rest of the file contradicts.
    fn rule_out(&mut self) {
        let has = |is: &dyn Fn(&OutcomeLabel) -> bool| self.counts.keys().any(is);
        let shows_absence = self.has_nil_reads
            || has(&|it| it.signature == Signature::Query && it.plausible == Plausible::only(Absent));
        let shows_mismatch =
            has(&|it| it.plausible.usual == Mismatch && it.plausible.cause != AmbiguityCause::NoEvidence);
        let denies_writes =
            has(&|it| it.signature != Signature::Cas && it.plausible.cause == AmbiguityCause::Denial);
        let stores_fail =
            has(&|it| it.signature == Signature::Store && it.plausible.cause == AmbiguityCause::Denial);
        // A write cannot fail because its key is absent. An error without text, such as Go's `{}`, may differ each
        // time.
        let is_of_write =
            |it: &&OutcomeLabel| it.signature == Signature::Store && it.text.contains(char::is_alphabetic);
        let of_writes: HashSet<String> =
            self.counts.keys().filter(is_of_write).map(|it| it.text.clone()).collect();
        for (mut label, count) in std::mem::take(&mut self.counts) {
            let is_certain = match (label.plausible.cause, label.signature) {
                (AmbiguityCause::NoEvidence, _) if of_writes.contains(&label.text) => true,
                (AmbiguityCause::NoEvidence, Signature::Query) => shows_absence,
                (AmbiguityCause::NoEvidence, _) => shows_mismatch,
                // If only compare-and-sets have a false flag, it says whether they swapped.
                (AmbiguityCause::Denial, Signature::Cas) => {
                    label.plausible.usual == Mismatch && !denies_writes
                }
                _ => false,
            };
            // If plain writes also report failure, a delete's failure flag is not its result.
            if stores_fail
                && (label.signature, label.plausible.cause) == (Signature::Delete, AmbiguityCause::Denial)
            {
                label.plausible.strictest = Failed;
            }
            if is_certain {
                label.plausible = Plausible::only(label.plausible.usual);
            }
            self.add(label, count);
        }
    }

    /// Builds `--map` entries for the error and status strings in `texts`. `choose` picks an interpretation for each
    /// kind of operation that reported the string.
    fn pairs(&self, texts: &IndexSet<&str>, choose: &dyn Fn(Plausible) -> OutcomeInterpretation) -> MapPairs {
        let labels = self.counts.keys().filter(|label| texts.contains(label.text.as_str()));
        let pairs: IndexSet<_> = labels.map(|it| (choose(it.plausible).name(), it.text.clone())).collect();
        pairs.into_iter().collect()
    }

    /// Returns an ambiguity for each unrecognized status.
    fn status_ambiguities(&self) -> Vec<Ambiguity> {
        let mut offsets: IndexMap<&str, usize> = IndexMap::default();
        for (label, (_, offset)) in
            self.counts.iter().filter(|(it, _)| it.plausible.cause == AmbiguityCause::UnknownStatus)
        {
            offsets.entry(&label.text).or_insert(*offset);
        }
        let ambiguity = |(index, (text, offset)): (usize, (&str, usize))| {
            let pairs = |choose: &dyn Fn(Plausible) -> OutcomeInterpretation| {
                self.pairs(&[text].into_iter().collect(), choose)
            };
            let choices = vec![
                Choice::new(pairs(&|_| Indeterminate)),
                Choice::new(pairs(&|_| Completed)),
                Choice { pairs: pairs(&|it| it.strictest), strictness: Strictness::Stricter },
            ];
            let question = format!("the status `{text}` is not known");
            // Some status must mean success, and the first operations of a test usually succeed.
            Ambiguity {
                likely: usize::from(!self.has_completed && index == 0),
                ..Ambiguity::new(offset, question, choices)
            }
        };
        offsets.into_iter().enumerate().map(ambiguity).collect()
    }

    /// Returns a single ambiguity covering all ambiguous outcomes other than unrecognized statuses.
    fn error_ambiguity(&self) -> Option<Ambiguity> {
        let is_open = |it: &Plausible| it.laxest != it.strictest && it.cause != AmbiguityCause::UnknownStatus;
        let open: Vec<_> = self.counts.iter().filter(|(label, _)| is_open(&label.plausible)).collect();
        let (first, (_, offset)) = *open.iter().min_by_key(|(_, (_, offset))| *offset)?;
        let texts: IndexSet<&str> = open.iter().map(|(label, _)| label.text.as_str()).collect();
        let mut choices = vec![Choice::new(self.pairs(&texts, &|it| it.usual))];
        for (pairs, strictness) in [
            (self.pairs(&texts, &|it| it.laxest), Strictness::Laxer),
            (self.pairs(&texts, &|it| it.strictest), Strictness::Stricter),
        ] {
            choices.extend((pairs != choices[0].pairs).then_some(Choice { pairs, strictness }));
        }
        let others = match texts.len() - 1 {
            0 => String::new(),
            1 => ", and one other outcome is also ambiguous".to_owned(),
            others => format!(", and {others} other outcomes are also ambiguous"),
        };
        let Plausible { laxest, strictest, .. } = first.plausible;
        let question = format!("`{}` may mean {strictest} or {laxest}{others}", shortened(&first.text, 100));
        // A write that reportedly failed but is later read most likely timed out.
        let is_denial = open.iter().all(|(label, _)| label.plausible.cause == AmbiguityCause::Denial);
        // But if no plain write has failed, the flag of a delete or a compare-and-set is its result.
        let is_conditional =
            |label: &OutcomeLabel| matches!(label.signature, Signature::Delete | Signature::Cas);
        let is_denial = is_denial && !open.iter().all(|(label, _)| is_conditional(label));
        let is_hint_of_delete = |it: &OutcomeLabel| {
            (it.signature, it.plausible.cause) == (Signature::Delete, AmbiguityCause::Hint)
        };
        let likely = if open.iter().all(|(label, _)| is_hint_of_delete(label)) {
            choices.len() - 1
        } else {
            usize::from(is_denial)
        };
        (choices.len() > 1).then(|| Ambiguity { likely, ..Ambiguity::new(*offset, question, choices) })
    }
}
