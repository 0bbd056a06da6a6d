//! The words by which files say how an operation ended.
//!
//! No list of words is complete. So only a text that is a known word as a whole is definite. A word inside a text is a hint, and a
//! text without one is unknown. Neither decides a verdict by itself: see `outcome`.

use super::names::normalized;
use crate::format::raw::Ending;
use crate::format::syntax::datum::Datum;
use crate::value::Value;

/// Parts of the errors of networks and clusters. They say nothing about a key.
const TRANSIENT: &str = "timeout timedout deadline maybe indeterminate ambiguous unavailable unreachable connect refused \
                         reset brokenpipe socket network transport lead quorum cancel interrupt closed shutdown shuttingdown \
                         stopped crash partition overload busy retry tryagain notready noanswer noreply noresponse dropped nosuchhost";
/// Parts of the errors that may say that a key is absent.
const ABSENT: &str = "notfound nosuch notexist nonexist nokey novalue norows nodata noentry nonode enoent missing absent \
                      unknownkey keyerror notset notpresent cachemiss";
/// Parts of the errors that may say that a condition did not hold.
const MISMATCH: &str =
    "precondition didnotsucceed mismatch comparefailed casfail conditionalcheck badversion";
/// Parts of the texts that speak of some failure.
const FAILURE: &str = "error fail exception denied abort reject unknown";

/// The meaning of the type of an event, or of the status of an operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum StatusWord {
    /// The event is an invocation.
    Invoke,
    /// The event is a completion, and other fields say how the operation ended.
    Return,
    /// The operation ended in this way.
    Ended(Ending),
    /// The operation failed, in a word that many programs also use after a timeout.
    Unsuccessful,
    /// The status is true or false.
    Flag(bool),
    /// The status is an error.
    Error(ErrorKind),
}

impl StatusWord {
    /// Parses a word in any case.
    #[inline]
    pub(crate) fn parse(word: &str) -> Option<Self> {
        Self::exact(word).or_else(|| Self::exact(&normalized(word))).or_else(|| {
            match ErrorKind::from_text(word) {
                ErrorKind::None | ErrorKind::Unrecognized => None,
                kind => Some(Self::Error(kind)),
            }
        })
    }

