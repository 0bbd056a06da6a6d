//! Deterministic load balancing among sockets that share a port through `SO_REUSEPORT`.
//!
//! The kernel picks a socket by a hash with a random key. A BPF program replaces that with a fixed hash of the sender's
//! address. The program must know the size of the group, and the tracer does not see sockets being closed, so the group
//! is counted again before traffic reaches it. All functions apply to the current thread's network namespace.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Read};
use std::net::{IpAddr, SocketAddr};
use std::os::fd::AsRawFd;

use libc::c_int;

use crate::linux::tracing::copies::open_socket;

use super::addresses::{self, set_option};
use super::netlink;
use super::routes::Protocol;

/// Constants of sock_diag(7), and the size of `inet_diag_msg`.
const SOCK_DIAG_BY_FAMILY: u16 = 20;
const INET_DIAG_SKV6ONLY: u16 = 11;
const DESCRIPTION_BYTES: usize = 72;
/// The kernel's states of an unconnected UDP socket and of a listener.
const TCP_CLOSE: u32 = 7;
const TCP_LISTEN: u32 = 10;
/// The maximum size of one part of a netlink dump.
const PART_BYTES: usize = 32 << 10;

/// The ports that several sockets have shared, each with the group sizes that its BPF programs assume.
#[derive(Clone, Debug, Default)]
pub(super) struct SharedPorts(BTreeMap<(Protocol, u16), Sizes>);

type Sizes = BTreeMap<Group, u32>;

/// The properties that the sockets of a group have in common.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Group {
    address: SocketAddr,
    interface: c_int,
    is_only_ipv6: bool,
}

impl SharedPorts {
    /// Records that a socket with `SO_REUSEPORT` has started to receive traffic. Returns the size of its group.
    pub(super) fn join(&mut self, protocol: Protocol, socket: &File) -> Option<u32> {
        let address = addresses::internet(&addresses::query(libc::getsockname, socket))?;
        let sizes = count(protocol, address.port()).unwrap_or_default();
        let Some((_, &size)) =
            sizes.iter().find(|(group, _)| group.address.ip().to_canonical() == address.ip())
        else {
            // The kernel has no socket diagnostics. The first socket is the only one that is sure to exist.
            attach(socket, 1);
            return None;
        };
        if size > 1 {
            self.0.insert((protocol, address.port()), Sizes::new());
        }
        Some(size)
    }

    pub(super) fn contains(&self, port: u16) -> bool {
        self.0.keys().any(|(_, shared)| *shared == port)
    }

    /// Updates the BPF programs of a port's groups if their sizes have changed.
    pub(super) fn balance(&mut self, port: u16) {
        for ((protocol, _), assumed) in self.0.iter_mut().filter(|((_, shared), _)| *shared == port) {
            let sizes = count(*protocol, port).unwrap_or_default();
            if sizes != *assumed {
                for (group, size) in &sizes {
                    group.visit(*protocol).iter().for_each(|socket| attach(socket, *size));
                }
                *assumed = sizes;
            }
        }
    }

    /// Forgets the BPF programs, which sockets do not have after they are restored from a snapshot.
    pub(super) fn forget_programs(&mut self) {
        self.0.values_mut().for_each(Sizes::clear);
    }
}

impl Group {
    /// Parses an `inet_diag_msg` and its attributes.
    fn parse(body: &mut [u8]) -> Option<Self> {
        let fixed: [u8; DESCRIPTION_BYTES] = *body.first_chunk()?;
        let ip = match c_int::from(fixed[0]) {
            libc::AF_INET => IpAddr::from(*fixed[8..].first_chunk::<4>()?),
            _ => IpAddr::from(*fixed[8..].first_chunk::<16>()?),
        };
        Some(Self {
            address: SocketAddr::new(ip, u16::from_be_bytes([fixed[4], fixed[5]])),
            interface: c_int::from_ne_bytes(*fixed[40..].first_chunk()?),
            is_only_ipv6: netlink::attributes(body, DESCRIPTION_BYTES)
                .any(|(kind, value)| kind == INET_DIAG_SKV6ONLY && value.starts_with(&[1])),
        })
    }

