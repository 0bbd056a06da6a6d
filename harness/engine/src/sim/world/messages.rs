//! Sends messages between the nodes of the simulated world, and receives them.

use std::rc::Rc;

use squall_model::node::{Input, Micros, NodeId};

use super::frame::{self, Datagram, Frame, Packet};
use super::schedule::WorldAction;
use super::server::{Payload, Server};
use crate::facts::{TraceEvent, TraceStep};
use crate::nemesis::Endpoint;
use crate::sim::flow::Flow;
use crate::sim::held_links::HeldLink;

use super::recording::DigestEvent;
use super::{World, step_context};

/// The maximum number of messages that wait on held links. Further messages are dropped.
const HELD_MAX: usize = 100_000;

/// A message that waits on a held link.
pub(super) struct HeldFrame<M> {
    frame: Frame<M>,
    checksum: u32,
    ends: (Endpoint, Endpoint),
    link: HeldLink,
}

/// Builds the trace entry for a sent or received message. `peer` is the node at the other end.
fn describe<M: Payload>(peer: NodeId, message: &M) -> TraceEvent {
    TraceEvent { peer: Some(peer.to_string()), detail: format!("{message:?}"), ..message.traced() }
}

impl<N: Server> World<N> {
    /// Delivers a datagram to its receiver. Corrupt datagrams are dropped.
    pub(crate) fn receive(&mut self, datagram: Datagram<N::Message>) {
        match Rc::unwrap_or_clone(datagram) {
            Packet::Intact { frame, checksum } => self.receive_frame(frame, checksum),
            Packet::Corrupt { checksum } => {
                self.add_to_digest(DigestEvent::CorruptDatagram, u64::from(checksum));
            }
        }
    }

    /// Delivers a message to its receiver, unless its link is held or blocked.
    fn receive_frame(&mut self, frame: Frame<N::Message>, checksum: u32) {
        let (Some(from), Some(to)) = (self.endpoint(frame.from), self.endpoint(frame.to)) else { return };
        let (kind, flow) = (frame.message.kind(), self.flow_of(&frame.message));
        let is_faulty = !self.is_protected(from, to);
        let hold = self
            .network
            .held_by(from, to)
            .or_else(|| is_faulty.then(|| self.network.hold_message((from, to), kind, flow))?);
        if let Some(fault) = hold {
            self.fault_effects.extend(flow.is_real().then_some(fault));
            if self.held.len() == HELD_MAX {
                return self.count_dropped(&frame.message);
            }
            let link = HeldLink { fault, since: self.now };
            return self.held.push(HeldFrame { frame, checksum, ends: (from, to), link });
        }
        self.add_to_digest(DigestEvent::Datagram, u64::from(frame.to.0) << 32 | u64::from(checksum));
        if let Some(cut) = self.network.cut_by(from, to)
            && is_faulty
        {
            self.fault_effects.extend(flow.is_real().then_some(cut));
            self.count_dropped(&frame.message);
            self.add_to_trace(TraceStep::Drop, frame.to, frame.message.kind(), || TraceEvent {
                faults: vec![cut],
                ..describe(frame.from, &frame.message)
            });
            return;
        }
        let (is_discarded, crash) = match to {
            Endpoint::Server(index) if self.config.trace => {
                let server = &self.servers[index];
                match &server.node {
                    Some(node) => (!server.has_waiting_inputs() && node.discards(&frame.message), None),
                    None => (true, server.crashed_by),
                }
            }
            _ => (false, None),
        };
        let step = if is_discarded { TraceStep::Drop } else { TraceStep::Receive };
        self.add_to_trace(step, frame.to, kind, || TraceEvent {
            faults: Vec::from_iter(crash),
            ..describe(frame.from, &frame.message)
        });
        let host = self.host_of(to);
        self.schedule.select_host(host);
        let (from, message) = (frame.from, frame.message);
        match to {
            Endpoint::Server(index) => {
                if self.servers[index].node.is_none() {
                    self.count_dropped(&message);
                    self.refuse(index, from, &message);
                }
                let input = Input::Message { from, message };
                let outputs = self.servers[index].handle(input, &mut step_context!(self));
                self.handle_server_outputs(index, outputs);
            }
            Endpoint::Client(index) => {
                let input = Input::Message { from, message };
                let outputs = self.clients[index].handle(input, &mut step_context!(self));
                self.handle_client_outputs(index, outputs);
            }
        }
    }

