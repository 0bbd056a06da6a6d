//! Bound sockets: which of them may share a port, and which one receives a connection or a datagram.
//!
//! A host has its IPv4 address and the loopback addresses of both families. `TIME_WAIT` is not simulated.

use std::collections::VecDeque;
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::task::{Context, Waker};

use super::streams::wait;
use super::{ConnectionId, Kernel, Readiness, SocketOptions, address};

/// A transport protocol. Each has its own ports.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Protocol {
    /// The protocol of streams.
    Tcp,
    /// The protocol of datagrams.
    Udp,
}

/// Identifies a bound socket. IDs are never reused within a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct SocketId {
    pub(super) host: usize,
    protocol: Protocol,
    /// The socket's port.
    pub port: u16,
    serial: u64,
}

/// A socket that holds a port.
#[derive(Debug)]
pub(super) struct BoundSocket {
    pub(super) ip: IpAddr,
    pub(super) options: SocketOptions,
    pub(super) readers: Vec<Waker>,
    pub(super) is_listening: bool,
    /// The accept queue of a listener.
    pub(super) connections: VecDeque<ConnectionId>,
    /// The receive queue of a UDP socket.
    pub(super) datagrams: VecDeque<(SocketAddr, Vec<u8>)>,
    /// The memory that those datagrams take.
    pub(super) queued_bytes: usize,
    /// The peer of a connected UDP socket.
    pub(super) peer: Option<SocketAddr>,
    /// True if the next call must report that the peer's port was closed.
    pub(super) is_refused: bool,
}

impl BoundSocket {
    /// Returns true if the socket's address includes `ip`.
    pub(super) fn covers(&self, ip: IpAddr) -> bool {
        let is_dual_stack = self.ip.is_ipv6() && !self.options.is_v6_only;
        self.ip == ip || self.ip.is_unspecified() && (self.ip.is_ipv4() == ip.is_ipv4() || is_dual_stack)
    }

    fn overlaps(&self, other: &Self) -> bool {
        self.covers(other.ip) || other.covers(self.ip)
    }

    fn conflicts_with(&self, other: &Self) -> bool {
        let shares_port = self.options.reuses_port && other.options.reuses_port;
        let shares_address =
            self.options.reuses_address && other.options.reuses_address && !other.is_listening;
        self.overlaps(other) && !shares_port && !shares_address
    }
}

/// Returns true for the limited broadcast address, and for that of the hosts' network under any usual netmask.
pub(super) fn is_broadcast(ip: IpAddr) -> bool {
    matches!(ip, IpAddr::V4(ip) if matches!(ip.octets(), [10 | 127 | 255, 255, 255, 255] | [10, 0, _, 255]))
}

fn loopback_like(ip: IpAddr) -> IpAddr {
    if ip.is_ipv4() { Ipv4Addr::LOCALHOST.into() } else { Ipv6Addr::LOCALHOST.into() }
}

/// Returns the address that a message to `to` reaches. The unspecified address stands for loopback.
pub(super) fn destination(to: SocketAddr) -> SocketAddr {
    let ip = to.ip().to_canonical();
    SocketAddr::new(if ip.is_unspecified() { loopback_like(ip) } else { ip }, to.port())
}

/// Returns the source address of the messages to `to` from a socket that is bound to `bound`.
pub(super) fn source_ip(host: usize, bound: IpAddr, to: IpAddr) -> IpAddr {
    if !(bound.is_unspecified() || bound.is_multicast() || is_broadcast(bound)) {
        bound
    } else if to.is_loopback() {
        loopback_like(to)
    } else {
        address(host)
    }
}

impl Kernel {
    /// Returns the sockets on one port, oldest first.
    pub(super) fn sockets_on(
        &self,
        host: usize,
        protocol: Protocol,
        port: u16,
    ) -> Vec<(SocketId, &BoundSocket)> {
        let id = |serial| SocketId { host, protocol, port, serial };
        self.sockets.range(id(0)..id(u64::MAX)).map(|(id, socket)| (*id, socket)).collect()
    }

