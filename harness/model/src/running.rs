//! Snapshots of running nodes and in-flight messages, taken from a simulation as the initial state for model checking.

use alloc::vec::Vec;

use crate::node::{Micros, Node, NodeId, Stored};

/// A running server or client, including its configuration, disk and timers.
#[derive(Clone, Debug)]
pub struct RunningNode<N: Node> {
    /// The settings of the node.
    pub config: N::Config,
    /// The state of the node.
    pub node: N,
    /// The node's disk records, all of which are durable.
    pub disk: Vec<Stored<N::Record>>,
    /// The armed timers, each with the time that is left until it fires.
    pub timers: Vec<(N::Timer, Micros)>,
    /// The number of times that the node has been started.
    pub incarnation: u64,
}

/// A message with its sender and receiver.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Envelope<M> {
    /// The sender.
    pub from: NodeId,
    /// The receiver.
    pub to: NodeId,
    /// The content.
    pub message: M,
}
