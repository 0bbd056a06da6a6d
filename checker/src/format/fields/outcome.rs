//! Determines an operation's outcome from its status, error and flags, along with other plausible interpretations.
//!
//! ```text
//! put x oak
//! get x -> error "redis: nil"      indeterminate: the history is valid; absent: the write is lost
//! ```
//!
//! Interpretations are ordered by strictness: indeterminate, then failed, then absent or mismatch. Checking the most
//! lenient and the strictest plausible interpretation therefore covers all those in between.

use super::words::{ErrorKind, StatusWord, first_word, hints_at_empty};
use crate::format::assembly::events::is_mismatch;
use crate::format::functions::Signature;
use crate::format::outcomes::OutcomeInterpretation::{
    self, Absent, Completed, Failed, Indeterminate, Mismatch,
};
use crate::format::raw::Ending;
use crate::format::syntax::datum::Datum;

/// The status, error and flags in a record that indicate the operation's outcome.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Signals {
    /// The outcome stated by the type or status field. Takes precedence over the error.
    pub(crate) stated: Option<Ending>,
    /// True if the status reports a failure that could also have been a timeout.
    pub(crate) is_vague: bool,
    /// True if the status is not recognized.
    pub(crate) has_unknown_status: bool,
    pub(crate) error: ErrorKind,
    /// True if the error is one that Jepsen tests use for a compare-and-set mismatch.
    pub(crate) names_mismatch: bool,
    pub(crate) success: Option<bool>,
    /// True if the record omits a success flag that other records of the same operation type include.
    pub(crate) lacks_flag: bool,
    pub(crate) found: Option<bool>,
    pub(crate) is_unknown: bool,
}

/// The resolved outcome of an operation.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Outcome {
    pub(crate) ending: Ending,
    /// True if the operation failed because its condition did not hold.
    pub(crate) mismatch: bool,
    /// True if the operation found nothing, regardless of the value in its record.
    pub(crate) is_absent: bool,
}

/// The range of plausible interpretations of an operation's status, error and flags.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Plausible {
    /// The default interpretation, used unless `--map` overrides it.
    pub(crate) usual: OutcomeInterpretation,
    pub(crate) laxest: OutcomeInterpretation,
    pub(crate) strictest: OutcomeInterpretation,
    pub(crate) cause: AmbiguityCause,
}

/// Why an outcome has several plausible interpretations.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum AmbiguityCause {
    /// Something in the record suggests a different outcome, but is not conclusive.
    Hint,
    /// Nothing in the record suggests another outcome, so the default is used and reported as an assumption.
    NoEvidence,
    /// The record says that the operation did not succeed, but not whether it may have taken effect.
    Denial,
    /// A dequeue has a false flag, as in Go's `value, ok := queue.Dequeue()`.
    EmptyFlag,
    /// The status is not recognized, so it could also mean success.
    UnknownStatus,
}

impl Plausible {
    /// Creates a range with a single plausible interpretation.
    pub(crate) fn only(interpretation: OutcomeInterpretation) -> Self {
        Self::between(interpretation, interpretation, interpretation, AmbiguityCause::Hint)
    }

    fn between(
        laxest: OutcomeInterpretation,
        usual: OutcomeInterpretation,
        strictest: OutcomeInterpretation,
        cause: AmbiguityCause,
    ) -> Self {
        Self { usual, laxest, strictest, cause }
    }
}

impl Outcome {
    /// Returns the outcome that `interpretation` implies for the kind of operation described by `signature`.
    #[inline]
    pub(crate) fn new(interpretation: OutcomeInterpretation, signature: Signature) -> Self {
        let is_absent = interpretation == Absent && observes_absence(signature);
        let ending = match interpretation {
            Completed => Ending::Ok,
            Absent if signature == Signature::Query => Ending::Ok,
            Absent | Mismatch | Failed => Ending::Fail,
            Indeterminate => Ending::Info,
        };
        Self { ending, mismatch: interpretation == Mismatch, is_absent }
    }
}

