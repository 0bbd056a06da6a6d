//! Judges a file under each of its plausible readings, so that no guess decides a verdict alone.
//!
//! A reading is one answer to each doubt of the reader, and each answer is a pair of `--map`. So the file is simply read again with
//! that map. If the verdicts differ, the file is refused, and the message has the flag and the verdict of each reading.

use crate::format::{Columns, Doubt, FormatError, MapPairs, Recording, Refusal, Strictness};
use crate::sort::SharedSort;
use crate::verdict::{CheckOutcome, Verdict};

/// The largest number of further readings of one file.
const READINGS_MAX: usize = 48;
/// The largest number of lines of a violation that a refusal names.
const LINES_MAX: usize = 6;

/// Judges a recording under the reading that it has. `None` if no model can read it.
pub(super) type Judge<'j> = &'j dyn Fn(&Recording<'_>) -> Option<CheckOutcome>;

/// One answer to each doubt, with its verdict.
#[derive(Clone)]
struct Reading {
    columns: Columns,
    verdict: Verdict,
    /// The lines of the first violation.
    lines: Vec<u64>,
    /// The number of answers that are not the likely ones.
    unlikely: usize,
}

/// The result of judging all readings.
pub(super) enum Agreement {
    /// No reading contradicts the usual one.
    Agreed,
    /// No verdict differs, but that of the reading with this flag is unknown.
    Undecided(String),
    /// The verdicts differ. The error is complete, and the pairs are those of the most likely reading.
    Differs(FormatError, MapPairs),
    /// The readings cannot all be judged.
    Unchecked(Refusal),
}

struct Comparison<'j> {
    judge: Judge<'j>,
    readings_left: usize,
    /// The doubt on whose answer the verdict was first seen to depend.
    decisive: Option<Doubt>,
    /// The first doubt of which an answer could not be judged.
    unchecked: Option<Doubt>,
}

/// Judges the other readings of a recording whose usual one has this outcome.
pub(super) fn compare(recording: &Recording<'_>, outcome: &CheckOutcome, judge: Judge<'_>) -> Agreement {
    let mut comparison = Comparison { judge, readings_left: READINGS_MAX, decisive: None, unchecked: None };
    let usual = Reading::new(recording, recording.columns(), outcome, 0);
    let mut readings = comparison.readings(recording, &recording.remarks.doubts, usual);
    // No test is written to observe nothing.
    readings.sort_shared_by_key(|reading| (reading.verdict == Verdict::Vacuous, reading.unlikely));
    if let Some(doubt) = comparison.decisive {
        let cause = format!("{}, and the verdict depends on it", doubt.question);
        let mut error = recording.source.error(doubt.offset, cause);
        let mut named = Vec::new();
        for reading in readings.iter().filter(|reading| reading.verdict != Verdict::Unknown) {
            if !named.contains(&reading.verdict) {
                named.push(reading.verdict);
                error.message += &reading.sentence();
            }
        }
        return Agreement::Differs(error, readings[0].columns.pairs());
    }
    if let Some(doubt) = comparison.unchecked {
        return Agreement::Unchecked(doubt.refusal(recording.source));
    }
    match readings.iter().find(|reading| reading.verdict == Verdict::Unknown) {
        Some(reading) if outcome.verdict != Verdict::Unknown => Agreement::Undecided(reading.columns.flag()),
        _ => Agreement::Agreed,
    }
}

impl Reading {
    fn new(recording: &Recording<'_>, columns: Columns, outcome: &CheckOutcome, unlikely: usize) -> Self {
        let operations = outcome.violations.iter().take(1).flat_map(|violation| &violation.operations);
        let lines = operations.take(LINES_MAX).map(|id| recording.line(*id)).collect();
        Self { columns, verdict: outcome.verdict, lines, unlikely }
    }

    /// Returns the flag and the verdict as a part of a message.
    fn sentence(&self) -> String {
        let lines: Vec<String> = self.lines.iter().map(u64::to_string).collect();
        let place = match lines.as_slice() {
            [] => String::new(),
            [line] => format!(" (line {line})"),
            _ => format!(" (lines {})", lines.join(", ")),
        };
        format!("; with {} the history is {}{place}", self.columns.flag(), self.verdict)
    }
}

