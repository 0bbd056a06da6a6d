//! Tracks which node has bound which address, and hence which traffic must go through the simulated network.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard};

use crate::linux::tracing::copies::{open_socket, option};

use super::addresses::{self, bytes_of};
use super::marks::Mark;
use super::nic::NetworkInterface;
use super::shared_ports::SharedPorts;

/// The ephemeral port range. The tracer assigns these ports itself, because the kernel would pick them at random.
const EPHEMERAL_PORTS: std::ops::Range<u16> = 33_000..61_000;
const UDP_HEADER_BYTES: usize = 8;

/// The protocol of a socket.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Protocol {
    Tcp,
    Udp,
}

/// Maps socket addresses to the nodes that own them within one network namespace.
#[derive(Clone, Debug, Default)]
pub struct Routes(Arc<Mutex<Table>>);

#[derive(Clone, Debug, Default)]
struct Table {
    /// Preassigned ports and their nodes. A reservation covers all protocols and addresses.
    reserved: BTreeMap<u16, u32>,
    /// The node that most recently bound each address.
    bound: BTreeMap<(Protocol, u16), BTreeMap<IpAddr, u32>>,
    /// Every (node, port) pair that has ever had a listener.
    listening: BTreeSet<(u32, u16)>,
    /// The number of listeners that each node has opened.
    listener_counts: BTreeMap<u32, u64>,
    /// For each Unix socket name, the nodes that have bound it and the tracer's path to each socket.
    names: BTreeMap<Vec<u8>, BTreeMap<u32, PathBuf>>,
    /// The number of ephemeral ports assigned so far.
    chosen: usize,
    /// TCP ports with connections in `TIME_WAIT`, each with the simulated time at which the last one expires.
    lingering: BTreeMap<u16, u64>,
    shared: SharedPorts,
    /// The address that stands for localhost, at the ports on which no program of the node has listened.
    gateway: Option<Ipv4Addr>,
}

