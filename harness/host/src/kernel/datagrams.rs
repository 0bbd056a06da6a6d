//! Simulated UDP. Each datagram is a separate message that may be lost, duplicated, reordered or corrupted.

use std::collections::VecDeque;
use std::io;
use std::net::SocketAddr;
use std::task::{Context, Poll, Waker};

use crate::links::Message;

use super::streams::wait;
use super::{Event, Kernel, Power, Readiness, address};

/// The capacity of a socket's receive queue, in datagrams. Further datagrams are dropped.
const WAITING_MAX: usize = 4_096;
/// The maximum datagram payload, in bytes.
const DATAGRAM_BYTES_MAX: usize = 65_507;
/// The errno value for "message too long".
const EMSGSIZE: i32 = if cfg!(target_os = "linux") { 90 } else { 40 };

/// A bound UDP socket.
#[derive(Debug, Default)]
pub(crate) struct DatagramSocket {
    waiting: VecDeque<(SocketAddr, Vec<u8>)>,
    readers: Vec<Waker>,
    /// True if the socket is bound to a loopback address, which other hosts cannot reach.
    is_local: bool,
}

impl Kernel {
    /// Binds a UDP socket on the current host. Returns the host index and port.
    pub fn bind_datagrams(&mut self, wanted: SocketAddr) -> io::Result<(usize, u16)> {
        let host = self.current;
        let port = self
            .choose_port(wanted.port(), |kernel, port| kernel.datagram_sockets.contains_key(&(host, port)))?;
        self.datagram_sockets.insert(
            (host, port),
            DatagramSocket { is_local: wanted.ip().is_loopback(), ..DatagramSocket::default() },
        );
        Ok((host, port))
    }

    /// Returns a UDP socket's readiness, and registers the task to be woken by the next datagram.
    pub fn watch_datagrams(&mut self, socket: (usize, u16), context: &Context<'_>) -> Readiness {
        let Some(socket) = self.datagram_sockets.get_mut(&socket) else { return Readiness::CLOSED };
        wait(&mut socket.readers, context);
        Readiness { can_read: !socket.waiting.is_empty(), can_write: true, ..Readiness::default() }
    }

    /// Closes a UDP socket.
    pub fn close_datagrams(&mut self, socket: (usize, u16)) {
        self.datagram_sockets.remove(&socket);
    }

    /// Sends a datagram, with no delivery guarantee.
    pub fn send_datagram(
        &mut self,
        (from, port): (usize, u16),
        to: SocketAddr,
        bytes: &[u8],
    ) -> io::Result<()> {
        if bytes.len() > DATAGRAM_BYTES_MAX {
            return Err(io::Error::from_raw_os_error(EMSGSIZE));
        }
        let receiver = self.host_at(to.ip())?;
        let source = SocketAddr::new(if to.ip().is_loopback() { to.ip() } else { address(from) }, port);
        for arrival in self.links.send(Message { from, to: receiver, kind: "udp", bytes }) {
            let mut bytes = bytes.to_vec();
            if let (Some(bit), false) = (arrival.corrupt, bytes.is_empty()) {
                let bit = usize::try_from(bit % (bytes.len() as u64 * 8)).expect("a bit of the datagram");
                bytes[bit / 8] ^= 1 << (bit % 8);
            }
            let event = Event::Datagram { from: (from, source), to: (receiver, to.port()), bytes };
            self.schedule(self.now_ms + arrival.after_ms, event);
        }
        Ok(())
    }

    pub(super) fn receive_datagram(
        &mut self,
        (from, source): (usize, SocketAddr),
        (to, port): (usize, u16),
        bytes: Vec<u8>,
    ) {
        let gets_through = self.links.arrive(Message { from, to, kind: "udp", bytes: &bytes });
        if !gets_through || self.machines[to].power == Power::Off {
            return;
        }
        let Some(socket) = self.datagram_sockets.get_mut(&(to, port)) else { return };
        if socket.is_local && from != to {
            self.unreachable_port = Some((to, port));
        } else if socket.waiting.len() < WAITING_MAX {
            socket.waiting.push_back((source, bytes));
            self.woken.append(&mut socket.readers);
        }
    }

    /// Polls for the next datagram, only from `peer` if it is set. If `peeks` is true, the datagram stays queued.
    pub fn poll_datagram(
        &mut self,
        socket: (usize, u16),
        peer: Option<SocketAddr>,
        peeks: bool,
        context: Option<&mut Context<'_>>,
    ) -> Poll<io::Result<(SocketAddr, Vec<u8>)>> {
        let Some(socket) = self.datagram_sockets.get_mut(&socket) else {
            return Poll::Ready(Err(io::ErrorKind::NotConnected.into()));
        };
        if let Some(peer) = peer {
            socket.waiting.retain(|(source, _)| *source == peer);
        }
        let next = if peeks { socket.waiting.front().cloned() } else { socket.waiting.pop_front() };
        match (next, context) {
            (Some(datagram), _) => Poll::Ready(Ok(datagram)),
            (None, None) => Poll::Pending,
            (None, Some(context)) => {
                wait(&mut socket.readers, context);
                Poll::Pending
            }
        }
    }
}
