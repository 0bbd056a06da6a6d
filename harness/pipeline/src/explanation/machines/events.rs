//! Helpers that the explanation rules use to query server events.

use squall_engine::facts::{ServerEvent, ServerEventKind, Wait, WaitReason};

use crate::explanation::cause::Cause;
use crate::explanation::record::{Ending, RecordedOperation, RecordedRun};
use crate::explanation::step::Step;

pub(super) fn is_acknowledged(operation: &RecordedOperation) -> bool {
    operation.ending == Ending::Answered && operation.result.is_none() && operation.answer.is_some()
}

/// Returns true if `text` contains the write's key, closely followed by its value.
pub(super) fn holds(text: &str, write: &RecordedOperation) -> bool {
    /// The maximum distance between the key and the value, in bytes.
    const DISTANCE_MAX: usize = 60;
    let Some((key, value)) = &write.written else { return false };
    let places = |word: &'_ str| -> Vec<usize> {
        let is_digit = |at: usize| text.as_bytes().get(at).is_some_and(u8::is_ascii_digit);
        let begins = |at: usize| !word.starts_with(char::is_numeric) || !is_digit(at.wrapping_sub(1));
        text.match_indices(word)
            .map(|(at, _)| at)
            .filter(|at| begins(*at) && !is_digit(at + word.len()))
            .collect()
    };
    let values = places(value);
    places(key)
        .into_iter()
        .any(|at| values.iter().any(|own| (at + key.len()..=at + DISTANCE_MAX).contains(own)))
}

/// Returns the server events within a time range.
pub(super) fn events<'a>(
    run: &RecordedRun<'a>,
    (from_us, to_us): (u64, u64),
) -> impl DoubleEndedIterator<Item = &'a ServerEvent> + use<'a> {
    run.outcome.node_events.iter().filter(move |event| (from_us..=to_us).contains(&event.time_us))
}

/// An interval during which a server thread is blocked in an fsync or a stall.
#[derive(Clone, Copy)]
pub(super) struct Span<'a> {
    pub(super) server: &'a str,
    pub(super) start_us: u64,
    pub(super) wait: &'a Wait,
    event: &'a ServerEvent,
}

impl<'a> Span<'a> {
    pub(super) fn end_us(self) -> u64 {
        self.start_us + self.wait.length_ns / 1_000
    }

    pub(super) fn is_stall(self) -> bool {
        matches!(self.wait.reason, WaitReason::Stall { .. })
    }

    /// Returns a description of what the thread is fsyncing, or `None` for a stall.
    pub(super) fn synced(self) -> Option<&'a str> {
        match &self.wait.reason {
            WaitReason::Sync { file: Some(file), .. } => Some(file),
            WaitReason::Sync { file: None, is_data_directory } => {
                Some(if *is_data_directory { "its directory" } else { "its files" })
            }
            WaitReason::Stall { .. } => None,
        }
    }

    pub(super) fn syncs_file(self, name: &str) -> bool {
        matches!(&self.wait.reason, WaitReason::Sync { file: Some(file), .. } if file == name)
    }

    /// Adds this thread wait to the evidence for `cause`.
    pub(super) fn shown_in(self, run: &RecordedRun<'_>, cause: Cause) -> Cause {
        cause.shown_by(Step::event(run, self.event))
    }
}

/// Returns the thread waits on a server that start within a time range.
pub(super) fn spans<'a>(run: &RecordedRun<'a>, server: &str, times: (u64, u64)) -> Vec<Span<'a>> {
    let span = |event: &'a ServerEvent| {
        let ServerEventKind::Wait(wait) = &event.what else { return None };
        Some(Span { server: name(run, event), start_us: event.time_us, wait, event })
    };
    events(run, times).filter_map(span).filter(|span| span.server == server).collect()
}

pub(super) fn name<'a>(run: &RecordedRun<'a>, event: &ServerEvent) -> &'a str {
    &run.outcome.nodes[event.server]
}
