//! Queries on the servers' log lines: the last log lines before an exit, and the lines that a passing run lacks.

use std::collections::{BTreeMap, BTreeSet};

use squall_checker::SharedSort;
use squall_engine::facts::{ServerEvent, ServerEventKind, line_shape};
use squall_engine::trial::RunResult;

use super::RecordedRun;
use crate::observed::log_line::readable;

/// How long before an exit its last log lines may begin, in microseconds. A stack trace takes time to print.
const LAST_LINES_US_MAX: u64 = 1_000_000;
/// The bounds on the length of the text that identifies an exit, in characters.
const SIGNATURE_CHARS_MIN: usize = 6;
const SIGNATURE_CHARS_MAX: usize = 80;
/// Keywords that mark a log line as relevant, most significant first.
const RELEVANT_KEYWORDS: [&str; 14] = [
    "panic",
    "fatal",
    "corrupt",
    "traceback",
    "switch",
    "truncat",
    "bootstrap",
    "mismatch",
    "promot",
    "leader",
    "primary",
    "master",
    "snapshot",
    "error",
];

/// A log line as people read it.
pub(crate) struct LogLine<'a> {
    pub(crate) event: &'a ServerEvent,
    pub(crate) text: String,
}

/// Returns the line if the event is server output.
pub(crate) fn raw_line(event: &ServerEvent) -> Option<&str> {
    let ServerEventKind::Output { is_of_server: true, line, .. } = &event.what else { return None };
    Some(line)
}

/// Extracts the log lines from `events`. A Python traceback is collapsed into one line with the exception and the
/// innermost frame.
pub(crate) fn lines<'a>(events: impl Iterator<Item = &'a ServerEvent>) -> Vec<LogLine<'a>> {
    let (mut lines, mut places) = (Vec::new(), BTreeMap::new());
    for (event, text) in events.filter_map(|event| Some((event, readable(raw_line(event)?)))) {
        let exception = text.split(':').next().unwrap_or_default();
        if text == "Traceback (most recent call last):" {
            places.insert(event.server, String::new());
        } else if text.starts_with(' ')
            && let Some(place) = places.get_mut(&event.server)
        {
            if let Some(file) = text.trim().strip_prefix("File \"") {
                *place = file.rsplit('/').next().unwrap_or(file).replace('"', "");
            } else if text.contains(char::is_alphanumeric) {
                *place = format!("{place}: {}", text.trim());
            }
        } else if !exception.is_empty()
            && !exception.contains(' ')
            && let Some(place) = places.remove(&event.server)
        {
            lines.push(LogLine { event, text: format!("a traceback of {text}, at {place}") });
        } else {
            lines.push(LogLine { event, text });
        }
    }
    lines
}

/// Returns the longest part of a line without a number, a timestamp or a name such as `n2`. Other seeds print it too.
fn fixed_part(line: &str) -> &str {
    let (mut parts, mut start, mut end) = (Vec::new(), 0, 0);
    for piece in line.split_inclusive(|letter: char| !letter.is_alphanumeric()) {
        if piece.contains(|letter: char| letter.is_numeric() || letter.is_control()) {
            parts.push(&line[start..end]);
            start = end + piece.len();
        }
        end += piece.len();
    }
    parts.push(&line[start..]);
    let trimmed = parts.into_iter().map(|part| part.trim_matches(|letter: char| !letter.is_alphanumeric()));
    trimmed.max_by_key(|part| part.len()).unwrap_or_default()
}

/// The end of the log of a server that has exited.
pub(crate) struct LastLines<'a> {
    /// A part of the report of the exit that tells it from other exits.
    pub(crate) signature: Option<String>,
    /// The lines that precede those in the report.
    pub(crate) earlier: Vec<LogLine<'a>>,
}

impl<'a> RecordedRun<'a> {
    /// Returns a server's last log line within a time range.
    pub(crate) fn last_line(&self, server: &str, from_us: u64, to_us: u64) -> Option<LogLine<'a>> {
        lines(self.events_of(server, from_us, to_us)).pop()
    }

    /// Splits the log of a server at the last log lines that the `report` of its exit quotes.
    pub(crate) fn last_lines(&self, server: &str, exit_us: u64, report: &str) -> LastLines<'a> {
        let boot_us = self.boot(server, 0, exit_us.saturating_sub(1)).map_or(0, |boot| boot.time_us);
        let recent = self.events_of(server, boot_us.max(exit_us.saturating_sub(LAST_LINES_US_MAX)), exit_us);
        let mut quoted: Vec<(&ServerEvent, &str)> = Vec::new();
        for (event, line) in recent.filter_map(|event| Some((event, raw_line(event)?.trim()))) {
            let part = fixed_part(line);
            if part.len() >= SIGNATURE_CHARS_MIN && report.contains(line) {
                quoted.push((event, part));
            }
        }
        let is_earlier =
            |event: &&ServerEvent| quoted.first().is_none_or(|(own, _)| !std::ptr::eq(*own, *event));
        LastLines {
            signature: quoted.last().map(|(_, part)| part.chars().take(SIGNATURE_CHARS_MAX).collect()),
            earlier: lines(self.events_of(server, 0, exit_us).take_while(is_earlier)),
        }
    }

    /// Returns the first line of each kind within a time range that occurs neither in the passing run nor before the
    /// first fault, the most significant first. Among equals, those of `party` come first.
    pub(crate) fn unusual_lines(
        &self,
        (from_us, to_us): (u64, u64),
        party: &str,
        passing: Option<&RunResult>,
    ) -> Vec<LogLine<'a>> {
        let calm_us = self.outcome.faults.iter().map(|fault| fault.start_us).min().unwrap_or(from_us);
        let calm = self.outcome.node_events.iter().filter(|event| event.time_us < calm_us);
        let usual = lines(calm.chain(passing.iter().flat_map(|run| &run.node_events)));
        let mut known: BTreeSet<String> = usual.iter().map(|line| line_shape(&line.text)).collect();
        let rank = |line: &LogLine<'_>| {
            let text = line.text.to_lowercase();
            RELEVANT_KEYWORDS.iter().position(|word| text.contains(word))
        };
        // Role changes are steps of their own.
        let announces_role = |LogLine { event, text }: &LogLine<'_>| {
            ["leader", "primary", "master"].iter().any(|role| text.to_lowercase().contains(role))
                && self
                    .roles()
                    .iter()
                    .any(|one| one.at_us == event.time_us && one.node == self.server_of(event))
        };
        let mut all = lines(self.events(from_us, to_us));
        all.sort_shared_by_key(|line| self.server_of(line.event) != party);
        all.retain(|line| !announces_role(line) && known.insert(line_shape(&line.text)));
        // Without a passing run to compare with, most new lines are just side effects of the faults.
        all.retain(|line| passing.is_some() || rank(line).is_some());
        all.sort_by_cached_key(|line| rank(line).unwrap_or(usize::MAX));
        all
    }
}
