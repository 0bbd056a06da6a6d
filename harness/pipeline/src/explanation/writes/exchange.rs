//! Finds the server that produced the response to an operation. That is not the server to which the client is assigned
//! if a client program follows a redirect, or if a follower passes the request on.

use std::collections::BTreeSet;

use squall_engine::facts::{TraceEvent, TraceStep};

use super::disputed::traceable_values;
use crate::explanation::record::{RecordedOperation, RecordedRun, events_of};
use crate::explanation::traffic::{Traffic, payload_text, values};
use crate::explanation::words::after;
use crate::observed::roles::{Role, RoleChange, RoleSource};

/// A request and its response, as one server saw them.
#[derive(Clone, Copy)]
pub(super) struct Exchange<'a> {
    pub(super) node: &'a str,
    /// The follower that passed the request on to `node`, if any, and the time at which it answered the client.
    pub(super) proxy: Option<(&'a str, u64)>,
    pub(super) arrived_us: u64,
    /// The time of the response. Behind a proxy, this is the last message that may have carried it.
    pub(super) answered_us: u64,
    /// The earliest time at which the server may have responded.
    pub(super) earliest_us: u64,
    /// The trace index of the response.
    position: usize,
}

/// The data that identifies an operation in the messages between a follower and its leader.
pub(super) enum Marks {
    /// The request contains the written value.
    Write(u32),
    /// The request contains the key, and the response contains the returned values.
    Read { key: Option<String>, returned: Vec<u32> },
}

impl Marks {
    pub(super) fn of_read(operation: &RecordedOperation, run: &RecordedRun<'_>) -> Self {
        let results = run.reads(operation).into_iter();
        Self::Read {
            key: run.outcome.lines[operation.invocation].key.clone(),
            returned: results.flat_map(|(_, result)| traceable_values(result)).collect(),
        }
    }

    fn are_in_request(&self, message: &TraceEvent) -> bool {
        match self {
            Self::Write(value) => values(message).contains(value),
            Self::Read { key, .. } => key.as_ref().is_some_and(|key| {
                let mut rests = payload_text(message).split(key.as_str()).skip(1);
                rests.any(|rest| !rest.starts_with(|next: char| next.is_ascii_digit()))
            }),
        }
    }

    fn are_in_response(&self, message: &TraceEvent) -> bool {
        let Self::Read { returned, .. } = self else { return true };
        // An empty result is in every message, and a message with further values is not the result.
        !returned.is_empty() && BTreeSet::from_iter(values(message).iter()) == returned.iter().collect()
    }
}

impl<'a> Exchange<'a> {
    pub(super) fn of(
        operation: &RecordedOperation,
        marks: &Marks,
        traffic: &Traffic<'a>,
        roles: &[RoleChange],
    ) -> Option<Self> {
        let contacted = Self::contacted(operation, traffic)?;
        Some(contacted.forwarded(marks, traffic, roles).unwrap_or(contacted))
    }

    /// Returns the exchange on the server that responded to the client.
    fn contacted(operation: &RecordedOperation, traffic: &Traffic<'a>) -> Option<Self> {
        let client = Some(format!("c{}", operation.client));
        let is_own = |entry: &TraceEvent, step| {
            entry.what == step
                && entry.peer == client
                && entry.requests.iter().all(|id| operation.requests.contains(id))
        };
        let trace = traffic.within(0, operation.ended_us?);
        let position = match &operation.answer {
            Some(answer) => answer.position,
            None => trace
                .iter()
                .rposition(|entry| is_own(entry, TraceStep::Send) && entry.time >= operation.invoked_us)?,
        };
        let reply = trace.get(position).filter(|reply| traffic.is_server(&reply.node))?;
        let mut during = traffic.within(operation.invoked_us, reply.time).iter();
        let request = during.find(|entry| {
            is_own(entry, TraceStep::Receive) && entry.node == reply.node && traffic.is_received(entry)
        })?;
        let assigned = Self {
            node: &reply.node,
            proxy: None,
            arrived_us: request.time,
            answered_us: reply.time,
            earliest_us: reply.time,
            position,
        };
        Some(assigned.redirected(traffic).unwrap_or(assigned))
    }

