//! Messages that have arrived on a held link, and wait there until it is released.

use super::{Event, Kernel};

/// The number of events on one link beyond which datagrams are dropped. TCP has at most one segment per connection there.
const HELD_MAX: usize = 100_000;

impl Kernel {
    /// Keeps an event that is due if it delivers a message on a held link. Otherwise returns it.
    pub(super) fn unless_held(&mut self, event: Event) -> Option<Event> {
        let Some(link) = self.link_of(&event).filter(|(from, to)| self.links.hold(*from, *to)) else {
            return Some(event);
        };
        let held = self.held.entry(link).or_default();
        if held.len() < HELD_MAX || !matches!(event, Event::Datagram(_)) {
            held.push(event);
        }
        None
    }

    /// Schedules the events of released links before all others.
    pub(super) fn release_held(&mut self) {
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
