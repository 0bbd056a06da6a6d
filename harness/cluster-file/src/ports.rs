//! The addresses and ports of a cluster's servers.
//!
//! In simulated time, each run has a private network, so addresses and ports are fixed. In real time, servers use free
//! ports on the host and reach each other through proxy ports that Squall listens on.

use std::collections::BTreeMap;
use std::io;
use std::net::{Ipv4Addr, SocketAddr, SocketAddrV4, TcpListener};
use std::ops::Range;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;

use squall_tracer::Routes;

/// The base port number for peer traffic in simulated time.
const PEER_PORTS: u16 = 21_000;
/// The base port number for client traffic in simulated time.
const CLIENT_PORTS: u16 = 22_000;
/// The ports of servers in real time. They are below the ephemeral range, because a proxy or an outgoing connection could
/// otherwise take the port of a server that is down.
const HOST_PORTS: Range<u16> = 12_000..32_000;
/// The distance between the first ports that processes with consecutive ids try.
const PORTS_PER_PROCESS: usize = 997;

/// Whether a server port is for peers or for clients.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum PortKind {
    /// The port for other servers.
    Peer,
    /// The port for clients.
    Client,
}

impl PortKind {
    pub const ALL: [Self; 2] = [Self::Peer, Self::Client];
}

/// The server endpoint that a connection is addressed to.
#[derive(Clone, Copy, Debug)]
pub enum Target {
    /// The peer port or client port from the cluster file.
    Port(PortKind),
    /// Another address that the server has bound.
    Address(SocketAddr),
    /// The source and destination addresses, when each machine has its own IP address. The kind indicates whether the
    /// source is a client.
    Between(SocketAddrV4, SocketAddrV4, PortKind),
}

/// Returns a server's default IP address, for clusters where each machine has its own.
pub fn server_address(node: u32) -> Ipv4Addr {
    Ipv4Addr::new(10, 0, 0, u8::try_from(node).expect("few nodes"))
}

/// The peer port and client port of each server.
#[derive(Clone, Debug)]
pub struct Ports {
    ports: BTreeMap<(u32, PortKind), u16>,
    /// Each machine's IP address. Empty if all machines share one address.
    hosts: Vec<Ipv4Addr>,
    /// The third octet of client IP addresses.
    client_subnet: u8,
}

impl Ports {
    /// Returns the fixed ports used in a run's private network.
    pub fn fixed(nodes: u32) -> Self {
        let number = |node| u16::try_from(node).expect("few nodes");
        let both = |node| {
            [
                ((node, PortKind::Peer), PEER_PORTS + number(node)),
                ((node, PortKind::Client), CLIENT_PORTS + number(node)),
            ]
        };
        Self { ports: (1..=nodes).flat_map(both).collect(), hosts: Vec::new(), client_subnet: 0 }
    }

    /// Returns the ports for machines that have their own IP addresses and all serve clients on `port`.
    pub fn addressed(hosts: Vec<Ipv4Addr>, port: u16) -> Self {
        let nodes = u32::try_from(hosts.len()).expect("few nodes");
        let is_free = |subnet: &u8| hosts.iter().all(|host| !host.octets().starts_with(&[10, 0, *subnet]));
        let client_subnet = (1..u8::MAX).find(is_free).expect("few nodes");
        let mut ports = Self::fixed(nodes).ports;
        ports.extend((1..=nodes).map(|node| ((node, PortKind::Client), port)));
        Self { ports, hosts, client_subnet }
    }

    /// Picks unused ports on the host for `nodes` nodes.
    pub fn free(nodes: u32) -> io::Result<Self> {
        /// The number of ports that this process has tried. Its concurrent runs must not pick the same one.
        static TRIED: AtomicUsize = AtomicUsize::new(0);
        let first = std::process::id() as usize * PORTS_PER_PROCESS;
        let next = || HOST_PORTS.clone().nth((first + TRIED.fetch_add(1, Relaxed)) % HOST_PORTS.len());
        let mut unused = std::iter::from_fn(next)
            .take(HOST_PORTS.len())
            .filter(|port| TcpListener::bind((Ipv4Addr::LOCALHOST, *port)).is_ok());
        let places = (1..=nodes).flat_map(|node| PortKind::ALL.map(|kind| (node, kind)));
        let ports = places.map(|place| Ok((place, unused.next().ok_or(io::ErrorKind::AddrInUse)?)));
        Ok(Self { ports: ports.collect::<io::Result<_>>()?, hosts: Vec::new(), client_subnet: 0 })
    }

    #[inline]
    pub fn has_own_addresses(&self) -> bool {
        !self.hosts.is_empty()
    }

    /// Returns the address of a server.
    #[inline]
    pub fn host(&self, node: u32) -> Ipv4Addr {
        self.hosts.get(node as usize - 1).copied().unwrap_or(Ipv4Addr::LOCALHOST)
    }

    /// Returns the IP address of a node's clients, for clusters where each machine has its own address.
    #[inline]
    pub fn client_host(&self, node: u32) -> Ipv4Addr {
        Ipv4Addr::new(10, 0, self.client_subnet, u8::try_from(node).expect("few nodes"))
    }

    /// Returns the port of a server.
    #[inline]
    pub fn of(&self, node: u32, kind: PortKind) -> u16 {
        self.ports[&(node, kind)]
    }

    /// Returns the routing table for each node.
    pub fn routes(&self, nodes: u32) -> Vec<Routes> {
        if self.has_own_addresses() {
            return (0..nodes).map(|_| Routes::default()).collect();
        }
        let routes = Routes::default();
        self.ports.iter().for_each(|((node, _), port)| routes.reserve(*node, *port));
        vec![routes; nodes as usize]
    }

    /// Classifies `address` as one of the node's configured ports, or as another bound address.
    #[inline]
    pub fn target(&self, node: u32, address: SocketAddr) -> Target {
        let is_named = |kind: &PortKind| address == (Ipv4Addr::LOCALHOST, self.of(node, *kind)).into();
        PortKind::ALL.into_iter().find(is_named).map_or(Target::Address(address), Target::Port)
    }

    /// Returns the ports of all servers except `node`, keyed by node and port kind.
    pub fn of_others(&self, node: u32) -> impl Iterator<Item = ((u32, PortKind), u16)> {
        self.ports.iter().filter(move |((other, _), _)| *other != node).map(|(place, port)| (*place, *port))
    }

    /// Overrides the port used to reach a server.
    pub fn replace(&mut self, place: (u32, PortKind), port: u16) {
        self.ports.insert(place, port);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_kernel_does_not_hand_out_the_port_of_a_server_that_is_down() {
        let picked = [Ports::free(3).unwrap(), Ports::free(3).unwrap()];
        let ports: std::collections::BTreeSet<u16> =
            picked.iter().flat_map(|one| one.ports.values().copied()).collect();
        assert_eq!(ports.len(), 12);
        assert!(ports.iter().all(|port| *port < 32_768), "{ports:?}");
    }
}
