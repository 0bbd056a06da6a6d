//! The calls by which programs reach each other. Nothing passes between two nodes without the simulated network.
//!
//! Where nodes share a network, a connection to another node ends at a relay of the test instead, and a datagram is handed to the
//! test. A Unix socket of another node is unsupported. A node with a network of its own needs only ports that repeat.

use std::ffi::OsStr;
use std::fs::File;
use std::net::SocketAddr;
use std::os::unix::ffi::OsStrExt;
use std::path::Path;

use libc::c_int;

use crate::Traffic;

use super::addresses::{self, ADDRESS_BYTES_MAX};
use super::blocking::Cause;
use super::descriptors::{Watched, may_wait, option};
use super::routes::{Protocol, Routes};
use super::thread::{Handled, Thread};
use super::transfers::{self, MESSAGE_BYTES};
use super::{NetworkCard, Program, paths, ptrace};

/// The longest datagram, the most datagrams of a call, and the most bytes of control messages that are read.
const DATAGRAM_BYTES_MAX: u64 = 65_507;
const DATAGRAMS_MAX: u64 = 1_024;
const CONTROL_BYTES_MAX: u64 = 512;

/// The place of a program in a network of nodes.
#[derive(Clone, Debug)]
pub(super) struct Membership {
    routes: Routes,
    node: u32,
    /// The port at which connections to other nodes end.
    relay: u16,
    /// The way to other nodes, if each has a network of its own.
    card: Option<NetworkCard>,
}

/// A datagram, as a call describes it.
#[derive(Debug)]
struct Datagram {
    /// The bytes of the receiver's address; none for the peer of the socket.
    address: Vec<u8>,
    buffers: Vec<(u64, u64)>,
    /// The length of the datagrams into which the kernel would split it; 0 if it would not.
    segment_bytes: usize,
}

impl Program {
    /// Makes the program a part of a node. Its connections to other nodes end at the port `relay`, where the caller listens.
    #[doc(hidden)]
    pub fn join_network(&mut self, routes: &Routes, node: u32, relay: u16) {
        self.membership = Some(Membership { routes: routes.clone(), node, relay, card: None });
    }

    /// Makes the program, which has started [in the network](NetworkCard::enter) of a card, a part of the node that has that
    /// network to itself. The routes are those of this network.
    #[doc(hidden)]
    pub fn join_own_network(&mut self, routes: &Routes, node: u32, card: &NetworkCard) {
        self.membership =
            Some(Membership { routes: routes.clone(), node, relay: 0, card: Some(card.clone()) });
    }

    /// Returns the traffic to other nodes since the last call. Connections are in the order in which the relay gets them.
    #[doc(hidden)]
    pub fn take_traffic(&mut self) -> Vec<Traffic> {
        std::mem::take(&mut self.traffic)
    }

    /// Leads the connections that the program makes to one of `ports` to the port `to`, where the caller listens.
    pub fn redirect_connections(&mut self, ports: Vec<u16>, to: u16) {
        let routes = Routes::default();
        ports.into_iter().for_each(|port| routes.reserve(1, port));
        self.join_network(&routes, 0, to);
    }

    /// Returns the ports that the program wanted to reach by its redirected connections since the last call, in the order in which
    /// the listener gets the connections.
    pub fn take_connections(&mut self) -> Vec<u16> {
        let port =
            |traffic| if let Traffic::Connection { to, .. } = traffic { Some(to.port()) } else { None };
        self.take_traffic().into_iter().filter_map(port).collect()
    }

    /// Handles a call of `bind`, `listen` or `connect`.
    pub(super) fn handle_socket(&mut self, thread: &Thread) -> Handled {
        let [descriptor, address, length, ..] = thread.arguments();
        let Some(socket) = self.copy_descriptor(thread.process, descriptor) else {
            return Handled::Continues;
        };
        // Otherwise the kernel may hold back a short piece until the other end has confirmed the one before, which that does at a
        // time of its own. The connections that are accepted have the options of their listener.
        addresses::set_option(&socket, libc::IPPROTO_TCP, libc::TCP_NODELAY, 1);
        let address =
            || ptrace::read_bytes(thread.id, address, u64::from(length as u32).min(ADDRESS_BYTES_MAX));
        let handled =
            self.membership.clone().and_then(|member| match (thread.call(), protocol_of(&socket)) {
                (libc::SYS_listen, protocol) => {
                    member.give_port(&socket, protocol?);
                    member.routes.note_bound(member.node, protocol?, &socket, true);
                    Some(thread.fail(addresses::listen(&socket)))
                }
                (libc::SYS_bind, Some(protocol)) => {
                    Some(thread.fail(member.bind(&socket, protocol, &address())))
                }
                (libc::SYS_bind, None) => {
                    let address = address();
                    let name = addresses::unix(&address)?;
                    let path = self.machine.as_ref()?.path(Path::new(OsStr::from_bytes(name)));
                    member.routes.note_name(name, member.node, path);
                    None
                }
                (_, Some(protocol)) => self.connect(&member, thread, &socket, protocol, &address()),
                (_, None) => self.reach_name(&member, thread, &socket, &address()),
            });
        handled.unwrap_or_else(|| {
            if thread.call() != libc::SYS_connect || !may_wait(&socket, 0) {
                return Handled::Continues;
            }
            let mut blocked = self.blocked_on(
                thread,
                Watched { descriptor: socket, events: libc::POLLOUT },
                libc::SO_SNDTIMEO,
            );
            // A copy does not show the room at a listener of Unix.
            blocked.cause = Cause::Progress(self.progress);
            self.first_attempt(thread, blocked)
        })
    }

