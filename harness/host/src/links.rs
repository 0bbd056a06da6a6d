//! The interface to the simulated network, which decides whether and when each message is delivered.

/// A message between two hosts: the data from one write, or a TCP control message.
#[derive(Clone, Copy, Debug)]
pub struct Message<'a> {
    /// The index of the host that sent the message.
    pub from: usize,
    /// The index of the host that receives the message.
    pub to: usize,
    /// The kind of the message: `tcp-connect`, `tcp-accept`, `tcp-data`, `tcp-end`, `tcp-reset`,
    /// `tcp-keepalive`, `udp` or `icmp-unreachable`.
    pub kind: &'static str,
    /// The payload, which is empty for control messages.
    pub bytes: &'a [u8],
}

/// Describes when a message is delivered and whether it is corrupted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Arrival {
    /// The delivery delay, in milliseconds.
    pub after_ms: u64,
    /// A random number that selects the bit to flip in flight; `None` if the message is intact.
    pub corrupt: Option<u64>,
}

/// The network links between all hosts.
pub trait Links {
    /// Decides how to deliver a message sent now. Returns one arrival per delivered copy, or none if the message is
    /// lost.
    fn send(&mut self, message: Message<'_>) -> Vec<Arrival>;

    /// Returns true if a message that is due now can be delivered. A partition may have started since it was sent.
    fn arrive(&mut self, message: Message<'_>) -> bool;

    /// Returns true if this TCP data, which is due now, is lost because its connection is reset.
    fn resets_connection(&mut self, _message: Message<'_>) -> bool {
        false
    }

    /// Returns true if a message that is due now must wait on its link, and notes that it does.
    fn hold(&mut self, _from: usize, _to: usize) -> bool {
        false
    }

    /// Returns a ticket if this data, which is due now, must wait while other connections and datagrams pass.
    fn hold_message(&mut self, _message: Message<'_>) -> Option<usize> {
        None
    }

    /// Returns the limit on each TCP connection of a link in bytes per second, if it has one.
    fn bandwidth(&mut self, _from: usize, _to: usize) -> Option<u64> {
        None
    }

    /// Notes that this data, which was due at `due_ms`, waits because of its link's bandwidth. Returns its ticket.
    fn throttle(&mut self, _message: Message<'_>, _due_ms: u64) -> usize {
        0
    }

    /// Returns the lengths of the pieces in which this TCP data arrives, unless it stays whole. It has waited for
    /// `lag_ms` behind earlier data.
    fn slice(&mut self, _message: Message<'_>, _lag_ms: u64) -> Option<Vec<usize>> {
        None
    }

    /// Returns true if the message with this ticket can be delivered now, and notes that it is.
    fn release_message(&mut self, _ticket: usize) -> bool {
        true
    }

    /// Returns true if the messages that wait on a link can be delivered now, and notes that they are.
    fn release(&mut self, _from: usize, _to: usize) -> bool {
        true
    }
}
