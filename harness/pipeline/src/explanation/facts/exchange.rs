//! Finds the server that produced the response to an operation. That is not the server to which the client is assigned
//! if a client program follows a redirect, or if a follower passes the request on.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use squall_engine::facts::{TraceEvent, TraceStep};

use super::disputed::traceable_values;
use super::traffic::{Traffic, payload_text, values};
use super::{RecordedOperation, RecordedRun};
use crate::explanation::words::after;
use crate::observed::roles::{Role, RoleChange, RoleSource};

/// A request and its response, as one server saw them.
#[derive(Clone, Copy)]
pub(crate) struct Exchange<'a> {
    pub(crate) node: &'a str,
    pub(crate) request: &'a TraceEvent,
    /// The response. Behind a proxy, this is the last message that may have carried it.
    pub(crate) response: &'a TraceEvent,
    /// The response of the follower that passed the request on to `node`, if any.
    pub(crate) proxy: Option<&'a TraceEvent>,
    /// The earliest time at which the server may have responded.
    pub(crate) earliest_us: u64,
}

/// The data that identifies an operation in the messages between a follower and its leader.
pub(crate) enum Marks {
    /// The request contains the written value.
    Write(u32),
    /// The request contains the key, and the response contains the returned values.
    Read { key: Option<String>, returned: Vec<u32> },
}

