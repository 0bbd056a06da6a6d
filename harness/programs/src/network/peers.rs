//! The connections and datagrams between machines, as messages of the simulated world.
//!
//! A connection ends at the node that opens it. Whatever it sends becomes a message to the node of the other machine, which opens a
//! connection there and passes the bytes on. Links keep the order of messages and repeat single lost ones, as TCP does. A cut of the
//! network loses what was under way, and the next message shows that bytes are missing. Between machines with addresses, most
//! connections then send these bytes again; all others are reset.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use crate::cluster::ports::{PortKind, Target, is_client_address};
use crate::network::Outgoing;
use crate::network::connection::{Connection, Sent};
use crate::network::packets::Datagram;
use crate::network::payloads::{excerpt, payload_text};
use crate::servers::machine::Machine;
use squall_engine::facts::Content;

/// The time between two reports of open connections to the nodes behind them, and between two attempts to connect.
pub(crate) const ALIVE: Duration = Duration::from_millis(500);
/// The number of bytes from which a program may have more to send.
const FULL_BYTES: usize = 1 << 16;
/// The number of bytes that a connection takes from a program before the receiver has read any of them.
const UNCONFIRMED_BYTES_MAX: usize = 16 << 20;

/// The identity of one end of a connection: the node that has opened it, its restarts, a number, and true at that node's end.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ConnectionId([u64; 3], bool);

impl ConnectionId {
    fn other_end(self) -> Self {
        Self(self.0, !self.1)
    }
}

impl fmt::Debug for ConnectionId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [node, restarts, number] = self.0;
        write!(f, "connection {node}.{restarts}.{number}")
    }
}

/// The state of an open connection at one end.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Report {
    id: ConnectionId,
    sent: u64,
    has_ended: bool,
    /// The number of bytes that the program has got.
    confirmed: u64,
}

/// A message between two nodes: an event of a connection, with the identity of the sender's end, or a datagram.
#[derive(Clone)]
pub(crate) enum Piece {
    /// The connection begins, at this place of the receiver.
    Open(ConnectionId, Target),
    /// A program listens at that place.
    Accept(ConnectionId),
    /// The next bytes. The first number counts the bytes before them, which have arrived or are lost.
    Bytes(ConnectionId, u64, Arc<[u8]>),
    /// The sender sends nothing more after this number of bytes.
    End(ConnectionId, u64),
    /// The sender lacks everything after this number of bytes.
    Again(ConnectionId, u64),
    /// The connection is broken.
    Reset(ConnectionId),
    /// These connections are open at the sender.
    Alive(Arc<[Report]>),
    Datagram(Datagram),
}

impl Piece {
    pub(crate) fn kind(&self) -> &'static str {
        match self {
            Self::Open(..) => "connect",
            Self::Accept(_) => "accept",
            Self::Bytes(..) => "bytes",
            Self::End(..) => "end",
            Self::Again(..) => "again",
            Self::Reset(_) => "reset",
            Self::Alive(_) => "alive",
            Self::Datagram(_) => "datagram",
        }
    }

    /// Returns the parts of the message on which the rules of stories depend.
    pub(crate) fn content(&self) -> Option<Content> {
        match self {
            Self::Open(id, target) if is_of_client(*target) => {
                Some(Content::ClientConnection { connection: id.0 })
            }
            Self::Bytes(id, _, bytes) => Some(Content::Bytes { connection: id.0, excerpt: excerpt(bytes) }),
            Self::Datagram(Datagram { bytes, is_icmp: false, .. }) => {
                Some(Content::Datagram { excerpt: excerpt(bytes) })
            }
            _ => None,
        }
    }

    /// Returns the bytes that a program has sent.
    pub(crate) fn payload(&self) -> &[u8] {
        if let Self::Bytes(.., bytes) | Self::Datagram(Datagram { bytes, .. }) = self { bytes } else { &[] }
    }
}

impl fmt::Debug for Piece {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let bytes = self.payload();
        let (count, shown) = (bytes.len(), payload_text(bytes));
        match self {
            Self::Open(id, Target::Port(PortKind::Peer)) => write!(f, "open {id:?} to the port for servers"),
            Self::Open(id, Target::Port(PortKind::Client)) => {
                write!(f, "open {id:?} to the port for clients")
            }
            Self::Open(id, Target::Address(address)) => write!(f, "open {id:?} to {address}"),
            Self::Open(id, target @ Target::Between(_, to)) if is_of_client(*target) => {
                write!(f, "open {id:?} of a client to {to}")
            }
            Self::Open(id, Target::Between(from, to)) => write!(f, "open {id:?} from {from} to {to}"),
            Self::Accept(id) => write!(f, "accept {id:?}"),
            Self::Bytes(id, ..) => write!(f, "{count} bytes on {id:?}: {shown}"),
            Self::Datagram(Datagram { to, is_icmp: true, .. }) => write!(f, "ICMP to {}", to.ip()),
            Self::Datagram(Datagram { to, .. }) => write!(f, "{count} bytes of UDP to {to}: {shown}"),
            Self::End(id, _) => write!(f, "end of {id:?}"),
            Self::Again(id, from) => write!(f, "repeat {id:?} from byte {from}"),
            Self::Reset(id) => write!(f, "reset of {id:?}"),
            Self::Alive(reports) => write!(f, "{} open connections", reports.len()),
        }
    }
}

