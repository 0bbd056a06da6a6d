//! Simulated UDP. Each datagram is a separate message that may be lost, duplicated, reordered or corrupted.
//!
//! A multicast or broadcast datagram is one message to each host that would receive it when it is sent.

use std::io;
use std::net::SocketAddr;
use std::task::{Context, Poll};

use crate::links::Message;

use super::ports::{destination, is_broadcast, source_ip};
use super::streams::wait;
use super::{Event, Kernel, Power, Protocol, SocketId};

/// The maximum datagram payload, in bytes.
const DATAGRAM_BYTES_MAX: usize = 65_507;
/// The errno value for "message too long".
const EMSGSIZE: i32 = if cfg!(target_os = "linux") { 90 } else { 40 };

/// A datagram in flight to one host.
#[derive(Debug)]
pub(super) struct Datagram {
    pub(super) sender: SocketId,
    pub(super) host: usize,
    from: SocketAddr,
    to: SocketAddr,
    pub(super) bytes: Vec<u8>,
}

/// Returns the memory that a datagram takes in a receive buffer, which Linux calls `truesize`. The payload shares an
/// allocation with its headers and with `skb_shared_info`. Small allocations are rounded up to a power of two.
fn true_size(payload_bytes: usize) -> usize {
    const SK_BUFF_BYTES: usize = 256;
    const OVERHEAD_BYTES: usize = 384;
    const ROUNDED_BYTES_MAX: usize = 16 << 10;
    let bytes = payload_bytes + OVERHEAD_BYTES;
    SK_BUFF_BYTES + if bytes <= ROUNDED_BYTES_MAX { bytes.next_power_of_two() } else { bytes }
}

fn is_group(to: SocketAddr) -> bool {
    to.ip().is_multicast() || is_broadcast(to.ip())
}

fn unreachable_message(from: usize, socket: SocketId) -> Message<'static> {
    Message { from, to: socket.host, kind: "icmp-unreachable", bytes: &[] }
}

impl Kernel {
    /// Connects a UDP socket to `peer`, or disconnects it.
    pub fn connect_datagrams(&mut self, id: SocketId, peer: Option<SocketAddr>) {
        self.sockets.entry(id).and_modify(|socket| socket.peer = peer.map(destination));
    }

    /// Returns a bound socket's local address, and its peer if it is connected.
    pub fn socket_addresses(&self, id: SocketId) -> io::Result<(SocketAddr, Option<SocketAddr>)> {
        let socket = self.sockets.get(&id).ok_or(io::ErrorKind::NotConnected)?;
        let ip = socket.peer.map_or(socket.ip, |peer| source_ip(id.host, socket.ip, peer.ip()));
        Ok((SocketAddr::new(ip, id.port), socket.peer))
    }

    /// Clears a UDP socket's pending error, and fails with it.
    pub fn take_socket_error(&mut self, id: SocketId) -> io::Result<()> {
        let socket = self.sockets.get_mut(&id).ok_or(io::ErrorKind::NotConnected)?;
        if std::mem::take(&mut socket.is_refused) {
            Err(io::ErrorKind::ConnectionRefused.into())
        } else {
            Ok(())
        }
    }

    /// Sends a datagram, with no delivery guarantee.
    pub fn send_datagram(&mut self, sender: SocketId, to: SocketAddr, bytes: &[u8]) -> io::Result<()> {
        if bytes.len() > DATAGRAM_BYTES_MAX {
            return Err(io::Error::from_raw_os_error(EMSGSIZE));
        }
        self.check_alive()?;
        self.take_socket_error(sender)?;
        let to = destination(to);
        let from = SocketAddr::new(source_ip(sender.host, self.sockets[&sender].ip, to.ip()), sender.port);
        for host in self.receiving_hosts(sender, from, to)? {
            for arrival in self.links.send(Message { from: sender.host, to: host, kind: "udp", bytes }) {
                let mut bytes = bytes.to_vec();
                if let (Some(bit), false) = (arrival.corrupt, bytes.is_empty()) {
                    let bit = usize::try_from(bit % (bytes.len() as u64 * 8)).expect("a bit of the datagram");
                    bytes[bit / 8] ^= 1 << (bit % 8);
                }
                self.schedule(
                    self.now_ms + arrival.after_ms,
                    Event::Datagram(Datagram { sender, host, from, to, bytes }),
                );
            }
        }
        Ok(())
    }

