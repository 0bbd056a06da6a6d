//! The socket options that affect the simulation.

use std::io;
use std::net::IpAddr;

use super::{ConnectionId, Kernel, Side, SocketId};

/// The maximum number of multicast groups per socket, as on Linux.
const GROUPS_MAX: usize = 20;
/// The default size of a receive buffer, `rmem_default`, and the bounds of the size that `SO_RCVBUF` requests.
const RECEIVE_BUFFER_BYTES: usize = 212_992;
const REQUESTED_BYTES: (usize, usize) = (1_152, 4 << 20);
/// The errno value for "no buffer space available".
const ENOBUFS: i32 = if cfg!(target_os = "linux") { 105 } else { 55 };

/// A socket's options. The defaults are those of Linux, and an accepted connection inherits its listener's options.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct SocketOptions {
    /// The `SO_REUSEADDR` option.
    pub reuses_address: bool,
    /// The `SO_REUSEPORT` option.
    pub reuses_port: bool,
    /// The `IPV6_V6ONLY` option.
    pub is_v6_only: bool,
    /// The `SO_BROADCAST` option.
    pub may_broadcast: bool,
    /// The `IP_MULTICAST_LOOP` option.
    pub loops_multicast: bool,
    /// The `IP_MULTICAST_TTL` option. All hosts share one network, so only 0 has an effect.
    pub multicast_ttl: u32,
    /// The `IP_MULTICAST_ALL` option: whether the socket also receives the groups that only other sockets have joined.
    pub receives_all_groups: bool,
    /// The `SO_KEEPALIVE` option.
    pub keeps_alive: bool,
    /// The `TCP_KEEPIDLE` option.
    pub keepalive_idle_ms: u64,
    /// The `TCP_KEEPINTVL` option.
    pub keepalive_interval_ms: u64,
    /// The `TCP_KEEPCNT` option.
    pub keepalive_probes_max: u64,
    /// The `TCP_USER_TIMEOUT` option.
    pub user_timeout_ms: Option<u64>,
    /// True if `SO_LINGER` is enabled with a timeout of zero.
    pub resets_on_close: bool,
    pub(crate) groups: Vec<IpAddr>,
    /// The memory that a UDP socket's unread datagrams may take.
    pub(crate) receive_buffer_bytes: usize,
}

impl Default for SocketOptions {
    fn default() -> Self {
        Self {
            reuses_address: false,
            reuses_port: false,
            is_v6_only: false,
            may_broadcast: false,
            loops_multicast: true,
            multicast_ttl: 1,
            receives_all_groups: true,
            keeps_alive: false,
            keepalive_idle_ms: 7_200_000,
            keepalive_interval_ms: 75_000,
            keepalive_probes_max: 9,
            user_timeout_ms: None,
            resets_on_close: false,
            groups: Vec::new(),
            receive_buffer_bytes: RECEIVE_BUFFER_BYTES,
        }
    }
}

impl SocketOptions {
    /// Sets `SO_RCVBUF`. Linux doubles the size to make room for its own bookkeeping.
    pub fn set_receive_buffer(&mut self, bytes: usize) {
        self.receive_buffer_bytes = 2 * bytes.clamp(REQUESTED_BYTES.0, REQUESTED_BYTES.1);
    }

    /// Joins or leaves a multicast group. A group may be joined repeatedly, as software does once per interface.
    pub fn set_membership(&mut self, group: IpAddr, is_member: bool) -> io::Result<()> {
        match self.groups.iter().position(|joined| *joined == group) {
            _ if !group.is_multicast() => return Err(io::ErrorKind::InvalidInput.into()),
            _ if is_member && self.groups.len() == GROUPS_MAX => {
                return Err(io::Error::from_raw_os_error(ENOBUFS));
            }
            _ if is_member => self.groups.push(group),
            Some(index) => _ = self.groups.remove(index),
            None => return Err(io::ErrorKind::AddrNotAvailable.into()),
        }
        Ok(())
    }
}

/// Identifies any socket in the kernel.
#[derive(Clone, Copy, Debug)]
pub enum Handle {
    /// A listener, a UDP socket, or a TCP socket that is only bound.
    Bound(SocketId),
    /// One side of a TCP connection.
    Stream(ConnectionId, Side),
}

impl Kernel {
    /// Returns a socket's options, or the defaults if a crash has closed it.
    pub fn options(&mut self, handle: Handle) -> SocketOptions {
        self.options_mut(handle).cloned().unwrap_or_default()
    }

    /// Replaces a socket's options.
    pub fn set_options(&mut self, handle: Handle, options: SocketOptions) {
        if let Some(stored) = self.options_mut(handle) {
            *stored = options;
        }
        if let Handle::Stream(id, side) = handle {
            self.arm_timer(id, side);
        }
    }

    fn options_mut(&mut self, handle: Handle) -> Option<&mut SocketOptions> {
        match handle {
            Handle::Bound(id) => Some(&mut self.sockets.get_mut(&id)?.options),
            Handle::Stream(id, side) => Some(&mut self.connection(id)?.ends[side].options),
        }
    }
}
