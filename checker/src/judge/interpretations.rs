//! Checks a file under every plausible interpretation, so that a verdict never rests on a guess.
//!
//! An interpretation resolves each ambiguity with `--map` entries, so the file is simply reread with those mappings. If
//! the verdicts differ, the file is rejected with a message that lists the flag and verdict for each interpretation.

use crate::format::{Ambiguity, Choice, Columns, FormatError, Recording, Rejection, Strictness};
use crate::models::set;
use crate::sort::SharedSort;
use crate::verdict::{CheckOutcome, Verdict};

/// The maximum number of alternative interpretations checked per file.
const INTERPRETATIONS_MAX: usize = 48;
/// The maximum number of a violation's line numbers listed in an error.
const LINES_MAX: usize = 6;

/// A function that checks a recording as it was read. Returns `None` if no model can read it.
pub(super) type Judge<'j> = &'j dyn Fn(&Recording<'_>) -> Option<CheckOutcome>;

/// An interpretation of a file that resolves every ambiguity, with its verdict.
#[derive(Clone)]
struct FileInterpretation {
    columns: Columns,
    verdict: Verdict,
    /// The line numbers involved in the first violation.
    lines: Vec<u64>,
    /// The byte offsets of the completions involved in the first violation.
    offsets: Vec<usize>,
    /// The number of ambiguities resolved in a way other than the most likely one.
    unlikely: usize,
}

/// The result of comparing the verdicts of all interpretations.
pub(super) enum Agreement {
    /// No interpretation contradicts the default one.
    Agreed,
    /// No verdicts conflict, but the verdict is unknown under the interpretation selected by this flag.
    Undecided(String),
    /// The verdicts differ. Holds the final error.
    Differs(FormatError),
    /// Some interpretations could not be checked.
    Unchecked(Rejection),
}

struct Comparison<'j> {
    judge: Judge<'j>,
    interpretations_left: usize,
    /// The first ambiguity found to affect the verdict.
    decisive: Option<Ambiguity>,
    /// The first ambiguity with an interpretation that could not be checked.
    unchecked: Option<Ambiguity>,
}

/// Returns the ambiguities that the reader found, followed by those of a set's results.
pub(super) fn ambiguities(recording: &Recording<'_>) -> Vec<Ambiguity> {
    [recording.notes.ambiguities.clone(), set::results::ambiguities(recording)].concat()
}

/// Checks a recording's alternative interpretations and compares them with `outcome`, the result of the default one.
pub(super) fn compare(recording: &Recording<'_>, outcome: &CheckOutcome, judge: Judge<'_>) -> Agreement {
    let mut comparison =
        Comparison { judge, interpretations_left: INTERPRETATIONS_MAX, decisive: None, unchecked: None };
    let usual = FileInterpretation::new(recording, recording.columns(), outcome, 0);
    let mut interpretations = comparison.interpretations(recording, &ambiguities(recording), usual);
    // Rank vacuous interpretations last, since no test is meant to observe nothing.
    interpretations.sort_shared_by_key(|interpretation| {
        (interpretation.verdict == Verdict::Vacuous, interpretation.unlikely)
    });
    if let Some(ambiguity) = comparison.decisive {
        let cause = format!("{}, and the verdict depends on it", ambiguity.question);
        let mut error = recording.source.error(ambiguity.offset, cause);
        let mut named = Vec::new();
        for interpretation in
            interpretations.iter().filter(|interpretation| interpretation.verdict != Verdict::Unknown)
        {
            if !named.contains(&interpretation.verdict) {
                named.push(interpretation.verdict);
                error.message += &interpretation.sentence();
            }
        }
        return Agreement::Differs(error);
    }
    if let Some(ambiguity) = comparison.unchecked {
        return Agreement::Unchecked(ambiguity.rejection(recording.source));
    }
    match interpretations.iter().find(|interpretation| interpretation.verdict == Verdict::Unknown) {
        Some(interpretation) if outcome.verdict != Verdict::Unknown => {
            Agreement::Undecided(interpretation.columns.flag())
        }
        _ => Agreement::Agreed,
    }
}

