//! Networking for nodes that all share the loopback interface.
//!
//! Squall intercepts each connection that a program makes to another server. In simulated time, the tracer redirects
//! all of them to one listener. In real time, there is a proxy listener for each remote port, and programs are given
//! the proxy ports.

use std::io;
use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream};
use std::sync::Arc;
use std::time::Duration;

use squall_tracer::{Routes, Traffic, isolate_network, settle_network, widen};

use crate::network::connection::{Connection, relay};
use crate::network::packets::Datagram;
use crate::network::{Launch, Network, Outgoing, Side};
use crate::running::node_program::NodeProgram;
use crate::servers::server_run::ServerRun;
use squall_cluster_file::ports::{PortKind, Ports, Target};

/// The base port for the per-node listeners that receive redirected connections.
/// It is in Linux's ephemeral range, on which no server can rely.
const LISTENERS: u16 = 32_768;
/// The first source port for connections to servers. Each node gets `SOURCES_PER_NODE` ports, which programs
/// can bind all the same.
const SOURCES: u16 = 10_000;
const SOURCES_PER_NODE: u16 = 1_000;

#[derive(Debug)]
pub(crate) struct SharedNetwork {
    run: Arc<ServerRun>,
    node: u32,
    ports: Ports,
    /// The listeners that intercept outbound connections. In real time, there is one per remote port.
    listeners: Vec<(TcpListener, Option<(u32, PortKind)>)>,
    outgoing: Vec<Outgoing>,
    /// The number of connections that were opened to the server.
    sources: u16,
}

impl SharedNetwork {
    /// Opens the listeners for connections to other servers.
    pub(crate) fn new(run: &Arc<ServerRun>, node: u32) -> io::Result<Self> {
        let (ports, listeners, outgoing) = (run.ports.clone(), Vec::new(), Vec::new());
        let mut network = Self { run: Arc::clone(run), node, ports, listeners, outgoing, sources: 0 };
        let listen = |listener: TcpListener| {
            listener.set_nonblocking(true)?;
            widen(&listener);
            io::Result::Ok(listener)
        };
        if !run.is_in_real_time() {
            isolate_network().map_err(io::Error::other)?;
            network.listeners.push((listen(relay(network.listener_port())?)?, None));
        } else if !run.cluster.is_direct {
            for (place, _) in run.ports.of_others(node) {
                let listener = listen(TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?)?;
                network.ports.replace(place, listener.local_addr()?.port());
                network.listeners.push((listener, Some(place)));
            }
        }
        Ok(network)
    }

    fn listener_port(&self) -> u16 {
        LISTENERS + u16::try_from(self.node).expect("few nodes")
    }

    /// Opens a connection from an unused source port.
    fn open(&mut self, to: SocketAddr) -> io::Result<Connection> {
        if self.run.is_in_real_time() {
            return Connection::open(to, 0);
        }
        self.run.routes(self.node).real().balance(to.port(), None);
        let node = u16::try_from(self.node).expect("few nodes") % ((u16::MAX - SOURCES) / SOURCES_PER_NODE);
        let source = || {
            self.sources = (self.sources + 1) % SOURCES_PER_NODE;
            SOURCES + node * SOURCES_PER_NODE + self.sources
        };
        // A long-lived connection may still be using the port.
        let is_taken = |result: &io::Result<_>| {
            result.as_ref().is_err_and(|error: &io::Error| error.kind() == io::ErrorKind::AddrInUse)
        };
        // A socket whose source is its destination would connect to itself.
        let sources =
            std::iter::repeat_with(source).take(SOURCES_PER_NODE.into()).filter(|port| *port != to.port());
        let mut opened = sources.map(|port| Connection::open(to, port));
        opened.find(|result| !is_taken(result)).unwrap_or_else(|| Err(io::ErrorKind::AddrInUse.into()))
    }
}

impl Network for SharedNetwork {
    fn ports(&self) -> &Ports {
        &self.ports
    }

    fn start(&mut self, _side: Side, program: &mut NodeProgram, launch: &Launch<'_>) -> Result<(), String> {
        launch(program)?;
        if let Some(program) = program.simulated() {
            // This network does not support snapshots, because Squall holds its own sockets in it.
            let routes = self.run.routes(self.node).real();
            program.ask((), |program| program.join_network(&routes, self.node, self.listener_port()));
        }
        Ok(())
    }

    fn collect_traffic(&mut self, _side: Side, program: &mut NodeProgram, _now: Duration) {
        let connection =
            |accepted: io::Result<(TcpStream, _)>| accepted.and_then(|(socket, _)| Connection::new(socket));
        if let Some(program) = program.simulated() {
            for traffic in program.ask((), squall_tracer::Program::take_traffic) {
                self.outgoing.extend(match traffic {
                    // If there is nothing to accept, the program has already abandoned the connection.
                    Traffic::Connection { node, to } => {
                        connection(self.listeners[0].0.accept()).ok().map(|connection| {
                            Outgoing::Connection(node, self.ports.target(node, to), connection)
                        })
                    }
                    Traffic::Datagram { node, from, to, bytes } => Some(Outgoing::Datagram(
                        node,
                        Datagram { from, to, bytes: bytes.into(), is_icmp: false },
                    )),
                });
            }
            return;
        }
        for (listener, to) in &self.listeners {
            let (node, kind) = to.expect("in real time, each listener is for one port");
            let accepted = std::iter::from_fn(|| connection(listener.accept()).ok());
            self.outgoing.extend(
                accepted.map(|connection| Outgoing::Connection(node, Target::Port(kind), connection)),
            );
        }
    }

    fn note_kill(&mut self, _now: Duration) {
        if !self.run.is_in_real_time() {
            settle_network();
        }
    }

    fn take_outgoing(&mut self) -> Vec<Outgoing> {
        std::mem::take(&mut self.outgoing)
    }

    fn deliver(&mut self, Datagram { from, to, bytes, .. }: &Datagram) {
        self.run.routes(self.node).real().balance(to.port(), None);
        if let Err(error) = Routes::deliver(*from, *to, bytes) {
            let text = format!(
                "UDP to n{} was not delivered: {error}; Squall needs the capability NET_RAW",
                self.node
            );
            self.run.programs.gaps.add_fatal(text);
        }
    }

    fn connect(&mut self, target: Target) -> io::Result<Connection> {
        let usual = |port| (Ipv4Addr::LOCALHOST, port).into();
        match target {
            Target::Port(kind) => self.open(usual(self.run.ports.of(self.node, kind))),
            // The sender's `connect` already succeeded, so it will not fall back to IPv4 on its own.
            Target::Address(address) if address.is_ipv6() => {
                self.open(address).or_else(|_| self.open(usual(address.port())))
            }
            Target::Address(address) => self.open(address),
            Target::Between(..) => unreachable!("only nodes with addresses of their own send this"),
        }
    }
}