    fn receiving_hosts(
        &mut self,
        sender: SocketId,
        from: SocketAddr,
        to: SocketAddr,
    ) -> io::Result<Vec<usize>> {
        if !is_group(to) {
            let host = if to.ip().is_loopback() { sender.host } else { self.host_at(to.ip())? };
            if from.ip().is_loopback() && host != sender.host {
                self.unreachable_port = Some((sender.host, sender.port));
                return Err(io::ErrorKind::InvalidInput.into());
            }
            return Ok(vec![host]);
        }
        let (options, is_multicast) = (&self.sockets[&sender].options, to.ip().is_multicast());
        if !is_multicast && !options.may_broadcast {
            return Err(io::ErrorKind::PermissionDenied.into());
        }
        let reaches_own = !is_multicast || options.loops_multicast;
        let reaches_others = !from.ip().is_loopback() && (!is_multicast || options.multicast_ttl > 0);
        let hosts = (0..self.machines.len())
            .filter(|host| if *host == sender.host { reaches_own } else { reaches_others });
        Ok(hosts.filter(|host| !self.group_receivers(*host, from, to).is_empty()).collect())
    }

    /// Returns the sockets on `host` that receive a multicast or broadcast datagram.
    fn group_receivers(&self, host: usize, from: SocketAddr, to: SocketAddr) -> Vec<SocketId> {
        let group = to.ip();
        let has_joined =
            self.sockets.iter().any(|(id, socket)| id.host == host && socket.options.groups.contains(&group));
        let mut receivers = Vec::new();
        for (id, socket) in self.sockets_on(host, Protocol::Udp, to.port()) {
            let is_member =
                socket.options.groups.contains(&group) || has_joined && socket.options.receives_all_groups;
            if (is_member || is_broadcast(group))
                && socket.covers(group)
                && socket.peer.is_none_or(|peer| peer == from)
            {
                receivers.push(id);
            }
        }
        receivers
    }

    pub(super) fn receive_datagram(&mut self, Datagram { sender, host, from, to, bytes }: Datagram) {
        let gets_through =
            self.links.arrive(Message { from: sender.host, to: host, kind: "udp", bytes: &bytes });
        if !gets_through || self.machines[host].power == Power::Off {
            return;
        }
        if is_group(to) {
            for id in self.group_receivers(host, from, to) {
                self.enqueue_datagram(id, from, bytes.clone());
            }
        } else if let Some(id) = self.receiver(host, Protocol::Udp, from, to) {
            self.enqueue_datagram(id, from, bytes);
        } else if self.sockets.get(&sender).is_some_and(|socket| socket.peer == Some(to)) {
            // Only a connected socket learns that the port is closed.
            if let Some(due_ms) = self.transmit(unreachable_message(host, sender)) {
                self.schedule(due_ms, Event::PortUnreachable { from: host, socket: sender });
            }
        }
    }

    fn enqueue_datagram(&mut self, id: SocketId, from: SocketAddr, bytes: Vec<u8>) {
        let Some(socket) = self.sockets.get_mut(&id) else { return };
        let queued_bytes = socket.queued_bytes + true_size(bytes.len());
        let fits = socket.datagrams.is_empty() || queued_bytes <= socket.options.receive_buffer_bytes;
        if fits {
            socket.queued_bytes = queued_bytes;
            socket.datagrams.push_back((from, bytes));
            self.woken.append(&mut socket.readers);
        }
    }

    pub(super) fn receive_port_unreachable(&mut self, from: usize, id: SocketId) {
        let gets_through = self.links.arrive(unreachable_message(from, id));
        if let Some(socket) = self.sockets.get_mut(&id).filter(|_| gets_through) {
            socket.is_refused = true;
            self.woken.append(&mut socket.readers);
        }
    }

    /// Delivers the datagrams that a socket's own host has sent to it, without waiting for the next millisecond.
    pub fn deliver_local_datagrams(&mut self, id: SocketId) {
        let is_local = |event: &Event| {
            matches!(event, Event::Datagram(datagram)
                if (datagram.sender.host, datagram.host, datagram.to.port()) == (id.host, id.host, id.port))
        };
        let soon = self.events.range(..(self.now_ms + 2, 0));
        let keys: Vec<_> = soon.filter(|(_, event)| is_local(event)).map(|(key, _)| *key).collect();
        for key in keys {
            if let Some(Event::Datagram(datagram)) = self.events.remove(&key) {
                self.receive_datagram(datagram);
            }
        }
    }

    /// Returns the length of the next datagram, or 0 if there is none.
    pub fn next_datagram_bytes(&self, id: SocketId) -> usize {
        self.sockets.get(&id).and_then(|socket| socket.datagrams.front()).map_or(0, |(_, bytes)| bytes.len())
    }

    /// Polls for the next datagram and its sender. If `peeks` is true, the datagram stays queued.
    pub fn poll_datagram(
        &mut self,
        id: SocketId,
        peeks: bool,
        context: Option<&mut Context<'_>>,
    ) -> Poll<io::Result<(SocketAddr, Vec<u8>)>> {
        self.take_socket_error(id)?;
        let socket = self.sockets.get_mut(&id).expect("a closed socket has an error");
        let next = if peeks { socket.datagrams.front().cloned() } else { socket.datagrams.pop_front() };
        if let (Some((_, bytes)), false) = (&next, peeks) {
            socket.queued_bytes -= true_size(bytes.len());
        }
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
