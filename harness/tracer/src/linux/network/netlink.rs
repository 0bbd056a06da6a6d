//! rtnetlink requests that create a network device and assign its address and routes.
//!
//! Requests apply to the current thread's network namespace.

use std::fs::File;
use std::io::{self, Read, Write};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::os::fd::AsRawFd;

use crate::linux::tracing::copies::open_socket;

/// The MTU, which is large enough that datagrams are never fragmented.
pub(super) const PACKET_BYTES_MAX: u32 = 65_535;
/// The name and index of a machine's network interface.
const NAME: &[u8] = b"eth0\0";
pub(super) const INDEX: u32 = 2;
const LOOPBACK_INDEX: u32 = 1;

const HEADER_BYTES: usize = 16;
const CREATE: u16 = (libc::NLM_F_CREATE | libc::NLM_F_EXCL) as u16;
/// Netlink attributes that the `libc` crate does not define.
const VETH_INFO_PEER: u16 = 1;
const RTAX_LOCK: u16 = 1;
const RTAX_INITCWND: u16 = 11;
const RTAX_RTO_MIN: u16 = 13;
const RTAX_INITRWND: u16 = 14;
const RTAX_QUICKACK: u16 = 15;

/// Creates a veth pair. The local end gets `index` and is brought up. The peer becomes `eth0` in `network`, with the
/// given MAC address.
pub(super) fn create_pair(index: u32, network: &File, hardware: [u8; 6]) -> io::Result<()> {
    let size = number(libc::IFLA_MTU, PACKET_BYTES_MAX);
    let peer = [
        device(INDEX, 0),
        attribute(libc::IFLA_IFNAME, NAME),
        attribute(libc::IFLA_ADDRESS, &hardware),
        number(libc::IFLA_NET_NS_FD, network.as_raw_fd() as u32),
        // Make the kernel split GSO sends into individual datagrams.
        number(libc::IFLA_GSO_MAX_SEGS, 1),
        size.clone(),
    ];
    let kind = [
        attribute(libc::IFLA_INFO_KIND, b"veth"),
        attribute(libc::IFLA_INFO_DATA, &attribute(VETH_INFO_PEER, &peer.concat())),
    ];
    let own = device(index, libc::IFF_UP | libc::IFF_NOARP);
    request(libc::RTM_NEWLINK, CREATE, &[own, size, attribute(libc::IFLA_LINKINFO, &kind.concat())])
}

/// Brings up `eth0`, assigns it `address`, and adds a default route through it. No route uses real-time timers.
pub(super) fn raise(address: Ipv4Addr) -> io::Result<()> {
    request(libc::RTM_NEWLINK, 0, &[device(INDEX, libc::IFF_UP | libc::IFF_NOARP)])?;
    // Otherwise the kernel would update the carrier state asynchronously.
    request(libc::RTM_GETLINK, 0, &[device(INDEX, 0)])?;
    let subnet = [[libc::AF_INET as u8, 16, 0, libc::RT_SCOPE_UNIVERSE], INDEX.to_ne_bytes()].concat();
    let flags = number(libc::IFA_FLAGS, libc::IFA_F_NOPREFIXROUTE);
    request(libc::RTM_NEWADDR, CREATE, &[subnet, attribute(libc::IFA_LOCAL, &address.octets()), flags])?;
    let route = [
        [libc::AF_INET as u8, 0, 0, 0],
        [libc::RT_TABLE_MAIN, libc::RTPROT_STATIC, libc::RT_SCOPE_LINK, libc::RTN_UNICAST],
        [0; 4],
    ];
    // Avoid retransmissions, slow start and delayed ACKs, which the kernel would run in real time.
    let metrics = [
        number(RTAX_LOCK, 1 << RTAX_RTO_MIN),
        number(RTAX_RTO_MIN, 100_000),
        number(RTAX_INITCWND, 1_000),
        number(RTAX_INITRWND, 1_000),
        number(RTAX_QUICKACK, 1),
    ]
    .concat();
    let parts = [route.concat(), number(libc::RTA_OIF, INDEX), attribute(libc::RTA_METRICS, &metrics)];
    request(libc::RTM_NEWROUTE, CREATE, &parts)?;
    replace_local_route(address.into(), 32, INDEX, &metrics)?;
    tune_loopback(&metrics)
}

/// Turns off delayed ACKs on the loopback interface. A sender would otherwise wait for their real-time timer.
pub(super) fn acknowledge_at_once() -> io::Result<()> {
    tune_loopback(&number(RTAX_QUICKACK, 1))
}

fn tune_loopback(metrics: &[u8]) -> io::Result<()> {
    // Ignore errors, since the kernel may not support IPv6.
    let _ = replace_local_route(Ipv6Addr::LOCALHOST.into(), 128, LOOPBACK_INDEX, metrics);
    replace_local_route(Ipv4Addr::LOCALHOST.into(), 8, LOOPBACK_INDEX, metrics)?;
    replace_local_route(Ipv4Addr::LOCALHOST.into(), 32, LOOPBACK_INDEX, metrics)
}

