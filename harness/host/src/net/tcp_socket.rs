//! A TCP socket that neither listens nor is connected yet.

use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::OnceLock;

use super::tcp_listener::TcpListener;
use super::tcp_stream::TcpStream;

/// A TCP socket that neither listens nor is connected yet, like `tokio::net::TcpSocket`.
#[derive(Debug, Default)]
pub struct TcpSocket {
    address: OnceLock<SocketAddr>,
}

impl TcpSocket {
    /// Creates a socket. This never fails.
    pub fn new_v4() -> io::Result<Self> {
        Ok(Self::default())
    }

    /// Creates a socket. This never fails, although simulated hosts have only addresses of IPv4.
    pub fn new_v6() -> io::Result<Self> {
        Self::new_v4()
    }

    /// Closes an unconnected socket of the operating system, and returns a simulated one. HTTP clients set options in this way.
    pub fn from_std_stream(_unconnected: std::net::TcpStream) -> Self {
        Self::default()
    }

    /// Chooses the address on which the socket listens, or from which it connects.
    ///
    /// # Errors
    ///
    /// If the socket has an address already.
    pub fn bind(&self, address: SocketAddr) -> io::Result<()> {
        self.address.set(address).map_err(|_| io::ErrorKind::InvalidInput.into())
    }

    /// Returns the chosen address, or `0.0.0.0:0`. This never fails.
    pub fn local_addr(&self) -> io::Result<SocketAddr> {
        Ok(self.address.get().copied().unwrap_or((Ipv4Addr::UNSPECIFIED, 0).into()))
    }

    /// Connects to a host.
    ///
    /// # Errors
    ///
    /// As [`TcpStream::connect`].
    pub async fn connect(self, address: SocketAddr) -> io::Result<TcpStream> {
        TcpStream::connect_from(self.local_addr()?.port(), address).await
    }

    /// Listens for connections. Every simulated listener has the same backlog.
    ///
    /// # Errors
    ///
    /// As [`TcpListener::bind`].
    pub fn listen(self, _backlog: u32) -> io::Result<TcpListener> {
        TcpListener::listen(self.local_addr()?)
    }
}
