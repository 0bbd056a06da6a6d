//! The number of runs with each verdict, and the verdict of them all.

use serde::{Deserialize, Serialize};
use squall_checker::Verdict;

/// The number of runs with each verdict.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct VerdictCounts {
    /// The number of runs without a violation.
    pub valid: u64,
    /// The number of runs with a violation.
    pub invalid: u64,
    /// The number of runs that the checker could not decide within its limits.
    pub unknown: u64,
    /// The number of runs with too little activity for a meaningful check.
    pub vacuous: u64,
}

impl VerdictCounts {
    /// Counts a run with this verdict.
    pub fn add(&mut self, verdict: Verdict) {
        match verdict {
            Verdict::Valid => self.valid += 1,
            Verdict::Invalid => self.invalid += 1,
            Verdict::Unknown => self.unknown += 1,
            Verdict::Vacuous => self.vacuous += 1,
        }
    }

    /// Returns the total number of runs.
    pub fn all(&self) -> u64 {
        self.valid + self.invalid + self.unknown + self.vacuous
    }

    /// Returns the percentage of vacuous runs, or 100 if there are no runs.
    pub fn vacuous_percent(&self) -> f64 {
        if self.all() == 0 { 100.0 } else { 100.0 * float(self.vacuous) / float(self.all()) }
    }

    /// Returns the worst verdict. Vacuous runs count only if their percentage exceeds `vacuous_percent_max`. If most
    /// runs are valid, that allowance is rounded up to a whole number of runs.
    pub fn verdict(&self, vacuous_percent_max: f64) -> Verdict {
        if self.invalid > 0 {
            Verdict::Invalid
        } else if self.unknown > 0 {
            Verdict::Unknown
        } else if squall_pipeline::vacuous_seeds::are_too_many(self.vacuous, self.all(), vacuous_percent_max)
        {
            Verdict::Vacuous
        } else {
            Verdict::Valid
        }
    }

    /// Returns the upper bound of the probability that a run fails, with 95 % confidence, or `None` if any run failed or
    /// is unknown.
    ///
    /// This is the rule of three: n valid runs bound the probability by 3/n (Hanley and Lippman-Hand, "If nothing goes
    /// wrong, is everything all right?", 1983). Vacuous runs do not count.
    pub fn failure_probability_max(&self) -> Option<f64> {
        /// With fewer seeds, the bound is too loose to be useful.
        const SEEDS_MIN: u64 = 20;
        let is_clean = self.valid >= SEEDS_MIN && self.invalid + self.unknown == 0;
        is_clean.then(|| 3.0 / float(self.valid))
    }
}

impl std::fmt::Display for VerdictCounts {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Self { valid, invalid, unknown, vacuous } = self;
        write!(f, "{valid} valid, {invalid} invalid, {unknown} unknown, {vacuous} vacuous")
    }
}

#[expect(clippy::cast_precision_loss, reason = "rates for people")]
pub(super) fn float(number: u64) -> f64 {
    number as f64
}
