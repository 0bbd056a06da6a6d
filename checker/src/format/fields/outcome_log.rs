//! Counts a file's errors, statuses and flags and how each was interpreted. Records an ambiguity for those with several
//! plausible interpretations.

use std::borrow::Cow;

use super::columns::Columns;
use super::failed_writes;
use super::outcome::{AmbiguityCause, Outcome, Plausible, Signals, observes_absence};
use super::words::{ErrorKind, matches, pattern};
use crate::format::ambiguity::{Ambiguity, AmbiguousOutcome, Choice, MapPairs, Strictness};
use crate::format::error::shortened;
use crate::format::functions::{Signature, returns_next_element};
use crate::format::outcomes::OutcomeCount;
use crate::format::outcomes::OutcomeInterpretation::{
    self, Absent, Completed, Failed, Indeterminate, Mismatch,
};
use crate::format::raw::{Ending, RawOperation};
use crate::format::recording::Recording;
use crate::hash::{IndexMap, IndexSet};
use crate::sort::SharedSort;
use crate::value::Value;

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

/// The entry of an [`OutcomeLog`] that counted a record.
#[derive(Clone, Debug)]
pub(crate) struct LoggedOutcome {
    /// The index of the entry.
    label: usize,
    /// The record's error, verbatim.
    pub(crate) error: Option<Box<str>>,
}

