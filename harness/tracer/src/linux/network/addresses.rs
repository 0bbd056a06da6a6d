//! `sockaddr` encoding, and the socket syscalls that the tracer makes on a program's behalf.

use std::fs::File;
use std::io;
use std::net::{IpAddr, Ipv6Addr, SocketAddr};
use std::os::fd::AsRawFd;

use libc::{c_int, sockaddr, socklen_t};

/// The maximum size of a socket address.
const ADDRESS_BYTES_MAX: u64 = 128;
/// The backlog of every listener. If the queue filled up, the kernel would retry in real time.
const BACKLOG: c_int = 4_096;
/// How many times a syscall is retried when the tracer's timer signal interrupts it. Programs must never see these
/// interruptions.
const TICKS_MAX: usize = 200;

/// Parses an IPv4 or IPv6 `sockaddr`.
pub(crate) fn internet(bytes: &[u8]) -> Option<SocketAddr> {
    let [family, _, high, low] = *bytes.first_chunk()?;
    let ip = match family.into() {
        libc::AF_INET => IpAddr::from(*bytes[4..].first_chunk::<4>()?),
        libc::AF_INET6 => Ipv6Addr::from(*bytes.get(8..)?.first_chunk::<16>()?).to_canonical(),
        _ => return None,
    };
    Some(SocketAddr::new(ip, u16::from_be_bytes([high, low])))
}

/// Parses a `sockaddr_un` and returns its path, or its abstract name including the leading NUL.
pub(crate) fn unix(bytes: &[u8]) -> Option<&[u8]> {
    let name = bytes.strip_prefix(&[libc::AF_UNIX as u8, 0])?;
    if *name.first()? == 0 { Some(name) } else { name.split(|byte| *byte == 0).next() }
}

/// Encodes a socket address as a `sockaddr`.
pub(crate) fn bytes_of(address: SocketAddr) -> Vec<u8> {
    let port = address.port().to_be_bytes();
    match address.ip() {
        IpAddr::V4(ip) => [&[libc::AF_INET as u8, 0][..], &port, &ip.octets(), &[0; 8]].concat(),
        IpAddr::V6(ip) => [&[libc::AF_INET6 as u8, 0][..], &port, &[0; 4], &ip.octets(), &[0; 4]].concat(),
    }
}

/// Returns a copy of an IPv4 or IPv6 `sockaddr` with the port replaced.
pub(super) fn with_port(bytes: &[u8], port: u16) -> Vec<u8> {
    assert!(internet(bytes).is_some(), "only IPv4 and IPv6 addresses have a port");
    [&bytes[..2], &port.to_be_bytes(), &bytes[4..]].concat()
}

/// Calls `bind` or `connect`. Returns 0 on success, or the errno.
pub(crate) fn apply(
    call: unsafe extern "C" fn(c_int, *const sockaddr, socklen_t) -> c_int,
    socket: &File,
    address: &[u8],
) -> c_int {
    let mut errors = (0..TICKS_MAX).map(|_| {
        // SAFETY: the length matches `address`, and both calls only read it.
        let result = unsafe { call(socket.as_raw_fd(), address.as_ptr().cast(), address.len() as socklen_t) };
        if result == 0 { 0 } else { io::Error::last_os_error().raw_os_error().unwrap_or(libc::EIO) }
    });
    errors.find(|error| *error != libc::EINTR).unwrap_or(libc::ETIMEDOUT)
}

/// Calls `listen`. Returns 0 on success, or the errno.
pub(crate) fn listen(socket: &File) -> c_int {
    // SAFETY: the call takes no pointers.
    let result = unsafe { libc::listen(socket.as_raw_fd(), BACKLOG) };
    if result == 0 { 0 } else { io::Error::last_os_error().raw_os_error().unwrap_or(libc::EIO) }
}

/// Calls `getsockname` or `getpeername`. Returns the raw address, or an empty vector if there is none.
pub(crate) fn query(
    call: unsafe extern "C" fn(c_int, *mut sockaddr, *mut socklen_t) -> c_int,
    socket: &File,
) -> Vec<u8> {
    let (mut address, mut length) = (vec![0; ADDRESS_BYTES_MAX as usize], ADDRESS_BYTES_MAX as socklen_t);
    // SAFETY: `length` matches the buffer.
    let result = unsafe { call(socket.as_raw_fd(), address.as_mut_ptr().cast(), &raw mut length) };
    address.truncate(if result == 0 { length as usize } else { 0 });
    address
}

/// Sends a datagram without blocking. An empty `address` sends it to the socket's connected peer.
pub(crate) fn send_to(socket: &File, bytes: &[u8], address: &[u8]) -> io::Result<()> {
    let (to, length) =
        (if address.is_empty() { std::ptr::null() } else { address.as_ptr() }, address.len() as socklen_t);
    // SAFETY: the lengths match both buffers.
    let sent = unsafe {
        libc::sendto(
            socket.as_raw_fd(),
            bytes.as_ptr().cast(),
            bytes.len(),
            libc::MSG_DONTWAIT,
            to.cast(),
            length,
        )
    };
    if sent < 0 { Err(io::Error::last_os_error()) } else { Ok(()) }
}

/// Sets an integer socket option. Does nothing if the socket does not support it.
pub(super) fn set_option(socket: &impl AsRawFd, level: c_int, name: c_int, value: c_int) {
    let length = size_of::<c_int>() as socklen_t;
    // SAFETY: `length` is the size of `value`.
    unsafe { libc::setsockopt(socket.as_raw_fd(), level, name, (&raw const value).cast(), length) };
}
