//! The addresses and ports of a cluster's servers.
//!
//! In simulated time, each run has a private network, so addresses and ports are fixed. In real time, servers use free
//! ports on the host and reach each other through proxy ports that Squall listens on.

use std::collections::BTreeMap;
use std::io;
use std::net::{Ipv4Addr, SocketAddr, SocketAddrV4, TcpListener};

use squall_tracer::Routes;

/// The base port number for peer traffic in simulated time.
const PEER_PORTS: u16 = 21_000;
/// The base port number for client traffic in simulated time.
const CLIENT_PORTS: u16 = 22_000;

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
        let places = (1..=nodes).flat_map(|node| PortKind::ALL.map(|kind| (node, kind)));
        // Keep all listeners open at once so that no port is assigned twice.
        let listeners: Vec<_> = places
            .map(|place| Ok((place, TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?)))
            .collect::<io::Result<_>>()?;
        let port = |(place, listener): (_, TcpListener)| Ok((place, listener.local_addr()?.port()));
        Ok(Self {
            ports: listeners.into_iter().map(port).collect::<io::Result<_>>()?,
            hosts: Vec::new(),
            client_subnet: 0,
        })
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
