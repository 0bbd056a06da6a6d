//! Queries on the messages of a trace that work alike for servers, Maelstrom programs and Rust systems.

use std::borrow::Cow;
use std::collections::BTreeSet;

use squall_engine::facts::{Content, Segment, TraceEvent, TraceStep, traceable};
use squall_engine::trial::RunResult;

/// The maximum length of a quoted message, in characters.
const QUOTE_CHARS_MAX: usize = 140;

pub(super) struct Traffic<'a> {
    pub(super) outcome: &'a RunResult,
    /// The connections from client programs to a server other than the one that they are assigned to.
    client_connections: BTreeSet<[u64; 3]>,
    /// True if nodes use sockets, so that a message without a payload only manages a connection.
    has_sockets: bool,
}

impl<'a> Traffic<'a> {
    pub(super) fn new(outcome: &'a RunResult) -> Self {
        let opened = |entry: &TraceEvent| match entry.content {
            Some(Content::ClientConnection { connection }) => Some(connection),
            _ => None,
        };
        Self {
            outcome,
            client_connections: outcome.trace.iter().filter_map(opened).collect(),
            has_sockets: outcome.activity.is_some()
                || outcome.trace.iter().any(|entry| payload_values(entry).is_some()),
        }
    }

    pub(super) fn is_server(&self, name: &str) -> bool {
        self.outcome.nodes.iter().any(|node| node == name)
    }

    pub(super) fn within(&self, from_us: u64, to_us: u64) -> &'a [TraceEvent] {
        let until = &self.outcome.trace[..self.outcome.trace.partition_point(|entry| entry.time <= to_us)];
        &until[until.partition_point(|entry| entry.time < from_us)..]
    }

    /// Returns the sends, arrivals and drops of the servers' own messages within a time range.
    pub(super) fn between_servers(
        &self,
        from_us: u64,
        to_us: u64,
    ) -> impl DoubleEndedIterator<Item = &'a TraceEvent> {
        self.within(from_us, to_us).iter().filter(|entry| self.is_between_servers(entry))
    }

    pub(super) fn is_between_servers(&self, entry: &TraceEvent) -> bool {
        entry.peer.as_ref().is_some_and(|peer| *peer != entry.node && self.is_server(peer))
            && self.is_server(&entry.node)
            && self.client_connection(entry).is_none()
            && (!self.has_sockets || payload_values(entry).is_some())
    }

    /// Returns the connection of a client program to which a message belongs.
    pub(super) fn client_connection(&self, entry: &TraceEvent) -> Option<[u64; 3]> {
        let Some(Content::Bytes { connection, .. }) = &entry.content else { return None };
        self.client_connections.get(connection).copied()
    }

    /// Returns the arrival of the first message that `from` sent to `to` and that travelled within a time range.
    pub(super) fn delivery(
        &self,
        (from, to): (&str, &str),
        from_us: u64,
        to_us: u64,
    ) -> Option<&'a TraceEvent> {
        self.between_servers(from_us, to_us).find(|entry| {
            entry.what == TraceStep::Receive
                && entry.node == to
                && entry.peer.as_deref() == Some(from)
                && self.sending(entry).is_none_or(|(_, sent)| sent.time >= from_us)
        })
    }

    /// Returns the last message that a server received from another within a time range.
    pub(super) fn last_arrival(&self, node: &str, from_us: u64, to_us: u64) -> Option<&'a TraceEvent> {
        self.between_servers(from_us, to_us)
            .rfind(|entry| entry.what == TraceStep::Receive && entry.node == node)
    }

    /// Returns the trace index and the event at which a received message was sent.
    pub(super) fn sending(&self, arrival: &TraceEvent) -> Option<(usize, &'a TraceEvent)> {
        self.within(0, arrival.time).iter().enumerate().rfind(|(_, entry)| {
            entry.what == TraceStep::Send
                && entry.peer.as_ref() == Some(&arrival.node)
                && arrival.peer.as_ref() == Some(&entry.node)
                && entry.detail == arrival.detail
                // A paused server receives a message later than it arrives.
                && entry.arrivals.iter().any(|at_us| *at_us <= arrival.time)
        })
    }
}

fn payload_values(entry: &TraceEvent) -> Option<&[u32]> {
    match entry.content.as_ref()? {
        Content::Bytes { excerpt, .. } | Content::Datagram { excerpt } => Some(&excerpt.values),
        Content::Payload { values } => Some(values),
        _ => None,
    }
}

/// Returns the written values in a message.
pub(super) fn values(entry: &TraceEvent) -> Cow<'_, [u32]> {
    payload_values(entry).map_or_else(|| traceable::find(entry.detail.as_bytes()).into(), Cow::from)
}

/// Returns the position of a message in its stream, if it was recorded.
pub(super) fn segment(entry: &TraceEvent) -> Option<&Segment> {
    match entry.content.as_ref()? {
        Content::Bytes { excerpt, .. } | Content::Datagram { excerpt } => excerpt.segment.as_deref(),
        _ => None,
    }
}

/// Returns the readable part of a message's payload.
pub(super) fn payload_text(entry: &TraceEvent) -> &str {
    match &entry.content {
        Some(Content::Bytes { excerpt, .. } | Content::Datagram { excerpt }) => &excerpt.text,
        _ => &entry.detail,
    }
}

/// Returns the start of a message if it is text, and otherwise its type or size.
pub(super) fn quote(entry: &TraceEvent) -> String {
    let text = payload_text(entry);
    if let Some(Content::Bytes { excerpt, .. } | Content::Datagram { excerpt }) = &entry.content
        && text.matches('·').count() * 10 > text.len()
    {
        return excerpt.label.clone().unwrap_or_else(|| format!("{} bytes", excerpt.bytes));
    }
    text.chars().take(QUOTE_CHARS_MAX).chain(text.chars().nth(QUOTE_CHARS_MAX).map(|_| '…')).collect()
}