/// Returns true if a connection to this target comes from the machine of the clients.
fn is_of_client(target: Target) -> bool {
    matches!(target, Target::Between(from, _) if is_client_address(*from.ip()))
}

/// A connection to another machine.
#[derive(Debug)]
struct PeerConnection {
    /// The number of the machine's node.
    peer: u64,
    connection: Connection,
    /// The place that the connection is for, until the other end has accepted it.
    wanted: Option<Target>,
    is_of_client: bool,
    sent: u64,
    received: u64,
    /// The last bytes that were sent, if the connection sends lost ones again.
    unconfirmed: Option<VecDeque<u8>>,
}

impl PeerConnection {
    fn new(id: ConnectionId, peer: u64, target: Target, connection: Connection, machine: &Machine) -> Self {
        let unconfirmed = machine.repeats_lost_bytes(id.0).then(VecDeque::new);
        Self {
            peer,
            connection,
            wanted: None,
            is_of_client: is_of_client(target),
            sent: 0,
            received: 0,
            unconfirmed,
        }
    }

    /// Forgets the bytes before a position.
    fn confirm(&mut self, position: u64) {
        if let Some(bytes) = &mut self.unconfirmed {
            let kept = usize::try_from(self.sent - position).expect("bytes in memory");
            bytes.drain(..bytes.len().saturating_sub(kept));
        }
    }
}

/// The connections of a node's machines to others, from its start to its crash.
#[derive(Debug, Default)]
pub(crate) struct Peers {
    connections: BTreeMap<ConnectionId, PeerConnection>,
    /// The number of connections that programs of this node have opened.
    opened: u64,
    reported: Duration,
    /// The messages to send, each with the number of its receiver. That may be this node.
    pub(crate) outbox: VecDeque<(u64, Piece)>,
}

impl Peers {
    /// Sends what the programs of the node have sent to other machines. Returns true if they may have more.
    pub(crate) fn send(&mut self, machine: &mut Machine) -> bool {
        for outgoing in machine.take_outgoing() {
            match outgoing {
                Outgoing::Datagram(peer, datagram) => {
                    self.outbox.push_back((peer.into(), Piece::Datagram(datagram)))
                }
                Outgoing::Connection(peer, target, connection) => {
                    self.opened += 1;
                    let id = ConnectionId([machine.number.into(), machine.restarts, self.opened], true);
                    let wanted = matches!(target, Target::Between(..)).then_some(target);
                    let open = PeerConnection {
                        wanted,
                        ..PeerConnection::new(id, peer.into(), target, connection, machine)
                    };
                    self.connections.insert(id, open);
                    self.outbox.push_back((peer.into(), Piece::Open(id, target)));
                }
            }
        }
        self.send_bytes(std::mem::take(&mut machine.may_have_sent))
    }

    fn send_bytes(&mut self, may_have_sent: bool) -> bool {
        let all = self.connections.values().map(|open| &open.connection);
        let readable =
            if may_have_sent { Connection::are_readable(all) } else { vec![false; self.connections.len()] };
        let (mut has_more, mut readable) = (false, readable.into_iter());
        self.connections.retain(|id, open| {
            let has_room = open.unconfirmed.as_ref().is_none_or(|bytes| bytes.len() < UNCONFIRMED_BYTES_MAX);
            let is_broken = !open.connection.flush();
            let read = if readable.next() == Some(true) && has_room { open.connection.read() } else { None };
            let Sent { bytes, has_ended, is_broken: is_reset } = read.unwrap_or_default();
            has_more |= bytes.len() >= FULL_BYTES;
            if !bytes.is_empty() {
                let before = open.sent;
                open.sent += bytes.len() as u64;
                open.unconfirmed.iter_mut().for_each(|unconfirmed| unconfirmed.extend(&bytes));
                self.outbox.push_back((open.peer, Piece::Bytes(*id, before, bytes.into())));
            }
            if is_broken || is_reset {
                self.outbox.push_back((open.peer, Piece::Reset(*id)));
            } else if has_ended {
                self.outbox.push_back((open.peer, Piece::End(*id, open.sent)));
            }
            !(is_broken || is_reset || open.connection.is_over())
        });
        has_more
    }

