//! Networking for a node whose machines have their own IP addresses. All packets pass through the machine's
//! [link](Wire).

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr, SocketAddrV4};
use std::sync::Arc;
use std::time::Duration;

use squall_tracer::Routes;

use crate::network::connection::Connection;
use crate::network::name_server::{Query, is_for_name_server};
use crate::network::packets::Datagram;
use crate::network::test_traffic::{ConnectionWatch, TestTraffic};
use crate::network::wire::{OutboundEvent, Wire};
use crate::network::{ClientsSide, Launch, Network, Outgoing, Side};
use crate::running::node_program::NodeProgram;
use crate::servers::server_run::ServerRun;
use crate::snapshots::logged::LoggedRoutes;
use crate::snapshots::replay_log::Slot;
use squall_cluster_file::ports::{PortKind, Ports, Target};

/// Source ports for Squall's built-in clients. They are below the ephemeral port range that programs use.
const SOURCES: std::ops::Range<u16> = 10_000..30_000;

/// The address at which the connections of a project's tests to localhost leave their machine.
const GATEWAY: Ipv4Addr = Ipv4Addr::new(10, 0, 255, 252);

/// The maximum number of outside hosts that get a note, per boot of a node.
const OUTSIDE_HOSTS_MAX: usize = 10;

/// How long Linux keeps a connection in `TIME_WAIT` after closing it first.
const TIME_WAIT: Duration = Duration::from_mins(1);

#[derive(Debug)]
pub(crate) struct OwnNetwork {
    run: Arc<ServerRun>,
    node: u32,
    server: Wire,
    /// The client machine's network link, created when its first program starts.
    clients: Option<Wire>,
    client_routes: LoggedRoutes,
    /// The source port most recently used by a built-in client.
    source: u16,
    /// The names that programs have failed to resolve.
    outside_hosts: BTreeSet<String>,
    /// The watches of the connections that tests have just asked for, by their sources.
    watches: BTreeMap<SocketAddrV4, ConnectionWatch>,
    /// How many of the clients' outbound datagrams belong to a test already.
    attributed_datagrams: usize,
}

impl OwnNetwork {
    pub(crate) fn new(run: &Arc<ServerRun>, node: u32) -> Result<Self, String> {
        let server = Wire::new(run.ports.host(node));
        Ok(Self {
            run: Arc::clone(run),
            node,
            server: server.map_err(|error| run.programs.note_launch(node.into(), &error))?,
            clients: None,
            client_routes: Slot::of_routes(Routes::default()),
            source: SOURCES.start,
            outside_hosts: BTreeSet::new(),
            watches: BTreeMap::new(),
            attributed_datagrams: 0,
        })
    }

    fn wires(&self) -> impl Iterator<Item = &Wire> {
        [&self.server].into_iter().chain(&self.clients)
    }

    /// Returns the link of the machine on this node that receives packets for `address`, which may be a multicast
    /// group. Also prepares the port, which several sockets may share.
    fn wire_to(&self, address: SocketAddr) -> Option<&Wire> {
        let (wire, routes) = if address.ip() == self.run.ports.client_host(self.node) {
            (self.clients.as_ref()?, &self.client_routes)
        } else {
            (&self.server, self.run.routes(self.node))
        };
        routes.ask(address, |routes| routes.balance(address.port(), Some(&wire.nic().real())));
        Some(wire)
    }

    /// Fails a DNS query, and notes which host it has asked for.
    fn refuse_query(&mut self, datagram: &Datagram) {
        let Some(Query { host, response }) = Query::parse(datagram) else { return };
        self.deliver(&response);
        if let Some(host) = host
            && self.outside_hosts.len() < OUTSIDE_HOSTS_MAX
            && self.outside_hosts.insert(host.clone())
        {
            let is_of_client = datagram.from.ip() == self.run.ports.client_host(self.node);
            let name =
                if is_of_client { "a client".into() } else { self.run.cluster.name(self.node).to_string() };
            self.run.programs.gaps.add_note(format!(
                "{name} could not resolve the host {host}; nothing outside the cluster is reachable, so add a mock \
                 with that alias if it is needed"
            ));
        }
    }

