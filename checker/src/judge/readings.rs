//! Checks a file under every plausible interpretation, so that a verdict never rests on a guess.
//!
//! An interpretation resolves each ambiguity with `--map` entries, so the file is simply reread with those mappings. If
//! the verdicts differ, the file is rejected with a message that lists the flag and verdict for each interpretation.

use crate::format::{Columns, Doubt, FormatError, MapPairs, Recording, Refusal, Strictness};
use crate::sort::SharedSort;
use crate::verdict::{CheckOutcome, Verdict};

/// The maximum number of alternative interpretations checked per file.
const READINGS_MAX: usize = 48;
/// The maximum number of a violation's line numbers listed in an error.
const LINES_MAX: usize = 6;

/// A function that checks a recording as it was read. Returns `None` if no model can read it.
pub(super) type Judge<'j> = &'j dyn Fn(&Recording<'_>) -> Option<CheckOutcome>;

/// An interpretation of a file that resolves every ambiguity, with its verdict.
#[derive(Clone)]
struct Reading {
    columns: Columns,
    verdict: Verdict,
    /// The line numbers involved in the first violation.
    lines: Vec<u64>,
    /// The number of ambiguities resolved in a way other than the most likely one.
    unlikely: usize,
}

/// The result of comparing the verdicts of all interpretations.
pub(super) enum Agreement {
    /// No interpretation contradicts the default one.
    Agreed,
    /// No verdicts conflict, but the verdict is unknown under the interpretation selected by this flag.
    Undecided(String),
    /// The verdicts differ. Holds the final error and the `--map` entries for the most likely interpretation.
    Differs(FormatError, MapPairs),
    /// Some interpretations could not be checked.
    Unchecked(Refusal),
}

struct Comparison<'j> {
    judge: Judge<'j>,
    readings_left: usize,
    /// The first ambiguity found to affect the verdict.
    decisive: Option<Doubt>,
    /// The first ambiguity with an interpretation that could not be checked.
    unchecked: Option<Doubt>,
}

/// Checks a recording's alternative interpretations and compares them with `outcome`, the result of the default one.
pub(super) fn compare(recording: &Recording<'_>, outcome: &CheckOutcome, judge: Judge<'_>) -> Agreement {
    let mut comparison = Comparison { judge, readings_left: READINGS_MAX, decisive: None, unchecked: None };
    let usual = Reading::new(recording, recording.columns(), outcome, 0);
    let mut readings = comparison.readings(recording, &recording.remarks.doubts, usual);
    // Rank vacuous interpretations last, since no test is meant to observe nothing.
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

    /// Formats the flag and verdict as a clause of an error message.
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
    /// Returns the interpretations for all ways of resolving the given ambiguities. `usual` takes the first choice for
    /// each.
    ///
    /// Each recursion level resolves one ambiguity.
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
                // The likely interpretations are not checked, so the default ones stand in for them.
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
        // Even if no alternative is readable, the remaining interpretation is still a guess.
        if !has_alternative && doubt.drops_field {
            self.unchecked.get_or_insert_with(|| doubt.clone());
        }
        all
    }

    /// Rereads the file with mappings that resolve one ambiguity. Returns the resulting interpretations, or none if
    /// reading fails.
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

/// Returns true if the default interpretation's verdict conflicts with an alternative's. A history that is vacuous by
/// default and valid under a stricter interpretation stays vacuous. A history whose only observations rest on a guess
/// is not valid.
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