    /// Binds a new socket on the current host.
    pub fn bind(
        &mut self,
        protocol: Protocol,
        wanted: SocketAddr,
        options: SocketOptions,
    ) -> io::Result<SocketId> {
        let (host, ip) = (self.current, wanted.ip().to_canonical());
        let is_own = ip.is_unspecified() || ip.is_loopback() || ip == address(host);
        if !(is_own || ip.is_multicast() || is_broadcast(ip)) {
            return Err(io::ErrorKind::AddrNotAvailable.into());
        }
        let socket = BoundSocket {
            ip,
            options,
            readers: Vec::new(),
            is_listening: false,
            connections: VecDeque::new(),
            datagrams: VecDeque::new(),
            queued_bytes: 0,
            peer: None,
            is_refused: false,
        };
        let port = self.choose_port(wanted.port(), |kernel, port| {
            let others = kernel.sockets_on(host, protocol, port);
            others.iter().any(|(_, other)| wanted.port() == 0 || socket.conflicts_with(other))
        })?;
        self.last_generation += 1;
        let id = SocketId { host, protocol, port, serial: self.last_generation };
        self.sockets.insert(id, socket);
        Ok(id)
    }

    /// Returns the options of the current host's newest socket with this address, or the defaults if there is none.
    pub(crate) fn options_at(&self, protocol: Protocol, local: SocketAddr) -> SocketOptions {
        let mut sockets = self.sockets_on(self.current, protocol, local.port());
        sockets.retain(|(_, socket)| socket.ip == local.ip());
        sockets.last().map(|(_, socket)| socket.options.clone()).unwrap_or_default()
    }

    /// Makes a bound TCP socket accept connections.
    pub fn listen(&mut self, id: SocketId) -> io::Result<()> {
        let socket = self.sockets.get(&id).ok_or(io::ErrorKind::NotConnected)?;
        let others = self.sockets_on(id.host, id.protocol, id.port);
        if others.iter().any(|(other_id, other)| *other_id != id && socket.conflicts_with(other)) {
            return Err(io::ErrorKind::AddrInUse.into());
        }
        self.sockets.entry(id).and_modify(|socket| socket.is_listening = true);
        Ok(())
    }

    /// Stops a listener, closes the connections in its accept queue, and fails the calls that wait for one.
    pub fn stop_listening(&mut self, id: SocketId) {
        let Some(socket) = self.sockets.get_mut(&id) else { return };
        socket.is_listening = false;
        self.woken.append(&mut socket.readers);
        for connection in std::mem::take(&mut socket.connections) {
            self.close_stream(connection, 1);
        }
    }

    /// Closes a bound socket, and the connections in its accept queue.
    pub fn unbind(&mut self, id: SocketId) {
        for connection in self.sockets.remove(&id).map(|socket| socket.connections).unwrap_or_default() {
            self.close_stream(connection, 1);
        }
    }

    /// Returns a bound socket's readiness, and registers the task to be woken when it changes.
    pub fn watch_socket(&mut self, id: SocketId, context: &Context<'_>) -> Readiness {
        let Some(socket) = self.sockets.get_mut(&id) else { return Readiness::CLOSED };
        wait(&mut socket.readers, context);
        Readiness {
            can_read: !socket.connections.is_empty() || !socket.datagrams.is_empty(),
            can_write: !socket.is_listening,
            has_error: socket.is_refused,
            ..Readiness::default()
        }
    }

    /// Returns the socket on `host` that receives a message. As on Linux, the most specific address wins, and
    /// `SO_REUSEPORT` spreads senders over equal sockets.
    pub(super) fn receiver(
        &mut self,
        host: usize,
        protocol: Protocol,
        from: SocketAddr,
        to: SocketAddr,
    ) -> Option<SocketId> {
        let mut sockets = self.sockets_on(host, protocol, to.port());
        sockets.retain(|(_, socket)| {
            (socket.is_listening || protocol == Protocol::Udp) && socket.peer.is_none_or(|peer| peer == from)
        });
        let is_bound = !sockets.is_empty();
        sockets.retain(|(_, socket)| socket.covers(to.ip()));
        let rank = |socket: &BoundSocket| (socket.peer.is_some(), socket.ip == to.ip(), socket.ip.is_ipv4());
        let best = sockets.iter().map(|(_, socket)| rank(socket)).max();
        sockets.retain(|(_, socket)| Some(rank(socket)) == best);
        match sockets[..] {
            [] if is_bound && !to.ip().is_loopback() => {
                self.unreachable_port = Some((host, to.port()));
                None
            }
            [.., _, (_, newest)] if newest.options.reuses_port => {
                let sender = if let IpAddr::V4(ip) = from.ip() { u32::from(ip) } else { 0 };
                let drawn = (self.draw)("host.reuseport", [host as u64, sender.into(), from.port().into()]);
                Some(sockets[usize::try_from(drawn % sockets.len() as u64).expect("an index")].0)
            }
            _ => sockets.last().map(|(id, _)| *id),
        }
    }
}
