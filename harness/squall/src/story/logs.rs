//! Chooses the few lines of the programs' logs that belong to a failure: those of a kind that a run without it lacks.

use std::collections::BTreeSet;

use serde_json::Value;
use squall_programs::line_shape;

use crate::sim::NodeEvent;
use crate::trial::{Outcome, Story, StoryStep};

use super::machines::LOCAL_CAUSES;

/// The most lines, and the most characters of one.
const LINES_MAX: usize = 3;
const LINE_CHARS_MAX: usize = 200;
/// The words that make a line more telling, the most telling first.
const TELLING: [&str; 14] = [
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
/// The words by which a step of the story is a line of a log.
const LOGS: &str = " logs: ";

/// Returns the text of an event, if it is a line that a server has written. Of a line of JSON, that is its message and its error.
fn line(event: &NodeEvent) -> Option<String> {
    let rest = event.detail.strip_prefix("INFO output: server ").filter(|_| event.kind == "log")?;
    let text = rest.split_once(": ")?.1;
    let fields: Value = serde_json::from_str(text).unwrap_or_default();
    let parts: Vec<&str> =
        ["msg", "message", "error"].iter().filter_map(|key| fields[key].as_str()).collect();
    Some(if parts.is_empty() { text.into() } else { parts.join(": ") })
}

/// Puts lines of the failing run into its story, in place of earlier ones. They are of kinds that a passing run lacks or, without
/// one, the time before the first fault.
pub(crate) fn add_telling_lines(story: &mut Story, failing: &Outcome, passing: Option<&Outcome>) {
    story.steps.retain(|step| {
        !step.text.split_once(LOGS).is_some_and(|(node, _)| failing.nodes.iter().any(|own| own == node))
    });
    let (Some(first), Some(last)) = (story.steps.first(), story.steps.last()) else { return };
    if LOCAL_CAUSES.contains(&story.name.as_str()) {
        return;
    }
    let calm_us = failing.faults.iter().map(|fault| fault.start_us).min().unwrap_or(first.at_us);
    let calm = failing.node_events.iter().filter(|event| event.time.0 < calm_us);
    let usual = calm.chain(passing.iter().flat_map(|run| &run.node_events));
    let mut known: BTreeSet<String> = usual.filter_map(line).map(|text| line_shape(&text)).collect();
    let during =
        failing.node_events.iter().filter(|event| (first.at_us..=last.at_us).contains(&event.time.0));
    let rank = |text: &str| TELLING.iter().position(|word| text.to_lowercase().contains(word));
    let new = during.filter_map(|event| {
        line(event).filter(|text| known.insert(line_shape(text))).map(|text| (event, text))
    });
    // Without a passing run, most new lines only follow from the faults.
    let mut ranked: Vec<_> = new
        .map(|(event, text)| (rank(&text), event, text))
        .filter(|(rank, ..)| rank.is_some() || passing.is_some())
        .collect();
    ranked.sort_by_key(|(rank, ..)| rank.unwrap_or(usize::MAX));
    for (_, event, text) in ranked.into_iter().take(LINES_MAX) {
        let text = format!(
            "{}{LOGS}{}",
            failing.nodes[event.server],
            text.chars().take(LINE_CHARS_MAX).collect::<String>()
        );
        let at = story.steps.partition_point(|step| step.at_us <= event.time.0).min(story.steps.len() - 1);
        story.steps.insert(at, StoryStep { at_us: event.time.0, text });
    }
}
