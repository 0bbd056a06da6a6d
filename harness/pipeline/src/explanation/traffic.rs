//! Queries on the messages of a trace that work alike for servers, Maelstrom programs and Rust systems.

use std::borrow::Cow;
use std::collections::BTreeSet;

use squall_engine::facts::{Content, Excerpt, Segment, ServerEventKind, TraceEvent, TraceStep, traceable};
use squall_engine::trial::RunResult;

use super::words::shortened;

/// The maximum length of a quoted message, in characters.
const QUOTE_CHARS_MAX: usize = 140;
/// How much of a quote's start, and of the text before an id, is kept if the id would be out of sight.
const START_CHARS: usize = 32;
const BEFORE_CHARS: usize = 20;
/// How long before an action a received message is still shown as its possible reason, in microseconds.
pub(super) const REACTION_US_MAX: u64 = 100_000;

pub(super) struct Traffic<'a> {
    pub(super) outcome: &'a RunResult,
    /// The connections from client programs to a server other than the one that they are assigned to.
    client_connections: BTreeSet<[u64; 3]>,
    /// True if nodes use sockets, so that a message without a payload only manages a connection.
    has_sockets: bool,
    /// The trace entries during each time that a server was down.
    downtimes: Vec<(&'a String, &'a [TraceEvent])>,
}

impl<'a> Traffic<'a> {
    pub(super) fn new(outcome: &'a RunResult) -> Self {
        let opened = |entry: &TraceEvent| match entry.content {
            Some(Content::ClientConnection { connection }) => Some(connection),
            _ => None,
        };
        let crashes = outcome.node_events.iter().enumerate().filter(|(_, event)| event.what.is_crash());
        let downtimes = crashes.filter_map(|(index, crash)| {
            let mut later = outcome.node_events[index..].iter().filter(|event| event.server == crash.server);
            let boot = later.find(|event| matches!(event.what, ServerEventKind::Boot { .. }));
            let end = boot.map_or(usize::MAX, |boot| boot.trace_position).min(outcome.trace.len());
            Some((&outcome.nodes[crash.server], outcome.trace.get(crash.trace_position..end)?))
        });
        Self {
            outcome,
            downtimes: downtimes.collect(),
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
            && (entry.what != TraceStep::Receive || self.is_received(entry))
    }

    /// Returns true if a trace entry is the arrival of a message at a node that is up.
    pub(super) fn is_received(&self, entry: &TraceEvent) -> bool {
        let mut own = self.downtimes.iter().filter(|(node, _)| **node == entry.node);
        entry.what == TraceStep::Receive
            && !own.any(|(_, during)| during.as_ptr_range().contains(&std::ptr::from_ref(entry)))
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

    /// Returns the last message that a server received from another within a time range. If the server is elected in the
    /// range's last instant, the range ends there.
    pub(super) fn last_arrival(&self, node: &str, from_us: u64, to_us: u64) -> Option<&'a TraceEvent> {
        let own = self.within(from_us, to_us).iter().filter(|entry| entry.node == node);
        let earlier = own.take_while(|entry| entry.time < to_us || !entry.is_one_of(&["leader-elected"]));
        earlier.filter(|entry| entry.what == TraceStep::Receive && self.is_between_servers(entry)).last()
    }

    /// Like [`sending`](Self::sending), but looks past retransmissions to when the message's last byte was first sent.
    pub(super) fn first_sending(&self, arrival: &TraceEvent) -> Option<(usize, &'a TraceEvent)> {
        let end = |entry: &TraceEvent| match &entry.content {
            Some(Content::Bytes { connection, excerpt, .. }) => {
                Some((*connection, segment(entry)?.offset + excerpt.bytes as u64))
            }
            _ => None,
        };
        let Some((connection, last)) = end(arrival) else { return self.sending(arrival) };
        self.within(0, arrival.time).iter().enumerate().find(|(_, entry)| {
            entry.what == TraceStep::Send
                && arrival.peer.as_ref() == Some(&entry.node)
                && end(entry).is_some_and(|(own, sent)| own == connection && sent >= last)
        })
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

pub(super) fn excerpt(entry: &TraceEvent) -> Option<&Excerpt> {
    match entry.content.as_ref()? {
        Content::Bytes { excerpt, .. } | Content::Datagram { excerpt } => Some(excerpt),
        _ => None,
    }
}

/// Returns the position of a message in its stream, if it was recorded.
pub(super) fn segment(entry: &TraceEvent) -> Option<&Segment> {
    excerpt(entry)?.segment.as_deref()
}

/// Returns the readable part of a message's payload.
pub(super) fn payload_text(entry: &TraceEvent) -> &str {
    excerpt(entry).map_or(&entry.detail, |excerpt| &excerpt.text)
}

/// Quotes a message if it is text or shows `id`, and otherwise returns its type or size.
pub(super) fn quote(entry: &TraceEvent, id: Option<&str>) -> String {
    let text = payload_text(entry);
    let is_binary = text.matches('·').count() * 10 > text.len() && !id.is_some_and(|id| text.contains(id));
    match excerpt(entry).filter(|_| is_binary) {
        Some(excerpt) => excerpt.label.clone().unwrap_or_else(|| format!("{} bytes", excerpt.bytes)),
        None => quote_around(text.trim_matches('·'), id),
    }
}

/// Shortens a string, keeping its start and the part around `id`.
pub(super) fn quote_around(text: &str, id: Option<&str>) -> String {
    let mut letters: Vec<char> = text.chars().collect();
    let before = id.and_then(|id| text.find(id)).map_or(0, |at| text[..at].chars().count());
    if before > START_CHARS + BEFORE_CHARS + 1 && letters.len() > QUOTE_CHARS_MAX / 2 {
        letters.splice(START_CHARS..before - BEFORE_CHARS, ['…']);
    }
    shortened(&String::from_iter(letters), QUOTE_CHARS_MAX)
}
