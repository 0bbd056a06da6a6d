//! A TCP connection between simulated hosts.

use std::cell::Cell;
use std::future::poll_fn;
use std::io::{self, IoSlice};
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use crate::kernel::{self, ConnectionId, Handle, Side, SocketId, SocketOptions};

use super::address::ToSocketAddrs;
use super::tcp::{OwnedReadHalf, OwnedWriteHalf, ReadHalf, WriteHalf};

thread_local! {
    /// Holds the simulated connection between calls to `into_std` and `from_std`.
    static CONVERTED: Cell<Option<(ConnectionId, Side)>> = const { Cell::new(None) };
}

/// A TCP connection, like `tokio::net::TcpStream`.
///
/// Each write is sent as one message. A lost message is retransmitted, which also delays all later data.
#[derive(Debug)]
pub struct TcpStream {
    connection: ConnectionId,
    side: Side,
}

impl TcpStream {
    /// Connects to a host.
    ///
    /// # Errors
    ///
    /// Returns `ConnectionRefused` if nothing is listening, and `TimedOut` if the host does not respond. Also fails for
    /// an unknown host or outside a simulation.
    pub async fn connect(address: impl ToSocketAddrs) -> io::Result<Self> {
        let mut last = io::Error::new(io::ErrorKind::InvalidInput, "no address to use");
        for address in address.resolve()? {
            match Self::connect_from(None, address, SocketOptions::default()).await {
                Ok(stream) => return Ok(stream),
                Err(error) => last = error,
            }
        }
        Err(last)
    }

    /// Connects from the address of `bound`, or from an ephemeral port.
    pub(super) async fn connect_from(
        bound: Option<SocketId>,
        address: SocketAddr,
        options: SocketOptions,
    ) -> io::Result<Self> {
        let connection = kernel::with(|kernel| kernel.connect(bound, address, options))??;
        // Dropping this closes the connection if the future is cancelled.
        let stream = Self { connection, side: 0 };
        poll_fn(|context| match kernel::with(|kernel| kernel.poll_connect(connection, context)) {
            Ok(poll) => poll,
            Err(error) => Poll::Ready(Err(error)),
        })
        .await?;
        Ok(stream)
    }

    pub(super) fn accepted(connection: ConnectionId) -> Self {
        Self { connection, side: 1 }
    }

    /// Splits the connection into halves that borrow it.
    pub fn split(&mut self) -> (ReadHalf<'_>, WriteHalf<'_>) {
        (ReadHalf(self), WriteHalf(self))
    }

    /// Splits the connection into halves that different tasks can own.
    pub fn into_split(self) -> (OwnedReadHalf, OwnedWriteHalf) {
        let stream = Arc::new(self);
        (OwnedReadHalf(Arc::clone(&stream)), OwnedWriteHalf::new(stream))
    }

    /// Returns the local address.
    ///
    /// # Errors
    ///
    /// If the simulation has ended.
    pub fn local_addr(&self) -> io::Result<SocketAddr> {
        Ok(kernel::with(|kernel| kernel.addresses(self.connection, self.side))??.0)
    }

    /// Returns the peer's address.
    ///
    /// # Errors
    ///
    /// If the simulation has ended.
    pub fn peer_addr(&self) -> io::Result<SocketAddr> {
        Ok(kernel::with(|kernel| kernel.addresses(self.connection, self.side))??.1)
    }

    /// Reads without blocking.
    ///
    /// # Errors
    ///
    /// Returns `WouldBlock` if no data is available, or the connection's error if it has failed.
    pub fn try_read(&self, buffer: &mut [u8]) -> io::Result<usize> {
        now(self.read(buffer, false, None))
    }

    /// Writes without blocking.
    ///
    /// # Errors
    ///
    /// Returns `WouldBlock` if the send window is full, or the connection's error if it has failed.
    pub fn try_write(&self, buffer: &[u8]) -> io::Result<usize> {
        now(self.write(&[IoSlice::new(buffer)], None))
    }

    /// Waits until data is available or the stream reaches EOF.
    ///
    /// # Errors
    ///
    /// Fails if called outside a simulation.
    pub async fn readable(&self) -> io::Result<()> {
        poll_fn(|context| self.poll_read_ready(context)).await
    }

