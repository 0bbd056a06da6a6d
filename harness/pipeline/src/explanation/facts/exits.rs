//! Finds a server's own message among its last log lines, and the text that tells its exit from other exits.

use std::collections::BTreeSet;

use squall_engine::facts::{PanicSign, PythonTraceback, ServerEvent, TraceStep, line_shape, without_colours};
use squall_model::machine::path_pattern;

use super::logs::{LogLine, lines, raw_line};
use super::{Ending, RecordedRun};
use crate::explanation::words::shortened;
use crate::observed::log_line::readable;

/// How long before an exit its last log lines may begin, in microseconds. A stack trace takes time to print.
const LAST_LINES_US_MAX: u64 = 1_000_000;
/// The maximum length of one line in the text that identifies an exit, in characters.
const LINE_CHARS_MAX: usize = 120;
/// The status of most failures, which a signature omits.
const USUAL_STATUS: &str = "exited with code 1";

/// The end of the log of a server that has exited.
pub(crate) struct LastLines<'a> {
    /// The server's own message with `*` for each number, and its status.
    pub(crate) signature: String,
    /// The status, and a part of each line of that message that other seeds print too, one per line.
    pub(crate) quotation: String,
    /// The lines of the message that the report of the exit does not begin or end with.
    pub(crate) buried: Vec<LogLine<'a>>,
    /// The lines that precede those in the report.
    pub(crate) earlier: Vec<LogLine<'a>>,
}

/// A log line as its server wrote it, without colours and indentation, and as people read it.
struct Line<'a> {
    raw: String,
    shown: LogLine<'a>,
}

impl<'a> RecordedRun<'a> {
    /// Describes the end of a server's log. `report` is the message about its exit, which quotes its last lines.
    pub(crate) fn last_lines(&self, server: &str, exit_us: u64, report: &str) -> LastLines<'a> {
        let boot_us = self.boot(server, 0, exit_us.saturating_sub(1)).map_or(0, |boot| boot.time_us);
        let events = self.events_of(server, boot_us.max(exit_us.saturating_sub(LAST_LINES_US_MAX)), exit_us);
        let line = |event: &'a ServerEvent| {
            let raw = raw_line(event).filter(|raw| raw.contains(char::is_alphanumeric))?;
            Some(Line {
                raw: without_colours(raw).trim().into(),
                shown: LogLine { event, text: readable(raw) },
            })
        };
        let recent: Vec<Line<'a>> = events.filter_map(line).collect();
        let report = &*without_colours(report);
        let first_quoted = recent.iter().find(|line| report.contains(&line.raw)).map(|line| line.shown.event);
        let is_earlier = |event: &&ServerEvent| first_quoted.is_none_or(|first| !std::ptr::eq(first, *event));
        let mut earlier = lines(self.events_of(server, 0, exit_us).take_while(is_earlier));

        let status = status(report);
        let own = own_message(recent, report, &self.survived_shapes(exit_us), status.contains("signal"));
        let message: Vec<String> = own.iter().map(|line| masked(line, report)).collect();
        let quoted = own.iter().map(|line| quotation(&line.raw));
        let quotation = quoted.chain([status.clone()]).collect::<Vec<_>>().join("\n");
        let signature = match message.join(" | ") {
            message if message.is_empty() => status,
            message if status == USUAL_STATUS => message,
            message => format!("{message} ({status})"),
        };
        let ends = [report.lines().next(), report.lines().next_back()];
        let is_buried = |line: &Line<'_>| !ends.iter().flatten().any(|end| end.contains(&line.raw));
        let buried: Vec<_> = own.into_iter().filter(is_buried).map(|line| line.shown).collect();
        earlier.retain(|line| !is_usage(&line.text) && (buried.is_empty() || is_message(&line.text)));
        LastLines { signature, quotation, buried, earlier }
    }

    /// Returns the shapes of the lines after which their server has answered a client or sent data, up to `to_us`.
    fn survived_shapes(&self, to_us: u64) -> BTreeSet<String> {
        let mut shapes = BTreeSet::new();
        for server in &self.outcome.nodes {
            let answered = self.operations.iter().filter(|one| one.ending == Ending::Answered);
            let answers = answered.filter_map(|one| one.answer.as_ref()).filter(|one| one.server == *server);
            let mut messages = self.traffic.between_servers(0, to_us);
            let sent = messages.rfind(|one| one.what == TraceStep::Send && one.node == *server);
            let times = answers.map(|answer| answer.at_us).chain(sent.map(|sent| sent.time));
            let Some(last_us) = times.filter(|at_us| (1..=to_us).contains(at_us)).max() else { continue };
            let survived = self.events_of(server, 0, last_us - 1).filter_map(raw_line);
            shapes.extend(survived.map(|line| line_shape(&readable(line))));
        }
        shapes
    }
}

