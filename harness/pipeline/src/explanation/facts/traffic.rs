//! Queries on the messages of a trace that work alike for servers, Maelstrom programs and Rust systems.

use std::borrow::Cow;
use std::collections::BTreeSet;

use squall_engine::facts::{
    Content, Excerpt, Segment, ServerEventKind, TraceEvent, TraceKind, TraceStep, traceable,
};
use squall_engine::trial::RunResult;

use crate::explanation::words::shortened;

/// The maximum length of a quoted message, in characters.
const QUOTE_CHARS_MAX: usize = 140;
/// How much of a quote's header, and of the text before an id, is kept if the id would be out of sight.
const START_CHARS: usize = 80;
const BEFORE_CHARS: usize = 20;
/// How long before an action a received message is still shown as its possible reason, in microseconds.
pub(crate) const REACTION_US_MAX: u64 = 100_000;

pub(crate) struct Traffic<'a> {
    outcome: &'a RunResult,
    /// The connections from client programs to a server other than the one that they are assigned to.
    client_connections: BTreeSet<[u64; 3]>,
    /// True if nodes use sockets, so that a message without a payload only manages a connection.
    pub(crate) has_sockets: bool,
    /// The trace entries during each time that a server was down.
    downtimes: Vec<(&'a String, &'a [TraceEvent])>,
}

