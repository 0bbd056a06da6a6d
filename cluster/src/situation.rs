//! A whole cluster at one moment of a run. A simulation produces it, and a search of all schedules begins with it.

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

/// The servers of a cluster, by its mode.
#[derive(Clone, Debug)]
pub enum RunningServers {
    /// The server of mode single.
    Single(Vec<RunningNode<Single>>),
    /// The replicas of mode paxos.
    Paxos(Vec<RunningNode<Replica>>),
    /// The view service and the servers of mode primary-backup.
    PrimaryBackup(Vec<RunningNode<PrimaryBackupHost>>),
    /// The hosts of mode sharded.
    Sharded(Vec<RunningNode<Host>>),
}

/// The beginning or the end of a client's request.
#[derive(Clone, Debug)]
pub enum ClientEvent {
    /// The client begins a request.
    Invoked(Operation),
    /// The client gets an answer, or gives up.
    Answered(ClientAnswer),
}

/// A cluster at a moment in which all servers run and none waits for its disk.
#[derive(Clone, Debug)]
pub struct Situation {
    /// The servers, in the order of their addresses.
    pub servers: RunningServers,
    /// The clients, in the order of their addresses. The administrator of a sharded cluster is the last one.
    pub clients: Vec<RunningNode<ClientNode>>,
    /// The messages under way, in the order of their sending.
    pub messages: Vec<Envelope<Message>>,
    /// The monitors, which have seen all events so far.
    pub monitors: Monitors,
    /// The requests and answers so far, each with its client.
    pub history: Vec<(NodeId, ClientEvent)>,
}
