//! The flows of a link. Only messages of the same flow keep their order.

/// The flow that a message belongs to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Flow {
    /// The link is one flow, which is ordered if the link is.
    Link,
    /// A part of the TCP connection with this id.
    Connection([u64; 3], ConnectionPart),
    /// The message can be lost, reordered and duplicated on its own.
    Datagram,
}

/// The content type of a message on a TCP connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ConnectionPart {
    /// Bytes of the stream.
    Data,
    /// A handshake, a window update or the end of the connection.
    Control,
    /// A message of the simulation that a real network would not carry.
    Bookkeeping,
}

impl Flow {
    /// Returns the id of the message's connection.
    pub(crate) fn connection(self) -> Option<[u64; 3]> {
        if let Self::Connection(id, _) = self { Some(id) } else { None }
    }

    /// Returns true if the message carries data of the system under test.
    pub(crate) fn has_data(self) -> bool {
        matches!(self, Self::Link | Self::Datagram | Self::Connection(_, ConnectionPart::Data))
    }

    /// Returns false if a fault that affects only this message has had no effect.
    pub(crate) fn is_real(self) -> bool {
        !matches!(self, Self::Connection(_, ConnectionPart::Bookkeeping))
    }
}
