//! Connects a node's programs to the simulated network. There are two implementations: either all nodes share the
//! loopback interface, or each machine has its own IP address.

pub(crate) mod connection;
pub(crate) mod keepalive;
pub(crate) mod labels;
mod name_server;
pub(crate) mod own_network;
pub(crate) mod packets;
pub(crate) mod payload_masks;
pub(crate) mod payloads;
pub(crate) mod peer_message;
pub(crate) mod peers;
mod retransmission;
pub(crate) mod shaping;
pub(crate) mod shared_network;
mod stream_index;
pub(crate) mod test_traffic;
mod unacknowledged;
pub(crate) mod wire;

use std::fmt;
use std::io;
use std::time::Duration;

use crate::network::connection::Connection;
use crate::network::packets::Datagram;
use crate::network::test_traffic::TestTraffic;
use crate::network::wire::Wire;
use crate::running::node_program::NodeProgram;
use crate::snapshots::logged::LoggedRoutes;
use squall_cluster_file::ports::{Ports, Target};

/// Selects a node's server machine or its client machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Side {
    Server,
    /// The machine that runs this node's client programs.
    Clients,
}

/// A new outbound connection or datagram from a program, with the destination node's number.
#[derive(Debug)]
pub(crate) enum Outgoing {
    Connection(u32, Target, Connection),
    Datagram(u32, Datagram),
}

/// The network state of one node's client programs.
#[derive(Debug)]
pub(crate) struct ClientsSide {
    wire: Wire,
    routes: LoggedRoutes,
}

/// The function that starts a program.
pub(crate) type Launch<'a> = dyn Fn(&mut NodeProgram) -> Result<(), String> + 'a;

/// A node's network connectivity, which lasts from boot until the node crashes.
pub(crate) trait Network: fmt::Debug {
    /// Returns the ports that this node's programs use to reach each server.
    fn ports(&self) -> &Ports;

    /// Starts a program on one of the node's machines.
    fn start(&mut self, side: Side, program: &mut NodeProgram, launch: &Launch<'_>) -> Result<(), String>;

    /// Collects the traffic that a program sent during its last time slice.
    fn collect_traffic(&mut self, side: Side, program: &mut NodeProgram, now: Duration);

    /// Attributes the connections that client programs have just asked for to the one that has run last.
    fn attribute_connections(&mut self, _traffic: &TestTraffic) {}

    /// Returns true if a client program has listened on a port.
    fn have_clients_listened(&self) -> bool {
        false
    }

    /// Collects the packets that the kernel sent while closing the sockets of killed processes.
    fn note_kill(&mut self, now: Duration);

    /// Drains and returns the new outbound connections and datagrams.
    fn take_outgoing(&mut self) -> Vec<Outgoing>;

    /// Returns true if, since the last call, a program may have received data other than through a simulated message.
    fn take_has_delivered(&mut self) -> bool {
        false
    }

    /// Delivers a datagram from another machine.
    fn deliver(&mut self, datagram: &Datagram);

    /// Opens a connection to this node's server or client machine.
    fn connect(&mut self, target: Target) -> io::Result<Connection>;

    /// Resets the connections of Squall's built-in clients to this node's server, and returns their number.
    fn reset_built_in_clients(&mut self) -> usize {
        0
    }

    /// Detaches and returns the client programs' network, if it can survive a crash of this node.
    fn take_clients_side(&mut self) -> Option<ClientsSide> {
        None
    }

    /// Reattaches the network that the client programs used before the last crash.
    fn adopt(&mut self, _side: ClientsSide) {}
}
