//! Selects the few log lines that are relevant to a failure: kinds of lines that a passing run does not produce.

use std::collections::{BTreeMap, BTreeSet};

use squall_checker::SharedSort;
use squall_checker::ViolationKind;
use squall_engine::facts::line_shape;

use squall_engine::facts::ServerEvent;
use squall_engine::facts::ServerEventKind;
use squall_engine::trial::RunResult;

use super::cause::Cause;
use super::cause_names::is_local;
use super::machines::has_server_ended;
use super::record::{RecordedRun, events_of};
use super::step::Step;
use super::words::shortened;
use crate::observed::log_line::readable;
use crate::observed::roles::role_changes;

/// The maximum number of log lines to show, and the maximum length of each in characters.
const LINES_MAX: usize = 3;
const LINE_CHARS_MAX: usize = 200;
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

/// Returns the log line if the event is server output.
pub(super) fn line(event: &ServerEvent) -> Option<String> {
    let ServerEventKind::Output { is_of_server: true, line: text, .. } = &event.what else { return None };
    Some(readable(text))
}

/// Formats a server's log line as an explanation step.
pub(super) fn in_words(server: &str, line: &str) -> String {
    format!("{server} logs: {}", shortened(line, LINE_CHARS_MAX))
}

/// Extracts the log lines from `events`. A Python traceback is collapsed into one line with the exception and the
/// innermost frame.
fn lines<'a>(events: impl Iterator<Item = &'a ServerEvent>) -> Vec<(&'a ServerEvent, String)> {
    let (mut lines, mut places) = (Vec::new(), BTreeMap::new());
    for (event, text) in events.filter_map(|event| Some((event, line(event)?))) {
        if text == "Traceback (most recent call last):" {
            places.insert(event.server, String::new());
        } else if let Some(place) = places.get_mut(&event.server).filter(|_| text.starts_with(' ')) {
            if let Some(file) = text.trim().strip_prefix("File \"") {
                *place = file.rsplit('/').next().unwrap_or(file).replace('"', "");
            } else if text.contains(char::is_alphanumeric) {
                *place = format!("{place}: {}", text.trim());
            }
        } else if text
            .split(':')
            .next()
            .is_some_and(|exception| !exception.is_empty() && !exception.contains(' '))
            && let Some(place) = places.remove(&event.server)
        {
            lines.push((event, format!("a traceback of {text}, at {place}")));
        } else {
            lines.push((event, text));
        }
    }
    lines
}

/// Returns a server's last log line within a time range.
pub(super) fn last_line(run: &RecordedRun<'_>, server: &str, from_us: u64, to_us: u64) -> Option<Step> {
    let (event, text) = lines(events_of(run.outcome, server, from_us, to_us)).pop()?;
    Some(Step::event(run, event).worded(in_words(server, &text)))
}

/// Adds relevant log lines to an explanation: kinds of lines that do not occur in the passing run or, without one,
/// before the first fault. Lines before `from_us` are left out.
pub(super) fn add_relevant_lines(
    cause: &mut Cause,
    from_us: u64,
    run: &RecordedRun<'_>,
    passing: Option<&RunResult>,
) {
    let failing = run.outcome;
    let (Some(first), Some(last)) = (cause.steps.first(), cause.steps.last()) else { return };
    // The headline for an exit already includes the server's last log lines. For a hang, the log is the only clue.
    let is_hang = failing.first_violation().is_some_and(|violation| violation.is(ViolationKind::Hang));
    if failing.first_violation().is_some_and(has_server_ended) || !is_hang && is_local(&cause.name) {
        return;
    }
    let calm_us = failing.faults.iter().map(|fault| fault.start_us).min().unwrap_or(first.at_us);
    let calm = failing.node_events.iter().filter(|event| event.time_us < calm_us);
    let usual = calm.chain(passing.iter().flat_map(|run| &run.node_events));
    let mut known: BTreeSet<String> = lines(usual).iter().map(|(_, text)| line_shape(text)).collect();
    // The last step is normally the incorrect response. A hang has none, and its reason may be logged at any later
    // time.
    let times = first.at_us.max(from_us)..=if is_hang { u64::MAX } else { last.at_us };
    let is_of_party = |event: &ServerEvent| cause.party == failing.nodes[event.server];
    let during = failing.node_events.iter().filter(|event| times.contains(&event.time_us));
    // Role changes are steps of their own.
    let changes = role_changes(failing);
    let repeats_role = |event: &ServerEvent, text: &str| {
        ["leader", "primary", "master"].iter().any(|role| text.to_lowercase().contains(role))
            && changes
                .iter()
                .any(|change| change.at_us == event.time_us && change.node == failing.nodes[event.server])
    };
    let rank = |text: &str| RELEVANT_KEYWORDS.iter().position(|word| text.to_lowercase().contains(word));
    let mut all = lines(during);
    all.sort_shared_by_key(|(event, _)| !is_of_party(event));
    let new =
        all.into_iter().filter(|(event, text)| !repeats_role(event, text) && known.insert(line_shape(text)));
    // Without a passing run to compare with, most new lines are just side effects of the faults.
    let mut ranked: Vec<_> = new
        .map(|(event, text)| (rank(&text), event, text))
        .filter(|(rank, ..)| rank.is_some() || passing.is_some())
        .collect();
    ranked.sort_shared_by_key(|(rank, ..)| rank.unwrap_or(usize::MAX));
    for (_, event, text) in ranked.into_iter().take(LINES_MAX) {
        let text = in_words(&failing.nodes[event.server], &text);
        if cause.steps.iter().any(|step| step.text == text) {
            continue;
        }
        let at = cause.steps.partition_point(|step| step.at_us <= event.time_us);
        let at = if is_hang { at } else { at.min(cause.steps.len() - 1) };
        cause.steps.insert(at, Step::event(run, event).worded(text));
    }
}
