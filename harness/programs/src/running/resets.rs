//! The connection resets that faults have requested. The nodes carry them out, because they own the connections.

use std::collections::BTreeSet;

use squall_engine::nemesis::{Endpoint, FaultId};
use squall_engine::sim::MessageResets;

/// Stands for all clients, because a client program takes calls from any of them.
pub(crate) const CLIENTS: Endpoint = Endpoint::Client(0);

#[derive(Debug, Default)]
pub(crate) struct Resets {
    /// The accepting server, the opener and the fault of each reset that is still to be carried out.
    requested: BTreeSet<(usize, Endpoint, FaultId)>,
    at_messages: MessageResets,
    /// The faults that have reset a connection since the last call to `take_effects`.
    effects: Vec<FaultId>,
}

/// Returns the end of a link as the connections know it.
pub(crate) fn party(endpoint: Endpoint) -> Endpoint {
    if matches!(endpoint, Endpoint::Client(_)) { CLIENTS } else { endpoint }
}

impl Resets {
    pub(crate) fn request(&mut self, fault: FaultId, opener: Endpoint, server: usize) {
        self.requested.insert((server, party(opener), fault));
    }

    pub(crate) fn arm(&mut self, fault: FaultId, (from, to): (Endpoint, Endpoint), nth: u32) {
        self.at_messages.arm(fault, (party(from), party(to)), nth);
    }

    pub(crate) fn lift(&mut self, fault: FaultId) {
        self.at_messages.lift(fault);
    }

    /// Removes and returns the openers whose connections a server must reset, each with its fault.
    pub(crate) fn take_requests(&mut self, server: usize) -> Vec<(Endpoint, FaultId)> {
        let mut own = Vec::new();
        self.requested.retain(|(acceptor, opener, fault)| {
            own.extend((*acceptor == server).then_some((*opener, *fault)));
            *acceptor != server
        });
        own
    }

    /// Returns true if the next message on a link would be lost in a reset.
    pub(crate) fn is_next(&self, link: (Endpoint, Endpoint)) -> bool {
        self.at_messages.peek(link).is_some()
    }

    /// Counts a message that arrives, and returns true if its connection must be reset instead.
    pub(crate) fn count_message(&mut self, link: (Endpoint, Endpoint)) -> bool {
        self.at_messages.count(link).inspect(|fault| self.effects.push(*fault)).is_some()
    }

    /// Records that a fault has reset this many connections.
    pub(crate) fn note(&mut self, fault: FaultId, connections: usize) {
        self.effects.extend(std::iter::repeat_n(fault, connections));
    }

    pub(crate) fn take_effects(&mut self) -> Vec<FaultId> {
        std::mem::take(&mut self.effects)
    }
}
