//! Decides how an operation ended, from its status, its error and its flags.
//!
//! An error that is not known to be definite makes an operation indeterminate: it may have taken effect.

use super::names::normalized;
use crate::format::assembly::events::is_mismatch;
use crate::format::functions::Signature;
use crate::format::raw::Ending;
use crate::format::syntax::datum::Datum;
use crate::value::Value;

/// The meaning of the type of an event, or of the status of an operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum StatusWord {
    /// The event is an invocation.
    Invoke,
    /// The event is a completion, and other fields say how the operation ended.
    Return,
    /// The operation ended in this way.
    Ended(Ending),
    /// The status is true or false.
    Flag(bool),
    /// The status is an error.
    Error(ErrorKind),
}

impl StatusWord {
    /// Parses a word in any case.
    pub(crate) fn parse(word: &str) -> Option<Self> {
        let exact = |word: &str| {
            Some(match word {
                "invoke" | "call" | "start" | "begin" | "request" | "invocation" => Self::Invoke,
                "ok" | "success" | "succeeded" | "committed" | "commit" => Self::Ended(Ending::Ok),
                "fail" | "failed" | "failure" | "rejected" | "aborted" | "abort" => Self::Ended(Ending::Fail),
                "info" | "timeout" | "unknown" | "error" | "pending" => Self::Ended(Ending::Info),
                "return" | "complete" | "completed" | "completion" | "response" | "end" | "done" => {
                    Self::Return
                }
                "true" | "false" => Self::Flag(word == "true"),
                _ => return None,
            })
        };
        exact(word).or_else(|| exact(&normalized(word))).or_else(|| match ErrorKind::from_text(word) {
            ErrorKind::None | ErrorKind::Unrecognized => None,
            kind => Some(Self::Error(kind)),
        })
    }
}

/// The meaning of an error.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum ErrorKind {
    /// There was no error.
    #[default]
    None,
    /// The key does not exist, or the queue is empty.
    Absent,
    /// The condition of the operation did not hold.
    Mismatch,
    /// The operation did not take effect.
    Rejected,
    /// The text speaks of a failure after which the operation may have taken effect.
    Indeterminate,
    /// Any other text.
    Unrecognized,
}

impl ErrorKind {
    /// Classifies the text of an error.
    pub(crate) fn from_text(text: &str) -> Self {
        let text = normalized(text);
        let has = |words: &str| words.split(' ').any(|word| text.contains(word));
        match text.strip_prefix("err").filter(|rest| !rest.is_empty()).unwrap_or(&text) {
            "" | "ok" | "nil" | "null" | "none" | "success" | "noerror" | "false" | "0" => Self::None,
            "nokey" | "notfound" | "keynotfound" | "nosuchkey" | "keydoesnotexist" | "empty" => Self::Absent,
            "rejected" | "aborted" | "conflict" => Self::Rejected,
            "version" if text != "version" => Self::Mismatch,
            _ if has("timeout timedout deadline maybe unknown indeterminate unavailable") => {
                Self::Indeterminate
            }
            _ if has("precondition didnotsucceed mismatch comparefailed") => Self::Mismatch,
            _ if text.starts_with("err") || has("error fail exception refused denied abort reject crash") => {
                Self::Indeterminate
            }
            _ => Self::Unrecognized,
        }
    }

    /// Classifies the content of a field for errors. Go writes most errors as `{}`.
    pub(crate) fn from_datum(datum: &Datum<'_>) -> Self {
        match first_word(datum) {
            Some(word) => Self::from_text(word),
            None if datum.is_zero() && !matches!(datum, Datum::Map(_)) => Self::None,
            None => Self::Unrecognized,
        }
    }
}

/// Returns a word, or the one with which a list begins, as in `[:precondition "saw 3"]`.
pub(crate) fn first_word<'d>(datum: &'d Datum<'_>) -> Option<&'d str> {
    match datum {
        Datum::Value(Value::List(items)) => match items.first() {
            Some(Value::Text(text)) => Some(text),
            _ => None,
        },
        other => other.word(),
    }
}

/// The signs in a record that tell how its operation ended.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Signals {
    /// The ending that the type or the status names. It counts more than an error.
    pub(crate) stated: Option<Ending>,
    pub(crate) error: ErrorKind,
    /// True if the error is one by which Jepsen's tests say that a compare-and-set saw another value.
    pub(crate) names_mismatch: bool,
    pub(crate) success: Option<bool>,
    pub(crate) found: Option<bool>,
    pub(crate) is_unknown: bool,
}

/// The end of an operation.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Outcome {
    pub(crate) ending: Ending,
    /// True if the operation failed because its condition did not hold.
    pub(crate) mismatch: bool,
    /// True if the operation found nothing, whatever value its record has.
    pub(crate) is_absent: bool,
}

impl Signals {
    /// Adds what a type or a status says.
    pub(crate) fn add_status(&mut self, word: StatusWord) {
        match word {
            StatusWord::Ended(ending) => self.stated = Some(ending),
            StatusWord::Flag(flag) => self.success = Some(flag),
            StatusWord::Error(kind) => self.error = kind,
            StatusWord::Invoke | StatusWord::Return => {}
        }
    }

    /// Adds what a field for errors says.
    pub(crate) fn add_error(&mut self, datum: &Datum<'_>) {
        self.names_mismatch = first_word(datum).is_some_and(is_mismatch);
        if self.error == ErrorKind::None {
            self.error = ErrorKind::from_datum(datum);
        }
    }

    /// Returns the end of an operation with this signature.
    pub(crate) fn outcome(self, signature: Signature) -> Outcome {
        let (is_query, is_refused) = (signature == Signature::Query, self.success == Some(false));
        let ended = |ending, mismatch| Outcome { ending, mismatch, is_absent: false };
        let absent = Outcome { ending: Ending::Ok, mismatch: false, is_absent: true };
        match (self.stated, self.error) {
            (Some(ending @ (Ending::Fail | Ending::Info)), _) => ended(ending, self.names_mismatch),
            _ if self.is_unknown => ended(Ending::Info, false),
            (None, ErrorKind::Absent) if is_query => absent,
            (None, ErrorKind::Absent | ErrorKind::Rejected) => ended(Ending::Fail, false),
            (None, ErrorKind::Mismatch) => ended(Ending::Fail, true),
            (None, ErrorKind::Indeterminate | ErrorKind::Unrecognized) => ended(Ending::Info, false),
            (Some(Ending::Ok), _) if is_refused && is_query => absent,
            _ if is_refused => ended(Ending::Fail, signature == Signature::Cas),
            _ if is_query && self.found == Some(false) => absent,
            _ => ended(Ending::Ok, false),
        }
    }
}
