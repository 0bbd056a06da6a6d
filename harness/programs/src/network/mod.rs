//! The network of a node, as its programs and the simulated world use it. There are two kinds: all nodes share the loopback
//! interface, or each machine has an address of its own.

pub(crate) mod connection;
pub(crate) mod own_network;
pub(crate) mod packets;
pub(crate) mod payloads;
pub(crate) mod peers;
pub(crate) mod pieces;
pub(crate) mod shared_network;
pub(crate) mod wire;

use std::fmt;
use std::io;
use std::time::Duration;

use crate::cluster::ports::{Ports, Target};
use crate::network::connection::Connection;
use crate::network::packets::Datagram;
use crate::network::wire::Wire;
use crate::running::node_program::NodeProgram;
use crate::snapshots::taped::TapedRoutes;

/// One of the two machines of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Side {
    Server,
    /// The machine of the client programs that ask this node.
    Clients,
}

/// Something that a program has begun to send to another machine, with the number of its node.
#[derive(Debug)]
pub(crate) enum Outgoing {
    Connection(u32, Target, Connection),
    Datagram(u32, Datagram),
}

/// The network of the client programs that ask one node.
#[derive(Debug)]
pub(crate) struct ClientsSide {
    wire: Wire,
    routes: TapedRoutes,
}

/// The function that starts a program.
pub(crate) type Launch<'a> = dyn Fn(&mut NodeProgram) -> Result<(), String> + 'a;

/// The network of a node, from its start to its crash.
pub(crate) trait Network: fmt::Debug {
    /// Returns the ports of all servers, as the programs of this node reach them.
    fn ports(&self) -> &Ports;

    /// Starts a program on one of the node's machines.
    fn start(&mut self, side: Side, program: &mut NodeProgram, launch: &Launch<'_>) -> Result<(), String>;

    /// Takes what a program of a machine has sent in its last turn.
    fn note_turn(&mut self, side: Side, program: &mut NodeProgram, now: Duration);

    /// Takes what the kernel has sent when it has closed the sockets of killed processes.
    fn note_kill(&mut self, now: Duration);

    /// Returns what programs have begun to send to other machines since the last call.
    fn take_outgoing(&mut self) -> Vec<Outgoing>;

    /// Returns true if something may have reached a program since the last call, without a message of the simulated world.
    fn take_has_delivered(&mut self) -> bool {
        false
    }

    /// Delivers a datagram of another machine.
    fn deliver(&mut self, datagram: &Datagram);

    /// Opens a connection to a machine of this node.
    fn connect(&mut self, target: Target) -> io::Result<Connection>;

    /// Removes and returns the network of the client programs, if it can outlive the crash of this node.
    fn take_clients_side(&mut self) -> Option<ClientsSide> {
        None
    }

    /// Takes over the network that the client programs had before the last crash.
    fn adopt(&mut self, _side: ClientsSide) {}
}
