//! The TCP timers that detect a dead peer: keepalive and `TCP_USER_TIMEOUT`, as described in tcp(7).
//!
//! Probes are messages, so faults affect them. The peer's kernel answers them even while its software is paused.

use std::io::ErrorKind;

use crate::links::Message;

use super::connection::End;
use super::{ConnectionId, Event, Kernel, Power, Side};

/// The state of an endpoint's timers.
#[derive(Debug, Default)]
pub(super) struct Timers {
    /// The last time at which the peer was known to be alive.
    heard_ms: u64,
    /// The number of probes sent since then.
    probes: u64,
    probed_ms: u64,
    /// The due time of the current timer event. Events with another time are obsolete.
    armed_ms: Option<u64>,
    /// The time of the last write, which is when a full window was filled.
    pub(super) written_ms: u64,
    /// The last time at which a segment of this endpoint was delivered.
    pub(super) acknowledged_ms: u64,
}

impl End {
    /// Returns the time since which data has been waiting for the peer, if any is.
    fn blocked_since_ms(&self) -> Option<u64> {
        let unacknowledged = self.send_queue.front().map(|head| head.sent_ms);
        unacknowledged.or(self.is_window_full().then_some(self.timers.written_ms))
    }

    /// Returns the time at which the endpoint must send a probe or give up.
    fn deadline_ms(&self) -> Option<u64> {
        let Self { options, timers, .. } = self;
        match self.blocked_since_ms() {
            _ if !self.is_open || self.error.is_some() => None,
            Some(since_ms) => Some(since_ms + options.user_timeout_ms?),
            None if !options.keeps_alive => None,
            None if timers.probes == 0 => Some(timers.heard_ms + options.keepalive_idle_ms),
            None => Some(timers.probed_ms + options.keepalive_interval_ms),
        }
    }
}

impl Kernel {
    /// Records that an endpoint has received a segment or an acknowledgement.
    pub(super) fn note_heard(&mut self, id: ConnectionId, side: Side) {
        let now_ms = self.now_ms;
        let Some(connection) = self.connection(id) else { return };
        let timers = &mut connection.ends[side].timers;
        (timers.heard_ms, timers.probes) = (now_ms, 0);
        self.arm_timer(id, side);
    }

    /// Schedules a timer event for an endpoint's deadline, unless an earlier one is pending.
    pub(super) fn arm_timer(&mut self, id: ConnectionId, side: Side) {
        let Some(connection) = self.connection(id) else { return };
        let end = &mut connection.ends[side];
        let Some(due_ms) = end.deadline_ms() else { return };
        if end.timers.armed_ms.is_none_or(|armed_ms| due_ms < armed_ms) {
            end.timers.armed_ms = Some(due_ms);
            self.schedule(due_ms, Event::Timer { connection: id, side, due_ms });
        }
    }

    pub(super) fn fire_timer(&mut self, id: ConnectionId, side: Side, due_ms: u64) {
        let now_ms = self.now_ms;
        let Some(connection) = self.connection(id) else { return };
        let end = &mut connection.ends[side];
        if end.timers.armed_ms.take_if(|armed_ms| *armed_ms == due_ms).is_none() {
            return;
        }
        if end.deadline_ms().is_some_and(|deadline_ms| deadline_ms <= now_ms) {
            let is_dead = match end.options.user_timeout_ms {
                _ if end.blocked_since_ms().is_some() => true,
                Some(timeout_ms) => end.timers.probes > 0 && now_ms - end.timers.heard_ms >= timeout_ms,
                None => end.timers.probes >= end.options.keepalive_probes_max,
            };
            if is_dead {
                return self.abort_connection(id, side, ErrorKind::TimedOut);
            }
            end.timers.probes += 1;
            end.timers.probed_ms = now_ms;
            self.send_probe(id, side, false);
        }
        self.arm_timer(id, side);
    }

    fn probe_message(&mut self, id: ConnectionId, sender: Side) -> Option<Message<'static>> {
        let ends = &self.connection(id)?.ends;
        Some(Message {
            from: ends[sender].host,
            to: ends[1 - sender].host,
            kind: "tcp-keepalive",
            bytes: &[],
        })
    }

    fn send_probe(&mut self, id: ConnectionId, side: Side, is_answer: bool) {
        if let Some(due_ms) = self.probe_message(id, side).and_then(|message| self.transmit(message)) {
            self.schedule(due_ms, Event::Probe { connection: id, side: 1 - side, is_answer });
        }
    }

    pub(super) fn receive_probe(&mut self, id: ConnectionId, side: Side, is_answer: bool) {
        let Some(message) = self.probe_message(id, 1 - side) else { return };
        if !self.links.arrive(message) || self.machines[message.to].power == Power::Off {
            return;
        }
        self.note_heard(id, side);
        let end = &self.connection(id).expect("it is open").ends[side];
        // After an orderly close, the kernel still knows the connection.
        let is_known = end.error.is_none() && (end.is_open || end.is_shut_down);
        match (is_answer, is_known) {
            (true, _) => {}
            (false, true) => self.send_probe(id, side, true),
            (false, false) => self.refuse(id, side, ErrorKind::ConnectionReset),
        }
    }
}