    /// Returns the service that a test means by a port of localhost: the one that publishes it, or else one that listens
    /// on it.
    fn service_at(&self, port: u16) -> Option<SocketAddrV4> {
        let members = || (1..).zip(&self.run.cluster.members);
        let published = members().find_map(|(_, member)| {
            let own = member.role.published_ports.iter().find(|own| own.on_host == Some(port))?;
            Some(SocketAddrV4::new(member.address, own.number))
        });
        published.or_else(|| {
            let (_, member) =
                members().find(|(node, _)| self.run.routes(*node).has_listened(*node, Some(port)))?;
            Some(SocketAddrV4::new(member.address, port))
        })
    }

    /// Returns the nodes that receive a packet sent to `address`.
    fn nodes_at(&self, address: IpAddr) -> Vec<u32> {
        let is_group = matches!(address, IpAddr::V4(address) if address.is_multicast() || address.octets()[2..] == [255; 2]);
        let is_reached = |node: &u32| {
            address == self.run.ports.host(*node)
                || address == self.run.ports.client_host(*node)
                || is_group && *node != self.node
        };
        let nodes: Vec<_> = (1..=self.run.cluster.machines()).filter(is_reached).collect();
        if nodes.is_empty() && !is_group {
            let text = format!(
                "{} tried to reach {address}, which is not a machine in the cluster",
                self.run.cluster.name(self.node)
            );
            self.run.programs.gaps.add_note(text);
        }
        nodes
    }
}

impl Network for OwnNetwork {
    fn ports(&self) -> &Ports {
        &self.run.ports
    }

    fn start(&mut self, side: Side, program: &mut NodeProgram, launch: &Launch<'_>) -> Result<(), String> {
        if side == Side::Clients && self.clients.is_none() {
            let wire = Wire::new(self.run.ports.client_host(self.node));
            self.clients =
                Some(wire.map_err(|error| self.run.programs.note_launch(self.node.into(), &error))?);
            if self.run.cluster.test_suite.is_some() {
                self.client_routes.ask((), |routes| routes.forward_localhost(GATEWAY));
            }
        }
        let (nic, routes) = match (side, &self.clients) {
            (Side::Clients, Some(wire)) => (wire.nic(), &self.client_routes),
            _ => (self.server.nic(), self.run.routes(self.node)),
        };
        nic.enter(|| launch(program))?;
        program
            .simulated()
            .expect("only simulated time has addresses")
            .ask((routes, &nic), |program| program.join_own_network(&routes.real(), self.node, &nic.real()));
        Ok(())
    }

    fn collect_traffic(&mut self, side: Side, _program: &mut NodeProgram, now: Duration) {
        self.clients.as_ref().filter(|_| side == Side::Clients).unwrap_or(&self.server).listen(now);
    }

    fn attribute_connections(&mut self, traffic: &TestTraffic) {
        for source in self.clients.iter().flat_map(Wire::new_sources) {
            self.watches.entry(source).or_insert_with(|| traffic.watch());
        }
        let count = |wire: &Wire| wire.count_new_datagrams(|datagram| !is_for_name_server(datagram));
        let datagrams = self.clients.as_ref().map_or(0, count);
        if std::mem::replace(&mut self.attributed_datagrams, datagrams) < datagrams {
            traffic.note_datagram();
        }
    }

    fn have_clients_listened(&self) -> bool {
        self.client_routes.has_listened(self.node, None)
    }

    fn note_kill(&mut self, now: Duration) {
        self.server.listen(now);
    }

