//! TCP sockets that are not yet listening or connected.

use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::{Mutex, MutexGuard, OnceLock, PoisonError};

use crate::kernel::{self, Handle, Protocol, SocketId, SocketOptions};

use super::tcp_listener::TcpListener;
use super::tcp_stream::TcpStream;

/// A TCP socket that is not yet listening or connected, like `tokio::net::TcpSocket`.
#[derive(Debug, Default)]
pub struct TcpSocket {
    bound: OnceLock<(SocketId, SocketAddr)>,
    options: Mutex<SocketOptions>,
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
    /// If the socket is already bound, or the address is in use.
    pub fn bind(&self, address: SocketAddr) -> io::Result<()> {
        if self.bound.get().is_some() {
            return Err(io::ErrorKind::InvalidInput.into());
        }
        let id = kernel::with(|kernel| kernel.bind(Protocol::Tcp, address, self.options().clone()))??;
        self.bound.get_or_init(|| (id, SocketAddr::new(address.ip(), id.port)));
        Ok(())
    }

    pub(super) fn options(&self) -> MutexGuard<'_, SocketOptions> {
        self.options.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns `None`, because the kernel gets this socket's options only when it listens or connects.
    #[cfg(unix)]
    pub(super) fn handle(&self) -> Option<Handle> {
        None
    }

    /// Returns the bound address, or `0.0.0.0:0` if unbound. This never fails.
    pub fn local_addr(&self) -> io::Result<SocketAddr> {
        Ok(self.bound.get().map_or((Ipv4Addr::UNSPECIFIED, 0).into(), |(_, address)| *address))
    }

    /// Connects to a host.
    ///
    /// # Errors
    ///
    /// See [`TcpStream::connect`].
    pub async fn connect(self, address: SocketAddr) -> io::Result<TcpStream> {
        let options = self.options().clone();
        TcpStream::connect_from(self.bound.get().map(|(id, _)| *id), address, options).await
    }

    /// Listens for connections. Every simulated listener has the same backlog.
    ///
    /// # Errors
    ///
    /// See [`TcpListener::bind`].
    pub fn listen(mut self, _backlog: u32) -> io::Result<TcpListener> {
        if self.bound.get().is_none() {
            self.bind(self.local_addr()?)?;
        }
        let (id, address) = self.bound.take().expect("the socket is bound");
        kernel::with(|kernel| kernel.set_options(Handle::Bound(id), self.options().clone()))?;
        TcpListener::listen(id, address.ip())
    }
}

impl Drop for TcpSocket {
    fn drop(&mut self) {
        if let Some((id, _)) = self.bound.take() {
            // If the simulation has ended, the socket is already gone.
            let _ = kernel::with(|kernel| kernel.unbind(id));
        }
    }
}
