//! The read and write halves of a TCP stream.

use std::error::Error;
use std::fmt;
use std::io::{self, IoSlice};
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use super::tcp_stream::TcpStream;

/// The owned read half of a [`TcpStream`].
#[derive(Debug)]
pub struct OwnedReadHalf(pub(super) Arc<TcpStream>);

/// The owned write half of a [`TcpStream`]. Dropping it shuts down the stream for writing.
#[derive(Debug)]
pub struct OwnedWriteHalf {
    stream: Arc<TcpStream>,
    ends_stream: bool,
}

/// The borrowed read half of a [`TcpStream`].
#[derive(Debug)]
pub struct ReadHalf<'a>(pub(super) &'a TcpStream);

/// The borrowed write half of a [`TcpStream`].
#[derive(Debug)]
pub struct WriteHalf<'a>(pub(super) &'a TcpStream);

/// The error returned when reuniting halves of different connections.
#[derive(Debug)]
pub struct ReuniteError(pub OwnedReadHalf, pub OwnedWriteHalf);

impl fmt::Display for ReuniteError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the halves belong to different connections")
    }
}

impl Error for ReuniteError {}

impl OwnedReadHalf {
    /// Rejoins the two halves into the original stream.
    ///
    /// # Errors
    ///
    /// If the halves belong to different connections.
    pub fn reunite(self, other: OwnedWriteHalf) -> Result<TcpStream, ReuniteError> {
        other.reunite(self)
    }
}

impl OwnedWriteHalf {
    pub(super) fn new(stream: Arc<TcpStream>) -> Self {
        Self { stream, ends_stream: true }
    }

    /// Rejoins the two halves into the original stream.
    ///
    /// # Errors
    ///
    /// If the halves belong to different connections.
    pub fn reunite(mut self, other: OwnedReadHalf) -> Result<TcpStream, ReuniteError> {
        if !Arc::ptr_eq(&self.stream, &other.0) {
            return Err(ReuniteError(other, self));
        }
        self.ends_stream = false;
        drop(self);
        Ok(Arc::try_unwrap(other.0).expect("a connection has two halves"))
    }

    /// Drops the write half without shutting down the stream.
    pub fn forget(mut self) {
        self.ends_stream = false;
    }

    fn stream(&self) -> &TcpStream {
        &self.stream
    }
}

impl Drop for OwnedWriteHalf {
    fn drop(&mut self) {
        if self.ends_stream {
            // If the simulation has ended, the connection is already gone.
            let _ = self.stream.shut_down();
        }
    }
}

impl OwnedReadHalf {
    fn stream(&self) -> &TcpStream {
        &self.0
    }
}

impl ReadHalf<'_> {
    fn stream(&self) -> &TcpStream {
        self.0
    }
}

impl WriteHalf<'_> {
    fn stream(&self) -> &TcpStream {
        self.0
    }
}

macro_rules! halves {
    ($($half:ty: $direction:ident),*) => {
        $(impl $half {
            /// Returns the local address.
            ///
            /// # Errors
            ///
            /// If the simulation has ended.
            pub fn local_addr(&self) -> io::Result<SocketAddr> {
                self.stream().local_addr()
            }

            /// Returns the peer's address.
            ///
            /// # Errors
            ///
            /// If the simulation has ended.
            pub fn peer_addr(&self) -> io::Result<SocketAddr> {
                self.stream().peer_addr()
            }
        }
        halves!(@$direction $half);)*
    };
    (@read $half:ty) => {
        impl AsyncRead for $half {
            fn poll_read(
                self: Pin<&mut Self>,
                context: &mut Context<'_>,
                buffer: &mut ReadBuf<'_>,
            ) -> Poll<io::Result<()>> {
                self.stream().read_into(context, buffer)
            }
        }
    };
    (@write $half:ty) => {
        impl AsyncWrite for $half {
            fn poll_write(
                self: Pin<&mut Self>,
                context: &mut Context<'_>,
                bytes: &[u8],
            ) -> Poll<io::Result<usize>> {
                self.stream().write(&[IoSlice::new(bytes)], Some(context))
            }

            fn poll_write_vectored(
                self: Pin<&mut Self>,
                context: &mut Context<'_>,
                buffers: &[IoSlice<'_>],
            ) -> Poll<io::Result<usize>> {
                self.stream().write(buffers, Some(context))
            }

            fn is_write_vectored(&self) -> bool {
                true
            }

            fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
                Poll::Ready(Ok(()))
            }

            fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
                Poll::Ready(self.stream().shut_down())
            }
        }
    };
}

halves!(OwnedReadHalf: read, ReadHalf<'_>: read, OwnedWriteHalf: write, WriteHalf<'_>: write);