    /// Opens a socket that is the last member of the group, so that closing it leaves the others in their order. Returns
    /// `None` if the address is not shared.
    fn visit(self, protocol: Protocol) -> Option<File> {
        let family = if self.address.is_ipv4() { libc::AF_INET } else { libc::AF_INET6 };
        let kind = if protocol == Protocol::Tcp { libc::SOCK_STREAM } else { libc::SOCK_DGRAM };
        let socket = open_socket(family, kind, 0).ok()?;
        set_option(&socket, libc::SOL_SOCKET, libc::SO_REUSEADDR, 1);
        set_option(&socket, libc::SOL_SOCKET, libc::SO_REUSEPORT, 1);
        set_option(&socket, libc::SOL_SOCKET, libc::SO_BINDTOIFINDEX, self.interface);
        set_option(&socket, libc::IPPROTO_IPV6, libc::IPV6_V6ONLY, self.is_only_ipv6.into());
        let is_bound = addresses::apply(libc::bind, &socket, &addresses::bytes_of(self.address)) == 0;
        (is_bound && (protocol == Protocol::Udp || addresses::listen(&socket) == 0)).then_some(socket)
    }
}

/// Counts the listeners or the unconnected UDP sockets on a port.
fn count(protocol: Protocol, port: u16) -> io::Result<Sizes> {
    let (number, state) = match protocol {
        Protocol::Tcp => (libc::IPPROTO_TCP, TCP_LISTEN),
        Protocol::Udp => (libc::IPPROTO_UDP, TCP_CLOSE),
    };
    let (mut sizes, mut part) = (Sizes::new(), vec![0; PART_BYTES]);
    for family in [libc::AF_INET, libc::AF_INET6] {
        // An `inet_diag_req_v2` that selects by state and local port.
        let request = [
            &[family as u8, number as u8, 0, 0][..],
            &(1_u32 << state).to_ne_bytes(),
            &port.to_be_bytes(),
            &[0; 46],
        ];
        let mut reply = netlink::send(
            libc::NETLINK_SOCK_DIAG,
            SOCK_DIAG_BY_FAMILY,
            libc::NLM_F_DUMP as u16,
            &request.concat(),
        )?;
        'dump: loop {
            let length = reply.read(&mut part)?;
            for (kind, body) in netlink::messages(&mut part[..length]) {
                let Some(group) = Group::parse(body).filter(|_| kind == SOCK_DIAG_BY_FAMILY) else {
                    break 'dump;
                };
                *sizes.entry(group).or_default() += 1;
            }
        }
    }
    Ok(sizes)
}

/// Makes the group of `socket` spread senders over its first `size` members.
fn attach(socket: &File, size: u32) {
    use libc::{
        BPF_A, BPF_ABS, BPF_ADD, BPF_ALU, BPF_B, BPF_H, BPF_JA, BPF_JMP, BPF_JSET, BPF_LD, BPF_MISC, BPF_MOD,
        BPF_MUL, BPF_RET, BPF_RSH, BPF_W, BPF_X,
    };
    let statement = |code: u32, k| libc::sock_filter { code: code as u16, jt: 0, jf: 0, k };
    let load =
        |width, offset: c_int| statement(BPF_LD | BPF_ABS | width, (libc::SKF_NET_OFF + offset) as u32);
    let mut code = [
        // This bit of the version is set for IPv6.
        load(BPF_B, 0),
        libc::sock_filter { jt: 5, ..statement(BPF_JMP | BPF_JSET, 0x20) },
        // IPv4: the source address, copied to X, plus the source port.
        load(BPF_W, 12),
        statement(BPF_MISC, 0),
        load(BPF_H, 20),
        statement(BPF_ALU | BPF_ADD | BPF_X, 0),
        statement(BPF_JMP | BPF_JA, 1),
        // IPv6, which has only the loopback address: the source port.
        load(BPF_H, 40),
        // Multiplicative hashing.
        statement(BPF_ALU | BPF_MUL, 0x9e37_79b1),
        statement(BPF_ALU | BPF_RSH, 16),
        statement(BPF_ALU | BPF_MOD, size),
        statement(BPF_RET | BPF_A, 0),
    ];
    let program = libc::sock_fprog { len: code.len() as u16, filter: code.as_mut_ptr() };
    let (value, length) = ((&raw const program).cast(), size_of_val(&program) as libc::socklen_t);
    // SAFETY: `length` is the size of `program`, whose instructions outlive the call.
    unsafe {
        libc::setsockopt(socket.as_raw_fd(), libc::SOL_SOCKET, libc::SO_ATTACH_REUSEPORT_CBPF, value, length)
    };
}