    /// Delivers the messages whose holds have ended.
    pub(super) fn release_held(&mut self) {
        for held in std::mem::take(&mut self.held) {
            if self.network.is_holding(held.link.fault, held.ends) {
                self.held.push(held);
                continue;
            }
            let HeldFrame { frame, checksum, link, .. } = held;
            if self.config.trace {
                let (from, to) = (frame.from.to_string(), frame.to.to_string());
                link.trace_message(&mut self.trace, (&from, &to), &format!("{:?}", frame.message), self.now);
            }
            self.receive_frame(frame, checksum);
        }
    }

    fn flow_of(&self, message: &N::Message) -> Flow {
        if self.config.has_flows { message.flow() } else { Flow::Link }
    }

    fn count_dropped(&mut self, message: &N::Message) {
        let kind = self.messages.kind(message.kind());
        self.messages.counts_mut(kind).dropped += 1;
    }

    /// Sends a frame, scheduling its delivery for the arrival time that the network chooses.
    pub(super) fn send(&mut self, frame: Frame<N::Message>) {
        let (Some(source), Some(target)) = (self.endpoint(frame.from), self.endpoint(frame.to)) else {
            return;
        };
        let kind = self.messages.kind(frame.message.kind());
        self.encode(&frame);
        let faulty = !self.is_protected(source, target);
        let (now_ms, flow) = (self.now.0 / 1_000, self.flow_of(&frame.message));
        let delivery = match self.planned_delivery(&frame) {
            Some(delivery) => delivery,
            None => self.network.decide(&self.config.decide, (source, target), (kind, flow), now_ms, faulty),
        };
        let counts = self.messages.counts_mut(kind);
        counts.sent += 1;
        counts.bytes += self.encoded.len() as u64;
        counts.dropped += u64::from(delivery.arrivals().next().is_none());
        counts.delayed += u64::from(delivery.delayed);
        counts.duplicated += u64::from(delivery.arrivals().nth(1).is_some());
        self.fault_effects.extend(delivery.causes.iter().filter(|_| flow.is_real()));
        let now = self.now.0;
        self.add_to_trace(TraceStep::Send, frame.from, kind.name, || TraceEvent {
            arrivals: delivery.arrivals().map(|arrival| now + 1_000 * arrival.after_ms).collect(),
            faults: delivery.causes.clone(),
            ..describe(frame.to, &frame.message)
        });
        let bytes = &self.encoded;
        let intact = Rc::new(Packet::Intact { frame, checksum: frame::checksum(bytes) });
        self.last_sent = Some(Rc::clone(&intact));
        let host = u32::try_from(self.host_of(target)).expect("few hosts");
        for arrival in delivery.arrivals() {
            let datagram = match arrival.corrupt {
                Some(bit) => Rc::new(Packet::Corrupt { checksum: frame::corrupted_checksum(bytes, bit) }),
                None => Rc::clone(&intact),
            };
            // The simulator takes one millisecond to carry a datagram.
            let due = Micros(self.now.0 + Micros::from_millis(arrival.after_ms - 1).0);
            self.schedule.push(due, WorldAction::Send { host, datagram });
        }
    }

    /// Encodes a frame. A message sent to several servers is encoded only once, and later copies just update the
    /// receiver.
    fn encode(&mut self, frame: &Frame<N::Message>) {
        match self.last_sent.as_deref() {
            Some(Packet::Intact { frame: last, .. }) if last.has_same_content(frame) => {
                frame.write_receiver(&mut self.encoded);
            }
            _ => frame.encode_into(&mut self.encoded),
        }
    }

    /// Returns true if the fault model currently exempts the link between `from` and `to` from faults.
    fn is_protected(&self, from: Endpoint, to: Endpoint) -> bool {
        let is_protected =
            |endpoint| matches!(endpoint, Endpoint::Server(index) if self.sheltered.contains(&index));
        is_protected(from) && is_protected(to)
    }

    pub(super) fn endpoint(&self, id: NodeId) -> Option<Endpoint> {
        if id.is_client() {
            let index = (id.0 - NodeId::FIRST_CLIENT) as usize;
            (index < self.clients.len()).then_some(Endpoint::Client(index))
        } else {
            let index = (id.0 as usize).checked_sub(1)?;
            (index < self.servers.len()).then_some(Endpoint::Server(index))
        }
    }
}
