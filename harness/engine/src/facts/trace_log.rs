//! Keeps a trace within its limits, by dropping the entries that are farthest from the violation.
//!
//! The kept entries are always consecutive. While a run records, a position counts the dropped entries too, so that
//! it stays valid. [`TraceLog::finish`] turns positions into indexes.

use std::io::Write;
use std::ops::{Deref, DerefMut};

use serde::{Deserialize, Serialize};

use super::event::ServerEvent;
use super::trace::{Content, Prompt, TraceEvent, TraceStep};

/// The maximum number of messages and events in a trace.
const ENTRIES_MAX: usize = 400_000;
/// The maximum size of a stored trace before compression, in bytes.
const STORED_BYTES_MAX: usize = 64 << 20;
/// One part in this many of a full trace is reserved for what follows the violation.
const PARTS: usize = 4;

/// The parts of a run that its recording lacks.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct RecordingCuts {
    /// The entries that precede the trace, with the time of the last one.
    pub earlier: Option<TraceCut>,
    /// The entries that follow the trace, with the time of the first one.
    pub later: Option<TraceCut>,
    /// The connections that clients opened in the earlier entries.
    pub client_connections: Vec<[u64; 3]>,
    /// The time from which log lines or other server events are missing, in microseconds.
    pub server_events_us: Option<u64>,
}

/// The entries that were dropped at one end of a trace.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TraceCut {
    pub entries: u64,
    /// The time of the dropped entry that is nearest to the trace, in microseconds.
    pub at_us: u64,
}

impl RecordingCuts {
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// Returns the number of dropped trace entries.
    pub fn entries(&self) -> u64 {
        [self.earlier, self.later].iter().flatten().fold(0, |sum, cut| sum.saturating_add(cut.entries))
    }

    /// Returns a sentence for each cut.
    pub fn notes(&self) -> Vec<String> {
        let of_trace = |cut: Option<TraceCut>, side: &str| {
            let TraceCut { entries, at_us } = cut?;
            let at_ms = at_us / 1_000;
            Some(format!(
                "the recording reached its limit, and lacks {entries} messages and events {side} {at_ms} ms"
            ))
        };
        let of_servers = self.server_events_us.map(|at_us| {
            let at_ms = at_us / 1_000;
            format!("the recording reached its limit, and lacks log lines or server events from {at_ms} ms")
        });
        [of_trace(self.earlier, "up to"), of_trace(self.later, "from"), of_servers]
            .into_iter()
            .flatten()
            .collect()
    }

    /// Records that log lines or other server events are missing from `at_us` on.
    pub(crate) fn cut_server_events(&mut self, at_us: u64) {
        self.server_events_us = Some(self.server_events_us.map_or(at_us, |known| known.min(at_us)));
    }

    fn add_earlier(&mut self, dropped: &[TraceEvent]) {
        let Some(last) = dropped.last() else { return };
        let entries = self.earlier.map_or(0, |cut| cut.entries) + dropped.len() as u64;
        self.earlier = Some(TraceCut { entries, at_us: last.time });
        self.client_connections.extend(dropped.iter().filter_map(|entry| match entry.content {
            Some(Content::ClientConnection { connection }) => Some(connection),
            _ => None,
        }));
    }

    fn add_later(&mut self, entries: usize, at_us: u64) {
        let cut = self.later.get_or_insert(TraceCut { entries: 0, at_us });
        *cut = TraceCut { entries: cut.entries + entries as u64, at_us: cut.at_us.min(at_us) };
    }

    /// Shortens a finished trace until it fits in its file.
    pub(crate) fn fit_for_storage(
        &mut self,
        trace: &mut Vec<TraceEvent>,
        events: &mut [ServerEvent],
        violation_us: Option<u64>,
    ) {
        self.fit(trace, events, violation_us, STORED_BYTES_MAX);
    }

    fn fit(
        &mut self,
        trace: &mut Vec<TraceEvent>,
        events: &mut [ServerEvent],
        violation_us: Option<u64>,
        bytes_max: usize,
    ) {
        let sizes: Vec<usize> = trace.iter().map(stored_bytes).collect();
        let breach_us = || Some(trace.iter().find(|entry| entry.what == TraceStep::Breach)?.time);
        let focus_us = violation_us.or_else(breach_us).unwrap_or(u64::MAX);
        let focus = trace.partition_point(|entry| entry.time <= focus_us);
        let (mut start, mut end) = (0, trace.len());
        let (mut before, mut after): (usize, usize) =
            (sizes[..focus].iter().sum(), sizes[focus..].iter().sum());
        while before + after > bytes_max {
            if after > bytes_max / PARTS {
                end -= 1;
                after -= sizes[end];
            } else {
                before -= sizes[start];
                start += 1;
            }
        }
        if let Some(first) = trace.get(end) {
            self.add_later(trace.len() - end, first.time);
        }
        trace.truncate(end);
        self.add_earlier(&trace[..start]);
        trace.drain(..start);
        move_positions(trace, events, start);
    }
}

/// Returns the length of an entry's line in a stored trace.
fn stored_bytes(entry: &TraceEvent) -> usize {
    struct Counter(usize);
    impl Write for Counter {
        fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
            self.0 += bytes.len();
            Ok(bytes.len())
        }

        fn flush(&mut self) -> std::io::Result<()> {
            Ok(())
        }
    }
    let mut line = Counter("\n".len());
    serde_json::to_writer(&mut line, entry).expect("an entry is plain data");
    line.0
}

