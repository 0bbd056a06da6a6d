//! A node of the simulated world that is a server: its connections to other servers travel as messages, in pieces.
//!
//! When a server connects to another one, the connection ends at its [machine](Machine). Whatever it sends becomes a message to the
//! node of the other server, which opens a connection there and passes the bytes on. Links keep the order of messages, and repeat
//! those that are lost, as TCP does. A cut of the network breaks the connections on which something was under way: the next message
//! shows that bytes are missing.
//!
//! The server keeps its data in a folder. A crash that loses what was not synced gives the files there their last synced content.
//! The simulated disk of the node decides that: it has a record for each start, which is never synced.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use squall_checker::Spec;
use squall_engine::driven::{Boot, DrivenNode, Io, RequestId};

use crate::clients::Clients;
use crate::connection::{Connection, Sent};
use crate::machine::{Datagram, Machine, MachineProgram, Outgoing, ServerRun};
use crate::node_program::NodeTime;
use crate::ports::{PortKind, Target};

/// The time between two reports of open connections to the nodes behind them.
const ALIVE: Duration = Duration::from_millis(500);
/// The most turns of a program at one time, while it has more to send than a socket holds, or clients on its machine.
const TURNS_MAX: usize = 1_000;
/// The number of bytes from which a program may have more to send.
const FULL_BYTES: usize = 1 << 16;
/// The most characters of sent bytes that a trace shows.
const SHOWN_BYTES_MAX: usize = 120;

/// The identity of a connection between two servers: the node that has opened it, its restarts, and a number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ConnectionId(u64, u64, u64);

/// A message between two nodes: an event of a connection between their servers, or a datagram.
#[derive(Clone)]
pub(crate) enum Piece {
    /// The connection begins, at this port of the receiver.
    Open(ConnectionId, Target),
    /// The next bytes. The first number counts the bytes before them, which have arrived or are lost.
    Bytes(ConnectionId, u64, Arc<[u8]>),
    /// The sender sends nothing more after this number of bytes.
    End(ConnectionId, u64),
    /// The connection is broken.
    Reset(ConnectionId),
    /// These connections are open at the sender, which has sent this number of bytes on each.
    Alive(Arc<[(ConnectionId, u64)]>),
    Datagram(Datagram),
}

impl fmt::Debug for Piece {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let shown =
            |bytes: &[u8]| String::from_utf8_lossy(&bytes[..bytes.len().min(SHOWN_BYTES_MAX)]).into_owned();
        match self {
            Self::Open(id, Target::Port(PortKind::Peer)) => write!(f, "open {id:?} to the port for servers"),
            Self::Open(id, Target::Port(PortKind::Client)) => {
                write!(f, "open {id:?} to the port for clients")
            }
            Self::Open(id, Target::Address(address)) => write!(f, "open {id:?} to {address}"),
            Self::Bytes(id, _, bytes) => write!(f, "{} bytes on {id:?}: {:?}", bytes.len(), shown(bytes)),
            Self::Datagram(Datagram { to, bytes, .. }) => {
                write!(f, "{} bytes of UDP to {to}: {:?}", bytes.len(), shown(bytes))
            }
            Self::End(id, _) => write!(f, "end of {id:?}"),
            Self::Reset(id) => write!(f, "reset of {id:?}"),
            Self::Alive(ids) => write!(f, "{} open connections", ids.len()),
        }
    }
}

/// A connection to another server.
#[derive(Debug)]
struct PeerConnection {
    /// The number of the server's node.
    peer: u64,
    connection: Connection,
    sent: u64,
    received: u64,
}

impl PeerConnection {
    fn new(peer: u64, connection: Connection) -> Self {
        Self { peer, connection, sent: 0, received: 0 }
    }
}

/// A server as a node of the simulated world, with clients of the kind `C`. Connections close before their program ends.
#[derive(Debug)]
pub(crate) struct ServerNode<C> {
    machine: Machine,
    /// The connections to other servers.
    connections: BTreeMap<ConnectionId, PeerConnection>,
    /// The number of connections that programs of this machine have opened.
    opened: u64,
    clients: C,
    server: Option<MachineProgram>,
    has_failed: bool,
    reported: Duration,
}