    /// Leads a connection to the relay if it is meant for another node. `None` if the kernel may execute the call.
    fn connect(
        &mut self,
        member: &Membership,
        thread: &Thread,
        socket: &File,
        protocol: Protocol,
        address: &[u8],
    ) -> Option<Handled> {
        let to = addresses::internet(address)?;
        member.make_room();
        member.give_port(socket, protocol);
        let node = member
            .routes
            .owner(protocol, to)
            .filter(|node| *node != member.node && protocol == Protocol::Tcp)?;
        // Some programs call `connect` again to learn the result.
        let is_new = addresses::query(libc::getpeername, socket).is_empty();
        let error = addresses::apply(libc::connect, socket, &addresses::with_port(address, member.relay));
        if is_new && [0, libc::EINPROGRESS].contains(&error) {
            self.traffic.push(Traffic::Connection { node, to });
        }
        Some(thread.fail(error))
    }

    /// Handles a call that names a Unix socket on another machine. `None` if the kernel may execute the call.
    fn reach_name(
        &mut self,
        member: &Membership,
        thread: &Thread,
        socket: &File,
        address: &[u8],
    ) -> Option<Handled> {
        let name = addresses::unix(address)?;
        let (owners, is_abstract) = (member.routes.name_owners(name), name.starts_with(&[0]));
        let path = Path::new(OsStr::from_bytes(name));
        if owners.is_empty() || !is_abstract && (path.is_relative() || paths::find(thread.id, path).is_some())
        {
            return None;
        }
        let Some(own) = owners.get(&member.node) else {
            return Some(self.end_unsupported(thread, &format!("the Unix socket {path:?} of another node")));
        };
        // A client reaches the server of its node.
        let address = [&address[..2], own.as_os_str().as_bytes()].concat();
        (!is_abstract && thread.call() == libc::SYS_connect)
            .then(|| thread.fail(addresses::apply(libc::connect, socket, &address)))
    }

    /// Handles a call that writes to a socket, if it sends datagrams. `None` if the kernel may execute the call.
    pub(super) fn send_datagrams(&mut self, thread: &Thread, socket: &File) -> Option<Handled> {
        self.membership.as_ref()?.make_room();
        let is_fast_open = transfers::message_flags(&thread.registers) & libc::MSG_FASTOPEN != 0;
        if option(socket, libc::SO_TYPE)[0] != libc::SOCK_DGRAM as u64 {
            // Programs then use `connect`, as on a machine without TCP Fast Open.
            return is_fast_open.then(|| thread.fail(libc::EOPNOTSUPP));
        }
        let (member, datagrams) = (self.membership.clone()?, datagrams(thread));
        if protocol_of(socket).is_none() {
            return datagrams
                .iter()
                .find_map(|datagram| self.reach_name(&member, thread, socket, &datagram.address));
        }
        member.give_port(socket, Protocol::Udp);
        if thread.call() != libc::SYS_sendmmsg {
            return Some(thread.skip(self.hand_over(&member, thread, socket, &datagrams[0])?));
        }
        for (index, datagram) in (0..).zip(&datagrams) {
            let result = self.hand_over(&member, thread, socket, datagram).unwrap_or_else(|| {
                member.make_room();
                let bytes = datagram.bytes(thread);
                let sent = addresses::send_to(socket, &bytes, &datagram.address);
                sent.map_or_else(
                    |error| -i64::from(error.raw_os_error().unwrap_or(libc::EIO)),
                    |()| bytes.len() as i64,
                )
            });
            if result < 0 {
                return Some(thread.skip(if index == 0 { result } else { index as i64 }));
            }
            let length = thread.registers.rsi + MESSAGE_BYTES * index + size_of::<libc::msghdr>() as u64;
            ptrace::write(thread.id, length, &(result as u32).to_ne_bytes());
        }
        Some(thread.skip(datagrams.len() as i64))
    }

