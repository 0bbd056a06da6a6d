//! Removes the timestamp from a log line in plain text. An explanation has its own times, and needs the room for the message.

use std::borrow::Cow;
use std::sync::LazyLock;

use regex_lite::Regex;

/// A time of day at the start of a line, with its date and zone. An indent, a level or a process id may precede it.
static TIMESTAMP: LazyLock<Regex> = LazyLock::new(|| {
    let pattern = concat!(
        r"^\s*([^a-z\s]{1,12} +|level=\w+ )??",
        r#"(?:(?:time|ts)=)?["\[]?"#,
        r"(?:(?:\d{4}[-/]\d\d[-/]\d\d|\d\d? [A-Z][a-z]{2}(?: \d{4})?|[A-Z][a-z]{2} +\d\d?)(?:T| +))?",
        r"\d\d?:\d\d:\d\d(?:[.,]\d+)?(?:Z| ?[+-]\d\d:?\d\d| UTC)?",
        r#"["\]:]?\s+(\S)"#,
    );
    Regex::new(pattern).expect("a valid pattern")
});

/// Returns a log line without the timestamp at its start, if it has one. Such a line continues no other, so it loses its indent too.
pub fn without_timestamp(line: &str) -> Cow<'_, str> {
    TIMESTAMP.replace(line, "${1}${2}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_time_at_the_start_is_removed() {
        for (line, rest) in [
            ("2024-03-05T10:11:12.345Z [WARN]  raft: no leader", "[WARN]  raft: no leader"),
            ("2024-03-05 10:11:12,345 ERROR lost", "ERROR lost"),
            ("[7] 2024/03/05 10:11:12.345678 [INF] ready", "[7] [INF] ready"),
            ("9:M 05 Mar 2024 10:11:12.345 # Bad file", "9:M # Bad file"),
            ("2024-03-05 10:11:12.345 UTC [41] LOG:  redo starts", "[41] LOG:  redo starts"),
            ("time=\"2024-03-05T10:11:12+01:00\" level=fatal msg=gone", "level=fatal msg=gone"),
            ("[10] 26 Nov 10:11:12 E gone", "[10] E gone"),
            ("[10:11:12] stop", "stop"),
            ("    2024-03-05T10:11:12.345Z [ERROR] agent: no ID", "[ERROR] agent: no ID"),
            ("\t2024/03/05 10:11:12 [ERR] gone", "[ERR] gone"),
            ("    at Log.cut(Log.java:91)", "    at Log.cut(Log.java:91)"),
            ("lease ends at 10:11:12 sharp", "lease ends at 10:11:12 sharp"),
            ("10:11:12", "10:11:12"),
        ] {
            assert_eq!(without_timestamp(line), rest);
        }
    }
}
