//! UDP sockets on a simulated host.

use std::future::poll_fn;
use std::io;
use std::net::SocketAddr;
use std::task::{Context, Poll};

use tokio::io::ReadBuf;

use crate::kernel::{self, Handle, Protocol, SocketId, SocketOptions};

use super::address::{ToSocketAddrs, first_that_works};
use super::tcp_stream::now;

/// A UDP socket, like `tokio::net::UdpSocket`. Datagrams may be lost, duplicated, reordered or corrupted.
#[derive(Debug)]
pub struct UdpSocket {
    socket: SocketId,
    /// The bound address, which remains available after a crash.
    bound: SocketAddr,
}

impl UdpSocket {
    /// Binds a UDP socket on the current host.
    ///
    /// # Errors
    ///
    /// Fails if the port is in use, or if called outside a simulation.
    pub async fn bind(address: impl ToSocketAddrs) -> io::Result<Self> {
        first_that_works(&address, |address| Self::open(address, SocketOptions::default()))
    }

    /// Closes a real socket and binds a simulated one to the same port on the current host.
    ///
    /// # Errors
    ///
    /// See [`bind`](Self::bind).
    pub fn from_std(socket: std::net::UdpSocket) -> io::Result<Self> {
        let address = socket.local_addr()?;
        let options = kernel::with(|kernel| kernel.options_at(Protocol::Udp, address))?;
        drop(socket);
        Self::open(address, options)
    }

    fn open(address: SocketAddr, options: SocketOptions) -> io::Result<Self> {
        let socket = kernel::with(|kernel| kernel.bind(Protocol::Udp, address, options))??;
        Ok(Self { socket, bound: SocketAddr::new(address.ip(), socket.port) })
    }

    pub(super) fn handle(&self) -> Handle {
        Handle::Bound(self.socket)
    }

    /// Connects the socket, so that it communicates only with the given address.
    ///
    /// # Errors
    ///
    /// If the host name is unknown.
    pub async fn connect(&self, address: impl ToSocketAddrs) -> io::Result<()> {
        first_that_works(&address, |address| {
            kernel::with(|kernel| kernel.connect_datagrams(self.socket, Some(address)))
        })
    }

    /// Sends a datagram to an address, with no delivery guarantee.
    ///
    /// # Errors
    ///
    /// If there is no such host.
    pub async fn send_to(&self, bytes: &[u8], target: impl ToSocketAddrs) -> io::Result<usize> {
        first_that_works(&target, |target| self.try_send_to(bytes, target))
    }

    /// Sends a datagram to an address without waiting.
    ///
    /// # Errors
    ///
    /// If there is no such host.
    pub fn try_send_to(&self, bytes: &[u8], target: SocketAddr) -> io::Result<usize> {
        kernel::with(|kernel| kernel.send_datagram(self.socket, target, bytes))??;
        Ok(bytes.len())
    }

    /// Sends a datagram to the connected peer.
    ///
    /// # Errors
    ///
    /// If the socket is not connected.
    pub async fn send(&self, bytes: &[u8]) -> io::Result<usize> {
        self.try_send(bytes)
    }

    /// Sends a datagram to the connected peer without waiting.
    ///
    /// # Errors
    ///
    /// If the socket is not connected.
    pub fn try_send(&self, bytes: &[u8]) -> io::Result<usize> {
        self.try_send_to(bytes, self.peer_addr()?)
    }

    /// Receives a datagram and returns its length and sender. Bytes that do not fit in the buffer are discarded.
    ///
    /// # Errors
    ///
    /// Fails if called outside a simulation.
    pub async fn recv_from(&self, buffer: &mut [u8]) -> io::Result<(usize, SocketAddr)> {
        poll_fn(|context| self.receive(buffer, false, Some(context))).await
    }

    /// Receives a datagram without blocking.
    ///
    /// # Errors
    ///
    /// Returns `WouldBlock` if no datagram is available.
    pub fn try_recv_from(&self, buffer: &mut [u8]) -> io::Result<(usize, SocketAddr)> {
        now(self.receive(buffer, false, None))
    }

    /// Waits for a datagram, and returns its length.
    ///
    /// # Errors
    ///
    /// Fails if called outside a simulation.
    pub async fn recv(&self, buffer: &mut [u8]) -> io::Result<usize> {
        Ok(self.recv_from(buffer).await?.0)
    }

    /// Receives a datagram without removing it from the queue.
    ///
    /// # Errors
    ///
    /// Fails if called outside a simulation.
    pub async fn peek_from(&self, buffer: &mut [u8]) -> io::Result<(usize, SocketAddr)> {
        poll_fn(|context| self.receive(buffer, true, Some(context))).await
    }

    /// Sends a datagram to an address.
    ///
    /// # Errors
    ///
    /// See [`send_to`](Self::send_to).
    pub fn poll_send_to(
        &self,
        _: &mut Context<'_>,
        bytes: &[u8],
        target: SocketAddr,
    ) -> Poll<io::Result<usize>> {
        Poll::Ready(self.try_send_to(bytes, target))
    }

    /// Polls for the next datagram.
    ///
    /// # Errors
    ///
    /// See [`recv_from`](Self::recv_from).
    pub fn poll_recv_from(
        &self,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<SocketAddr>> {
        let (count, sender) =
            std::task::ready!(self.receive(buffer.initialize_unfilled(), false, Some(context)))?;
        buffer.advance(count);
        Poll::Ready(Ok(sender))
    }

    /// Returns the address of this socket.
    ///
    /// # Errors
    ///
    /// Never fails. The return type matches tokio's.
    pub fn local_addr(&self) -> io::Result<SocketAddr> {
        match kernel::with(|kernel| kernel.socket_addresses(self.socket)) {
            Ok(Ok((local, _))) => Ok(local),
            _ => Ok(self.bound),
        }
    }

    /// Returns the address to which the socket is connected.
    ///
    /// # Errors
    ///
    /// If the socket is not connected.
    pub fn peer_addr(&self) -> io::Result<SocketAddr> {
        let (_, peer) = kernel::with(|kernel| kernel.socket_addresses(self.socket))??;
        peer.ok_or_else(|| io::ErrorKind::NotConnected.into())
    }

    fn receive(
        &self,
        buffer: &mut [u8],
        peeks: bool,
        context: Option<&mut Context<'_>>,
    ) -> Poll<io::Result<(usize, SocketAddr)>> {
        let datagram = kernel::with(|kernel| kernel.poll_datagram(self.socket, peeks, context))?;
        let (sender, bytes) = std::task::ready!(datagram)?;
        let count = bytes.len().min(buffer.len());
        buffer[..count].copy_from_slice(&bytes[..count]);
        Poll::Ready(Ok((count, sender)))
    }
}

impl Drop for UdpSocket {
    fn drop(&mut self) {
        // If the simulation has ended, the socket is already gone.
        let _ = kernel::with(|kernel| kernel.unbind(self.socket));
    }
}