    fn take_outgoing(&mut self) -> Vec<Outgoing> {
        let mut outgoing = Vec::new();
        self.attributed_datagrams = 0;
        for outbound_event in self.wires().flat_map(Wire::take_outbound_events).collect::<Vec<_>>() {
            match outbound_event {
                OutboundEvent::Connection(from, to, stream) => {
                    let mut connection = Connection::from(stream).watched_by(self.watches.remove(&from));
                    // Dropping the connection refuses it.
                    let Some(to) = (if *to.ip() == GATEWAY { self.service_at(to.port()) } else { Some(to) })
                    else {
                        continue;
                    };
                    let node = self.nodes_at((*to.ip()).into()).pop();
                    let is_of_client = *from.ip() == self.run.ports.client_host(self.node);
                    let caller = if is_of_client { PortKind::Client } else { PortKind::Peer };
                    node.iter().for_each(|node| connection.note_destination(*node));
                    if !is_of_client && node.is_some_and(|node| node != self.node) {
                        self.run.hardware.faults_at_work().note_dependent(self.node);
                    }
                    outgoing.extend(node.map(|node| {
                        Outgoing::Connection(node, Target::Between(from, to, caller), connection)
                    }));
                }
                OutboundEvent::Datagram(datagram) if is_for_name_server(&datagram) => {
                    self.refuse_query(&datagram)
                }
                OutboundEvent::Datagram(datagram) => {
                    let nodes = self.nodes_at(datagram.to.ip()).into_iter();
                    outgoing.extend(nodes.map(|node| Outgoing::Datagram(node, datagram.clone())));
                }
                OutboundEvent::TimeWait(address, since)
                    if *address.ip() == self.run.ports.host(self.node) =>
                {
                    let until_ns =
                        u64::try_from((since + TIME_WAIT).as_nanos()).expect("a time of this century");
                    self.run
                        .routes(self.node)
                        .ask((address, until_ns), |routes| routes.note_time_wait(address.port(), until_ns));
                }
                OutboundEvent::TimeWait(..) => {}
                OutboundEvent::Lost(words) => {
                    self.run.programs.gaps.add_fatal(format!("{} {words}", self.run.cluster.name(self.node)))
                }
            }
        }
        outgoing
    }

    fn take_has_delivered(&mut self) -> bool {
        self.wires().filter(|wire| wire.take_has_delivered()).count() > 0
    }

    fn deliver(&mut self, datagram: &Datagram) {
        self.wire_to(datagram.to).into_iter().for_each(|wire| wire.deliver(datagram));
    }

    fn connect(&mut self, target: Target) -> io::Result<Connection> {
        let (from, to) = match target {
            Target::Between(from, to, _) => (from, to),
            Target::Port(kind) => {
                let to =
                    SocketAddrV4::new(self.run.ports.host(self.node), self.run.ports.of(self.node, kind));
                let ports = (self.source + 1..SOURCES.end).chain(SOURCES);
                let mut sources =
                    ports.map(|port| SocketAddrV4::new(self.run.ports.client_host(self.node), port));
                let from = sources.find(|from| !self.server.has_connection(*from, to));
                let from = from.ok_or(io::ErrorKind::AddrInUse)?;
                self.source = from.port();
                (from, to)
            }
            Target::Address(_) => unreachable!("only nodes that share a network send this"),
        };
        let wire = self.wire_to(to.into()).ok_or(io::ErrorKind::ConnectionRefused)?;
        Ok(wire.connect(from, to)?.into())
    }

    fn reset_built_in_clients(&mut self) -> usize {
        let clients = self.run.ports.client_host(self.node);
        self.server.reset_from(|from| *from.ip() == clients && SOURCES.contains(&from.port()))
    }

    fn take_clients_side(&mut self) -> Option<ClientsSide> {
        Some(ClientsSide { wire: self.clients.take()?, routes: Arc::clone(&self.client_routes) })
    }

    fn adopt(&mut self, side: ClientsSide) {
        (self.clients, self.client_routes) = (Some(side.wire), side.routes);
    }
}