impl Comparison<'_> {
    /// Returns the readings that answer these doubts in any way. `usual` is the one that takes the first answer to each.
    ///
    /// Each level of the recursion answers a doubt.
    fn readings(&mut self, recording: &Recording<'_>, doubts: &[Doubt], usual: Reading) -> Vec<Reading> {
        let Some((doubt, later)) = doubts.split_first() else { return vec![usual] };
        let unlikely = |index: usize| usual.unlikely + usize::from(index != doubt.likely);
        let answered = |index: usize| usual.columns.with(&doubt.choices[index].pairs);
        let columns = answered(0).unwrap_or_else(|| usual.columns.clone());
        let mut all =
            self.readings(recording, later, Reading { columns, unlikely: unlikely(0), ..usual.clone() });
        let usual_count = all.len();
        let has_results = recording.remarks.has_certain_result || !recording.remarks.write_results.is_empty();
        let mut has_alternative = false;
        for (index, choice) in doubt.choices.iter().enumerate().skip(1) {
            let is_always = |verdict| all[..usual_count].iter().all(|reading| reading.verdict == verdict);
            let is_implied = match choice.strictness {
                Strictness::Laxer => is_always(Verdict::Valid) && has_results || is_always(Verdict::Vacuous),
                Strictness::Stricter => is_always(Verdict::Invalid),
                Strictness::Excusing => {
                    all[..usual_count].iter().all(|reading| reading.verdict != Verdict::Invalid)
                }
                Strictness::Unrelated | Strictness::OtherOutcomes => false,
            };
            if is_implied && index == doubt.likely {
                // The usual readings stand for the likely ones, which are not judged.
                all[..usual_count].iter_mut().for_each(|reading| reading.unlikely -= 1);
            }
            let others = match answered(index) {
                _ if is_implied => Vec::new(),
                Some(columns) => self.read_again(recording, columns, unlikely(index), doubt),
                None => Vec::new(),
            };
            has_alternative |= is_implied || !others.is_empty();
            let differs = |other: &Reading| contradict(all[0].verdict, other.verdict, choice.strictness);
            if others.iter().any(differs) {
                self.decisive.get_or_insert_with(|| doubt.clone());
            }
            all.extend(others);
        }
        // If no other answer can be read, the only one left is still a guess.
        if !has_alternative && doubt.drops_field {
            self.unchecked.get_or_insert_with(|| doubt.clone());
        }
        all
    }

    /// Returns the readings under a map that answers a doubt. There are none if the file cannot be read with it.
    fn read_again(
        &mut self,
        recording: &Recording<'_>,
        columns: Columns,
        unlikely: usize,
        doubt: &Doubt,
    ) -> Vec<Reading> {
        let Some(left) = self.readings_left.checked_sub(1) else {
            self.unchecked.get_or_insert_with(|| doubt.clone());
            return Vec::new();
        };
        self.readings_left = left;
        let Ok(other) = recording.read_again(&columns) else { return Vec::new() };
        let Some(outcome) = (self.judge)(&other) else { return Vec::new() };
        let usual = Reading::new(&other, columns, &outcome, unlikely);
        self.readings(&other, &other.remarks.doubts, usual)
    }
}

/// Returns true if the verdict of the usual reading must not stand beside that of another one. A history that is valid under a
/// stricter reading, and shows nothing under the usual one, stays vacuous. One whose only observations are guessed is not valid.
fn contradict(usual: Verdict, other: Verdict, strictness: Strictness) -> bool {
    match (usual, other) {
        (Verdict::Unknown, _) | (_, Verdict::Unknown) => false,
        (Verdict::Vacuous, Verdict::Valid) => {
            matches!(strictness, Strictness::Unrelated | Strictness::OtherOutcomes)
        }
        (Verdict::Valid, Verdict::Vacuous) => {
            matches!(strictness, Strictness::Laxer | Strictness::OtherOutcomes)
        }
        _ => usual != other,
    }
}
