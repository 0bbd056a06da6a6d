//! TCP listeners on a simulated host.

use std::future::poll_fn;
use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::task::{Context, Poll};

use crate::kernel;

use super::address::{ToSocketAddrs, first_that_works};
use super::tcp_stream::TcpStream;

/// A TCP listener, like `tokio::net::TcpListener`.
#[derive(Debug)]
pub struct TcpListener {
    socket: (usize, u16),
    ip: IpAddr,
}

impl TcpListener {
    /// Binds a listener on the current host. If it is bound to a loopback address, other hosts cannot reach it.
    ///
    /// # Errors
    ///
    /// Fails if the port is in use, or if called outside a simulation.
    pub async fn bind(address: impl ToSocketAddrs) -> io::Result<Self> {
        first_that_works(&address, Self::listen)
    }

    /// Closes a real listener and binds a simulated one to the same port on the current host.
    ///
    /// # Errors
    ///
    /// See [`bind`](Self::bind).
    pub fn from_std(listener: std::net::TcpListener) -> io::Result<Self> {
        let address = listener.local_addr()?;
        drop(listener);
        Self::listen(address)
    }

    pub(super) fn listen(address: SocketAddr) -> io::Result<Self> {
        let socket = kernel::with(|kernel| kernel.listen(address))??;
        let ip = if address.ip().is_unspecified() { IpAddr::V4(Ipv4Addr::UNSPECIFIED) } else { address.ip() };
        Ok(Self { socket, ip })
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
        Ok(SocketAddr::new(self.ip, self.socket.1))
    }
}

impl Drop for TcpListener {
    fn drop(&mut self) {
        // If the simulation has ended, the socket is already gone.
        let _ = kernel::with(|kernel| kernel.close_listener(self.socket));
    }
}
