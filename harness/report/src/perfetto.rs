//! Exports a run's events in the Perfetto/Chrome JSON trace format, with one track per node and one arrow per message.

use indexmap::IndexSet;
use serde_json::{Value, json};

use crate::events::{EventType, RunEvent};

/// Returns the events of a run as a trace for Perfetto.
pub fn perfetto(events: &[RunEvent]) -> String {
    let mut tracks: IndexSet<&str> = events.iter().map(|event| event.node.as_str()).collect();
    tracks.sort();
    let track = |event: &RunEvent| tracks.get_index_of(event.node.as_str()).map(|index| index + 1);
    let name_track = |(number, name): (usize, &&str)| {
        let name = if name.is_empty() { "faults" } else { name };
        json!({"ph": "M", "pid": 1, "tid": number, "name": "thread_name", "args": {"name": name}})
    };
    let mut entries: Vec<Value> = (1..).zip(&tracks).map(name_track).collect();
    // Spread simultaneous events across their millisecond, so that their slices stay ordered and do not overlap.
    let mut starts = Vec::with_capacity(events.len());
    for together in events.chunk_by(|one, other| one.at_us == other.at_us) {
        let length_us = 1_000 / together.len() as u64;
        for (place, event) in (0..).zip(together) {
            let start_us = event.at_us + place * length_us;
            starts.push(start_us);
            entries.push(json!({
                "ph": "X", "pid": 1, "tid": track(event), "ts": start_us, "dur": length_us.saturating_sub(1),
                "name": event.text, "cat": event.event_type,
                "args": {"content": event.content, "operations": event.operations, "faults": event.faults},
            }));
            if event.event_type != EventType::Receive {
                continue;
            }
            let Some(sending) = event.sent_by else {
                continue;
            };
            entries.extend([("s", &events[sending]), ("f", event)].map(|(phase, end)| {
                json!({
                    "ph": phase, "bp": "e", "pid": 1, "tid": track(end), "ts": starts[end.id],
                    "id": event.id, "name": event.kind, "cat": "message",
                })
            }));
        }
    }
    json!({"displayTimeUnit": "ms", "traceEvents": entries}).to_string() + "\n"
}
