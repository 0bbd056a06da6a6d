//! Saves and restores the socket options that affect program behavior. The kernel cannot list which options were set.

use std::fs::File;
use std::io;
use std::os::fd::AsRawFd;

use libc::{IPPROTO_IP, IPPROTO_IPV6, IPPROTO_TCP, IPPROTO_UDP, SOL_SOCKET, c_int};

use crate::linux::network::addresses;
use crate::linux::snapshot::kernel::checked;
use crate::linux::snapshot::refuse;
use crate::linux::tracing::copies::option_bytes;

const KEPT: [(c_int, c_int); 51] = [
    (IPPROTO_IP, libc::IP_TOS),
    (IPPROTO_IP, libc::IP_FREEBIND),
    (IPPROTO_IP, libc::IP_PKTINFO),
    (IPPROTO_IP, libc::IP_RECVERR),
    (IPPROTO_IP, libc::IP_RECVTOS),
    (IPPROTO_IP, libc::IP_TTL),
    (IPPROTO_IP, libc::IP_MINTTL),
    (IPPROTO_IP, libc::IP_MULTICAST_LOOP),
    (IPPROTO_IP, libc::IP_MTU_DISCOVER),
    (IPPROTO_IP, libc::IP_RECVTTL),
    (IPPROTO_IP, libc::IP_RECVORIGDSTADDR),
    (IPPROTO_IP, libc::IP_BIND_ADDRESS_NO_PORT),
    (IPPROTO_IPV6, libc::IPV6_V6ONLY),
    (IPPROTO_IPV6, libc::IPV6_RECVPKTINFO),
    (IPPROTO_IPV6, libc::IPV6_UNICAST_HOPS),
    (IPPROTO_IPV6, libc::IPV6_MTU_DISCOVER),
    (IPPROTO_IPV6, libc::IPV6_TCLASS),
    (IPPROTO_IPV6, libc::IPV6_RECVERR),
    (IPPROTO_IPV6, libc::IPV6_RECVHOPLIMIT),
    (IPPROTO_IPV6, libc::IPV6_RECVTCLASS),
    (IPPROTO_TCP, libc::TCP_NODELAY),
    (IPPROTO_TCP, libc::TCP_NOTSENT_LOWAT),
    (IPPROTO_TCP, libc::TCP_INQ),
    (IPPROTO_TCP, libc::TCP_CONGESTION),
    (IPPROTO_TCP, libc::TCP_THIN_LINEAR_TIMEOUTS),
    (IPPROTO_TCP, libc::TCP_KEEPIDLE),
    (IPPROTO_TCP, libc::TCP_KEEPINTVL),
    (IPPROTO_TCP, libc::TCP_KEEPCNT),
    (IPPROTO_TCP, libc::TCP_SYNCNT),
    (IPPROTO_TCP, libc::TCP_USER_TIMEOUT),
    (IPPROTO_TCP, libc::TCP_LINGER2),
    (IPPROTO_UDP, libc::UDP_SEGMENT),
    (IPPROTO_UDP, libc::UDP_GRO),
    (SOL_SOCKET, libc::SO_REUSEADDR),
    (SOL_SOCKET, libc::SO_REUSEPORT),
    (SOL_SOCKET, libc::SO_MARK),
    (SOL_SOCKET, libc::SO_BROADCAST),
    (SOL_SOCKET, libc::SO_LINGER),
    (SOL_SOCKET, libc::SO_OOBINLINE),
    (SOL_SOCKET, libc::SO_PASSCRED),
    (SOL_SOCKET, libc::SO_PRIORITY),
    (SOL_SOCKET, libc::SO_RCVLOWAT),
    (SOL_SOCKET, libc::SO_RCVTIMEO),
    (SOL_SOCKET, libc::SO_SNDTIMEO),
    (SOL_SOCKET, libc::SO_RCVBUF),
    (SOL_SOCKET, libc::SO_SNDBUF),
    (SOL_SOCKET, libc::SO_BINDTODEVICE),
    (SOL_SOCKET, libc::SO_DONTROUTE),
    (SOL_SOCKET, libc::SO_TIMESTAMP),
    (SOL_SOCKET, libc::SO_TIMESTAMPNS),
    (SOL_SOCKET, libc::SO_ZEROCOPY),
];
const VALUE_BYTES_MAX: usize = 16;

/// A socket's saved options, as (level, name, value).
pub(super) struct Options(Vec<(c_int, c_int, Vec<u8>)>);

impl Options {
    pub(super) fn read(socket: &File) -> Self {
        let read =
            |(level, name)| Some((level, name, option_bytes(socket, level, name, VALUE_BYTES_MAX).ok()?));
        Self(KEPT.into_iter().filter_map(read).collect())
    }

    /// Sets each saved option whose value differs on `socket`.
    pub(super) fn apply(&self, socket: &File) -> io::Result<()> {
        for (level, name, value) in &self.0 {
            if option_bytes(socket, *level, *name, VALUE_BYTES_MAX)? == *value {
                continue;
            }
            match (*level, *name, value.first_chunk()) {
                // The kernel doubles buffer sizes when they are set.
                (SOL_SOCKET, libc::SO_RCVBUF | libc::SO_SNDBUF, Some(size)) => {
                    set(socket, *level, *name, &(c_int::from_ne_bytes(*size) / 2).to_ne_bytes())?;
                }
                // Binding to one IPv6 address sets this option, and fixes it. It no longer has any effect then.
                (IPPROTO_IPV6, libc::IPV6_V6ONLY, _) if is_bound(socket) => {}
                _ => set(socket, *level, *name, value)?,
            }
        }
        Ok(())
    }
}

fn is_bound(socket: &File) -> bool {
    addresses::internet(&addresses::query(libc::getsockname, socket))
        .is_some_and(|address| address.port() != 0)
}

/// Fails if a socket has an option whose effect cannot be saved.
pub(super) fn check(socket: &File) -> io::Result<()> {
    if number(socket, SOL_SOCKET, libc::SO_PEEK_OFF).is_ok_and(|offset| offset >= 0) {
        return refuse("a socket with SO_PEEK_OFF");
    }
    if number(socket, IPPROTO_UDP, libc::UDP_CORK).is_ok_and(|is_corked| is_corked != 0) {
        return refuse("a socket with UDP_CORK");
    }
    let mut instructions: libc::socklen_t = 0;
    // SAFETY: with a length of 0, the call writes only the filter's length.
    unsafe {
        libc::getsockopt(
            socket.as_raw_fd(),
            SOL_SOCKET,
            libc::SO_GET_FILTER,
            std::ptr::null_mut(),
            &raw mut instructions,
        )
    };
    if instructions > 0 { refuse("a socket filter") } else { Ok(()) }
}

pub(super) fn number(socket: &File, level: c_int, name: c_int) -> io::Result<c_int> {
    let value = option_bytes(socket, level, name, size_of::<c_int>())?;
    Ok(c_int::from_ne_bytes(value.try_into().map_err(|_| io::ErrorKind::InvalidData)?))
}

pub(super) fn set(socket: &File, level: c_int, name: c_int, value: &[u8]) -> io::Result<()> {
    // SAFETY: the length matches `value`, which is only read.
    let result = unsafe {
        libc::setsockopt(socket.as_raw_fd(), level, name, value.as_ptr().cast(), value.len() as u32)
    };
    checked(&format!("socket option {name} at level {level}"), result).map(drop)
}