impl<C: Clients> ServerNode<C> {
    pub(crate) fn new(boot: &Boot<u64>, run: &Arc<ServerRun>, clients: C) -> Self {
        let number = u32::try_from(boot.node).expect("few nodes");
        let last_start = boot.disk.last().and_then(|last| last.record);
        let has_lost_files = boot.restarts > 0 && last_start != Some(boot.restarts - 1);
        Self {
            machine: Machine::new(run, number, boot.restarts, has_lost_files),
            connections: BTreeMap::new(),
            opened: 0,
            clients,
            server: None,
            has_failed: false,
            reported: Duration::ZERO,
        }
    }

    /// Lets the server run at this time, and passes on what it sends.
    fn advance(&mut self, io: &mut Io<Self>) {
        if self.has_failed {
            return;
        }
        self.machine.begin_turn(NodeTime::of(io));
        if self.server.is_none() {
            match self.machine.start_server() {
                Ok(server) => self.server = Some(server),
                Err(error) => return self.fail("start", error, io),
            }
            io.write(self.machine.restarts);
        }
        for _ in 0..TURNS_MAX {
            self.machine.run(self.server.as_mut().expect("it has started"));
            let (results, has_client_acted) = self.clients.advance(&mut self.machine);
            self.machine.check_readiness();
            self.begin_sending(io);
            let has_more = self.send_on(io);
            for (id, result) in results {
                self.machine.signs(|signs| signs.note_result(&result));
                io.reply(id, result);
            }
            if !has_more && !has_client_acted {
                break;
            }
        }
        self.report_connections(io);
        let server = self.server.as_ref().expect("it has started");
        if let Some((kind, text)) = server.program.failure().or_else(|| self.machine.take_failure()) {
            return self.fail(kind, text, io);
        }
        let now = self.machine.now;
        let next = server
            .program
            .continues_at(now)
            .into_iter()
            .chain(self.clients.continues_at(&self.machine))
            .min();
        let next = next.map_or(ALIVE, |next| next.saturating_sub(now.steady));
        io.tick_after(next.clamp(Duration::from_micros(100), ALIVE));
    }

    /// Starts the server if that has not happened yet.
    fn begin(&mut self, io: &mut Io<Self>) {
        if self.server.is_none() {
            self.advance(io);
        }
        self.machine.now = NodeTime::of(io);
    }

    /// Sends the datagrams of this machine's programs, and begins the connections that they have opened to other servers.
    fn begin_sending(&mut self, io: &mut Io<Self>) {
        for outgoing in self.machine.take_outgoing() {
            match outgoing {
                Outgoing::Datagram(peer, datagram) => io.send(peer.into(), Piece::Datagram(datagram)),
                Outgoing::Connection(peer, target, connection) => {
                    self.opened += 1;
                    let id = ConnectionId(self.machine.number.into(), self.machine.restarts, self.opened);
                    self.connections.insert(id, PeerConnection::new(peer.into(), connection));
                    io.send(peer.into(), Piece::Open(id, target));
                }
            }
        }
    }

    /// Sends what programs have written to other servers. Returns true if they may have more.
    fn send_on(&mut self, io: &mut Io<Self>) -> bool {
        let all = self.connections.values().map(|connection| &connection.connection);
        let readable = if std::mem::take(&mut self.machine.may_have_sent) {
            Connection::are_readable(all)
        } else {
            vec![false; self.connections.len()]
        };
        let (mut has_more, mut over) = (false, Vec::new());
        for ((id, PeerConnection { peer, connection, sent, .. }), is_readable) in
            self.connections.iter_mut().zip(readable)
        {
            let is_broken = !connection.flush();
            let read = if is_readable { connection.read() } else { None };
            let Sent { bytes, has_ended, is_broken: is_reset } = read.unwrap_or_default();
            has_more |= bytes.len() >= FULL_BYTES;
            if !bytes.is_empty() {
                let before = *sent;
                *sent += bytes.len() as u64;
                io.send(*peer, Piece::Bytes(*id, before, bytes.into()));
            }
            if is_broken || is_reset {
                io.send(*peer, Piece::Reset(*id));
            } else if has_ended {
                io.send(*peer, Piece::End(*id, *sent));
            }
            if is_broken || is_reset || connection.is_over() {
                over.push(*id);
            }
        }
        over.iter().for_each(|id| drop(self.connections.remove(id)));
        has_more
    }

