//! Decodes socket options, and supplies the values that Linux reports for them.
//!
//! Every option is simulated, is known to affect only performance, or is recorded as a caveat.

use std::ffi::c_int;
use std::net::IpAddr;

use libc::{IPPROTO_IP as IP, IPPROTO_IPV6 as IPV6, IPPROTO_TCP as TCP, SOL_SOCKET as SOCKET};
use squall_host::kernel::{self, SocketOptions};

use super::call::{Errno, Syscall, SyscallResult};
use super::paths::real_name;
use super::world::World;

/// The level and name of an option.
pub(super) type OptionName = (c_int, c_int);

/// Options that need no support in the simulated kernel. The socket itself implements the two timeouts.
#[rustfmt::skip]
const HARMLESS: &[OptionName] = &[
    (SOCKET, libc::SO_RCVTIMEO), (SOCKET, libc::SO_SNDTIMEO), (SOCKET, libc::SO_SNDBUF),
    (SOCKET, libc::SO_SNDBUFFORCE), (SOCKET, libc::SO_PRIORITY), (SOCKET, libc::SO_MARK),
    (SOCKET, libc::SO_BUSY_POLL), (SOCKET, libc::SO_INCOMING_CPU), (SOCKET, libc::SO_OOBINLINE), (SOCKET, libc::SO_DONTROUTE),
    (TCP, libc::TCP_NODELAY), (TCP, libc::TCP_QUICKACK), (TCP, libc::TCP_CORK), (TCP, libc::TCP_MAXSEG),
    (TCP, libc::TCP_CONGESTION), (TCP, libc::TCP_FASTOPEN), (TCP, libc::TCP_FASTOPEN_CONNECT), (TCP, libc::TCP_NOTSENT_LOWAT),
    (TCP, libc::TCP_WINDOW_CLAMP), (TCP, libc::TCP_LINGER2), (TCP, libc::TCP_THIN_LINEAR_TIMEOUTS), (TCP, libc::TCP_DEFER_ACCEPT),
    (IP, libc::IP_TTL), (IP, libc::IP_TOS), (IP, libc::IP_MTU_DISCOVER), (IP, libc::IP_MULTICAST_IF),
    (IP, libc::IP_BIND_ADDRESS_NO_PORT), (IP, libc::IP_RECVTOS),
    (IPV6, libc::IPV6_UNICAST_HOPS), (IPV6, libc::IPV6_TCLASS), (IPV6, libc::IPV6_MTU_DISCOVER), (IPV6, libc::IPV6_DONTFRAG),
    (IPV6, libc::IPV6_MULTICAST_IF), (IPV6, libc::IPV6_RECVTCLASS),
];

/// Options that request control messages. QUIC libraries set them on every socket, and work without those messages.
#[rustfmt::skip]
const ANCILLARY: &[OptionName] = &[
    (IP, libc::IP_PKTINFO), (IP, libc::IP_RECVERR), (IPV6, libc::IPV6_RECVPKTINFO), (IPV6, libc::IPV6_RECVERR),
    (SOCKET, libc::SO_TIMESTAMP), (SOCKET, libc::SO_TIMESTAMPNS),
];

/// Returns the name of an option that is not simulated.
fn describe(name: OptionName) -> String {
    let known = match name {
        (SOCKET, libc::SO_ATTACH_FILTER) => "SO_ATTACH_FILTER",
        (SOCKET, libc::SO_BINDTODEVICE) => "SO_BINDTODEVICE",
        (SOCKET, libc::SO_PASSCRED) => "SO_PASSCRED",
        (SOCKET, libc::SO_RCVLOWAT) => "SO_RCVLOWAT",
        (TCP, libc::TCP_SYNCNT) => "TCP_SYNCNT",
        (IP, libc::IP_ADD_SOURCE_MEMBERSHIP) => "IP_ADD_SOURCE_MEMBERSHIP",
        (IP, libc::IP_FREEBIND) => "IP_FREEBIND",
        (IP, libc::IP_TRANSPARENT) => "IP_TRANSPARENT",
        (level, number) => return format!("{number} at level {level}"),
    };
    known.into()
}