/// Replaces the kernel's route to the subnet of a local address with one that has `metrics`.
fn replace_local_route(address: IpAddr, prefix: u8, index: u32, metrics: &[u8]) -> io::Result<()> {
    let (family, source) = match address {
        IpAddr::V4(address) => (libc::AF_INET, address.octets().to_vec()),
        IpAddr::V6(address) => (libc::AF_INET6, address.octets().to_vec()),
    };
    let mut subnet = source.clone();
    subnet[usize::from(prefix / 8)..].fill(0);
    let header = [
        [family as u8, prefix, 0, 0],
        [libc::RT_TABLE_LOCAL, libc::RTPROT_KERNEL, libc::RT_SCOPE_HOST, libc::RTN_LOCAL],
        [0; 4],
    ];
    let old = [header.concat(), attribute(libc::RTA_DST, &subnet), number(libc::RTA_OIF, index)];
    let new = [old.concat(), attribute(libc::RTA_PREFSRC, &source), attribute(libc::RTA_METRICS, metrics)];
    request(libc::RTM_NEWROUTE, (libc::NLM_F_CREATE | libc::NLM_F_REPLACE) as u16, &new)?;
    // An IPv6 route cannot have the priority of the kernel's own, which therefore still comes first.
    if address.is_ipv6() { request(libc::RTM_DELROUTE, 0, &old) } else { Ok(()) }
}

/// Splits a reply into the types and bodies of its messages. The last body may be truncated.
pub(super) fn messages(bytes: &mut [u8]) -> impl Iterator<Item = (u16, &mut [u8])> {
    records(bytes, HEADER_BYTES, 4)
}

/// Returns the types and values of the attributes that follow the first `header_bytes` of `bytes`.
pub(super) fn attributes(bytes: &mut [u8], header_bytes: usize) -> impl Iterator<Item = (u16, &mut [u8])> {
    records(bytes.get_mut(header_bytes..).unwrap_or_default(), 4, 2)
}

/// Splits records whose header starts with their length, and has their type at `kind_at`.
fn records(
    mut bytes: &mut [u8],
    header_bytes: usize,
    kind_at: usize,
) -> impl Iterator<Item = (u16, &mut [u8])> {
    std::iter::from_fn(move || {
        let header = bytes.get(..header_bytes)?;
        let [length, kind] = [0, kind_at].map(|at| u16::from_ne_bytes([header[at], header[at + 1]]));
        let length = usize::from(length).next_multiple_of(4).min(bytes.len());
        let record = bytes.split_off_mut(..length)?;
        Some((kind & libc::NLA_TYPE_MASK as u16, record.get_mut(header_bytes..)?))
    })
}

/// Builds the `ifinfomsg` header of a request that sets `flags` on a device.
fn device(index: u32, flags: libc::c_int) -> Vec<u8> {
    [0, index, flags as u32, flags as u32].map(u32::to_ne_bytes).concat()
}

fn number(kind: u16, value: u32) -> Vec<u8> {
    attribute(kind, &value.to_ne_bytes())
}

fn attribute(kind: u16, value: &[u8]) -> Vec<u8> {
    let mut bytes = [&(4 + value.len() as u16).to_ne_bytes(), &kind.to_ne_bytes(), value].concat();
    bytes.resize(bytes.len().next_multiple_of(4), 0);
    bytes
}

/// Sends a netlink request, and returns the socket from which to read the reply.
pub(super) fn send(protocol: libc::c_int, kind: u16, flags: u16, body: &[u8]) -> io::Result<File> {
    let mut socket = open_socket(libc::AF_NETLINK, libc::SOCK_RAW, protocol)?;
    let (length, flags) = ((HEADER_BYTES + body.len()) as u32, flags | libc::NLM_F_REQUEST as u16);
    socket.write_all(
        &[&length.to_ne_bytes()[..], &kind.to_ne_bytes(), &flags.to_ne_bytes(), &[0; 8], body].concat(),
    )?;
    Ok(socket)
}

/// Sends a netlink request and returns the kernel's result. The reply is ready as soon as the send returns.
fn request(kind: u16, flags: u16, parts: &[Vec<u8>]) -> io::Result<()> {
    let mut socket = send(libc::NETLINK_ROUTE, kind, flags | libc::NLM_F_ACK as u16, &parts.concat())?;
    let mut answer = [0; HEADER_BYTES + 4];
    socket.read_exact(&mut answer)?;
    let [_, _, _, _, low, high, .., a, b, c, d] = answer;
    match i32::from_ne_bytes([a, b, c, d]) {
        error @ ..0 if i32::from(u16::from_ne_bytes([low, high])) == libc::NLMSG_ERROR => {
            Err(io::Error::from_raw_os_error(-error))
        }
        _ => Ok(()),
    }
}
