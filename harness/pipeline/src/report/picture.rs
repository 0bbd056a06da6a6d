//! Chooses the events that the picture of a failure shows: all of a short run, and those near the explanation of a long one.
//!
//! A reader follows some hundred arrows at most. With a few thousand events the page can draw SVG, in which every arrow can be
//! clicked and prints sharply. `squall export` has all events.

use std::collections::{BTreeMap, BTreeSet};

use crate::story::{EventType, LAST_WRITE, RunEvent, main_operations, run_events};
use squall_engine::trial::Story;
use squall_engine::trial::{RunResult, RunSettings};

use super::data::{Picture, ReportOperation};

/// The number of events that are chosen by their time. A few more come with them.
const EVENTS_MAX: usize = 6_000;
/// The number of characters that are kept of the words or the content of an event.
const TEXT_CHARS_MAX: usize = 400;
/// The kinds of steps that change whether a server runs.
const LIFE: [&str; 5] = ["crash", "disk-failed", "boot", "pause", "resume"];
/// The kinds of steps with which a server gets data without executing writes.
const TAKEOVERS: [&str; 4] =
    ["snapshot-installed", "snapshot-restored", "state-installed", "shard-installed"];

/// Returns the picture of a failing run.
pub(super) fn picture(
    config: &RunSettings,
    outcome: &RunResult,
    story: &Story,
    operations: &[ReportOperation],
) -> Picture {
    let main = main_operations(config, outcome);
    let key = main.last().and_then(|id| operations.get(*id)?.key.clone());
    let mut all = run_events(config, outcome);
    let mut times: BTreeSet<u64> = story.steps.iter().map(|step| step.at_us).collect();
    for event in &mut all {
        let is_end = matches!(event.event_type, EventType::Invoke | EventType::Complete);
        times.extend((is_end && main.contains(&event.operations[0])).then_some(event.at_us));
        let has_other_key = |id: &usize| key.is_some() && operations[*id].key != key;
        event.shows.take_if(|(name, _)| name == LAST_WRITE && event.operations.iter().all(has_other_key));
    }
    let (count, chosen) = (all.len(), chosen_ids(&all, &times));
    all.retain(|event| chosen.contains(&event.id));
    for text in all.iter_mut().flat_map(|event| [&mut event.text, &mut event.content]) {
        if let Some((end, _)) = text.char_indices().nth(TEXT_CHARS_MAX) {
            text.replace_range(end.., "…");
        }
    }
    Picture {
        omitted: count - all.len(),
        limits: outcome.findings.remarks(),
        events: all,
        operations: main,
        key,
    }
}

/// Returns the ids of the events that are nearest to these times, and of the events without which they would be drawn wrongly.
fn chosen_ids(events: &[RunEvent], times: &BTreeSet<u64>) -> BTreeSet<usize> {
    let distance = |event: &&RunEvent| times.iter().map(|at_us| at_us.abs_diff(event.at_us)).min();
    let mut nearest: Vec<&RunEvent> = events.iter().collect();
    nearest.sort_by_cached_key(distance);
    nearest.truncate(EVENTS_MAX);
    let near: BTreeSet<usize> =
        nearest.iter().flat_map(|event| [Some(event.id), event.sent_by]).flatten().collect();
    let mut chosen = near.clone();
    // The picture needs the state of each server after a gap, so the last changes in the gap stay.
    let mut last_changes = BTreeMap::new();
    for event in events {
        let kind = event.kind.as_str();
        if near.contains(&event.id) || event.sent_by.is_some_and(|id| near.contains(&id)) {
            chosen.insert(event.id);
            chosen.extend(std::mem::take(&mut last_changes).into_values());
        } else if LIFE.contains(&kind) || TAKEOVERS.contains(&kind) {
            last_changes.insert((&event.node, kind), event.id);
        } else if let Some((name, _)) = &event.shows {
            last_changes.insert((&event.node, name), event.id);
        }
    }
    chosen
}
