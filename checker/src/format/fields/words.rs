//! Keywords that history files use to report an operation's outcome.
//!
//! No keyword list is complete, so only a whole-string match is definitive. A substring match is a hint, and a string
//! with no match is unknown. See `outcome` for how each affects a verdict.

use super::names::normalized;
use crate::format::raw::Ending;
use crate::format::syntax::datum::Datum;
use crate::value::Value;

/// Substrings of network and cluster errors, which reveal nothing about the key.
const TRANSIENT: &str = "timeout timedout deadline maybe indeterminate ambiguous unavailable unreachable connect refused \
                         reset brokenpipe socket network transport lead quorum cancel interrupt closed shutdown shuttingdown \
                         stopped crash partition overload busy retry tryagain notready noanswer noreply noresponse dropped nosuchhost \
                         nilpointer";
/// Substrings of errors that may mean the key is absent.
const ABSENT: &str = "notfound nosuch notexist nonexist nokey novalue norows nodata noentry nonode enoent missing absent \
                      unknownkey keyerror notset notpresent cachemiss";
/// Substrings of errors that may mean a queue or stack is empty.
const EMPTY: &str = "empty underflow noelement noitem nomessage nomsg nojob notask nomore nothing drained wouldblock \
                     eagain indexerror outofrange outofbounds";
/// The words that may surround `empty` in an error that says nothing else, such as `pop from an empty deque`.
const AROUND_EMPTY: &str =
    "javautil index exception error err dequeue deque queue stack heap list pop peek from the was is an";
/// Substrings of errors that may mean a precondition failed.
const MISMATCH: &str =
    "precondition didnotsucceed mismatch comparefailed casfail conditionalcheck badversion";
/// Substrings that indicate a generic failure.
const FAILURE: &str = "error fail exception denied abort reject unknown";

/// A parsed event type or operation status.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum StatusWord {
    /// The event is an invocation.
    Invoke,
    /// The event is a completion, and other fields say how the operation ended.
    Return,
    /// The operation ended with the given status.
    Ended(Ending),
    /// A failure keyword that many programs also use for timeouts.
    Unsuccessful,
    /// The status is true or false.
    Flag(bool),
    /// The status field contains an error message.
    Error(ErrorKind),
}

impl StatusWord {
    /// Parses a keyword, ignoring case.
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

/// The classification of a recorded error.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum ErrorKind {
    /// There was no error.
    #[default]
    None,
    /// The key does not exist, or the queue is empty.
    Absent,
    /// The operation's precondition did not hold.
    Mismatch,
    /// The operation did not take effect.
    Rejected,
    /// A network or cluster error.
    Transient,
    /// The error contains a substring suggesting that something was absent.
    HintsAtAbsence,
    /// The error contains a substring suggesting a failed precondition.
    HintsAtMismatch,
    /// There was an error, but it has no message.
    Unspecified,
    /// The message indicates a failure, but nothing more specific.
    SomeFailure,
    /// Any other error message.
    Unrecognized,
}

impl ErrorKind {
    /// Classifies an error message.
    pub(crate) fn from_text(written: &str) -> Self {
        let text = normalized(written);
        let has = |parts: &str| parts.split(' ').any(|part| text.contains(part));
        // These keywords are too short for substring matching.
        let has_word = |known: &[&str]| {
            let mut words = written.split(|c: char| !c.is_alphanumeric());
            words.any(|word| known.iter().any(|known| word.eq_ignore_ascii_case(known)))
        };
        let without = |rest: String, word: &str| rest.replace(word, "");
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
            _ if has("empty") && AROUND_EMPTY.split(' ').fold(text.clone(), without) == "empty" => {
                Self::Absent
            }
            _ if has(ABSENT) || has_word(&["nil", "404"]) => match is_transient() && !has("key") {
                true => Self::SomeFailure,
                false => Self::HintsAtAbsence,
            },
            _ if is_transient() => Self::Transient,
            _ if has(MISMATCH) => Self::HintsAtMismatch,
            _ if text.starts_with("err") || has(FAILURE) => Self::SomeFailure,
            _ => Self::Unrecognized,
        }
    }

    /// Classifies the value of an error field. Go serializes most errors as `{}`.
    pub(crate) fn from_datum(datum: &Datum<'_>) -> Self {
        match (first_word(datum), datum) {
            (Some(word), _) => Self::from_text(word),
            (None, Datum::Value(Value::Literal(flag))) if &**flag == "true" => Self::Unspecified,
            (None, Datum::Map(Value::List(entries))) if entries.is_empty() => Self::Unrecognized,
            (None, _) if datum.is_zero() => Self::None,
            // An error code or an object with a message. Matches are only hints.
            (None, _) => match datum.to_value().map(|value| Self::from_text(&value.to_string())) {
                Some(Self::Absent) => Self::HintsAtAbsence,
                Some(Self::Mismatch) => Self::HintsAtMismatch,
                Some(Self::None | Self::Rejected) | None => Self::Unrecognized,
                Some(hint) => hint,
            },
        }
    }
}

/// Returns true if the error of a dequeue suggests an empty queue, rather than an empty reply from the server.
pub(crate) fn hints_at_empty(error: &str) -> bool {
    let text = normalized(error).replace("emptyreply", "").replace("emptyresponse", "");
    EMPTY.split(' ').any(|part| text.contains(part))
}

/// Returns the text of a string or keyword value. For a list such as `[:precondition "saw 3"]`, returns the text of the
/// first item.
pub(crate) fn first_word<'d>(datum: &'d Datum<'_>) -> Option<&'d str> {
    match datum {
        Datum::Value(Value::List(items)) => match items.first() {
            Some(Value::Text(text)) => Some(text),
            _ => None,
        },
        other => other.word(),
    }
}

/// Generalizes an error into a pattern that [`matches`] it. The key, most numbers, and characters not allowed in a flag
/// become `*`.
pub(crate) fn pattern(error: &str, key: Option<&str>) -> String {
    /// The length in bytes at which an error pattern is truncated.
    const BYTES_MAX: usize = 80;
    let key = key.filter(|key| !key.is_empty());
    let (mut pattern, mut rest, mut follows_code) = (String::new(), error.trim(), true);
    while let Some(first) = rest.chars().next()
        && pattern.len() < BYTES_MAX
    {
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

/// Returns true if `text` matches `pattern`, where `*` matches any characters.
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