impl FileInterpretation {
    fn new(recording: &Recording<'_>, columns: Columns, outcome: &CheckOutcome, unlikely: usize) -> Self {
        let operations = outcome.violations.iter().take(1).flat_map(|violation| &violation.operations);
        let completions = operations.clone().filter_map(|id| recording.operation(*id).completion);
        let offsets = completions.map(|place| place.offset).collect();
        let lines = operations.take(LINES_MAX).map(|id| recording.line(*id)).collect();
        Self { columns, verdict: outcome.verdict, lines, offsets, unlikely }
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
    fn interpretations(
        &mut self,
        recording: &Recording<'_>,
        ambiguities: &[Ambiguity],
        usual: FileInterpretation,
    ) -> Vec<FileInterpretation> {
        let Some((ambiguity, later)) = ambiguities.split_first() else { return vec![usual] };
        let unlikely = |index: usize| usual.unlikely + usize::from(index != ambiguity.likely);
        let answered = |index: usize| usual.columns.with(&ambiguity.choices[index].pairs);
        let columns = answered(0).unwrap_or_else(|| usual.columns.clone());
        let mut all = self.interpretations(
            recording,
            later,
            FileInterpretation { columns, unlikely: unlikely(0), ..usual.clone() },
        );
        let usual_count = all.len();
        let has_results = recording.notes.has_certain_result || !recording.notes.write_results.is_empty();
        let mut has_alternative = false;
        for (index, choice) in ambiguity.choices.iter().enumerate().skip(1) {
            let is_always =
                |verdict| all[..usual_count].iter().all(|interpretation| interpretation.verdict == verdict);
            let is_implied = match choice.strictness {
                Strictness::Laxer => is_always(Verdict::Valid) && has_results || is_always(Verdict::Vacuous),
                Strictness::Stricter => is_always(Verdict::Invalid),
                Strictness::OnlyIfInvalid => {
                    all[..usual_count].iter().all(|interpretation| interpretation.verdict != Verdict::Invalid)
                }
                Strictness::Unrelated | Strictness::OtherOutcomes => false,
            };
            if is_implied && index == ambiguity.likely {
                // The likely interpretations are not checked, so the default ones stand in for them.
                all[..usual_count].iter_mut().for_each(|interpretation| interpretation.unlikely -= 1);
            }
            let others = match answered(index) {
                _ if is_implied => Vec::new(),
                Some(columns) => self.read_again(recording, columns, unlikely(index), ambiguity),
                None => Vec::new(),
            };
            has_alternative |= is_implied || !others.is_empty();
            let differs =
                |other: &FileInterpretation| contradict(all[0].verdict, other.verdict, choice.strictness);
            if let Some(other) = others.iter().find(|other| self.decisive.is_none() && differs(other)) {
                self.decisive = Some(self.narrow(recording, ambiguity, choice, [&all[0], other]));
            }
            all.extend(others);
        }
        // Even if no alternative is readable, the remaining interpretation is still a guess.
        if !has_alternative && ambiguity.drops_field {
            self.unchecked.get_or_insert_with(|| ambiguity.clone());
        }
        all
    }

    /// Narrows an ambiguity about several outcomes to a record on which the verdict depends. `choice` turns the verdict
    /// of `usual` into that of `other`.
    ///
    /// Bisection finds the shortest prefix of the outcomes for which `choice` changes the verdict, so its last outcome
    /// matters. Among that outcome's records, one that is part of the violation is preferred.
    fn narrow(
        &self,
        recording: &Recording<'_>,
        ambiguity: &Ambiguity,
        choice: &Choice,
        [usual, other]: [&FileInterpretation; 2],
    ) -> Ambiguity {
        let outcomes = &ambiguity.outcomes;
        let keeps_verdict = |length: &usize| {
            let mut pairs = choice.pairs.clone();
            pairs.retain(|(_, text)| outcomes[..*length].iter().any(|outcome| outcome.text == *text));
            let columns = recording.columns().with(&pairs);
            let outcome = columns.and_then(|columns| (self.judge)(&recording.read_again(&columns).ok()?));
            outcome.is_none_or(|outcome| outcome.verdict != other.verdict)
        };
        let lengths: Vec<usize> = (1..outcomes.len()).collect();
        let Some(decisive) = outcomes.get(lengths.partition_point(keeps_verdict)) else {
            return ambiguity.clone();
        };
        // Several kinds of operation may report the same error.
        let alike = outcomes.iter().filter(|outcome| outcome.text == decisive.text);
        let (outcome, offset) = alike
            .flat_map(|outcome| outcome.offsets.iter().map(move |offset| (outcome, *offset)))
            .find(|(_, offset)| usual.offsets.contains(offset) || other.offsets.contains(offset))
            .unwrap_or((decisive, decisive.offsets[0]));
        Ambiguity { offset, question: outcome.question.clone(), ..ambiguity.clone() }
    }

    /// Rereads the file with mappings that resolve one ambiguity. Returns the resulting interpretations, or none if
    /// reading fails.
    fn read_again(
        &mut self,
        recording: &Recording<'_>,
        columns: Columns,
        unlikely: usize,
        ambiguity: &Ambiguity,
    ) -> Vec<FileInterpretation> {
        let Some(left) = self.interpretations_left.checked_sub(1) else {
            self.unchecked.get_or_insert_with(|| ambiguity.clone());
            return Vec::new();
        };
        self.interpretations_left = left;
        let Ok(other) = recording.read_again(&columns) else { return Vec::new() };
        let Some(outcome) = (self.judge)(&other) else { return Vec::new() };
        let usual = FileInterpretation::new(&other, columns, &outcome, unlikely);
        self.interpretations(&other, &ambiguities(&other), usual)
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
