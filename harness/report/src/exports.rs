//! Exports a run's events for other tools: as JSON Lines, or in the Perfetto/Chrome JSON trace format, with one track per
//! node and one arrow per message.
//!
//! A run can have half a million events, so each entry is serialized at once instead of becoming part of a JSON tree.

use indexmap::IndexSet;
use serde::Serialize;
use serde_json::json;

use crate::events::{EventType, RunEvent};

/// An event on its node's track.
#[derive(Serialize)]
struct Slice<'a> {
    args: SliceArguments<'a>,
    cat: EventType,
    dur: u64,
    name: &'a str,
    ph: &'static str,
    pid: u32,
    tid: usize,
    ts: u64,
}

#[derive(Serialize)]
struct SliceArguments<'a> {
    content: &'a str,
    faults: &'a [u32],
    operations: &'a [usize],
}

/// One end of a message's arrow.
#[derive(Serialize)]
struct ArrowEnd<'a> {
    bp: &'static str,
    cat: &'static str,
    id: usize,
    name: &'a str,
    ph: &'static str,
    pid: u32,
    tid: usize,
    ts: u64,
}

/// Returns the events of a run with one JSON object per line.
pub fn event_lines(events: &[RunEvent]) -> String {
    let mut text = Vec::new();
    events.iter().for_each(|event| append(&mut text, event, b'\n'));
    String::from_utf8(text).expect("JSON is UTF-8")
}

/// Returns the events of a run as a trace for Perfetto.
pub fn perfetto(events: &[RunEvent]) -> String {
    let mut tracks: IndexSet<&str> = events.iter().map(|event| event.node.as_str()).collect();
    tracks.sort();
    let track = |event: &RunEvent| tracks.get_index_of(event.node.as_str()).expect("each node has one") + 1;
    let mut text = br#"{"displayTimeUnit":"ms","traceEvents":["#.to_vec();
    for (number, name) in (1..).zip(&tracks) {
        let name = if name.is_empty() { "faults" } else { name };
        let entry =
            json!({"ph": "M", "pid": 1, "tid": number, "name": "thread_name", "args": {"name": name}});
        append(&mut text, &entry, b',');
    }
    // Spread simultaneous events across their millisecond, so that their slices stay ordered and do not overlap.
    let mut starts = Vec::with_capacity(events.len());
    for together in events.chunk_by(|one, other| one.at_us == other.at_us) {
        let length_us = 1_000 / together.len() as u64;
        for (place, event) in (0..).zip(together) {
            let RunEvent { content, faults, operations, .. } = event;
            let (ts, dur) = (event.at_us + place * length_us, length_us.saturating_sub(1));
            starts.push(ts);
            let args = SliceArguments { content, faults, operations };
            let (cat, name, tid) = (event.event_type, &event.text, track(event));
            append(&mut text, &Slice { args, cat, dur, name, ph: "X", pid: 1, tid, ts }, b',');
            let (EventType::Receive, Some(sending)) = (event.event_type, event.sent_by) else { continue };
            for (ph, end) in [("s", &events[sending]), ("f", event)] {
                let (id, name, tid, ts) = (event.id, &event.kind, track(end), starts[end.id]);
                append(&mut text, &ArrowEnd { bp: "e", cat: "message", id, name, ph, pid: 1, tid, ts }, b',');
            }
        }
    }
    text.pop_if(|last| *last == b',');
    text.extend(b"]}\n");
    String::from_utf8(text).expect("JSON is UTF-8")
}

fn append(text: &mut Vec<u8>, entry: &impl Serialize, separator: u8) {
    serde_json::to_writer(&mut *text, entry).expect("plain data");
    text.push(separator);
}
