//! Queries on the servers' log lines: the last log lines before an exit, and the lines that are new in a run.

use std::collections::{BTreeMap, BTreeSet};

use squall_engine::facts::{
    AnnouncementParser, QuotedLine, ServerEvent, ServerEventKind, line_shape, without_colours,
};
use squall_engine::trial::RunResult;
use squall_model::machine::path_pattern;

use super::RecordedRun;
use crate::observed::log_line::readable;

/// How long before an exit its last log lines may begin, in microseconds. A stack trace takes time to print.
const LAST_LINES_US_MAX: u64 = 1_000_000;
/// The bounds on the length of the text that identifies an exit, in characters.
const SIGNATURE_CHARS_MIN: usize = 6;
const SIGNATURE_CHARS_MAX: usize = 80;

/// A log line as people read it.
pub(crate) struct LogLine<'a> {
    pub(crate) event: &'a ServerEvent,
    pub(crate) text: String,
}

/// The lines of one server that differ only in their numbers, and that a healthy run does not have.
pub(crate) struct NewLine<'a> {
    pub(crate) server: &'a str,
    pub(crate) shape: String,
    pub(crate) first: LogLine<'a>,
    pub(crate) count: usize,
    pub(crate) last_us: u64,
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

/// Returns the text that identifies an exit by its last `line`. A single word such as `expected` would also match other
/// exits, so the whole line or the end of the whole `report` then takes its place, with `*` for each number.
fn signature(line: &str, report: &str) -> String {
    let start = |text: &str| text.chars().take(SIGNATURE_CHARS_MAX).collect::<String>();
    let has_words = |text: &String| {
        text.split(|letter: char| !letter.is_alphabetic()).filter(|word| word.len() > 1).nth(1).is_some()
    };
    [start(fixed_part(line)), start(&path_pattern(line))].into_iter().find(has_words).unwrap_or_else(|| {
        let masked = path_pattern(report);
        masked.chars().skip(masked.chars().count().saturating_sub(SIGNATURE_CHARS_MAX)).collect()
    })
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
            signature: quoted.last().and_then(|(event, _)| Some(signature(raw_line(event)?.trim(), report))),
            earlier: lines(self.events_of(server, 0, exit_us).take_while(is_earlier)),
        }
    }

    /// Returns the event of a line that a violation quotes.
    pub(crate) fn quoted_event(&self, quoted: &QuotedLine) -> Option<&'a ServerEvent> {
        self.outcome.node_events.iter().find(|event| {
            let ServerEventKind::Output { line, .. } = &event.what else { return false };
            (event.server, event.time_us / 1_000) == (quoted.server, quoted.time_us / 1_000)
                && without_colours(line).starts_with(&quoted.text)
        })
    }

    /// Returns the lines within a time range that, with their numbers masked, occur neither before `calm_us` nor in a
    /// `passing` run. Announcements of roles are steps of their own, and are left out.
    pub(crate) fn new_lines(
        &self,
        (from_us, to_us): (u64, u64),
        calm_us: u64,
        passing: Option<&RunResult>,
    ) -> Vec<NewLine<'a>> {
        let calm = self.outcome.node_events.iter().filter(|event| event.time_us < calm_us);
        let usual = lines(calm.chain(passing.iter().flat_map(|run| &run.node_events)));
        let known: BTreeSet<String> = usual.iter().map(|line| line_shape(&line.text)).collect();
        let mut found: BTreeMap<(usize, String), NewLine<'a>> = BTreeMap::new();
        for line in lines(self.events(from_us, to_us)) {
            let (event, shape) = (line.event, line_shape(&line.text));
            if !shape.is_empty() && !known.contains(&shape) {
                let new = NewLine { server: self.server_of(event), shape, first: line, count: 0, last_us: 0 };
                let new = found.entry((event.server, new.shape.clone())).or_insert(new);
                (new.count, new.last_us) = (new.count + 1, event.time_us);
            }
        }
        let parser = AnnouncementParser::new(self.outcome.nodes.iter().map(String::as_str));
        let announces_role = |NewLine { server, first: LogLine { event, .. }, .. }: &NewLine<'_>| {
            self.roles().iter().any(|change| change.at_us == event.time_us && change.node == *server)
                && raw_line(event).is_some_and(|line| parser.parse(event.server, line).is_some())
        };
        found.into_values().filter(|line| !announces_role(line)).collect()
    }
}