impl Marks {
    pub(crate) fn of_read(operation: &RecordedOperation, run: &RecordedRun<'_>) -> Self {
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
    pub(crate) fn of(run: &RecordedRun<'a>, operation: &RecordedOperation, marks: &Marks) -> Option<Self> {
        let contacted = Self::contacted(operation, &run.traffic)?;
        Some(contacted.forwarded(run, marks).unwrap_or(contacted))
    }

    fn new(request: &'a TraceEvent, response: &'a TraceEvent) -> Self {
        Self { node: &response.node, request, response, proxy: None, earliest_us: response.time }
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
        let response = match &operation.answer {
            Some(answer) => trace.get(answer.position),
            None => {
                trace.iter().rfind(|one| is_own(one, TraceStep::Send) && one.time >= operation.invoked_us)
            }
        };
        let response = response.filter(|response| traffic.is_server(&response.node))?;
        let request = traffic.within(operation.invoked_us, response.time).iter().find(|entry| {
            is_own(entry, TraceStep::Receive) && entry.node == response.node && traffic.is_received(entry)
        })?;
        let assigned = Self::new(request, response);
        Some(assigned.redirected(traffic).unwrap_or(assigned))
    }

    /// Returns the messages that the server received from `from_us` until it responded, the latest first.
    fn inputs(&self, traffic: &Traffic<'a>, from_us: u64) -> impl Iterator<Item = &'a TraceEvent> + use<'a> {
        let response = self.response;
        let entries = traffic.within(from_us, response.time).iter().rev();
        let earlier = entries.skip_while(move |entry| !std::ptr::eq(*entry, response));
        earlier.filter(move |entry| entry.what == TraceStep::Receive && entry.node == response.node)
    }

    /// Returns the last message that the server received before it responded, if that was in the same instant.
    pub(crate) fn trigger(&self, traffic: &Traffic<'a>) -> Option<&'a TraceEvent> {
        self.inputs(traffic, self.response.time).next()
    }

    /// Returns the last message from another server between the request and the response, if the response is known.
    pub(crate) fn last_input(&self, traffic: &Traffic<'a>) -> Option<&'a TraceEvent> {
        if self.earliest_us != self.response.time {
            return None;
        }
        self.inputs(traffic, self.request.time + 1).find(|entry| traffic.is_between_servers(entry))
    }

    /// Says how long after an earlier time the server responded: `5 ms after`, or `between 2 and 5 ms after`.
    pub(crate) fn after(&self, at_us: u64) -> String {
        match [self.earliest_us, self.response.time].map(|bound_us| bound_us.saturating_sub(at_us) / 1_000) {
            [min, max] if min == max => after(at_us, self.response.time),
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
    fn forwarded(&self, run: &RecordedRun<'a>, marks: &Marks) -> Option<Self> {
        let (traffic, is_write) = (&run.traffic, matches!(marks, Marks::Write(_)));
        // A leader also sends a write to its successor in order to replicate it.
        if is_write && self.leadership(run).is_some() {
            return None;
        }
        let is_request =
            |request: &TraceEvent| traffic.is_between_servers(request) && marks.are_in_request(request);
        // Replication can bring a server the values that it returns, but a proxy passes them on at once.
        let from_us = if is_write { self.request.time } else { self.response.time };
        let mut peers = BTreeSet::new();
        let mut arrivals: Vec<_> = traffic.arrivals(self.node, from_us, self.response.time).rev().collect();
        // Datagrams and separate connections can overtake each other.
        arrivals
            .sort_by_cached_key(|entry| Reverse(traffic.sending(entry).map_or(entry.time, |sent| sent.time)));
        let last_messages =
            arrivals.into_iter().filter(|entry| marks.are_in_response(entry) && peers.insert(&entry.peer));
        let mut others = last_messages.filter_map(|response| self.answered_by(response, traffic, is_request));
        let leader = others.find(|other| other.leadership(run).is_some())?;
        // Nothing marks the response to a write, so any message since the request may have been it.
        let earliest_us = if is_write { leader.request.time } else { leader.response.time };
        Some(Self { proxy: Some(self.response), earliest_us, ..leader })
    }

    /// Returns the election that made the server leader, if it acted as one at some time during this exchange.
    ///
    /// Not every server logs its step-down. Unless it does so later, hearing from its successor ends its leadership.
    pub(crate) fn leadership<'r>(&self, run: &'r RecordedRun<'_>) -> Option<&'r RoleChange> {
        let arrived_us = self.request.time;
        let election = run.elections(0, self.response.time).rfind(|own| own.node == self.node)?;
        let has_crashed = |to_us| run.crash(self.node, election.at_us, to_us).is_some();
        let has_ended = match run.step_down(election).filter(|end| !has_crashed(end.at_us)) {
            Some(end) => end.at_us < arrived_us,
            None => run.successors(election, arrived_us).any(|next| {
                let mut since =
                    run.traffic.arrivals(self.node, next.at_us.max(election.at_us) + 1, arrived_us);
                since.any(|one| one.peer.as_ref() == Some(&next.node))
            }),
        };
        (!has_ended && !has_crashed(arrived_us)).then_some(election)
    }

    /// Returns the exchange on the server that sent `response` to this one.
    fn answered_by(
        &self,
        response: &TraceEvent,
        traffic: &Traffic<'a>,
        is_request: impl Fn(&TraceEvent) -> bool,
    ) -> Option<Self> {
        let sent = traffic.first_sending(response)?;
        let request = traffic.within(self.request.time, sent.time).iter().find(|entry| {
            traffic.is_received(entry)
                && entry.node == sent.node
                && entry.peer == sent.peer
                && is_request(entry)
        })?;
        Some(Self::new(request, sent))
    }
}

impl<'a> RecordedRun<'a> {
    /// Returns the message with which a server responded to an operation's client.
    pub(crate) fn response(&self, operation: &RecordedOperation) -> Option<&'a TraceEvent> {
        let sent = self.outcome.trace.get(operation.answer.as_ref()?.position)?;
        let contacted = Exchange::contacted(operation, &self.traffic);
        Some(contacted.map_or(sent, |exchange| exchange.response)).filter(|sent| sent.what == TraceStep::Send)
    }

    /// Returns the elections that were won within a time range. Traffic shows their times too roughly to argue from.
    pub(crate) fn elections(&self, from_us: u64, to_us: u64) -> impl DoubleEndedIterator<Item = &RoleChange> {
        self.roles().iter().filter(move |change| {
            change.role == Role::Leader
                && change.source != RoleSource::Traffic
                && (from_us..=to_us).contains(&change.at_us)
        })
    }

    /// Returns the change with which the winner of an election gave up its leadership.
    pub(crate) fn step_down(&self, election: &RoleChange) -> Option<&RoleChange> {
        let mut later = self.roles().iter().skip_while(|change| !std::ptr::eq(*change, election)).skip(1);
        later.find(|change| change.node == election.node).filter(|change| change.role != Role::Leader)
    }

    /// Returns the elections of other servers that followed `election`, up to `to_us`.
    pub(crate) fn successors(&self, election: &RoleChange, to_us: u64) -> impl Iterator<Item = &RoleChange> {
        self.elections(0, to_us).filter(|other| match other.term.zip(election.term) {
            _ if other.node == election.node => false,
            Some((later, earlier)) => later > earlier,
            None => other.at_us > election.at_us,
        })
    }

    /// Returns the first message that a server got from the most recently replaced leader, if that leader had not
    /// announced its step-down when it sent it.
    pub(crate) fn message_of_replaced_leader(&self, node: &str, to_us: u64) -> Option<&'a TraceEvent> {
        let (replaced, next) = self.elections(0, to_us).rev().find_map(|election| {
            let next = self.successors(election, to_us).next()?;
            (election.node != node).then_some((election, next))
        })?;
        let mut arrivals = self.traffic.arrivals(node, next.at_us + 1, to_us);
        let first = arrivals.find(|one| one.peer.as_ref() == Some(&replaced.node))?;
        let sent_us = self.traffic.first_sending(first)?.time;
        let has_ended = self.step_down(replaced).is_some_and(|end| end.at_us < sent_us)
            || self.crash(&replaced.node, replaced.at_us, sent_us).is_some();
        (!has_ended).then_some(first)
    }
}
