//! Tests the candidate fixes for a rejected file, and adds the ones that work to the error message.
//!
//! A fix may uncover another error, whose fixes are then added to it, so the suggested flag is always sufficient to
//! read the file. Among fixes with the same purpose, the first that works is suggested. Whether the history is then
//! valid plays no role, or suggestions would tend to hide violations. The only exception is that a fix that makes the
//! check vacuous loses to a later one.

use super::ambiguity::{MapPairs, Rejection};
use super::error::FormatError;
use super::fields::columns::Columns;
use crate::hash::HashSet;
use crate::verdict::Verdict;

/// The maximum number of times a file is reread to test the fixes for one purpose.
const TRIALS_MAX: usize = 96;
/// The total byte budget for rereading a file to test fixes. Large files still get [`TRIALS_MIN`] attempts.
const TRIAL_BYTES_MAX: usize = 1 << 29;
const TRIALS_MIN: usize = 6;

/// A function that reads the file with the given mappings. Returns the verdict, or `None` if the file is parsed but not
/// checked.
pub(crate) type Trial<'t> = &'t dyn Fn(&Columns) -> Result<Option<Verdict>, Rejection>;

/// A set of `--map` entries with which the file can be read.
struct WorkingMap {
    columns: Columns,
    verdict: Option<Verdict>,
    /// The ambiguity error, if the mappings include a guess that affects the verdict.
    guess: Option<FormatError>,
}

/// A search for `--map` entries that make a rejected file readable.
struct RemedySearch<'t> {
    trial: Trial<'t>,
    tried: HashSet<String>,
    trials_left: usize,
    /// The first error that had no candidate fix.
    obstacle: Option<FormatError>,
}

/// Tests a rejected file's candidate fixes, and returns the error with the working ones appended. `bytes` is the file
/// size.
pub(crate) fn with_tried_remedies(
    rejection: Rejection,
    given: &Columns,
    bytes: usize,
    trial: Trial<'_>,
) -> FormatError {
    let Rejection { mut error, remedies, advice, .. } = rejection;
    let mut search = RemedySearch { trial, tried: HashSet::default(), trials_left: 0, obstacle: None };
    let mut has_remedy = false;
    for alike in remedies.chunk_by(|one, other| one.purpose == other.purpose) {
        search.trials_left = (TRIAL_BYTES_MAX / bytes.max(1)).clamp(TRIALS_MIN, TRIALS_MAX);
        if let Some(working) = search.best(given, &mut alike.iter().map(|remedy| &remedy.pairs)) {
            error.message += &format!("; {}, add {}", alike[0].purpose, working.columns.flag());
            if let Some(FormatError { line, message, .. }) = working.guess {
                error.message += &format!("; that flag includes a guess about line {line}: {message}");
            }
            has_remedy = true;
        }
    }
    if !has_remedy {
        if let Some(FormatError { line, message, .. }) = search.obstacle.filter(|_| advice.is_none()) {
            error.message += &format!("; no flag helps, because of line {line}: {message}");
        }
        error.message.extend(advice.map(|advice| format!("; {advice}")));
    }
    *error
}

impl RemedySearch<'_> {
    /// Returns the best working mappings that extend `given` with one of `remedies`.
    fn best(&mut self, given: &Columns, remedies: &mut dyn Iterator<Item = &MapPairs>) -> Option<WorkingMap> {
        let mut vacuous = None;
        for pairs in remedies {
            match given.with(pairs).and_then(|columns| self.complete(columns)) {
                Some(working) if working.verdict != Some(Verdict::Vacuous) => return Some(working),
                other => vacuous = vacuous.or(other),
            }
        }
        vacuous
    }

    /// Tries `columns`, extending it until the file can be read. Each recursion level consumes one attempt.
    fn complete(&mut self, columns: Columns) -> Option<WorkingMap> {
        if self.trials_left == 0 || !self.tried.insert(columns.to_string()) {
            return None;
        }
        self.trials_left -= 1;
        let rejection = match (self.trial)(&columns) {
            Ok(verdict) => return Some(WorkingMap { columns, verdict, guess: None }),
            Err(rejection) => rejection,
        };
        let guess = rejection.is_ambiguous.then(|| (*rejection.error).clone());
        if rejection.remedies.is_empty() && rejection.advice.is_none() {
            self.obstacle.get_or_insert(*rejection.error);
        }
        let working = self.best(&columns, &mut rejection.remedies.iter().map(|remedy| &remedy.pairs))?;
        Some(WorkingMap { guess: guess.or(working.guess), ..working })
    }
}