    /// Hands a datagram to the test, and returns the result of its call. `None` if it is not meant for another node.
    fn hand_over(
        &mut self,
        member: &Membership,
        thread: &Thread,
        socket: &File,
        datagram: &Datagram,
    ) -> Option<i64> {
        let peer = || addresses::internet(&addresses::query(libc::getpeername, socket));
        let to: SocketAddr = addresses::internet(&datagram.address).or_else(peer)?;
        let node = member.routes.owner(Protocol::Udp, to).filter(|node| *node != member.node)?;
        let from = addresses::internet(&addresses::query(libc::getsockname, socket))?;
        let bytes = datagram.bytes(thread);
        if bytes.len() as u64 > DATAGRAM_BYTES_MAX {
            return Some(-i64::from(libc::EMSGSIZE));
        }
        let segments = if datagram.segment_bytes == 0 {
            vec![&bytes[..]]
        } else {
            bytes.chunks(datagram.segment_bytes).collect()
        };
        self.traffic.extend(segments.into_iter().map(|bytes| Traffic::Datagram {
            node,
            from,
            to,
            bytes: bytes.to_owned(),
        }));
        Some(bytes.len() as i64)
    }
}

impl Membership {
    /// Makes room for the packets of the next call.
    fn make_room(&self) {
        self.card.iter().for_each(NetworkCard::collect);
    }

    pub(super) fn has_card(&self) -> bool {
        self.card.is_some()
    }

    /// Binds a socket. Returns the error; 0 for none.
    fn bind(&self, socket: &File, protocol: Protocol, address: &[u8]) -> c_int {
        let error = self.routes.bind(socket, address);
        if error == 0 && protocol == Protocol::Udp {
            let is_service = addresses::internet(address).is_some_and(|address| address.port() != 0);
            self.routes.note_bound(self.node, protocol, socket, is_service);
        }
        error
    }

    /// Binds a socket that has no port yet.
    fn give_port(&self, socket: &File, protocol: Protocol) {
        let address = addresses::query(libc::getsockname, socket);
        if addresses::internet(&address).is_some_and(|address| address.port() == 0) {
            self.bind(socket, protocol, &address);
        }
    }
}

impl Datagram {
    /// Returns the bytes; of a datagram that is too long, only enough to show that.
    fn bytes(&self, thread: &Thread) -> Vec<u8> {
        self.buffers.iter().fold(Vec::new(), |mut bytes, (address, length)| {
            let room = DATAGRAM_BYTES_MAX + 1 - bytes.len() as u64;
            bytes.extend(ptrace::read_bytes(thread.id, *address, room.min(*length)));
            bytes
        })
    }
}

/// Returns the protocol of a socket of IPv4 or IPv6.
fn protocol_of(socket: &File) -> Option<Protocol> {
    if ![libc::AF_INET, libc::AF_INET6].contains(&(option(socket, libc::SO_DOMAIN)[0] as c_int)) {
        return None;
    }
    match option(socket, libc::SO_TYPE)[0] as c_int {
        libc::SOCK_STREAM => Some(Protocol::Tcp),
        libc::SOCK_DGRAM => Some(Protocol::Udp),
        _ => None,
    }
}

/// Returns the datagrams that a call sends.
fn datagrams(thread: &Thread) -> Vec<Datagram> {
    let [_, second, third, _, fifth, sixth] = thread.arguments();
    let address = |at: u64, length: u64| {
        ptrace::read_bytes(
            thread.id,
            at,
            if at == 0 { 0 } else { u64::from(length as u32).min(ADDRESS_BYTES_MAX) },
        )
    };
    let message = |at: u64| {
        let [name, name_bytes, pieces, count, control, control_bytes] = ptrace::read_words(thread.id, at);
        let control = ptrace::read_bytes(thread.id, control, control_bytes.min(CONTROL_BYTES_MAX));
        // A control message has its length, its level and type, and then its value.
        let kind = [libc::SOL_UDP, libc::UDP_SEGMENT].map(c_int::to_ne_bytes).concat();
        let segment = control.windows(10).step_by(8).find(|message| message.starts_with(&kind));
        let segment_bytes = segment.map_or(0, |message| u16::from_ne_bytes([message[8], message[9]]).into());
        Datagram {
            address: address(name, name_bytes),
            buffers: transfers::vector(thread.id, pieces, count),
            segment_bytes,
        }
    };
    let plain = |address| Datagram {
        address,
        buffers: transfers::buffers(thread.id, &thread.registers),
        segment_bytes: 0,
    };
    match thread.call() {
        libc::SYS_sendmmsg => (0..u64::from(third as u32).min(DATAGRAMS_MAX))
            .map(|index| message(second + MESSAGE_BYTES * index))
            .collect(),
        libc::SYS_sendmsg => vec![message(second)],
        libc::SYS_sendto => vec![plain(address(fifth, sixth))],
        _ => vec![plain(Vec::new())],
    }
}
