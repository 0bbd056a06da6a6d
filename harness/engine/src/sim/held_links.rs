//! Holds on links and on single messages, and the correction of arrival times in the trace.

use squall_model::node::Micros;

use crate::facts::{TraceEvent, TraceStep};
use crate::nemesis::FaultId;

use super::flow::Flow;

/// A fault that holds one message of a link.
#[derive(Clone, Debug)]
pub(super) struct MessageHold {
    pub(super) fault: FaultId,
    /// The number of messages until the one to hold, and the kinds that count. Empty means all.
    left: u32,
    kinds: Vec<String>,
    /// The flow of the held message, once it has arrived.
    flow: Option<Flow>,
}

impl MessageHold {
    pub(super) fn new(fault: FaultId, nth: u32, kinds: Vec<String>) -> Self {
        Self { fault, left: nth, kinds, flow: None }
    }

    /// Returns true if the held message is part of this ordered flow.
    pub(super) fn blocks(&self, flow: Flow) -> bool {
        self.flow.is_some_and(|held| held.connection() == flow.connection())
    }

    /// Counts a message, and returns true if it is the one to hold.
    pub(super) fn catches(&mut self, kind: &str, flow: Flow) -> bool {
        let is_of_kind = self.kinds.is_empty() || self.kinds.iter().any(|name| name == kind);
        if self.left == 0 || !flow.has_data() || !is_of_kind {
            return false;
        }
        self.left -= 1;
        self.flow = (self.left == 0).then_some(flow);
        self.left == 0
    }
}

/// A link on which messages are waiting.
#[derive(Clone, Copy, Debug)]
pub(crate) struct HeldLink {
    pub(crate) fault: FaultId,
    /// The time at which the first of them was due.
    pub(crate) since: Micros,
}

impl HeldLink {
    /// Moves the traced arrival of one message to `now`. `detail` is the message's text in the trace.
    pub(crate) fn trace_message(
        self,
        trace: &mut [TraceEvent],
        (from, to): (&str, &str),
        detail: &str,
        now: Micros,
    ) {
        let end = trace.partition_point(|entry| entry.time <= self.since.0);
        let sent = trace[..end].iter_mut().rfind(|entry| {
            entry.arrivals.contains(&self.since.0)
                && entry.node == from
                && entry.peer.as_deref() == Some(to)
                && entry.detail == detail
        });
        if let Some(sent) = sent {
            sent.arrivals
                .iter_mut()
                .filter(|at_us| **at_us == self.since.0)
                .take(1)
                .for_each(|at_us| *at_us = now.0);
            sent.faults.push(self.fault);
        }
    }

    /// Moves the traced arrivals of the link's messages to `now`, so that reports match each one with its receipt.
    pub(crate) fn trace_release(self, trace: &mut [TraceEvent], (from, to): (&str, &str), now: Micros) {
        for entry in trace {
            if entry.what != TraceStep::Send || entry.node != from || entry.peer.as_deref() != Some(to) {
                continue;
            }
            for arrival in entry.arrivals.iter_mut().filter(|at_us| (self.since.0..now.0).contains(*at_us)) {
                *arrival = now.0;
                entry.faults.push(self.fault);
            }
        }
    }
}