impl Signals {
    /// Records what a type or status keyword says about the operation's outcome.
    #[inline]
    pub(crate) fn add_status(&mut self, word: StatusWord) {
        match word {
            StatusWord::Ended(ending) => self.stated = Some(ending),
            StatusWord::Unsuccessful => (self.stated, self.is_vague) = (Some(Ending::Fail), true),
            StatusWord::Flag(flag) => self.success = Some(flag),
            StatusWord::Error(kind) => self.error = kind,
            StatusWord::Invoke | StatusWord::Return => {}
        }
    }

    /// Classifies and records the value of an error field. Returns false if the value indicates no error.
    pub(crate) fn add_error(&mut self, datum: &Datum<'_>) -> bool {
        self.names_mismatch = first_word(datum).is_some_and(is_mismatch);
        let kind = ErrorKind::from_datum(datum);
        let says_little =
            matches!(self.error, ErrorKind::None | ErrorKind::Unspecified | ErrorKind::SomeFailure);
        if kind != ErrorKind::None && (says_little || self.has_unknown_status) {
            (self.error, self.has_unknown_status) = (kind, false);
        }
        kind != ErrorKind::None
    }

    /// Returns true if the status, error and flags are all consistent with a normal, successful completion.
    #[inline]
    pub(crate) fn is_plain(self) -> bool {
        let is_well =
            self.stated == Some(Ending::Ok) || (self.stated.is_none() && self.error == ErrorKind::None);
        is_well
            && self.success != Some(false)
            && self.found != Some(false)
            && !self.lacks_flag
            && !self.is_unknown
    }

    /// Returns the outcome under the default interpretation.
    #[inline]
    pub(crate) fn outcome(self, signature: Signature) -> Outcome {
        Outcome::new(if self.is_plain() { Completed } else { self.plausible(signature).usual }, signature)
    }

    /// Returns the outcomes that the status, error and flags could mean for an operation of kind `signature`.
    pub(crate) fn plausible(self, signature: Signature) -> Plausible {
        match self.stated {
            Some(Ending::Info) => Plausible::only(Indeterminate),
            Some(Ending::Fail) => self.after_failure(signature),
            _ if self.is_unknown => Plausible::only(Indeterminate),
            None if self.error != ErrorKind::None => self.after_error(signature),
            _ if self.success == Some(false) => self.after_false_flag(signature),
            _ if self.found == Some(false) && signature == Signature::Query => Plausible::only(Absent),
            // Go leaves out a flag that is false, but so does a client that got no reply.
            _ if self.lacks_flag => {
                let strictest = strictest(signature);
                Plausible::between(Indeterminate, strictest, strictest, AmbiguityCause::Hint)
            }
            _ => Plausible::only(Completed),
        }
    }

    /// Like [`Self::plausible`], for a dequeue whose error or status `written` may say that the queue is empty.
    pub(crate) fn plausible_for_dequeue(self, written: &str) -> Plausible {
        let plausible = self.plausible(Signature::Query);
        let cause = match self.error {
            _ if plausible.strictest == Absent || self.stated == Some(Ending::Info) || self.is_unknown => {
                return plausible;
            }
            ErrorKind::None if self.stated.is_none() => AmbiguityCause::EmptyFlag,
            _ if hints_at_empty(written) => AmbiguityCause::Hint,
            _ => return plausible,
        };
        Plausible { strictest: Absent, cause, ..plausible }
    }

