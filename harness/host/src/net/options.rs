//! Socket options. Software may set them, but they have no effect in the simulation.

use std::io;
use std::time::Duration;

use super::{TcpListener, TcpSocket, TcpStream, UdpSocket};

macro_rules! ignored_options {
    ($($socket:ty { $($setter:ident($value:ty)),* })*) => {
        $(impl $socket {
            $(/// Accepts and ignores this socket option.
            pub fn $setter(&self, _: $value) -> io::Result<()> {
                Ok(())
            })*
        }

        #[cfg(unix)]
        impl std::os::fd::AsFd for $socket {
            fn as_fd(&self) -> std::os::fd::BorrowedFd<'_> {
                placeholder().as_fd()
            }
        }

        #[cfg(unix)]
        impl std::os::fd::AsRawFd for $socket {
            fn as_raw_fd(&self) -> std::os::fd::RawFd {
                placeholder().as_raw_fd()
            }
        })*
    };
}

ignored_options! {
    TcpListener { set_ttl(u32) }
    TcpSocket {
        set_keepalive(bool), set_linger(Option<Duration>), set_nodelay(bool), set_recv_buffer_size(u32),
        set_reuseaddr(bool), set_reuseport(bool), set_send_buffer_size(u32)
    }
    TcpStream { set_linger(Option<Duration>), set_nodelay(bool), set_quickack(bool), set_ttl(u32) }
    UdpSocket { set_broadcast(bool), set_ttl(u32) }
}

/// Returns a real, unconnected placeholder socket, on which libraries can set options through a file descriptor.
#[cfg(unix)]
fn placeholder() -> &'static tokio::net::TcpSocket {
    static SOCKET: std::sync::OnceLock<tokio::net::TcpSocket> = std::sync::OnceLock::new();
    SOCKET.get_or_init(|| tokio::net::TcpSocket::new_v4().expect("the process can open one more socket"))
}

/// Opens the placeholder socket in advance, so that it does not belong to a simulated run.
#[cfg(unix)]
pub fn open_placeholder() {
    placeholder();
}
