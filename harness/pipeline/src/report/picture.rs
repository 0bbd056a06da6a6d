//! Selects the events for a failure's sequence diagram: every event of a short run, or those near the explanation's
//! steps in a long run.
//!
//! A reader can follow a few hundred arrows at most. Limiting the diagram to a few thousand events allows SVG, where
//! every arrow is clickable and prints sharply. `squall export` outputs all recorded events.

use std::collections::{BTreeMap, BTreeSet};

use squall_engine::trial::{RunResult, RunSettings};
use squall_report::data::{Cut, CutKind, EventOrder, Picture, ReportOperation};
use squall_report::{EventType, Explanation, RunEvent};

use crate::explanation::{LAST_WRITE, main_operations, shortened};

/// The maximum number of events selected by proximity in time. A few related events are added on top.
const EVENTS_MAX: usize = 6_000;
/// The maximum number of faults and leader changes around which events are kept. Thousands of elections would leave no
/// room for the events around the steps.
const LANDMARKS_MAX: usize = 200;
/// The maximum length of an event's description or payload, in characters.
const TEXT_CHARS_MAX: usize = 400;
/// The event kinds that stop or start a server.
const LIFE: [&str; 5] = ["crash", "disk-failed", "boot", "pause", "resume"];
/// The event kinds with which a server gains or loses the leadership.
const LEADER_CHANGES: [&str; 4] = ["leader-elected", "step-down", "role-changed", "view-entered"];
/// The event kinds in which a server receives state without executing the writes.
const TAKEOVERS: [&str; 4] =
    ["snapshot-installed", "snapshot-restored", "state-installed", "shard-installed"];

/// Builds the sequence diagram data from all events of a failing run, and clears the writes that they show of other keys.
pub(super) fn picture(
    config: &RunSettings,
    outcome: &RunResult,
    events: &mut [RunEvent],
    explanation: &Explanation,
    operations: &[ReportOperation],
) -> Picture {
    let main = main_operations(config, outcome);
    let key = main.last().and_then(|id| operations.get(*id)?.key.clone());
    let mut times: BTreeSet<u64> = explanation.steps.iter().map(|step| step.at_us).collect();
    for event in events.iter_mut() {
        let is_end = matches!(event.event_type, EventType::Invoke | EventType::Complete);
        times.extend((is_end && main.contains(&event.operations[0])).then_some(event.at_us));
        let has_other_key = |id: &usize| key.is_some() && operations[*id].key != key;
        event.shows.take_if(|(name, _)| name == LAST_WRITE && event.operations.iter().all(has_other_key));
    }
    let span = times.first().copied().unwrap_or(0)..=times.last().copied().unwrap_or(0);
    let mut landmarks: Vec<&RunEvent> =
        events.iter().filter(|event| is_landmark(event) && span.contains(&event.at_us)).collect();
    landmarks.sort_by_cached_key(|event| distance_us(event, &times));
    landmarks.truncate(LANDMARKS_MAX);
    times.extend(landmarks.iter().map(|event| event.at_us));
    let nearest = nearest_ids(events, &times);
    let mut chosen = chosen_ids(events, &nearest);
    chosen.extend(landmarks.iter().map(|event| event.id));
    let mut shown: Vec<RunEvent> =
        events.iter().filter(|event| chosen.contains(&event.id)).cloned().collect();
    for text in shown.iter_mut().flat_map(|event| [&mut event.text, &mut event.content]) {
        *text = shortened(text, TEXT_CHARS_MAX);
    }
    Picture {
        cuts: [recording_cuts(outcome), gaps(events, &nearest, &chosen)].concat(),
        order: EventOrder::default(),
        limits: outcome.remarks(),
        events: shown,
        operations: main,
        key,
    }
}

/// Returns the periods that the recording lacks.
fn recording_cuts(RunResult { cuts, simulated_us, .. }: &RunResult) -> Vec<Cut> {
    let untraced =
        |start_us, end_us, entries| Cut { kind: CutKind::Untraced, start_us, end_us, events: Some(entries) };
    let unlogged = |start_us| Cut { kind: CutKind::Unlogged, start_us, end_us: *simulated_us, events: None };
    let all = [
        cuts.earlier.map(|cut| untraced(0, cut.at_us, cut.entries)),
        cuts.later.map(|cut| untraced(cut.at_us, *simulated_us, cut.entries)),
        cuts.server_events_us.map(unlogged),
    ];
    all.into_iter().flatten().collect()
}

/// Returns the periods between the `nearest` events in which some events are not `chosen`.
fn gaps(events: &[RunEvent], nearest: &BTreeSet<usize>, chosen: &BTreeSet<usize>) -> Vec<Cut> {
    let gap = |between: &[RunEvent]| {
        let mut omitted = between.iter().filter(|event| !chosen.contains(&event.id));
        let (events, start_us) = (Some(omitted.clone().count() as u64), omitted.clone().next()?.at_us);
        Some(Cut { kind: CutKind::LeftOut, start_us, end_us: omitted.next_back()?.at_us, events })
    };
    events.split(|event| nearest.contains(&event.id)).filter_map(gap).collect()
}

/// Returns true for a fault or a leader change, which the diagram keeps between the explanation's steps.
fn is_landmark(event: &RunEvent) -> bool {
    match event.event_type {
        EventType::Fault => true,
        EventType::Step => LEADER_CHANGES.contains(&event.kind.as_str()),
        _ => false,
    }
}

/// Returns the distance from an event to the nearest of `times`.
fn distance_us(event: &RunEvent, times: &BTreeSet<u64>) -> Option<u64> {
    let neighbours = [times.range(..event.at_us).next_back(), times.range(event.at_us..).next()];
    neighbours.into_iter().flatten().map(|at_us| at_us.abs_diff(event.at_us)).min()
}

/// Returns the ids of the events closest to `times`.
fn nearest_ids(events: &[RunEvent], times: &BTreeSet<u64>) -> BTreeSet<usize> {
    let mut nearest: Vec<&RunEvent> = events.iter().collect();
    nearest.sort_by_cached_key(|event| distance_us(event, times));
    nearest.iter().take(EVENTS_MAX).map(|event| event.id).collect()
}

/// Returns the ids of the `nearest` events, plus the events needed to draw them correctly.
fn chosen_ids(events: &[RunEvent], nearest: &BTreeSet<usize>) -> BTreeSet<usize> {
    let nearest = events.iter().filter(|event| nearest.contains(&event.id));
    let near: BTreeSet<usize> = nearest.flat_map(|event| [Some(event.id), event.sent_by]).flatten().collect();
    let mut chosen = near.clone();
    // Keep the last state changes within a gap, because the diagram shows each server's state after it.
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