    fn after_failure(self, signature: Signature) -> Plausible {
        match (signature, self.error) {
            _ if self.names_mismatch => Plausible::only(Mismatch),
            (Signature::Query | Signature::Delete, ErrorKind::Absent | ErrorKind::HintsAtAbsence) => {
                Plausible::between(Failed, Failed, Absent, AmbiguityCause::Hint)
            }
            (Signature::Cas, ErrorKind::Mismatch) => Plausible::only(Mismatch),
            (Signature::Cas, ErrorKind::HintsAtMismatch) if !self.is_vague => {
                Plausible::between(Failed, Failed, Mismatch, AmbiguityCause::Hint)
            }
            _ if !self.is_vague => Plausible::only(Failed),
            (_, ErrorKind::Absent | ErrorKind::Rejected) | (Signature::Query, ErrorKind::Transient) => {
                Plausible::only(Failed)
            }
            (_, ErrorKind::Mismatch) => Plausible::only(Mismatch),
            (Signature::Query, _) => Plausible::between(Failed, Failed, Failed, AmbiguityCause::NoEvidence),
            (Signature::Cas, ErrorKind::HintsAtMismatch) => {
                Plausible::between(Indeterminate, Failed, Mismatch, AmbiguityCause::Denial)
            }
            _ => Plausible::between(Indeterminate, Failed, Failed, AmbiguityCause::Denial),
        }
    }

    fn after_error(self, signature: Signature) -> Plausible {
        let up_to = |strictest, cause| Plausible::between(Indeterminate, Indeterminate, strictest, cause);
        let likely = |interpretation| {
            Plausible::between(Indeterminate, interpretation, interpretation, AmbiguityCause::Hint)
        };
        match (signature, self.error) {
            _ if self.has_unknown_status => up_to(strictest(signature), AmbiguityCause::UnknownStatus),
            (Signature::Query, ErrorKind::Absent) => Plausible::only(Absent),
            (Signature::Delete, ErrorKind::Absent) => {
                Plausible::between(Failed, Failed, Absent, AmbiguityCause::Hint)
            }
            (Signature::Delete, ErrorKind::HintsAtAbsence) => up_to(Absent, AmbiguityCause::Hint),
            (_, ErrorKind::Absent | ErrorKind::Rejected) => Plausible::only(Failed),
            (_, ErrorKind::Mismatch) => Plausible::only(Mismatch),
            (_, ErrorKind::Transient | ErrorKind::Unspecified) => Plausible::only(Indeterminate),
            (Signature::Query, ErrorKind::HintsAtAbsence) => likely(Absent),
            (Signature::Cas, ErrorKind::HintsAtMismatch) => likely(Mismatch),
            (Signature::Store, ErrorKind::HintsAtMismatch) => up_to(Mismatch, AmbiguityCause::Hint),
            (Signature::Query | Signature::Cas, _) => up_to(Indeterminate, AmbiguityCause::NoEvidence),
            _ => Plausible::only(Indeterminate),
        }
    }

    fn after_false_flag(self, signature: Signature) -> Plausible {
        match signature {
            Signature::Query if self.stated.is_some() => Plausible::only(Absent),
            Signature::Cas if self.stated.is_some() => Plausible::only(Mismatch),
            Signature::Delete if self.stated.is_some() => {
                Plausible::between(Failed, Failed, Absent, AmbiguityCause::Hint)
            }
            Signature::Delete => Plausible::between(Indeterminate, Failed, Absent, AmbiguityCause::Denial),
            _ if self.stated.is_some() => Plausible::only(Failed),
            Signature::Query => Plausible::between(Failed, Failed, Failed, AmbiguityCause::NoEvidence),
            Signature::Cas => Plausible::between(Indeterminate, Mismatch, Mismatch, AmbiguityCause::Denial),
            Signature::Lock => Plausible::only(Failed),
            _ => Plausible::between(Indeterminate, Failed, Failed, AmbiguityCause::Denial),
        }
    }
}

/// Returns true if a "not found" outcome for this kind of operation shows that the key was absent.
pub(crate) fn observes_absence(signature: Signature) -> bool {
    matches!(signature, Signature::Query | Signature::Delete)
}

/// Returns the strictest way to interpret an unsuccessful operation: the one that says most about the key's state.
fn strictest(signature: Signature) -> OutcomeInterpretation {
    match signature {
        Signature::Query | Signature::Delete => Absent,
        Signature::Cas => Mismatch,
        _ => Failed,
    }
}
