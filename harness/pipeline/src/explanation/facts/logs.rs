//! Queries on the servers' log lines: how people read them, and which of them are new in a run.

use std::collections::{BTreeMap, BTreeSet};

use squall_engine::facts::{
    AnnouncementParser, PythonFrame, PythonTraceback, QuotedLine, ServerEvent, ServerEventKind, line_shape,
    without_colours,
};
use squall_engine::trial::RunResult;

use super::RecordedRun;
use crate::observed::log_line::readable;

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
    let (mut lines, mut tracebacks) = (Vec::new(), BTreeMap::new());
    for (event, text) in events.filter_map(|event| Some((event, readable(raw_line(event)?)))) {
        if let Some(traceback) = PythonTraceback::begin(&text) {
            tracebacks.insert(event.server, traceback);
            continue;
        }
        if tracebacks.get_mut(&event.server).is_some_and(|traceback| traceback.add(&text)) {
            continue;
        }
        // Another thread's line may interrupt a traceback, which only the name of an exception ends.
        let exception = text.split(':').next().unwrap_or_default();
        if !exception.is_empty()
            && !exception.contains(' ')
            && let Some(traceback) = tracebacks.remove(&event.server)
        {
            let place = traceback.frames.last().map(frame_in_words).unwrap_or_default();
            lines.push(LogLine { event, text: format!("a traceback of {text}{place}") });
        } else {
            lines.push(LogLine { event, text });
        }
    }
    lines
}

/// Formats a frame as a suffix: `, at store.py, line 13, in compact: assert entry`.
fn frame_in_words(PythonFrame { path, line, function, source }: &PythonFrame) -> String {
    let file = path.rsplit('/').next().unwrap_or(path);
    let function = function.as_ref().map(|name| format!(", in {name}")).unwrap_or_default();
    let source = source.iter().fold(String::new(), |text, line| text + ": " + line);
    format!(", at {file}, line {line}{function}{source}")
}

impl<'a> RecordedRun<'a> {
    /// Returns a server's last log line within a time range.
    pub(crate) fn last_line(&self, server: &str, from_us: u64, to_us: u64) -> Option<LogLine<'a>> {
        lines(self.events_of(server, from_us, to_us)).pop()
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
