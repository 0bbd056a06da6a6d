//! Messages that wait until a hold on their link, or on them alone, is released.

use crate::links::Message;

use super::{Event, Kernel};

/// The number of events on one link beyond which datagrams are dropped. TCP has at most one segment per connection there.
const HELD_MAX: usize = 100_000;

impl Kernel {
    /// Keeps an event that is due if it delivers a message on a held link. Otherwise returns it.
    pub(super) fn unless_held(&mut self, event: Event) -> Option<Event> {
        let Some(link) = self.link_of(&event).filter(|(from, to)| self.links.hold(*from, *to)) else {
            let Some(ticket) = self.hold_message(&event) else { return Some(event) };
            self.held_messages.push((ticket, event));
            return None;
        };
        let held = self.held.entry(link).or_default();
        if held.len() < HELD_MAX || !matches!(event, Event::Datagram(_)) {
            held.push(event);
        }
        None
    }

    /// Offers the data that an event delivers to the holds on single messages.
    fn hold_message(&mut self, event: &Event) -> Option<usize> {
        let (from, to) = self.link_of(event)?;
        let (kind, bytes) = match event {
            Event::Datagram(datagram) => ("udp", &datagram.bytes[..]),
            Event::Head { connection, side } => {
                let queue = &self.connections[connection.index].as_ref()?.ends[*side].send_queue;
                let head = queue.front().filter(|head| head.is_data_in_flight())?;
                (head.segment.kind(), head.segment.bytes())
            }
            _ => return None,
        };
        self.links.hold_message(Message { from, to, kind, bytes })
    }

    /// Schedules the released events before all others.
    pub(super) fn release_held(&mut self) {
        for (ticket, event) in std::mem::take(&mut self.held_messages) {
            if self.links.release_message(ticket) {
                self.schedule(0, event);
            } else {
                self.held_messages.push((ticket, event));
            }
        }
        for (link, events) in std::mem::take(&mut self.held) {
            if self.links.release(link.0, link.1) {
                events.into_iter().for_each(|event| self.schedule(0, event));
            } else {
                self.held.insert(link, events);
            }
        }
    }

    /// Returns the sending and receiving hosts of the message that an event delivers.
    fn link_of(&mut self, event: &Event) -> Option<(usize, usize)> {
        match event {
            Event::Head { connection, side } => self.hosts_of(*connection, *side),
            Event::Reset { connection, side, .. } | Event::Probe { connection, side, .. } => {
                self.hosts_of(*connection, 1 - *side)
            }
            Event::Datagram(datagram) => Some((datagram.sender.host, datagram.host)),
            Event::PortUnreachable { from, socket } => Some((*from, socket.host)),
            Event::Writes { .. } | Event::Timer { .. } => None,
        }
    }
}