    /// Reports the open connections from time to time. So the other end notices that something was lost, even if the server only
    /// waits for an answer.
    fn report_connections(&mut self, io: &mut Io<Self>) {
        let now = self.machine.now.steady;
        if now < self.reported + ALIVE {
            return;
        }
        self.reported = now;
        let peers: BTreeSet<u64> = self.connections.values().map(|connection| connection.peer).collect();
        for peer in peers {
            let open = self.connections.iter().filter(|(_, connection)| connection.peer == peer);
            io.send(peer, Piece::Alive(open.map(|(id, connection)| (*id, connection.sent)).collect()));
        }
    }

    /// Returns the open connection that has received this number of bytes. If others were lost, it is broken.
    fn after(&mut self, id: ConnectionId, received: u64) -> Option<&mut PeerConnection> {
        self.connections.get_mut(&id).filter(|connection| connection.received == received)
    }

    fn fail(&mut self, kind: &'static str, text: String, io: &mut Io<Self>) {
        self.connections.clear();
        let last_words = self.server.take().map_or_else(String::new, |mut server| server.program.stop());
        io.fail(kind, text + &last_words);
        self.has_failed = true;
    }
}

impl<C> Drop for ServerNode<C> {
    fn drop(&mut self) {
        if let Some(server) = &self.server {
            self.machine.signs(|signs| signs.last_words = server.program.last_words());
        }
    }
}

impl<C: Clients> DrivenNode for ServerNode<C> {
    type Spec = C::Spec;
    type Message = Piece;
    type Record = u64;

    fn tick(&mut self, io: &mut Io<Self>) {
        self.advance(io);
    }

    fn receive(&mut self, from: u64, piece: Piece, io: &mut Io<Self>) {
        self.begin(io);
        let (id, is_open) = match piece {
            Piece::Datagram(datagram) => {
                self.machine.deliver(&datagram);
                return self.advance(io);
            }
            Piece::Open(id, target) => {
                let connection = self.machine.connect_to(target);
                let is_open = connection.is_ok();
                self.connections
                    .extend(connection.ok().map(|connection| (id, PeerConnection::new(from, connection))));
                (id, is_open)
            }
            Piece::Bytes(id, before, bytes) => {
                let is_open = self.after(id, before).is_some_and(|open| {
                    open.received += bytes.len() as u64;
                    open.connection.write(&bytes)
                });
                (id, is_open)
            }
            Piece::End(id, before) => {
                // An unknown connection has ended on both sides.
                let is_known = self.connections.contains_key(&id);
                (id, !is_known || self.after(id, before).is_some_and(|open| open.connection.end()))
            }
            Piece::Reset(id) => {
                self.connections.remove(&id);
                (id, true)
            }
            Piece::Alive(ids) => {
                for (id, sent) in ids.iter() {
                    if self.after(*id, *sent).is_none() {
                        self.connections.remove(id);
                        io.send(from, Piece::Reset(*id));
                    }
                }
                return;
            }
        };
        if !is_open {
            self.connections.remove(&id);
            io.send(from, Piece::Reset(id));
        }
        self.advance(io);
    }

    fn request(&mut self, id: RequestId, op: <C::Spec as Spec>::Op, io: &mut Io<Self>) {
        self.begin(io);
        match self.clients.request(id, op, &mut self.machine) {
            Ok(()) => {
                self.machine.signs(|signs| signs.requests += 1);
                self.advance(io);
            }
            Err(error) => {
                self.machine.signs(|signs| signs.note_error(Some(&error)));
                io.reply(id, Err(error));
            }
        }
    }

    fn is_leader(&self) -> bool {
        false
    }

    fn kind(piece: &Piece) -> &'static str {
        match piece {
            Piece::Open(..) => "connect",
            Piece::Bytes(..) => "bytes",
            Piece::End(..) => "end",
            Piece::Reset(_) => "reset",
            Piece::Alive(_) => "alive",
            Piece::Datagram(_) => "datagram",
        }
    }

    fn digest(piece: &Piece, bytes: &mut Vec<u8>) {
        bytes.extend_from_slice(Self::kind(piece).as_bytes());
        if let Piece::Bytes(.., sent) | Piece::Datagram(Datagram { bytes: sent, .. }) = piece {
            bytes.extend_from_slice(sent);
        }
    }
}
