//! A checkpoint of a whole running cluster. A simulation captures it, and the model checker uses it as its initial
//! state.

use alloc::vec::Vec;

use crate::client::{ClientAnswer, ClientNode};
use crate::invariants::Monitors;
use crate::key_value::Operation;
use crate::message::Message;
use crate::node::NodeId;
use crate::primary_backup::PrimaryBackupHost;
use crate::replica::Replica;
use crate::sharded::host::Host;
use crate::single::Single;

pub use squall_model::running::{Envelope, RunningNode};

/// The servers of a running cluster, with one variant per mode.
#[derive(Clone, Debug)]
pub enum RunningServers {
    /// The only server in `single` mode.
    Single(Vec<RunningNode<Single>>),
    /// The replicas in `paxos` mode.
    Paxos(Vec<RunningNode<Replica>>),
    /// The view service and the servers in `primary-backup` mode.
    PrimaryBackup(Vec<RunningNode<PrimaryBackupHost>>),
    /// The hosts in `sharded` mode.
    Sharded(Vec<RunningNode<Host>>),
}

/// The invocation or completion of a client request.
#[derive(Clone, Debug)]
pub enum ClientEvent {
    /// The client invoked an operation.
    Invoked(Operation),
    /// The client received a reply or timed out.
    Answered(ClientAnswer),
}

/// A checkpoint of a cluster, taken while all servers are up and none is waiting for a disk write.
#[derive(Clone, Debug)]
pub struct Situation {
    /// The servers, sorted by address.
    pub servers: RunningServers,
    /// The clients, sorted by address. In a sharded cluster, the last one is the admin client.
    pub clients: Vec<RunningNode<ClientNode>>,
    /// The in-flight messages, in the order they were sent.
    pub messages: Vec<Envelope<Message>>,
    /// The monitors, which have seen all events so far.
    pub monitors: Monitors,
    /// The invocations and completions so far, each with its client's address.
    pub history: Vec<(NodeId, ClientEvent)>,
}