impl Routes {
    fn table(&self) -> MutexGuard<'_, Table> {
        self.0.lock().expect("the routes lock is not poisoned")
    }

    /// Reserves a port for a node, whether or not the node is listening on it.
    pub fn reserve(&self, node: u32, port: u16) {
        self.table().reserved.insert(port, node);
    }

    /// Sends TCP connections to localhost to the same port of `gateway`, unless a program of the node listens on it.
    pub fn forward_localhost(&self, gateway: Ipv4Addr) {
        self.table().gateway = Some(gateway);
    }

    /// Returns the address to which a node's connection is forwarded, if any.
    pub(super) fn forwarded(&self, node: u32, to: SocketAddr) -> Option<SocketAddr> {
        let gateway = self.table().gateway?;
        let is_local = to.ip().to_canonical().is_loopback() || to.ip().is_unspecified();
        let ip = if to.is_ipv4() { IpAddr::V4(gateway) } else { gateway.to_ipv6_mapped().into() };
        (is_local && !self.has_listened(node, Some(to.port()))).then_some(SocketAddr::new(ip, to.port()))
    }

    /// Records that a TCP port is in `TIME_WAIT` until the simulated time `until_ns`. The kernel's own timer would run
    /// in real time.
    pub fn note_time_wait(&self, port: u16, until_ns: u64) {
        self.table().lingering.insert(port, until_ns);
    }

    /// Clears all `TIME_WAIT` state, as a reboot does.
    pub fn end_time_waits(&self) {
        self.table().lingering.clear();
    }

    pub(super) fn is_in_time_wait(&self, port: u16, now_ns: u64) -> bool {
        self.table().lingering.get(&port).is_some_and(|until_ns| now_ns < *until_ns)
    }

    /// Returns true if the node has ever listened on `port`, or on any port if `port` is `None`.
    pub fn has_listened(&self, node: u32, port: Option<u16>) -> bool {
        self.table()
            .listening
            .range((node, port.unwrap_or(0))..=(node, port.unwrap_or(u16::MAX)))
            .next()
            .is_some()
    }

    /// Returns the number of listeners that the node has ever opened.
    pub fn listener_count(&self, node: u32) -> u64 {
        self.table().listener_counts.get(&node).copied().unwrap_or(0)
    }

    /// Returns true if a TCP port is bound only to addresses that other machines cannot reach.
    pub fn is_only_local(&self, port: u16) -> bool {
        self.table()
            .bound
            .get(&(Protocol::Tcp, port))
            .is_some_and(|bound| bound.keys().all(IpAddr::is_loopback))
    }

    /// Delivers a datagram in the current thread's network namespace, preserving the original source address.
    ///
    /// # Errors
    ///
    /// If the process is not allowed to open raw sockets in that namespace.
    pub fn deliver(from: SocketAddr, to: SocketAddr, bytes: &[u8]) -> io::Result<()> {
        let family = if to.is_ipv4() { libc::AF_INET } else { libc::AF_INET6 };
        let socket = open_socket(family, libc::SOCK_RAW, libc::IPPROTO_UDP)?;
        // IPv6 requires a checksum, at offset 6 of the header. If binding fails, the source is the loopback address.
        addresses::set_option(&socket, libc::IPPROTO_IPV6, libc::IPV6_CHECKSUM, 6);
        addresses::apply(libc::bind, &socket, &bytes_of(SocketAddr::new(from.ip(), 0)));
        let header =
            [from.port(), to.port(), (UDP_HEADER_BYTES + bytes.len()) as u16, 0].map(u16::to_be_bytes);
        addresses::send_to(
            &socket,
            &[header.as_flattened(), bytes].concat(),
            &bytes_of(SocketAddr::new(to.ip(), 0)),
        )
    }

    /// Prepares a port for a connection or a datagram, so that the receiver is deterministic if several sockets share the
    /// port. `nic` is the network that the routes belong to, or `None` for that of the current thread.
    pub fn balance(&self, port: u16, nic: Option<&NetworkInterface>) {
        let shared = &mut self.table().shared;
        match nic {
            _ if !shared.contains(port) => {}
            Some(nic) => nic.enter(|| shared.balance(port)),
            None => shared.balance(port),
        }
    }

    /// Records that a socket has started to listen or to receive datagrams, in case it shares its port.
    pub(super) fn note_receiver(&self, protocol: Protocol, socket: &File, nic: Option<&NetworkInterface>) {
        if option(socket, libc::SO_REUSEPORT)[0] == 0 {
            return;
        }
        let join = || self.table().shared.join(protocol, socket);
        match nic {
            Some(nic) => Mark { rank: nic.enter(join).unwrap_or(0), ..Mark::of(socket) }.apply(socket),
            None => _ = join(),
        }
    }

    /// Returns the node that receives traffic for `address`, or `None` if no node has bound it.
    pub(super) fn owner(&self, protocol: Protocol, address: SocketAddr) -> Option<u32> {
        let table = self.table();
        let bound = table.bound.get(&(protocol, address.port()));
        let exact = bound.and_then(|bound| bound.get(&address.ip()));
        let any = || {
            bound?
                .iter()
                .find(|(ip, _)| ip.is_unspecified() || address.ip().is_unspecified())
                .map(|(_, node)| node)
        };
        let is_local = address.ip().is_loopback() || address.ip().is_unspecified();
        exact.or_else(any).or_else(|| table.reserved.get(&address.port())).copied().filter(|_| is_local)
    }

    /// Records that a node owns a socket's local address. `is_service` is true for a server socket.
    pub(super) fn note_bound(&self, node: u32, protocol: Protocol, socket: &File, is_service: bool) {
        let Some(address) = addresses::internet(&addresses::query(libc::getsockname, socket)) else { return };
        let mut table = self.table();
        table.bound.entry((protocol, address.port())).or_default().insert(address.ip(), node);
        if is_service {
            table.listening.insert((node, address.port()));
            *table.listener_counts.entry(node).or_default() += 1;
        }
    }

    /// Binds a socket, using the next free ephemeral port if the address has port 0. Returns 0 on success, or the
    /// errno.
    pub(super) fn bind(&self, socket: &File, address: &[u8]) -> libc::c_int {
        if addresses::internet(address).is_none_or(|address| address.port() != 0) {
            return addresses::apply(libc::bind, socket, address);
        }
        let mut table = self.table();
        let mut errors = EPHEMERAL_PORTS.map(|_| {
            table.chosen += 1;
            let port = EPHEMERAL_PORTS.start + (table.chosen % EPHEMERAL_PORTS.len()) as u16;
            addresses::apply(libc::bind, socket, &addresses::with_port(address, port))
        });
        errors.find(|error| *error != libc::EADDRINUSE).unwrap_or(libc::EADDRINUSE)
    }

    pub(super) fn note_name(&self, name: &[u8], node: u32, path: PathBuf) {
        self.table().names.entry(name.to_owned()).or_default().insert(node, path);
    }

    /// Returns the nodes that have bound a Unix socket name, each with the tracer's path to its socket.
    pub(super) fn name_owners(&self, name: &[u8]) -> BTreeMap<u32, PathBuf> {
        self.table().names.get(name).cloned().unwrap_or_default()
    }

    pub(crate) fn is(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }

    /// Returns a deep copy of the routes. `roots` lists the old and new root paths of each relocated machine.
    pub(crate) fn copy(&self, roots: &[(PathBuf, PathBuf)]) -> Self {
        let mut table = self.table().clone();
        table.shared.forget_programs();
        for path in table.names.values_mut().flat_map(BTreeMap::values_mut) {
            if let Some(moved) =
                roots.iter().find_map(|(old, new)| Some(new.join(path.strip_prefix(old).ok()?)))
            {
                *path = moved;
            }
        }
        Self(Arc::new(table.into()))
    }
}