    /// Reports the open connections from time to time, and asks again for those that wait. So the other end notices that something
    /// was lost, even if the program only waits for an answer.
    pub(crate) fn report(&mut self, now: Duration) {
        if now < self.reported + ALIVE {
            return;
        }
        self.reported = now;
        let peers: BTreeSet<u64> = self.connections.values().map(|open| open.peer).collect();
        for peer in peers {
            let mut reports = Vec::new();
            for (id, open) in self.connections.iter().filter(|(_, open)| open.peer == peer) {
                match open.wanted {
                    Some(target) => self.outbox.push_back((peer, Piece::Open(*id, target))),
                    None => reports.push(Report {
                        id: *id,
                        sent: open.sent,
                        has_ended: open.connection.has_ended(),
                        confirmed: open.received - open.connection.pending_bytes(),
                    }),
                }
            }
            self.outbox.push_back((peer, Piece::Alive(reports.into())));
        }
    }

    /// Returns true if a message has bytes that a server has sent to another.
    pub(crate) fn is_between_servers(&self, piece: &Piece) -> bool {
        match piece {
            Piece::Bytes(id, ..) => {
                self.connections.get(&id.other_end()).is_some_and(|open| !open.is_of_client)
            }
            _ => matches!(piece, Piece::Datagram(_)),
        }
    }

    /// Passes a message on to the machines of this node. Returns false if no program can have noticed it.
    pub(crate) fn receive(&mut self, from: u64, piece: Piece, machine: &mut Machine) -> bool {
        match piece {
            Piece::Datagram(datagram) => machine.deliver(&datagram),
            Piece::Open(id, target) => self.open(from, id.other_end(), target, machine),
            Piece::Accept(id) => self.update(from, id, |_| true),
            Piece::Bytes(id, before, bytes) => self.update(from, id, |open| {
                if open.received != before {
                    return open.unconfirmed.is_some();
                }
                open.received += bytes.len() as u64;
                open.connection.write(&bytes)
            }),
            // An unknown connection has ended on both sides.
            Piece::End(id, _) if !self.connections.contains_key(&id.other_end()) => {}
            Piece::End(id, before) => self.update(from, id, |open| {
                if open.received == before { open.connection.end() } else { open.unconfirmed.is_some() }
            }),
            Piece::Again(id, position) => self.repeat(id.other_end(), position),
            Piece::Reset(id) => {
                // A connection that has ended on both sides still hands over its last bytes.
                let is_ending =
                    |open: &PeerConnection| open.connection.has_ended() && open.connection.is_ending();
                if !self.connections.get(&id.other_end()).is_some_and(is_ending) {
                    self.connections.remove(&id.other_end());
                }
            }
            Piece::Alive(reports) => {
                reports.iter().for_each(|report| self.compare(from, *report));
                // Bytes that had no room are taken with the next turn.
                machine.may_have_sent = true;
                return machine.take_has_delivered();
            }
        }
        true
    }

    fn open(&mut self, from: u64, id: ConnectionId, target: Target, machine: &mut Machine) {
        if !self.connections.contains_key(&id) {
            let Ok(connection) = machine.connect_to(target) else {
                return self.outbox.push_back((from, Piece::Reset(id)));
            };
            self.connections.insert(id, PeerConnection::new(id, from, target, connection, machine));
        }
        self.outbox.extend(matches!(target, Target::Between(..)).then_some((from, Piece::Accept(id))));
    }

    /// Changes the connection about which its other end has sent a message. If it is unknown, or `change` returns false, it is reset.
    fn update(
        &mut self,
        from: u64,
        other_end: ConnectionId,
        change: impl FnOnce(&mut PeerConnection) -> bool,
    ) {
        let id = other_end.other_end();
        let is_open = self.connections.get_mut(&id).is_some_and(|open| {
            // The message that has accepted it may be lost.
            open.wanted.take().into_iter().for_each(|_| open.connection.accept());
            change(open)
        });
        if !is_open {
            self.connections.remove(&id);
            self.outbox.push_back((from, Piece::Reset(id)));
        }
    }

    /// Compares a connection with the report of its other end, and asks for what is missing.
    fn compare(&mut self, from: u64, report: Report) {
        let mut again = None;
        self.update(from, report.id, |open| {
            open.confirm(report.confirmed);
            let is_complete = open.received == report.sent && open.connection.is_ending() == report.has_ended;
            again = (!is_complete && open.unconfirmed.is_some()).then_some(open.received);
            is_complete || again.is_some()
        });
        self.outbox.extend(again.map(|position| (from, Piece::Again(report.id.other_end(), position))));
    }

    /// Sends everything after a number of bytes again.
    fn repeat(&mut self, id: ConnectionId, position: u64) {
        let Some(open) = self.connections.get_mut(&id) else { return };
        open.confirm(position);
        let bytes: Arc<[u8]> = open.unconfirmed.iter().flatten().copied().collect();
        if !bytes.is_empty() {
            self.outbox.push_back((open.peer, Piece::Bytes(id, open.sent - bytes.len() as u64, bytes)));
        }
        self.outbox.extend(open.connection.has_ended().then_some((open.peer, Piece::End(id, open.sent))));
    }
}