/// Returns the words of a report that say how the server ended.
fn status(report: &str) -> String {
    let start = report.split([';', '\n']).next().unwrap_or_default();
    let numbered = ["exited with code ", "killed by signal "].into_iter().find_map(|words| {
        let (_, rest) = start.split_once(words)?;
        Some(format!("{words}{}", rest.split(|letter: char| !letter.is_ascii_digit()).next()?))
    });
    numbered.unwrap_or_else(|| path_pattern(start))
}

fn is_usage(text: &str) -> bool {
    text.get(.."usage".len()).is_some_and(|start| start.eq_ignore_ascii_case("usage"))
}

/// Returns false for an indented line, which continues a stack trace or a list of options.
fn is_message(text: &str) -> bool {
    !text.starts_with(char::is_whitespace)
}

/// Picks the lines in which a server says why it exits: the start of a panic, the lines around a usage text, or else the
/// last two that no server has `survived`, because the very last may only say goodbye. A signal needs no message.
fn own_message<'a>(
    mut lines: Vec<Line<'a>>,
    report: &str,
    survived: &BTreeSet<String>,
    is_killed: bool,
) -> Vec<Line<'a>> {
    lines.retain(|line| is_message(&line.shown.text));
    let is_new = |line: &Line<'_>| !survived.contains(&line_shape(&line.shown.text));
    let is_quoted = |line: &Line<'_>| report.contains(&line.raw);
    if let Some(usage) = lines.iter().position(|line| is_usage(&line.shown.text)) {
        let is_part = |text: &str| {
            is_usage(text) || text.starts_with('-') || text.ends_with(':') || text.contains("--help")
        };
        let after = lines.split_off(usage).into_iter().rfind(|line| !is_part(line.shown.text.trim_end()));
        return lines.pop().filter(is_new).into_iter().chain(after).collect();
    }
    if lines.iter().any(is_quoted) {
        lines.retain(is_quoted);
    }
    let is_panic = |line: &Line<'_>| PanicSign::is_any_in(&line.raw) && line.raw != PythonTraceback::HEADER;
    if let Some(start) = lines.iter().position(is_panic) {
        let count = if lines[start].raw.ends_with(':') { 2 } else { 1 };
        return lines.into_iter().skip(start).take(count).collect();
    }
    if !lines.iter().any(is_new) {
        return Vec::from_iter(lines.pop().filter(|_| !is_killed));
    }
    lines.retain(is_new);
    lines.split_off(lines.len().saturating_sub(2))
}

/// Returns a line with `*` for its data. An exception gets its innermost frame, if the report shows one.
fn masked(line: &Line<'_>, report: &str) -> String {
    let frames = report.split_once(&format!("{}, in ", line.raw)).map(|(_, frames)| frames);
    let frame = frames.and_then(|frames| frames.lines().next()?.split(" < ").next()?.split(" [...]").next());
    let text = without_data(line.shown.text.trim());
    let text = shortened(text.trim_start_matches(['*', ':', '.', '-', ' ']), LINE_CHARS_MAX);
    frame.map_or_else(|| text.clone(), |frame| format!("{text}, in {}", without_data(frame)))
}

/// Replaces each number with `*`, except the line and column after a source file, as in `src/log.rs:41:9`.
fn without_data(text: &str) -> String {
    const SOURCES: [&str; 17] = [
        "rs", "go", "c", "cc", "cpp", "h", "hpp", "py", "js", "mjs", "cjs", "ts", "java", "kt", "rb", "erl",
        "zig",
    ];
    let (mut masked, mut start) = (String::new(), 0);
    for (colon, _) in text.match_indices(':') {
        let follows_source =
            text[..colon].rsplit_once('.').is_some_and(|(_, ending)| SOURCES.contains(&ending));
        let after = &text[colon..];
        let length =
            after.find(|letter: char| letter != ':' && !letter.is_ascii_digit()).unwrap_or(after.len());
        if follows_source && length > 1 {
            masked += &(path_pattern(&text[start..colon]) + &after[..length]);
            start = colon + length;
        }
    }
    if start > 0 && start == text.len() { masked } else { masked + &path_pattern(&text[start..]) }
}

/// Returns the longest part of a line without a number, a timestamp or a name such as `n2`. If that is a single word such as
/// `expected`, which other exits have too, returns the whole line with `*` for each number.
fn quotation(line: &str) -> String {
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
    let has_words = |text: &&str| {
        text.split(|letter: char| !letter.is_alphabetic()).filter(|word| word.len() > 1).nth(1).is_some()
    };
    let fixed = trimmed.max_by_key(|part| part.len()).filter(has_words);
    fixed.map_or_else(|| path_pattern(line), Into::into).chars().take(LINE_CHARS_MAX).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_position_in_the_source_is_no_data() {
        assert_eq!(
            without_data("n2 panicked at src/log.rs:41:9: slot 7"),
            "* panicked at src/log.rs:41:9: slot *"
        );
        assert_eq!(without_data("at 10.0.0.1:80, main.go:12"), "at *.*.*.*:*, main.go:12");
    }
}