    /// Returns the last message that the server received before it responded, if that was in the same instant.
    pub(super) fn trigger(&self, traffic: &Traffic<'a>) -> Option<&'a TraceEvent> {
        let earlier = traffic.outcome.trace[..self.position].iter().rev();
        let mut recent = earlier.take_while(|entry| entry.time == self.answered_us);
        recent.find(|entry| entry.what == TraceStep::Receive && entry.node == self.node)
    }

    /// Returns the last message from another server between the request and the response, if the response is known.
    pub(super) fn last_input(&self, traffic: &Traffic<'a>) -> Option<&'a TraceEvent> {
        let earlier = traffic.outcome.trace[..self.position].iter().rev();
        let mut since =
            earlier.take_while(|entry| entry.time > self.arrived_us && self.earliest_us == self.answered_us);
        since.find(|entry| {
            entry.what == TraceStep::Receive && entry.node == self.node && traffic.is_between_servers(entry)
        })
    }

    /// Says how long after an earlier time the server responded: `5 ms after`, or `between 2 and 5 ms after`.
    pub(super) fn after(&self, at_us: u64) -> String {
        match [self.earliest_us, self.answered_us].map(|bound_us| bound_us.saturating_sub(at_us) / 1_000) {
            [min, max] if min == max => after(at_us, self.answered_us),
            [0, max] => format!("at most {max} ms after"),
            [min, max] => format!("between {min} and {max} ms after"),
        }
    }

    fn redirected(&self, traffic: &Traffic<'a>) -> Option<Self> {
        let response = self.trigger(traffic)?;
        let connection = traffic.client_connection(response)?;
        self.answered_by(response, traffic, |request| traffic.client_connection(request) == Some(connection))
    }

    /// Detects a server that passed the request to a leader, and heard from it before responding.
    fn forwarded(&self, marks: &Marks, traffic: &Traffic<'a>, roles: &[RoleChange]) -> Option<Self> {
        // A leader also sends a write to its successor in order to replicate it.
        if matches!(marks, Marks::Write(_)) && self.leadership(traffic, roles).is_some() {
            return None;
        }
        let is_request =
            |request: &TraceEvent| traffic.is_between_servers(request) && marks.are_in_request(request);
        // Replication can bring a server the values that it returns, but a proxy passes them on at once.
        let from_us = if matches!(marks, Marks::Write(_)) { self.arrived_us } else { self.answered_us };
        let mut peers = BTreeSet::new();
        let last_messages = traffic.between_servers(from_us, self.answered_us).rev().filter(|entry| {
            entry.what == TraceStep::Receive
                && entry.node == self.node
                && marks.are_in_response(entry)
                && peers.insert(&entry.peer)
        });
        let mut others = last_messages.filter_map(|response| self.answered_by(response, traffic, is_request));
        let leader = others.find(|other| other.leadership(traffic, roles).is_some())?;
        // Nothing marks the response to a write, so any message since the request may have been it.
        let earliest_us =
            if matches!(marks, Marks::Write(_)) { leader.arrived_us } else { leader.answered_us };
        Some(Self { proxy: Some((self.node, self.answered_us)), earliest_us, ..leader })
    }

    /// Returns the election that made the server leader, if it acted as one at some time during this exchange.
    ///
    /// Not every server logs its step-down. Unless it does so later, hearing from its successor ends its leadership.
    pub(super) fn leadership<'r>(
        &self,
        traffic: &Traffic<'_>,
        roles: &'r [RoleChange],
    ) -> Option<&'r RoleChange> {
        let election = elections(roles, 0, self.answered_us).rfind(|own| own.node == self.node)?;
        let has_crashed = |to_us| {
            events_of(traffic.outcome, self.node, election.at_us, to_us).any(|event| event.what.is_crash())
        };
        let has_ended = match step_down(roles, election).filter(|end| !has_crashed(end.at_us)) {
            Some(end) => end.at_us < self.arrived_us,
            None => successors(roles, election, self.arrived_us).any(|next| {
                let mut since = traffic.between_servers(next.at_us.max(election.at_us) + 1, self.arrived_us);
                since.any(|one| {
                    one.what == TraceStep::Receive
                        && one.node == self.node
                        && one.peer.as_ref() == Some(&next.node)
                })
            }),
        };
        (!has_ended && !has_crashed(self.arrived_us)).then_some(election)
    }

    /// Returns the exchange on the server that sent `response` to this one.
    fn answered_by(
        &self,
        response: &TraceEvent,
        traffic: &Traffic<'a>,
        is_request: impl Fn(&TraceEvent) -> bool,
    ) -> Option<Self> {
        let (position, sent) = traffic.first_sending(response)?;
        let request = traffic.within(self.arrived_us, sent.time).iter().find(|entry| {
            traffic.is_received(entry)
                && entry.node == sent.node
                && entry.peer == sent.peer
                && is_request(entry)
        })?;
        Some(Self {
            node: &sent.node,
            proxy: None,
            arrived_us: request.time,
            answered_us: sent.time,
            earliest_us: sent.time,
            position,
        })
    }
}

/// Returns the server that responded to an operation's client, and the time of its response.
pub(in crate::explanation) fn responder<'a>(
    run: &RecordedRun<'a>,
    operation: &'a RecordedOperation,
) -> Option<(&'a str, u64)> {
    let answer = operation.answer.as_ref()?;
    let contacted = Exchange::contacted(operation, &run.traffic);
    Some(contacted.map_or((&answer.server, answer.at_us), |exchange| (exchange.node, exchange.answered_us)))
}

/// Returns the elections that were won within a time range. Traffic shows their times too roughly to argue from.
pub(super) fn elections(
    roles: &[RoleChange],
    from_us: u64,
    to_us: u64,
) -> impl DoubleEndedIterator<Item = &RoleChange> {
    roles.iter().filter(move |change| {
        change.role == Role::Leader
            && change.source != RoleSource::Traffic
            && (from_us..=to_us).contains(&change.at_us)
    })
}

/// Returns the change with which the winner of an election gave up its leadership.
pub(super) fn step_down<'r>(roles: &'r [RoleChange], election: &RoleChange) -> Option<&'r RoleChange> {
    let mut later = roles.iter().skip_while(|change| !std::ptr::eq(*change, election)).skip(1);
    later.find(|change| change.node == election.node).filter(|change| change.role != Role::Leader)
}

/// Returns the elections of other servers that followed `election`, up to `to_us`.
pub(super) fn successors<'r>(
    roles: &'r [RoleChange],
    election: &RoleChange,
    to_us: u64,
) -> impl Iterator<Item = &'r RoleChange> {
    elections(roles, 0, to_us).filter(|other| match other.term.zip(election.term) {
        _ if other.node == election.node => false,
        Some((later, earlier)) => later > earlier,
        None => other.at_us > election.at_us,
    })
}
