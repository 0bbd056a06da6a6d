//! The faults that wait for a message in order to reset its TCP connection.

use std::collections::{BTreeMap, BTreeSet};

use crate::nemesis::{Endpoint, FaultId};

/// The sender and the receiver of a message.
type Link = (Endpoint, Endpoint);

/// The `reset-one` faults that have not found their message yet.
#[derive(Debug, Default)]
pub struct MessageResets(BTreeMap<FaultId, Countdown>);

#[derive(Debug)]
struct Countdown {
    links: BTreeSet<Link>,
    /// The number of messages to come, including the one that is lost.
    left: u32,
}

impl MessageResets {
    /// Adds a link to a fault that loses the `nth` message on any of its links.
    pub fn arm(&mut self, fault: FaultId, link: Link, nth: u32) {
        assert!(nth > 0, "messages are counted from 1");
        self.0.entry(fault).or_insert(Countdown { links: BTreeSet::new(), left: nth }).links.insert(link);
    }

    /// Ends a fault.
    pub fn lift(&mut self, fault: FaultId) {
        self.0.remove(&fault);
    }

    /// Returns the fault that would reset the connection of the next message on a link.
    pub fn peek(&self, link: Link) -> Option<FaultId> {
        self.0.iter().find(|(_, own)| own.left == 1 && own.links.contains(&link)).map(|(fault, _)| *fault)
    }

    /// Counts a message that arrives, and returns the fault that resets its connection instead.
    pub fn count(&mut self, link: Link) -> Option<FaultId> {
        let fault = self.peek(link);
        match fault {
            Some(fault) => self.lift(fault),
            None => self.0.values_mut().filter(|own| own.links.contains(&link)).for_each(|own| own.left -= 1),
        }
        fault
    }
}
