//! TCP sockets that are not yet listening or connected.

use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::OnceLock;

use super::tcp_listener::TcpListener;
use super::tcp_stream::TcpStream;

/// A TCP socket that is not yet listening or connected, like `tokio::net::TcpSocket`.
#[derive(Debug, Default)]
pub struct TcpSocket {
    address: OnceLock<SocketAddr>,
}

impl TcpSocket {
    /// Creates a socket. This never fails.
    pub fn new_v4() -> io::Result<Self> {
        Ok(Self::default())
    }

    /// Creates a socket. This never fails, although simulated hosts have only IPv4 addresses.
    pub fn new_v6() -> io::Result<Self> {
        Self::new_v4()
    }

    /// Closes a real unconnected socket and returns a simulated one. HTTP clients use this to set socket options.
    pub fn from_std_stream(_unconnected: std::net::TcpStream) -> Self {
        Self::default()
    }

    /// Binds the socket to a local address.
    ///
    /// # Errors
    ///
    /// If the socket is already bound.
    pub fn bind(&self, address: SocketAddr) -> io::Result<()> {
        self.address.set(address).map_err(|_| io::ErrorKind::InvalidInput.into())
    }

    /// Returns the bound address, or `0.0.0.0:0` if unbound. This never fails.
    pub fn local_addr(&self) -> io::Result<SocketAddr> {
        Ok(self.address.get().copied().unwrap_or((Ipv4Addr::UNSPECIFIED, 0).into()))
    }

    /// Connects to a host.
    ///
    /// # Errors
    ///
    /// See [`TcpStream::connect`].
    pub async fn connect(self, address: SocketAddr) -> io::Result<TcpStream> {
        TcpStream::connect_from(self.local_addr()?.port(), address).await
    }

    /// Listens for connections. Every simulated listener has the same backlog.
    ///
    /// # Errors
    ///
    /// See [`TcpListener::bind`].
    pub fn listen(self, _backlog: u32) -> io::Result<TcpListener> {
        TcpListener::listen(self.local_addr()?)
    }
}