/// Counts operations by their recorded error or status.
#[derive(Debug, Default)]
pub(crate) struct OutcomeLog {
    /// For each outcome string, the byte offsets of its records.
    records: IndexMap<OutcomeLabel, Vec<usize>>,
    /// True if any read or compare-and-set completed normally.
    pub(crate) has_certain_result: bool,
    /// True if a write is reported as failed with an error after which it may still take effect.
    reports_timeouts_as_failures: bool,
    /// The byte offset of the record that was read last, and its entry.
    last: Option<(usize, LoggedOutcome)>,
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
        let plausible = match meanings.into_iter().find(is_given) {
            Some(meaning) => Plausible::only(meaning),
            None if returns_next_element(ended.function) => signals.plausible_for_dequeue(&written),
            None => signals.plausible(signature),
        };
        self.reports_timeouts_as_failures |= plausible.cause == AmbiguityCause::Denial
            && matches!(signals.error, ErrorKind::Transient | ErrorKind::SomeFailure);
        let entry = self.records.entry(OutcomeLabel { text, signature, plausible });
        let logged = LoggedOutcome { label: entry.index(), error: ended.error.map(Box::from) };
        entry.or_default().push(ended.offset);
        self.last = Some((ended.offset, logged));
        Outcome::new(plausible.usual, signature)
    }

    /// Returns the entry of the record at `offset`, if that was the last to be read.
    pub(crate) fn logged_at(&self, offset: usize) -> Option<LoggedOutcome> {
        self.last.as_ref().filter(|(last, _)| *last == offset).map(|(_, logged)| logged.clone())
    }

    /// Counts another record that has the same outcome as an earlier one.
    pub(crate) fn repeat(&mut self, logged: &LoggedOutcome, offset: usize) {
        self.records[logged.label].push(offset);
    }

    /// Counts operations that are indeterminate because they have no completion.
    pub(crate) fn add_uncompleted(&mut self, text: &str, count: usize) {
        let (signature, plausible) = (Signature::Other, Plausible::only(Indeterminate));
        if count > 0 {
            self.add(OutcomeLabel { text: text.to_owned(), signature, plausible }, vec![usize::MAX; count]);
        }
    }

    fn add(&mut self, label: OutcomeLabel, offsets: impl IntoIterator<Item = usize>) {
        self.records.entry(label).or_default().extend(offsets);
    }

    /// Merges in the log from a later chunk of the file.
    pub(crate) fn merge(&mut self, later: Self) {
        self.has_certain_result |= later.has_certain_result;
        self.reports_timeouts_as_failures |= later.reports_timeouts_as_failures;
        later.records.into_iter().for_each(|(label, offsets)| self.add(label, offsets));
    }

    /// Adds the counts and ambiguities to a recording's notes.
    pub(crate) fn finish(mut self, recording: &mut Recording<'_>) {
        self.rule_out(recording);
        let notes = &mut recording.notes;
        notes.has_certain_result = self.has_certain_result;
        for chars in BEGINNINGS {
            if self.records.len() > TEXTS_MAX {
                for (mut label, offsets) in std::mem::take(&mut self.records) {
                    if let Some((end, _)) = label.text.char_indices().nth(chars) {
                        label.text.replace_range(end.., if chars == 0 { "**" } else { "*" });
                    }
                    self.add(label, offsets);
                }
            }
        }
        let mut listed: IndexMap<(&str, OutcomeInterpretation), usize> = IndexMap::default();
        for (OutcomeLabel { text, signature, plausible }, offsets) in &self.records {
            let is_failure = plausible.usual == Absent && !observes_absence(*signature);
            *listed.entry((text, if is_failure { Failed } else { plausible.usual })).or_default() +=
                offsets.len();
        }
        let listed = listed.into_iter().map(|((text, reading), count)| OutcomeCount {
            text: text.to_owned(),
            count,
            reading,
        });
        notes.outcomes = listed.collect();
        notes.outcomes.sort_shared_by_key(|outcome| usize::MAX - outcome.count);
        notes.assumptions.extend(self.assumptions());
        notes.ambiguities.extend(self.status_ambiguities().into_iter().chain(self.error_ambiguity()));
    }

    /// Discards the interpretations of reported failures that the rest of the file does not support.
    fn rule_out(&mut self, recording: &Recording<'_>) {
        let denials = self.records.keys().filter(|label| label.plausible.cause == AmbiguityCause::Denial);
        let denied: IndexSet<Signature> = denials.map(|label| label.signature).collect();
        let is_empty_flag = |plausible: &Plausible| plausible.cause == AmbiguityCause::EmptyFlag;
        let finds_empty = |raw: Cow<'_, RawOperation>| {
            returns_next_element(&raw.function) && raw.ending == Ending::Ok && raw.output == Some(Value::Nil)
        };
        let has_empty_results = self.records.keys().any(|label| is_empty_flag(&label.plausible))
            && recording.operations().any(finds_empty);
        if denied.is_empty() && !has_empty_results {
            return;
        }
        let may_time_out = self.reports_timeouts_as_failures || failed_writes::may_be_observed(recording);
        for (mut label, offsets) in std::mem::take(&mut self.records) {
            let plausible = &mut label.plausible;
            if is_empty_flag(plausible) && has_empty_results {
                // The file has another way to say that the queue is empty.
                (plausible.strictest, plausible.cause) = (Failed, AmbiguityCause::NoEvidence);
            } else if plausible.cause == AmbiguityCause::Denial {
                plausible.laxest = if may_time_out { Indeterminate } else { Failed };
                if plausible.usual == Mismatch && denied.len() == 1 {
                    // If only compare-and-sets have a false flag, it says whether they swapped.
                    *plausible = Plausible::only(Mismatch);
                } else if label.signature == Signature::Delete && denied.contains(&Signature::Store) {
                    // If plain writes also report failure, a delete's failure flag is not its result.
                    plausible.strictest = Failed;
                }
            }
            self.add(label, offsets);
        }
    }

    /// States each kind of assumption about outcomes once, with a flag that overrides it.
    fn assumptions(&self) -> impl Iterator<Item = String> {
        let mut examples = IndexMap::default();
        for OutcomeLabel { text, signature, plausible } in self.records.keys() {
            let assumption = match (plausible.cause, signature) {
                (AmbiguityCause::NoEvidence, Signature::Query) => ("reads say nothing about the key", Absent),
                (AmbiguityCause::NoEvidence, _) => ("compare-and-sets say nothing about the value", Mismatch),
                (AmbiguityCause::Denial, _) if plausible.laxest == Failed => {
                    ("writes had no effect", Indeterminate)
                }
                _ => continue,
            };
            examples.entry(assumption).or_insert(text);
        }
        examples.into_iter().map(|((claim, alternative), text)| {
            let flag = Columns::default().flag_with(&format!("{alternative}={text}"));
            format!("unsuccessful {claim}; to override, add a flag such as {flag}")
        })
    }

    /// Builds `--map` entries for the error and status strings in `texts`. `choose` picks an interpretation for each
    /// kind of operation that reported the string.
    fn pairs(&self, texts: &IndexSet<&str>, choose: &dyn Fn(Plausible) -> OutcomeInterpretation) -> MapPairs {
        let labels = self.records.keys().filter(|label| texts.contains(label.text.as_str()));
        let pairs: IndexSet<_> = labels.map(|it| (choose(it.plausible).name(), it.text.clone())).collect();
        pairs.into_iter().collect()
    }

    /// Returns an ambiguity for each unrecognized status.
    fn status_ambiguities(&self) -> Vec<Ambiguity> {
        let mut offsets: IndexMap<&str, usize> = IndexMap::default();
        for (label, records) in
            self.records.iter().filter(|(it, _)| it.plausible.cause == AmbiguityCause::UnknownStatus)
        {
            offsets.entry(&label.text).or_insert(records[0]);
        }
        let ambiguity = |(text, offset): (&str, usize)| {
            let pairs = |choose: &dyn Fn(Plausible) -> OutcomeInterpretation| {
                self.pairs(&[text].into_iter().collect(), choose)
            };
            let choices = vec![
                Choice::new(pairs(&|_| Indeterminate)),
                Choice::new(pairs(&|_| Completed)),
                Choice { pairs: pairs(&|it| it.strictest), strictness: Strictness::Stricter },
            ];
            let question = format!("the status `{text}` is not known");
            Ambiguity::new(offset, question, choices)
        };
        offsets.into_iter().map(ambiguity).collect()
    }

    /// Returns a single ambiguity covering all ambiguous outcomes other than unrecognized statuses.
    fn error_ambiguity(&self) -> Option<Ambiguity> {
        let is_open = |it: &Plausible| it.laxest != it.strictest && it.cause != AmbiguityCause::UnknownStatus;
        let open: Vec<_> = self.records.iter().filter(|(label, _)| is_open(&label.plausible)).collect();
        let texts: IndexSet<&str> = open.iter().map(|(label, _)| label.text.as_str()).collect();
        let mut choices = vec![Choice::new(self.pairs(&texts, &|it| it.usual))];
        for (pairs, strictness) in [
            (self.pairs(&texts, &|it| it.laxest), Strictness::Laxer),
            (self.pairs(&texts, &|it| it.strictest), Strictness::Stricter),
        ] {
            choices.extend((pairs != choices[0].pairs).then_some(Choice { pairs, strictness }));
        }
        let describe = |(label, offsets): &(&OutcomeLabel, &Vec<usize>)| {
            let Plausible { laxest, strictest, .. } = label.plausible;
            let question = format!("`{}` may mean {strictest} or {laxest}", shortened(&label.text, 100));
            AmbiguousOutcome { text: label.text.clone(), question, offsets: (*offsets).clone() }
        };
        let outcomes: Vec<AmbiguousOutcome> = open.iter().map(describe).collect();
        let offset = outcomes.first()?.offsets[0];
        let others = if texts.len() > 1 { ", among other ambiguous outcomes" } else { "" };
        let question = outcomes[0].question.clone() + others;
        let all = |is: &dyn Fn(&OutcomeLabel) -> bool| open.iter().all(|(label, _)| is(label));
        let is_denial = |it: &OutcomeLabel| it.plausible.cause == AmbiguityCause::Denial;
        let likely = match () {
            () if all(&|it| it.signature == Signature::Delete && !is_denial(it)) => choices.len() - 1,
            // If no plain write has failed, the flag of a delete or a compare-and-set is its result.
            () if all(&|it| matches!(it.signature, Signature::Delete | Signature::Cas)) => 0,
            // A write that reportedly failed but is later read most likely timed out.
            () => usize::from(all(&is_denial)),
        };
        (choices.len() > 1).then(|| Ambiguity {
            likely,
            outcomes,
            ..Ambiguity::new(offset, question, choices)
        })
    }
}
