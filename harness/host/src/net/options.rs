//! Socket options. Those that only tune performance are accepted and ignored.

use std::io;
use std::net::{Ipv4Addr, Ipv6Addr};
use std::time::Duration;

use crate::kernel::{self, Handle, SocketOptions};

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
                let _ = kernel::with(|kernel| kernel.placeholder_owner = self.handle().into());
                placeholder().as_fd()
            }
        }

        #[cfg(unix)]
        impl std::os::fd::AsRawFd for $socket {
            fn as_raw_fd(&self) -> std::os::fd::RawFd {
                std::os::fd::AsFd::as_fd(self).as_raw_fd()
            }
        })*
    };
}

ignored_options! {
    TcpListener { set_ttl(u32) }
    TcpSocket { set_nodelay(bool), set_recv_buffer_size(u32), set_send_buffer_size(u32) }
    TcpStream { set_nodelay(bool), set_quickack(bool), set_ttl(u32) }
    UdpSocket { set_ttl(u32) }
}

fn configure<R>(handle: Handle, change: impl FnOnce(&mut SocketOptions) -> R) -> io::Result<R> {
    let mut options = kernel::with(|kernel| kernel.options(handle))?;
    let result = change(&mut options);
    kernel::with(|kernel| kernel.set_options(handle, options))?;
    Ok(result)
}

/// Returns true if a linger time makes `close` reset the connection. The kernel sees only whole seconds.
fn is_zero(linger: Option<Duration>) -> bool {
    linger.is_some_and(|linger| linger.as_secs() == 0)
}

impl TcpSocket {
    /// Sets `SO_KEEPALIVE`. As on Linux, the first probe is sent after two hours.
    pub fn set_keepalive(&self, is_on: bool) -> io::Result<()> {
        self.options().keeps_alive = is_on;
        Ok(())
    }

    /// Sets `SO_LINGER`; see [`TcpStream::set_linger`].
    pub fn set_linger(&self, linger: Option<Duration>) -> io::Result<()> {
        self.options().resets_on_close = is_zero(linger);
        Ok(())
    }

    /// Sets `SO_REUSEADDR`.
    pub fn set_reuseaddr(&self, is_on: bool) -> io::Result<()> {
        self.options().reuses_address = is_on;
        Ok(())
    }

    /// Sets `SO_REUSEPORT`, which lets several listeners share an address.
    pub fn set_reuseport(&self, is_on: bool) -> io::Result<()> {
        self.options().reuses_port = is_on;
        Ok(())
    }
}

impl TcpStream {
    /// Sets `SO_LINGER`. With a time of zero, dropping the stream resets the connection. Other times have no effect.
    pub fn set_linger(&self, linger: Option<Duration>) -> io::Result<()> {
        configure(self.handle(), |options| options.resets_on_close = is_zero(linger))
    }
}

impl UdpSocket {
    /// Sets `SO_BROADCAST`, which allows sending to a broadcast address.
    pub fn set_broadcast(&self, is_on: bool) -> io::Result<()> {
        configure(self.handle(), |options| options.may_broadcast = is_on)
    }

    /// Sets whether the socket's own host receives its multicast datagrams.
    pub fn set_multicast_loop_v4(&self, is_on: bool) -> io::Result<()> {
        configure(self.handle(), |options| options.loops_multicast = is_on)
    }

    /// Sets whether the socket's own host receives its multicast datagrams.
    pub fn set_multicast_loop_v6(&self, is_on: bool) -> io::Result<()> {
        self.set_multicast_loop_v4(is_on)
    }

    /// Sets the time to live of multicast datagrams. With 0, they do not leave the host.
    pub fn set_multicast_ttl_v4(&self, ttl: u32) -> io::Result<()> {
        configure(self.handle(), |options| options.multicast_ttl = ttl)
    }

    /// Joins a multicast group. A socket can join at most 20 groups.
    pub fn join_multicast_v4(&self, group: Ipv4Addr, _interface: Ipv4Addr) -> io::Result<()> {
        configure(self.handle(), |options| options.set_membership(group.into(), true))?
    }

    /// Joins a multicast group. A socket can join at most 20 groups.
    pub fn join_multicast_v6(&self, group: &Ipv6Addr, _interface: u32) -> io::Result<()> {
        configure(self.handle(), |options| options.set_membership((*group).into(), true))?
    }

    /// Leaves a multicast group. Fails if the socket is not a member.
    pub fn leave_multicast_v4(&self, group: Ipv4Addr, _interface: Ipv4Addr) -> io::Result<()> {
        configure(self.handle(), |options| options.set_membership(group.into(), false))?
    }

    /// Leaves a multicast group. Fails if the socket is not a member.
    pub fn leave_multicast_v6(&self, group: &Ipv6Addr, _interface: u32) -> io::Result<()> {
        configure(self.handle(), |options| options.set_membership((*group).into(), false))?
    }
}

/// Returns a real, unconnected placeholder socket, on which libraries can set options through a file descriptor.
#[cfg(unix)]
fn placeholder() -> &'static tokio::net::TcpSocket {
    static SOCKET: std::sync::OnceLock<tokio::net::TcpSocket> = std::sync::OnceLock::new();
    SOCKET.get_or_init(|| tokio::net::TcpSocket::new_v4().expect("the process can open one more socket"))
}

/// Opens the placeholder socket in advance, so that it does not belong to a simulated run. Returns its descriptor.
#[cfg(unix)]
pub fn open_placeholder() -> std::os::fd::RawFd {
    std::os::fd::AsRawFd::as_raw_fd(placeholder())
}