/// Corrects the references into a trace whose first `dropped` entries are gone.
fn move_positions(trace: &mut [TraceEvent], events: &mut [ServerEvent], dropped: usize) {
    for event in events {
        event.trace_position = event.trace_position.saturating_sub(dropped).min(trace.len());
    }
    for entry in trace {
        if let Some(Prompt::Message(position)) = entry.prompt {
            entry.prompt = position.checked_sub(dropped).map(Prompt::Message);
        }
    }
}

/// The trace of a run in progress. It dereferences to the entries that are kept.
#[derive(Debug)]
pub(crate) struct TraceLog {
    entries: Vec<TraceEvent>,
    entries_max: usize,
    /// The number of entries that were dropped before `entries`.
    dropped: usize,
    /// The time of the violation. If no earlier run has shown it, it is that of the first breach, or the end of the run.
    violation_us: Option<u64>,
    cuts: RecordingCuts,
}

impl Default for TraceLog {
    fn default() -> Self {
        let cuts = RecordingCuts::default();
        Self { entries: Vec::new(), entries_max: ENTRIES_MAX, dropped: 0, violation_us: None, cuts }
    }
}

impl TraceLog {
    pub(crate) fn expect_violation(&mut self, at_us: u64) {
        self.violation_us = Some(at_us);
    }

    /// Returns the position of the next entry.
    pub(crate) fn position(&self) -> usize {
        self.dropped + self.entries.len()
    }

    /// Returns the position of the first entry after a time.
    pub(crate) fn position_after(&self, time_us: u64) -> usize {
        self.dropped + self.entries.partition_point(|entry| entry.time <= time_us)
    }

    /// Returns the kept entries from a position on.
    pub(crate) fn since(&mut self, position: usize) -> &mut [TraceEvent] {
        &mut self.entries[position.saturating_sub(self.dropped)..]
    }

    /// Adds an entry of the time `now_us`. If the trace is full, drops either its oldest part or all further entries.
    pub(crate) fn push(&mut self, now_us: u64, entry: impl FnOnce() -> TraceEvent) {
        if self.entries.len() == self.entries_max {
            let part = self.entries_max / PARTS;
            let reserve_us = self.entries[self.entries_max - part].time;
            if self.violation_us.is_some_and(|violation_us| violation_us < reserve_us) {
                return self.cuts.add_later(1, now_us);
            }
            self.cuts.add_earlier(&self.entries[..part]);
            self.entries.drain(..part);
            self.dropped += part;
        }
        let entry = entry();
        if entry.what == TraceStep::Breach {
            self.violation_us.get_or_insert(now_us);
        }
        self.entries.push(entry);
    }

    /// Returns the trace and what it lacks, and corrects the positions of `events`.
    pub(crate) fn finish(mut self, events: &mut [ServerEvent]) -> (Vec<TraceEvent>, RecordingCuts) {
        move_positions(&mut self.entries, events, self.dropped);
        (self.entries, self.cuts)
    }
}

impl Deref for TraceLog {
    type Target = [TraceEvent];

    fn deref(&self) -> &[TraceEvent] {
        &self.entries
    }
}

impl DerefMut for TraceLog {
    fn deref_mut(&mut self) -> &mut [TraceEvent] {
        &mut self.entries
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::facts::ServerEventKind;

    /// Records one entry and one server event per microsecond. The previous entry prompts each entry.
    fn recorded(log: &mut TraceLog, breach_us: Option<u64>) -> Vec<ServerEvent> {
        let record = |time: u64| {
            let trace_position = log.position();
            let prompt = trace_position.checked_sub(1).map(Prompt::Message);
            let what = if Some(time) == breach_us { TraceStep::Breach } else { TraceStep::Event };
            log.push(time, || TraceEvent { time, what, prompt, ..TraceEvent::default() });
            ServerEvent { time_us: time, server: 0, trace_position, what: ServerEventKind::Pause }
        };
        (0..1_000).map(record).collect()
    }

    fn assert_is_around(
        violation_us: u64,
        trace: &[TraceEvent],
        events: &[ServerEvent],
        cuts: &RecordingCuts,
    ) {
        let (first_us, last_us) = (trace[0].time, trace[trace.len() - 1].time);
        assert!(first_us <= violation_us.saturating_sub(45), "{first_us} for {violation_us}");
        assert!(last_us >= (violation_us + 20).min(999), "{last_us} for {violation_us}");
        assert_eq!(cuts.entries() + trace.len() as u64, 1_000);
        assert_eq!(cuts.earlier.map(|cut| cut.at_us), first_us.checked_sub(1));
        assert_eq!(cuts.later.map(|cut| cut.at_us), (last_us < 999).then_some(last_us + 1));
        for (index, entry) in trace.iter().enumerate() {
            assert_eq!(entry.prompt, index.checked_sub(1).map(Prompt::Message));
            assert_eq!(events[usize::try_from(entry.time).unwrap()].trace_position, index);
        }
    }

    #[test]
    fn both_limits_keep_what_is_nearest_to_the_violation() {
        for violation_us in (0..1_000).step_by(37) {
            for is_breach in [false, true] {
                let mut log = TraceLog { entries_max: 400, ..TraceLog::default() };
                if !is_breach {
                    log.expect_violation(violation_us);
                }
                let mut events = recorded(&mut log, is_breach.then_some(violation_us));
                let (mut trace, mut cuts) = log.finish(&mut events);
                assert_is_around(violation_us, &trace, &events, &cuts);
                let bytes_max = 100 * stored_bytes(&trace[200]);
                cuts.fit(&mut trace, &mut events, (!is_breach).then_some(violation_us), bytes_max);
                assert!(trace.iter().map(stored_bytes).sum::<usize>() <= bytes_max);
                assert_is_around(violation_us, &trace, &events, &cuts);
            }
        }
    }
}