    #[inline]
    fn exact(word: &str) -> Option<Self> {
        Some(match word {
            "invoke" | "call" | "start" | "begin" | "request" | "invocation" => Self::Invoke,
            "ok" | "success" | "succeeded" | "committed" | "commit" => Self::Ended(Ending::Ok),
            "fail" | "rejected" | "aborted" | "abort" => Self::Ended(Ending::Fail),
            "failed" | "failure" => Self::Unsuccessful,
            "info" | "timeout" | "unknown" | "pending" => Self::Ended(Ending::Info),
            "error" | "err" => Self::Error(ErrorKind::Unspecified),
            "return" | "complete" | "completed" | "completion" | "response" | "end" | "done" => Self::Return,
            "true" | "false" => Self::Flag(word == "true"),
            _ => return None,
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
    /// The text is about the network or the cluster.
    Transient,
    /// A part of the text speaks of something absent.
    HintsAtAbsence,
    /// A part of the text speaks of a condition.
    HintsAtMismatch,
    /// There was an error, and no text says which.
    Unspecified,
    /// The text speaks of a failure, and of nothing else that is known.
    SomeFailure,
    /// Any other text.
    Unrecognized,
}

impl ErrorKind {
    /// Classifies the text of an error.
    pub(crate) fn from_text(written: &str) -> Self {
        let text = normalized(written);
        let has = |parts: &str| parts.split(' ').any(|part| text.contains(part));
        // These are too short to be looked for inside other words.
        let has_word = |known: &[&str]| {
            let mut words = written.split(|c: char| !c.is_alphanumeric());
            words.any(|word| known.iter().any(|known| word.eq_ignore_ascii_case(known)))
        };
        let is_transient = || has(TRANSIENT) || has_word(&["eof", "502", "503", "504"]);
        match text.strip_prefix("err").filter(|rest| !rest.is_empty()).unwrap_or(&text) {
            "" | "ok" | "nil" | "null" | "none" | "success" | "noerror" | "false" | "0" => Self::None,
            "nokey" | "notfound" | "keynotfound" | "nosuchkey" | "keydoesnotexist" | "empty" => Self::Absent,
            "rejected" | "aborted" | "conflict" => Self::Rejected,
            "version" if text != "version" => Self::Mismatch,
            "precondition" | "preconditionfailed" | "didnotsucceed" | "mismatch" | "casmismatch" => {
                Self::Mismatch
            }
            "unknown" => Self::Transient,
            _ if has(ABSENT) || has_word(&["nil", "404"]) => match is_transient() {
                true => Self::SomeFailure,
                false => Self::HintsAtAbsence,
            },
            _ if is_transient() => Self::Transient,
            _ if has(MISMATCH) => Self::HintsAtMismatch,
            _ if text.starts_with("err") || has(FAILURE) => Self::SomeFailure,
            _ => Self::Unrecognized,
        }
    }

    /// Classifies the content of a field for errors. Go writes most errors as `{}`.
    pub(crate) fn from_datum(datum: &Datum<'_>) -> Self {
        match (first_word(datum), datum) {
            (Some(word), _) => Self::from_text(word),
            (None, Datum::Value(Value::Literal(flag))) if &**flag == "true" => Self::Unspecified,
            (None, Datum::Map(Value::List(entries))) if entries.is_empty() => Self::Unrecognized,
            (None, _) if datum.is_zero() => Self::None,
            // A code, or an object with a message. Nothing in it is definite.
            (None, _) => match datum.to_value().map(|value| Self::from_text(&value.to_string())) {
                Some(Self::Absent) => Self::HintsAtAbsence,
                Some(Self::Mismatch) => Self::HintsAtMismatch,
                Some(Self::None | Self::Rejected) | None => Self::Unrecognized,
                Some(hint) => hint,
            },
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

/// Returns an error with `*` for what differs between operations, which is its key and most numbers, and for marks that cannot
/// stand in a flag. [`matches`] is true of the result and the error.
pub(crate) fn pattern(error: &str, key: Option<&str>) -> String {
    /// The number of bytes after which the rest of an error is left out.
    const BYTES_MAX: usize = 80;
    let key = key.filter(|key| !key.is_empty());
    let (mut pattern, mut rest, mut follows_code) = (String::new(), error.trim(), true);
    while let Some(first) = rest.chars().next().filter(|_| pattern.len() < BYTES_MAX) {
        let word_bytes = rest.find(|c: char| !c.is_alphanumeric()).unwrap_or(rest.len());
        let is_key = |key: &&str| {
            let is_whole =
                rest.strip_prefix(key).is_some_and(|after| !after.starts_with(char::is_alphanumeric));
            is_whole && !pattern.is_empty()
        };
        let (piece, is_kept) = match key.filter(is_key) {
            Some(key) => (key, false),
            None if word_bytes == 0 => {
                (&rest[..first.len_utf8()], !first.is_control() && !",'\"`".contains(first))
            }
            None => {
                let word = &rest[..word_bytes];
                let is_code = follows_code && word.len() <= 5;
                follows_code =
                    ["code", "status", "http", "error", "errno"].contains(&&*word.to_ascii_lowercase());
                (word, is_code || !word.contains(|c: char| c.is_ascii_digit()))
            }
        };
        match is_kept && piece.len() <= BYTES_MAX {
            true => pattern += piece,
            false if pattern.ends_with('*') => {}
            false => pattern.push('*'),
        }
        rest = &rest[piece.len()..];
    }
    if rest.is_empty() || pattern.ends_with('*') { pattern } else { pattern + "*" }
}

/// Returns true if a text is what a pattern says, in which `*` stands for any characters.
pub(crate) fn matches(pattern: &str, text: &str) -> bool {
    let mut pieces = pattern.split('*');
    let Some(mut rest) = pieces.next().and_then(|first| text.trim().strip_prefix(first)) else {
        return false;
    };
    let Some(last) = pieces.next_back() else { return rest.is_empty() };
    for piece in pieces {
        let Some(at) = rest.find(piece) else { return false };
        rest = &rest[at + piece.len()..];
    }
    rest.ends_with(last)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pattern_leaves_out_what_differs_and_matches_its_error() {
        let long = "no ".repeat(40);
        for (error, expected) in [
            ("key not found: shelf", "key not found: *"),
            ("no shelves, no 'shelf'", "no shelves* no *"),
            ("HTTP 404 from 10.0.0.7:80", "HTTP 404 from *.*.*.*:*"),
            ("expected 3 but saw v17\nin row", "expected * but saw *in row"),
            ("503", "503"),
            (&long, &format!("{}no*", "no ".repeat(26))),
        ] {
            assert_eq!(pattern(error, Some("shelf")), expected);
            assert!(matches(expected, error) && !matches(expected, "timeout"), "{error}");
        }
    }
}