/// Decodes an `int`, or the single byte that some options accept instead.
fn number(value: &[u8]) -> c_int {
    value
        .first_chunk()
        .map_or(value.first().copied().unwrap_or(0).into(), |bytes| c_int::from_ne_bytes(*bytes))
}

/// Applies the arguments of `setsockopt` to `options`.
pub(super) fn apply(
    world: &World,
    options: &mut SocketOptions,
    name: OptionName,
    value: &[u8],
) -> Result<(), Errno> {
    let (is_on, invalid) = (number(value) != 0, Errno(libc::EINVAL));
    let within = |min, max| {
        u64::try_from(number(value)).ok().filter(|given| (min..=max).contains(given)).ok_or(invalid)
    };
    match name {
        // Segmentation offload is unsupported: each call sends or receives one datagram.
        (libc::SOL_UDP, _) => return Err(Errno(libc::ENOPROTOOPT)),
        (SOCKET, libc::SO_REUSEADDR) => options.reuses_address = is_on,
        (SOCKET, libc::SO_REUSEPORT) => options.reuses_port = is_on,
        (SOCKET, libc::SO_BROADCAST) => options.may_broadcast = is_on,
        (SOCKET, libc::SO_KEEPALIVE) => options.keeps_alive = is_on,
        (SOCKET, libc::SO_RCVBUF | libc::SO_RCVBUFFORCE) => {
            options.set_receive_buffer(number(value).cast_unsigned() as usize)
        }
        (SOCKET, libc::SO_LINGER) => {
            options.resets_on_close = is_on && number(value.get(4..8).ok_or(invalid)?) == 0
        }
        (TCP, libc::TCP_KEEPIDLE) => options.keepalive_idle_ms = 1_000 * within(1, 32_767)?,
        (TCP, libc::TCP_KEEPINTVL) => options.keepalive_interval_ms = 1_000 * within(1, 32_767)?,
        (TCP, libc::TCP_KEEPCNT) => options.keepalive_probes_max = within(1, 127)?,
        (TCP, libc::TCP_USER_TIMEOUT) => options.user_timeout_ms = is_on.then_some(within(0, u64::MAX)?),
        (IPV6, libc::IPV6_V6ONLY) => options.is_v6_only = is_on,
        (IP, libc::IP_MULTICAST_LOOP) | (IPV6, libc::IPV6_MULTICAST_LOOP) => options.loops_multicast = is_on,
        (IP, libc::IP_MULTICAST_ALL) | (IPV6, libc::IPV6_MULTICAST_ALL) => {
            options.receives_all_groups = is_on
        }
        (IP, libc::IP_MULTICAST_TTL) | (IPV6, libc::IPV6_MULTICAST_HOPS) => {
            options.multicast_ttl = number(value).unsigned_abs()
        }
        (IP, libc::IP_ADD_MEMBERSHIP | libc::IP_DROP_MEMBERSHIP) => {
            let group = IpAddr::from(*value.first_chunk::<4>().ok_or(invalid)?);
            options.set_membership(group, name.1 == libc::IP_ADD_MEMBERSHIP)?;
        }
        (IPV6, libc::IPV6_ADD_MEMBERSHIP | libc::IPV6_DROP_MEMBERSHIP) => {
            let group = IpAddr::from(*value.first_chunk::<16>().ok_or(invalid)?);
            options.set_membership(group, name.1 == libc::IPV6_ADD_MEMBERSHIP)?;
        }
        // Disabling a feature that is not simulated changes nothing.
        _ if HARMLESS.contains(&name) || value.iter().all(|byte| *byte == 0) => {}
        _ if ANCILLARY.contains(&name) => world.optional("requests control messages with setsockopt"),
        _ => world.ignored(&format!("sets the socket option {}", describe(name))),
    }
    Ok(())
}

