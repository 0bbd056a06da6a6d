//! The simulated network messages that carry connections and datagrams between machines.

use std::fmt;
use std::sync::Arc;

use squall_engine::facts::{Content, Segment};
use squall_engine::sim::{ConnectionPart, Flow};

use crate::network::packets::Datagram;
use crate::network::payloads::{excerpt, payload_text};
use crate::network::retransmission::Acknowledged;
use squall_cluster_file::ports::{PortKind, Target};

/// Identifies one end of a connection: the initiating node, its restart count, a serial number, and whether this is the
/// initiator's end.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ConnectionId(pub(super) [u64; 3], pub(super) bool);

impl ConnectionId {
    pub(super) fn other_end(self) -> Self {
        Self(self.0, !self.1)
    }
}

impl fmt::Debug for ConnectionId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [node, restarts, number] = self.0;
        write!(f, "connection {node}.{restarts}.{number}")
    }
}

/// A keepalive report with the state of one end of an open connection.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Report {
    pub(super) id: ConnectionId,
    pub(super) sent: u64,
    pub(super) has_ended: bool,
    /// The number of bytes delivered to the program.
    pub(super) confirmed: u64,
    /// True if the receiver should ask for the data that it lacks.
    pub(super) offers_retransmission: bool,
}

/// A message between two nodes: either a connection event, tagged with the sender's connection ID, or a datagram.
#[derive(Clone)]
pub(crate) enum PeerMessage {
    /// Opens a connection to this endpoint on the receiver.
    Open(ConnectionId, Target, Arc<Acknowledged>),
    /// Accepts the connection, because a program is listening on the requested endpoint.
    Accept(ConnectionId),
    /// A chunk of data and its byte offset in the stream. Earlier bytes have either arrived or been lost.
    Bytes(ConnectionId, u64, Arc<[u8]>),
    /// Signals the end of the stream at this byte offset.
    End(ConnectionId, u64),
    /// Requests retransmission from this byte offset.
    Again(ConnectionId, u64),
    /// Asks the kernel of a killed process to send these messages, because its retransmission timer has fired.
    Orphaned(ConnectionId, Arc<[Self]>),
    /// A window update: the sending machine has consumed this many bytes in total.
    Room(ConnectionId, u64),
    /// Resets the connection.
    Reset(ConnectionId),
    /// A report on one open connection.
    Alive(Arc<[Report]>),
    Datagram(Datagram),
    /// Makes the node run, so that it notices a fault.
    Wakeup,
}

impl PeerMessage {
    pub(crate) fn kind(&self) -> &'static str {
        match self {
            Self::Open(..) => "connect",
            Self::Accept(_) => "accept",
            Self::Bytes(..) => "bytes",
            Self::End(..) => "end",
            Self::Again(..) | Self::Orphaned(..) => "again",
            Self::Room(..) => "room",
            Self::Reset(_) => "reset",
            Self::Alive(_) => "alive",
            Self::Datagram(_) => "datagram",
            Self::Wakeup => "wakeup",
        }
    }

    pub(crate) fn flow(&self) -> Flow {
        match self {
            Self::Bytes(id, ..) => Flow::Connection(id.0, ConnectionPart::Data),
            Self::Open(id, ..)
            | Self::Accept(id)
            | Self::End(id, _)
            | Self::Again(id, _)
            | Self::Room(id, _)
            | Self::Reset(id) => Flow::Connection(id.0, ConnectionPart::Control),
            Self::Orphaned(id, _) => Flow::Connection(id.0, ConnectionPart::Bookkeeping),
            Self::Alive(reports) => reports
                .first()
                .map_or(Flow::Link, |report| Flow::Connection(report.id.0, ConnectionPart::Bookkeeping)),
            Self::Datagram(_) => Flow::Datagram,
            Self::Wakeup => Flow::Link,
        }
    }

    /// Returns the structured content that failure explanations need from this message.
    pub(crate) fn content(&self) -> Option<Content> {
        match self {
            Self::Open(id, target, _) if is_of_client(*target) => {
                Some(Content::ClientConnection { connection: id.0 })
            }
            Self::Bytes(id, offset, bytes) => {
                let segment = Segment { offset: *offset, is_reply: !id.1, ..Segment::default() };
                Some(Content::Bytes { connection: id.0, excerpt: excerpt(bytes, segment) })
            }
            Self::Datagram(Datagram { bytes, is_icmp: false, .. }) => {
                Some(Content::Datagram { excerpt: excerpt(bytes, Segment::default()) })
            }
            _ => None,
        }
    }

    /// Returns what a kernel sends in response to this message after its processes were killed.
    pub(crate) fn refusals(&self) -> Vec<Self> {
        let reset = |id: &ConnectionId| Self::Reset(id.other_end());
        match self {
            Self::Open(id, ..) | Self::Accept(id) | Self::Bytes(id, ..) | Self::Again(id, _) => {
                vec![reset(id)]
            }
            Self::Alive(reports) => reports.iter().map(|report| reset(&report.id)).collect(),
            Self::Orphaned(_, messages) => messages.to_vec(),
            Self::End(..) | Self::Room(..) | Self::Reset(_) | Self::Datagram(_) | Self::Wakeup => Vec::new(),
        }
    }

    /// Returns the application data in this message, which is empty for control messages.
    pub(crate) fn payload(&self) -> &[u8] {
        if let Self::Bytes(.., bytes) | Self::Datagram(Datagram { bytes, .. }) = self { bytes } else { &[] }
    }
}

impl fmt::Debug for PeerMessage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let bytes = self.payload();
        let (count, shown) = (bytes.len(), payload_text(bytes));
        match self {
            Self::Open(id, Target::Port(PortKind::Peer), _) => {
                write!(f, "open {id:?} to the port for servers")
            }
            Self::Open(id, Target::Port(PortKind::Client), _) => {
                write!(f, "open {id:?} to the port for clients")
            }
            Self::Open(id, Target::Address(address), _) => write!(f, "open {id:?} to {address}"),
            Self::Open(id, target @ Target::Between(_, to, _), _) if is_of_client(*target) => {
                write!(f, "open {id:?} of a client to {to}")
            }
            Self::Open(id, Target::Between(from, to, _), _) => write!(f, "open {id:?} from {from} to {to}"),
            Self::Accept(id) => write!(f, "accept {id:?}"),
            Self::Bytes(id, ..) => write!(f, "{count} bytes on {id:?}: {shown}"),
            Self::Datagram(Datagram { to, is_icmp: true, .. }) => write!(f, "ICMP to {}", to.ip()),
            Self::Datagram(Datagram { to, .. }) => write!(f, "{count} bytes of UDP to {to}: {shown}"),
            Self::End(id, _) => write!(f, "end of {id:?}"),
            Self::Again(id, from) => write!(f, "repeat {id:?} from byte {from}"),
            Self::Orphaned(id, _) => write!(f, "repeat the last bytes of {id:?}"),
            Self::Room(id, taken) => write!(f, "room on {id:?} behind byte {taken}"),
            Self::Reset(id) => write!(f, "reset of {id:?}"),
            Self::Wakeup => f.write_str("wakeup"),
            Self::Alive(reports) => write!(f, "{} open connections", reports.len()),
        }
    }
}

/// Returns true if a connection to this target comes from the client machine.
pub(super) fn is_of_client(target: Target) -> bool {
    matches!(target, Target::Between(.., PortKind::Client))
}
