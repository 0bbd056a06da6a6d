//! Tries the remedies of a refusal, and puts those that work into its message.
//!
//! A remedy may uncover the next refusal, whose remedies are then added to it. So the flag in a message is complete: with it, the
//! file is read. Of several remedies with one purpose, the first that works is named. Whether the history is then valid does not
//! count, or the remedy would tend to hide violations. Only one under which nothing is observed must yield to a later one.

use super::doubt::{MapPairs, Refusal};
use super::error::FormatError;
use super::fields::columns::Columns;
use crate::hash::HashSet;
use crate::verdict::Verdict;

/// The largest number of times that a file is read again for one purpose.
const TRIALS_MAX: usize = 96;
/// The number of bytes that these trials may read together. A larger file still gets [`TRIALS_MIN`].
const TRIAL_BYTES_MAX: usize = 1 << 29;
const TRIALS_MIN: usize = 6;

/// Reads a file with a map. Returns its verdict, or `None` if it is only read.
pub(crate) type Trial<'t> = &'t dyn Fn(&Columns) -> Result<Option<Verdict>, Refusal>;

/// A map with which the file is read.
struct Working {
    columns: Columns,
    verdict: Option<Verdict>,
    /// The error about a guess in the map on which the verdict depends.
    guess: Option<FormatError>,
}

/// The search for a map with which a file is read.
struct RemedySearch<'t> {
    trial: Trial<'t>,
    tried: HashSet<String>,
    trials_left: usize,
    /// The first error for which there was no remedy.
    obstacle: Option<FormatError>,
}

/// Returns the error of a refusal with the remedies that work. `bytes` is the size of the file.
pub(crate) fn with_tried_remedies(
    refusal: Refusal,
    given: &Columns,
    bytes: usize,
    trial: Trial<'_>,
) -> FormatError {
    let Refusal { mut error, remedies, advice, .. } = refusal;
    let mut search = RemedySearch { trial, tried: HashSet::default(), trials_left: 0, obstacle: None };
    let mut has_remedy = false;
    for alike in remedies.chunk_by(|one, other| one.purpose == other.purpose) {
        search.trials_left = (TRIAL_BYTES_MAX / bytes.max(1)).clamp(TRIALS_MIN, TRIALS_MAX);
        if let Some(working) = search.best(given, &mut alike.iter().map(|remedy| &remedy.pairs)) {
            error.message += &format!("; {}, add {}", alike[0].purpose, working.columns.flag());
            if let Some(FormatError { line, message, .. }) = working.guess {
                error.message += &format!("; that flag has a guess about line {line}: {message}");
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
    /// Returns the best map that begins with the given one and one of these remedies.
    fn best(&mut self, given: &Columns, remedies: &mut dyn Iterator<Item = &MapPairs>) -> Option<Working> {
        let mut vacuous = None;
        for pairs in remedies {
            match given.with(pairs).and_then(|columns| self.complete(columns)) {
                Some(working) if working.verdict != Some(Verdict::Vacuous) => return Some(working),
                other => vacuous = vacuous.or(other),
            }
        }
        vacuous
    }

    /// Tries a map, and adds to it until the file is read. Each level of the recursion uses up a trial.
    fn complete(&mut self, columns: Columns) -> Option<Working> {
        if self.trials_left == 0 || !self.tried.insert(columns.to_string()) {
            return None;
        }
        self.trials_left -= 1;
        let refusal = match (self.trial)(&columns) {
            Ok(verdict) => return Some(Working { columns, verdict, guess: None }),
            Err(refusal) => refusal,
        };
        let guess = refusal.is_ambiguous.then(|| (*refusal.error).clone());
        if refusal.remedies.is_empty() && refusal.advice.is_none() {
            self.obstacle.get_or_insert(*refusal.error);
        }
        let working = self.best(&columns, &mut refusal.remedies.iter().map(|remedy| &remedy.pairs))?;
        Some(Working { guess: guess.or(working.guess), ..working })
    }
}