/// Returns the result of `getsockopt` for an option that was last set to `stored`, if it was ever set.
pub(super) fn reported(world: &World, name: OptionName, stored: Option<&Vec<u8>>) -> Result<Vec<u8>, Errno> {
    let value = match (name, stored) {
        // Linux doubles a buffer size to make room for its own bookkeeping.
        ((SOCKET, libc::SO_RCVBUF | libc::SO_SNDBUF), Some(value)) => number(value).saturating_mul(2),
        (_, Some(value)) => return Ok(value.clone()),
        (name, None) => match name {
            (libc::SOL_UDP, _) => return Err(Errno(libc::ENOPROTOOPT)),
            (SOCKET, libc::SO_RCVTIMEO | libc::SO_SNDTIMEO) => return Ok(vec![0; 16]),
            (SOCKET, libc::SO_LINGER) => return Ok(vec![0; 8]),
            (SOCKET, libc::SO_BINDTODEVICE) => return Ok(Vec::new()),
            (SOCKET, libc::SO_PEERCRED) => {
                // SAFETY: these calls have no arguments.
                let (user, group) = unsafe { (libc::geteuid(), libc::getegid()) };
                return Ok([1, user, group].map(u32::to_ne_bytes).concat());
            }
            (SOCKET, libc::SO_RCVBUF | libc::SO_SNDBUF) => 256 << 10,
            (TCP, libc::TCP_CONGESTION) => return Ok(b"cubic".into()),
            (TCP, libc::TCP_KEEPIDLE) => 7_200,
            (TCP, libc::TCP_KEEPINTVL) => 75,
            (TCP, libc::TCP_KEEPCNT) => 9,
            (TCP, libc::TCP_MAXSEG) => 1_448,
            (TCP, libc::TCP_INFO) => {
                world.ignored("reads the socket option TCP_INFO");
                0
            }
            (IP, libc::IP_TTL) | (IPV6, libc::IPV6_UNICAST_HOPS) => 64,
            (IP, libc::IP_MTU) | (IPV6, libc::IPV6_MTU) => 1_500,
            (SOCKET, libc::SO_RCVLOWAT | libc::SO_SNDLOWAT)
            | (TCP, libc::TCP_QUICKACK)
            | (IP, libc::IP_MULTICAST_LOOP | libc::IP_MULTICAST_TTL | libc::IP_MULTICAST_ALL)
            | (IPV6, libc::IPV6_MULTICAST_LOOP | libc::IPV6_MULTICAST_HOPS | libc::IPV6_MULTICAST_ALL) => 1,
            _ => 0,
        },
    };
    Ok(value.to_ne_bytes().into())
}

/// Handles `setsockopt` on the real placeholder descriptor of the `squall::host` sockets. Returns `None` if the call
/// should also go to the real kernel.
pub(super) fn set_on_placeholder(world: &World, call: &Syscall) -> Option<SyscallResult> {
    assert_eq!(call.number(), libc::SYS_setsockopt);
    let [descriptor, level, name, value, length, _] = call.arguments();
    let placeholder = squall_host::net::open_placeholder();
    if descriptor.int() != placeholder && real_name(descriptor.int()) != real_name(placeholder) {
        return None;
    }
    let owner = kernel::with(|kernel| kernel.placeholder_owner).ok()?;
    let mut options =
        owner.and_then(|owner| kernel::with(|kernel| kernel.options(owner)).ok()).unwrap_or_default();
    // SAFETY: this call takes a value and its length.
    let result =
        apply(world, &mut options, (level.int(), name.int()), unsafe { value.bytes(length.int() as usize) });
    match owner {
        Some(owner) => kernel::with(|kernel| kernel.set_options(owner, options)).ok()?,
        None if options != SocketOptions::default() => {
            let act =
                "sets an option through the descriptor of a `squall::host::net::TcpSocket`, which ignores it";
            world.add_caveat(act.into(), "Use `tokio::net::TcpSocket`".into(), true);
        }
        None => {}
    }
    // The placeholder answers `getsockopt`. It is a TCP socket, so it would reject multicast options.
    (![SOCKET, TCP].contains(&level.int()) && !HARMLESS.contains(&(level.int(), name.int())))
        .then_some(result.map(|()| 0))
}
