//! TCP listeners on a simulated host.

use std::future::poll_fn;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::task::{Context, Poll};

use crate::kernel::{self, Protocol, SocketId, SocketOptions};

use super::address::{ToSocketAddrs, first_that_works};
use super::tcp_stream::TcpStream;

/// A TCP listener, like `tokio::net::TcpListener`.
#[derive(Debug)]
pub struct TcpListener {
    socket: SocketId,
    ip: IpAddr,
}

impl TcpListener {
    /// Binds a listener on the current host. If it is bound to a loopback address, other hosts cannot reach it.
    ///
    /// # Errors
    ///
    /// Fails if the port is in use, or if called outside a simulation.
    pub async fn bind(address: impl ToSocketAddrs) -> io::Result<Self> {
        first_that_works(&address, |address| {
            Self::open(address, SocketOptions { reuses_address: true, ..SocketOptions::default() })
        })
    }

    /// Closes a real listener and binds a simulated one to the same port on the current host.
    ///
    /// # Errors
    ///
    /// See [`bind`](Self::bind).
    pub fn from_std(listener: std::net::TcpListener) -> io::Result<Self> {
        let address = listener.local_addr()?;
        let options = kernel::with(|kernel| kernel.options_at(Protocol::Tcp, address))?;
        drop(listener);
        Self::open(address, options)
    }

    fn open(address: SocketAddr, options: SocketOptions) -> io::Result<Self> {
        Self::listen(kernel::with(|kernel| kernel.bind(Protocol::Tcp, address, options))??, address.ip())
    }

    /// Takes ownership of a bound socket, and listens on it.
    pub(super) fn listen(socket: SocketId, ip: IpAddr) -> io::Result<Self> {
        let listener = Self { socket, ip };
        kernel::with(|kernel| kernel.listen(socket))??;
        Ok(listener)
    }

    #[cfg(unix)]
    pub(super) fn handle(&self) -> kernel::Handle {
        kernel::Handle::Bound(self.socket)
    }

    /// Waits for the next connection.
    ///
    /// # Errors
    ///
    /// Fails if called outside a simulation.
    pub async fn accept(&self) -> io::Result<(TcpStream, SocketAddr)> {
        poll_fn(|context| self.poll_accept(context)).await
    }

    /// Polls for the next incoming connection.
    ///
    /// # Errors
    ///
    /// See [`accept`](Self::accept).
    pub fn poll_accept(&self, context: &mut Context<'_>) -> Poll<io::Result<(TcpStream, SocketAddr)>> {
        let accepted = kernel::with(|kernel| kernel.poll_accept(self.socket, context))?;
        let (connection, peer) = std::task::ready!(accepted)?;
        Poll::Ready(Ok((TcpStream::accepted(connection), peer)))
    }

    /// Returns the address on which this socket listens.
    ///
    /// # Errors
    ///
    /// Never fails. The return type matches tokio's.
    pub fn local_addr(&self) -> io::Result<SocketAddr> {
        Ok(SocketAddr::new(self.ip, self.socket.port))
    }
}

impl Drop for TcpListener {
    fn drop(&mut self) {
        // If the simulation has ended, the socket is already gone.
        let _ = kernel::with(|kernel| kernel.unbind(self.socket));
    }
}