    /// Returns `Ready` if data is available or the stream has reached EOF.
    pub fn poll_read_ready(&self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        // Connection errors are reported by the next read.
        self.read(&mut [0], true, Some(context)).map(|_| Ok(()))
    }

    /// Waits until the socket is writable.
    ///
    /// # Errors
    ///
    /// Fails if called outside a simulation.
    pub async fn writable(&self) -> io::Result<()> {
        poll_fn(|context| self.poll_write_ready(context)).await
    }

    /// Returns `Ready` if the socket is writable.
    pub fn poll_write_ready(&self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        kernel::with(|kernel| kernel.poll_writable(self.place(), context))?.map(Ok)
    }

    /// Reads available data without consuming it.
    ///
    /// # Errors
    ///
    /// If the connection has failed.
    pub async fn peek(&self, buffer: &mut [u8]) -> io::Result<usize> {
        poll_fn(|context| self.read(buffer, true, Some(context))).await
    }

    /// Always returns true, because every write is sent immediately.
    ///
    /// # Errors
    ///
    /// Never fails. The return type matches tokio's.
    pub fn nodelay(&self) -> io::Result<bool> {
        Ok(true)
    }

    /// Returns an unconnected OS socket as a placeholder. Libraries can set options on it, and then recover the
    /// simulated connection with [`from_std`](Self::from_std).
    ///
    /// # Errors
    ///
    /// If the process cannot open another socket.
    #[cfg(unix)]
    pub fn into_std(self) -> io::Result<std::net::TcpStream> {
        let real = std::os::fd::AsFd::as_fd(&self).try_clone_to_owned()?;
        CONVERTED.set(Some(std::mem::ManuallyDrop::new(self).place()));
        Ok(real.into())
    }

    /// Restores the simulated connection from the most recent `into_std` call.
    ///
    /// # Errors
    ///
    /// Returns `Unsupported` for a real connection, which would escape the simulation.
    pub fn from_std(stream: std::net::TcpStream) -> io::Result<Self> {
        let Some((connection, side)) = CONVERTED.take().filter(|_| stream.peer_addr().is_err()) else {
            let message = "a connection of std::net cannot be simulated: use TcpStream::connect or TcpSocket";
            return Err(io::Error::new(io::ErrorKind::Unsupported, message));
        };
        Ok(Self { connection, side })
    }

    pub(super) fn handle(&self) -> Handle {
        Handle::Stream(self.connection, self.side)
    }

    fn place(&self) -> (ConnectionId, Side) {
        (self.connection, self.side)
    }

    pub(super) fn read(
        &self,
        buffer: &mut [u8],
        peeks: bool,
        context: Option<&Context<'_>>,
    ) -> Poll<io::Result<usize>> {
        kernel::with(|kernel| kernel.poll_read(self.place(), buffer, peeks, context))?
    }

    pub(super) fn write(
        &self,
        buffers: &[IoSlice<'_>],
        context: Option<&Context<'_>>,
    ) -> Poll<io::Result<usize>> {
        kernel::with(|kernel| kernel.poll_write(self.place(), buffers, context))?
    }

    pub(super) fn read_into(&self, context: &Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let count = std::task::ready!(self.read(buffer.initialize_unfilled(), false, Some(context)))?;
        buffer.advance(count);
        Poll::Ready(Ok(()))
    }

    pub(super) fn shut_down(&self) -> io::Result<()> {
        kernel::with(|kernel| kernel.shut_down(self.connection, self.side))
    }
}

/// Converts a poll result to a non-blocking I/O result, mapping `Pending` to `WouldBlock`.
pub(super) fn now<T>(poll: Poll<io::Result<T>>) -> io::Result<T> {
    match poll {
        Poll::Ready(result) => result,
        Poll::Pending => Err(io::ErrorKind::WouldBlock.into()),
    }
}

impl AsyncRead for TcpStream {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        self.read_into(context, buffer)
    }
}

impl AsyncWrite for TcpStream {
    fn poll_write(self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.write(&[IoSlice::new(bytes)], Some(context))
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffers: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.write(buffers, Some(context))
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(self.shut_down())
    }
}

impl Drop for TcpStream {
    fn drop(&mut self) {
        // If the simulation has ended, the connection is already gone.
        let _ = kernel::with(|kernel| kernel.close_stream(self.connection, self.side));
    }
}
