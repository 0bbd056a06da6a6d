//! Converts socket addresses to and from C `sockaddr` structures.

use std::ffi::c_int;
use std::net::{IpAddr, SocketAddr};

use super::call::{Argument, Errno};

/// An IP or Unix socket address.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Address {
    Internet(SocketAddr),
    /// A Unix socket path, an abstract name that starts with NUL, or an empty string if unnamed.
    Unix(String),
}

impl Address {
    /// Parses a `sockaddr`. IPv4-mapped IPv6 addresses are converted to IPv4.
    pub(super) fn parse(bytes: &[u8]) -> Result<Self, Errno> {
        let invalid = Errno(libc::EINVAL);
        let (family, rest) = bytes.split_first_chunk().ok_or(invalid)?;
        let ip = match c_int::from(u16::from_ne_bytes(*family)) {
            libc::AF_INET => IpAddr::from(*rest.get(2..).and_then(<[u8]>::first_chunk::<4>).ok_or(invalid)?),
            libc::AF_INET6 => {
                IpAddr::from(*rest.get(6..).and_then(<[u8]>::first_chunk::<16>).ok_or(invalid)?)
            }
            libc::AF_UNIX => {
                let is_path = rest.first() != Some(&0);
                let name = rest.split(|byte| is_path && *byte == 0).next().unwrap_or_default();
                return Ok(Self::Unix(String::from_utf8_lossy(name).into()));
            }
            _ => return Err(Errno(libc::EAFNOSUPPORT)),
        };
        Ok(Self::Internet((ip.to_canonical(), u16::from_be_bytes([rest[0], rest[1]])).into()))
    }

    /// Encodes the address as the `sockaddr` that a socket in address family `family` would report.
    pub(super) fn to_bytes(&self, family: c_int) -> Vec<u8> {
        let start = (family as u16).to_ne_bytes();
        match self {
            Self::Unix(name) if name.is_empty() || name.starts_with('\0') => {
                [&start, name.as_bytes()].concat()
            }
            Self::Unix(path) => [&start, path.as_bytes(), &[0]].concat(),
            Self::Internet(address) => {
                let port = address.port().to_be_bytes();
                let ip = match address.ip() {
                    IpAddr::V4(ip) if family == libc::AF_INET => {
                        return [&start[..], &port, &ip.octets(), &[0; 8]].concat();
                    }
                    IpAddr::V6(_) if family == libc::AF_INET => {
                        return [&start[..], &port, &[127, 0, 0, 1], &[0; 8]].concat();
                    }
                    IpAddr::V4(ip) if ip.is_unspecified() => [0; 16],
                    IpAddr::V4(ip) => ip.to_ipv6_mapped().octets(),
                    IpAddr::V6(ip) => ip.octets(),
                };
                [&start[..], &port, &[0; 4], &ip, &[0; 4]].concat()
            }
        }
    }
}

/// Copies up to `room` bytes of `value` to `place`, unless it is null. Returns the length to report to the caller.
///
/// # Safety
///
/// `place` must be null or point to `room` writable bytes that nothing else uses.
pub(super) unsafe fn write_within(
    value: &[u8],
    mut place: Argument,
    room: libc::socklen_t,
) -> libc::socklen_t {
    if place.size() == 0 {
        return room;
    }
    let count = value.len().min(room as usize);
    // SAFETY: the caller guarantees at least this many bytes.
    unsafe { place.buffer(count) }.copy_from_slice(&value[..count]);
    value.len() as libc::socklen_t
}

/// Copies `value` to a buffer whose capacity is `*length`, truncating if needed, and sets `*length` to the full length.
///
/// # Safety
///
/// Unless either is null, `length` must point to a `socklen_t`, and `place` must point to that many bytes.
pub(super) unsafe fn write_sized(value: &[u8], place: Argument, length: Argument) {
    if place.size() == 0 {
        return;
    }
    // SAFETY: the caller guarantees that both pointers are valid.
    unsafe {
        let length = length.pointer::<libc::socklen_t>();
        if let Some(room) = length.read() {
            length.write(write_within(value, place, room));
        }
    }
}
