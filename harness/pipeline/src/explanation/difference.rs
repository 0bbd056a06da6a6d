//! Diffs the events of two runs. Two events are equal if their time, description and content match.
//!
//! Randomness is keyed, so runs of similar plans share most of their events even after they first diverge.

use std::collections::{BTreeMap, BTreeSet};

use squall_checker::SharedSort;
use squall_report::{DifferentEvent, RunDifference};

use squall_report::{EventType, RunEvent};

/// Diffs two runs, keeping at most `events_max` differing events.
pub fn difference(first: &[RunEvent], second: &[RunEvent], events_max: usize) -> RunDifference {
    let (removed, added) = (only_in(first, second), only_in(second, first));
    let words = |events: &[&RunEvent]| -> BTreeSet<(u64, String)> {
        events.iter().take(events_max).map(|event| (event.at_us, event.text.clone())).collect()
    };
    let alike = &words(&removed) & &words(&added);
    let mut all: Vec<(bool, &RunEvent)> = removed.iter().map(|event| (false, *event)).collect();
    all.extend(added.iter().map(|event| (true, *event)));
    all.sort_shared_by_key(|(_, event)| event.at_us);
    let describe = |(is_added, event): &(bool, &RunEvent)| {
        // If two messages have the same description, they must differ in content.
        let is_alike = alike.contains(&(event.at_us, event.text.clone()));
        DifferentEvent {
            is_added: *is_added,
            at_us: event.at_us,
            node: event.node.clone(),
            text: if is_alike { format!("{}: {}", event.text, event.content) } else { event.text.clone() },
            arrival: event.peer.clone().zip(event.arrivals.first().copied()),
        }
    };
    RunDifference {
        at_us: all.first().map_or(0, |(_, event)| event.at_us),
        common: (first.len() - removed.len()) as u64,
        different: all.len() as u64,
        events: all.iter().take(events_max).map(describe).collect(),
    }
}

/// Returns the events in `run` that are not in `other`.
fn only_in<'a>(run: &'a [RunEvent], other: &'a [RunEvent]) -> Vec<&'a RunEvent> {
    // Ignore a fault's description, because it includes the duration, which is irrelevant when the fault starts.
    let words = |event: &'a RunEvent| (event.event_type != EventType::Fault).then_some(&event.text);
    let identity = |event: &'a RunEvent| (event.at_us, words(event), &event.content);
    let mut counts = BTreeMap::new();
    for event in other {
        *counts.entry(identity(event)).or_insert(0_i64) += 1;
    }
    let is_missing = |event: &&'a RunEvent| {
        counts.get_mut(&identity(event)).is_none_or(|count| {
            *count -= 1;
            *count < 0
        })
    };
    run.iter().filter(is_missing).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn run(events: &[(u64, &str, &str)]) -> Vec<RunEvent> {
        let event = |(at_ms, text, content): &(u64, &str, &str)| RunEvent {
            at_us: at_ms * 1_000,
            text: (*text).into(),
            content: (*content).into(),
            ..RunEvent::default()
        };
        events.iter().map(event).collect()
    }

    #[test]
    fn repeated_events_and_contents_count() {
        let first = run(&[(1, "a", ""), (2, "b", ""), (2, "b", ""), (3, "c", "old"), (4, "d", "")]);
        let second = run(&[(1, "a", ""), (2, "b", ""), (3, "c", "new"), (4, "d", "")]);
        let found = difference(&first, &second, 10);
        assert_eq!((found.at_us, found.common, found.different), (2_000, 3, 3));
        let lines: Vec<String> = found.events.iter().map(ToString::to_string).collect();
        assert_eq!(lines, ["-     2 ms  b", "-     3 ms  c: old", "+     3 ms  c: new"]);
        assert_eq!(difference(&first, &first, 10).different, 0);
    }
}