impl<'a> Traffic<'a> {
    pub(crate) fn new(outcome: &'a RunResult) -> Self {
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
            client_connections: outcome
                .trace
                .iter()
                .filter_map(opened)
                .chain(outcome.cuts.client_connections.iter().copied())
                .collect(),
            has_sockets: outcome.activity.is_some()
                || outcome.trace.iter().any(|entry| payload_values(entry).is_some()),
        }
    }

    pub(crate) fn is_server(&self, name: &str) -> bool {
        self.outcome.nodes.iter().any(|node| node == name)
    }

    pub(crate) fn within(&self, from_us: u64, to_us: u64) -> &'a [TraceEvent] {
        let until = &self.outcome.trace[..self.outcome.trace.partition_point(|entry| entry.time <= to_us)];
        &until[until.partition_point(|entry| entry.time < from_us)..]
    }

    /// Returns the sends, arrivals and drops of the servers' own messages within a time range.
    pub(crate) fn between_servers(
        &self,
        from_us: u64,
        to_us: u64,
    ) -> impl DoubleEndedIterator<Item = &'a TraceEvent> {
        self.within(from_us, to_us).iter().filter(|entry| self.is_between_servers(entry))
    }

    pub(crate) fn is_between_servers(&self, entry: &TraceEvent) -> bool {
        entry.peer.as_ref().is_some_and(|peer| *peer != entry.node && self.is_server(peer))
            && self.is_server(&entry.node)
            && self.client_connection(entry).is_none()
            && (!self.has_sockets || payload_values(entry).is_some())
            && (entry.what != TraceStep::Receive || self.is_received(entry))
    }

    /// Returns the messages that a server received from the others within a time range.
    pub(crate) fn arrivals(
        &self,
        node: &str,
        from_us: u64,
        to_us: u64,
    ) -> impl DoubleEndedIterator<Item = &'a TraceEvent> {
        self.between_servers(from_us, to_us)
            .filter(move |one| one.what == TraceStep::Receive && one.node == node)
    }

    /// Returns true if a trace entry is the arrival of a message at a node that is up.
    pub(crate) fn is_received(&self, entry: &TraceEvent) -> bool {
        let mut own = self.downtimes.iter().filter(|(node, _)| **node == entry.node);
        entry.what == TraceStep::Receive
            && !own.any(|(_, during)| during.as_ptr_range().contains(&std::ptr::from_ref(entry)))
    }

    /// Returns the connection of a client program to which a message belongs.
    pub(crate) fn client_connection(&self, entry: &TraceEvent) -> Option<[u64; 3]> {
        let Some(Content::Bytes { connection, .. }) = &entry.content else { return None };
        self.client_connections.get(connection).copied()
    }

    /// Returns the arrival of the first message that `from` sent to `to` and that travelled within a time range.
    pub(crate) fn delivery(
        &self,
        (from, to): (&str, &str),
        from_us: u64,
        to_us: u64,
    ) -> Option<&'a TraceEvent> {
        self.arrivals(to, from_us, to_us).find(|entry| {
            entry.peer.as_deref() == Some(from) && self.sending(entry).is_none_or(|sent| sent.time >= from_us)
        })
    }

    /// Returns the last message that a server received from another within a time range. If the server is elected in the
    /// range's last instant, the range ends there.
    pub(crate) fn last_arrival(&self, node: &str, from_us: u64, to_us: u64) -> Option<&'a TraceEvent> {
        let own = self.within(from_us, to_us).iter().filter(|entry| entry.node == node);
        let earlier =
            own.take_while(|entry| entry.time < to_us || !entry.is_one_of(&[TraceKind::LeaderElected]));
        earlier.filter(|entry| entry.what == TraceStep::Receive && self.is_between_servers(entry)).last()
    }

    /// Like [`sending`](Self::sending), but looks past retransmissions to when the message's last byte was first sent.
    pub(crate) fn first_sending(&self, arrival: &TraceEvent) -> Option<&'a TraceEvent> {
        let end = |entry: &TraceEvent| match &entry.content {
            Some(Content::Bytes { connection, excerpt, .. }) => {
                Some((*connection, segment(entry)?.offset + excerpt.bytes as u64))
            }
            _ => None,
        };
        let Some((connection, last)) = end(arrival) else { return self.sending(arrival) };
        self.within(0, arrival.time).iter().find(|entry| {
            entry.what == TraceStep::Send
                && arrival.peer.as_ref() == Some(&entry.node)
                && end(entry).is_some_and(|(own, sent)| own == connection && sent >= last)
        })
    }

    /// Returns the event at which a received message was sent.
    pub(crate) fn sending(&self, arrival: &TraceEvent) -> Option<&'a TraceEvent> {
        self.within(0, arrival.time).iter().rfind(|entry| {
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
pub(crate) fn values(entry: &TraceEvent) -> Cow<'_, [u32]> {
    payload_values(entry).map_or_else(|| traceable::find(entry.detail.as_bytes()).into(), Cow::from)
}

pub(crate) fn excerpt(entry: &TraceEvent) -> Option<&Excerpt> {
    match entry.content.as_ref()? {
        Content::Bytes { excerpt, .. } | Content::Datagram { excerpt } => Some(excerpt),
        _ => None,
    }
}

/// Returns the position of a message in its stream, if it was recorded.
pub(crate) fn segment(entry: &TraceEvent) -> Option<&Segment> {
    excerpt(entry)?.segment.as_deref()
}

/// Returns the readable part of a message's payload.
pub(crate) fn payload_text(entry: &TraceEvent) -> &str {
    excerpt(entry).map_or(&entry.detail, |excerpt| &excerpt.text)
}

/// Returns the commands, replies or lines in a message's payload.
pub(crate) fn commands(entry: &TraceEvent) -> Vec<&str> {
    excerpt(entry).map_or_else(|| vec![&*entry.detail], |excerpt| excerpt.commands().collect())
}

/// Returns true if a message's whole payload is recorded as text.
pub(crate) fn is_plain_text(entry: &TraceEvent) -> bool {
    excerpt(entry).is_some_and(|excerpt| !excerpt.is_cut) && !payload_text(entry).contains('·')
}

/// Quotes a message if it is text or shows `id`, and otherwise returns its type or size. Of several commands, it quotes
/// the one with the id.
pub(crate) fn quote(entry: &TraceEvent, id: Option<&str>) -> String {
    let (text, commands) = (payload_text(entry), commands(entry));
    match (commands.iter().position(|command| id.is_some_and(|id| command.contains(id))), excerpt(entry)) {
        (Some(nth), _) if commands.len() > 1 => {
            format!("{} (part {} of {})", quote_around(commands[nth], id), nth + 1, commands.len())
        }
        (None, Some(excerpt)) if text.matches('·').count() * 10 > text.len() => {
            excerpt.label.clone().unwrap_or_else(|| format!("{} bytes", excerpt.bytes))
        }
        _ => quote_around(text.trim_matches('·'), id),
    }
}

/// Shortens a string, keeping its start and the part around `id`.
pub(crate) fn quote_around(text: &str, id: Option<&str>) -> String {
    let mut letters: Vec<char> = text.chars().collect();
    let before = id.and_then(|id| text.find(id)).map_or(0, |at| text[..at].chars().count());
    if before > START_CHARS + BEFORE_CHARS + 1 && letters.len() > QUOTE_CHARS_MAX {
        letters.splice(START_CHARS..before - BEFORE_CHARS, ['…']);
    }
    shortened(&String::from_iter(letters), QUOTE_CHARS_MAX)
}
