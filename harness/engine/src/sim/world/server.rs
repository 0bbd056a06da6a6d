//! The parts of a node that the simulated world must know: the kinds of its messages and events, the client that talks to
//! it, and the encoding of its disk.
//!
//! The servers of the built-in cluster and the nodes of users have these parts in common, so that one world runs both.

use std::fmt::Debug;

use crate::facts::{Content, Finding, Happening, TraceEvent};
use serde::Serialize;
use serde::de::DeserializeOwned;
use squall_checker::Violation;
use squall_model::breach::Breach;
use squall_model::encoding::encode_onto;
use squall_model::ids::TransactionId;
use squall_model::node::{Node, NodeId};
use squall_model::server_view::ServerView;
use squall_model::sharding::Change;

/// A message between two nodes.
pub(crate) trait Payload: Clone + Debug + 'static {
    /// Returns the name of the message's kind, for filters and statistics.
    fn kind(&self) -> &'static str;

    /// Returns the requests of clients that the message carries, for the trace.
    fn requests(&self) -> Vec<TransactionId>;

    /// Returns the parts of the message on which the rules of explanations depend.
    fn content(&self) -> Option<Content>;

    /// Appends the encoding of the message. Its checksum is part of the digest of a run.
    fn encode_onto(&self, bytes: &mut Vec<u8>);

    /// Returns true if the messages are equal, so that they have the same encoding.
    fn is_same(&self, _other: &Self) -> bool {
        false
    }
}

/// An event that a node reports.
pub(crate) trait ReportedEvent: Clone + Debug {
    /// Returns the name of the event's kind.
    fn kind(&self) -> &'static str;

    /// Describes the event for the trace, which adds its time, its node and its kind.
    fn traced(&self) -> TraceEvent {
        TraceEvent { detail: format!("{self:?}"), ..TraceEvent::default() }
    }

    /// Returns true if a trigger that names `event` waits for this one.
    fn is(&self, event: &str) -> bool {
        self.kind() == event
    }

    /// Describes an event that every history shows. Returns `None` for all other events, which only the trace contains.
    fn describe_notable(&self) -> Option<String>;

    /// Returns the event as every history shows it; `None` if only the trace contains it.
    fn happening(&self) -> Option<Happening> {
        Some(Happening::Reported { kind: self.kind().into(), detail: self.describe_notable()? })
    }

    /// Returns the findings of the run if this event breaks an invariant.
    fn findings(&self, violation: Violation) -> Vec<Finding> {
        vec![violation.into()]
    }
}

/// The conversion between the records of a node and the bytes on its disk.
pub(crate) trait RecordCodec<R>: Debug + Default {
    /// Appends the encoding of a record.
    fn encode(&mut self, record: &R, bytes: &mut Vec<u8>);

    /// Decodes a record. Returns `None` if the bytes are damaged.
    fn decode(&self, bytes: &[u8]) -> Option<R>;
}

/// The codec of records that can be serialized.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct SerializedRecords;

impl<R: Serialize + DeserializeOwned> RecordCodec<R> for SerializedRecords {
    fn encode(&mut self, record: &R, bytes: &mut Vec<u8>) {
        encode_onto(record, bytes);
    }

    fn decode(&self, bytes: &[u8]) -> Option<R> {
        postcard::from_bytes(bytes).ok()
    }
}

/// A node that the simulated world can host, as a server or as a client.
pub(crate) trait HostableNode: Node<Event: ReportedEvent> {
    /// The codec of the node's disk.
    type Codec: RecordCodec<Self::Record>;
}

/// A node through which a client talks to the servers.
pub(crate) trait ClientOfServers: HostableNode {
    /// Returns the invocation that changes the configuration of a sharded cluster. Only clients of such a cluster have one.
    fn administer(change: Change) -> Self::Invocation;

    /// Returns true if the answer says that a change of the configuration took effect.
    fn has_changed(answer: &Self::Answer) -> bool;

    /// Returns true if the client gives up on its operation when this timer fires.
    fn gives_up(_timer: Self::Timer) -> bool {
        false
    }
}

/// Checks of the events of all servers.
pub(crate) trait EventMonitors<E> {
    /// Checks the next event of a server.
    ///
    /// # Errors
    ///
    /// The invariant that the event breaks.
    fn observe(&mut self, server: NodeId, event: &E) -> Result<(), Breach>;

    /// Tells the monitors that a server's disk was wiped or damaged.
    fn expect_learner(&mut self, server: NodeId);
}

/// A server that the simulated world can run.
pub(crate) trait Server: HostableNode<Message: Payload> + ServerView {
    /// The node through which a client talks to servers of this type.
    type Client: ClientOfServers<Message = Self::Message>;
    /// The checks of the events of all servers.
    type Monitors: EventMonitors<Self::Event>;

    /// Describes the data that the replicas of a user must have in common.
    fn contents(&self) -> Option<String> {
        None
    }

    /// Ends the processes of the server. Returns the messages that its kernel still sends, each with its receiver.
    fn kill(&mut self) -> Vec<(NodeId, Self::Message)> {
        Vec::new()
    }

    /// Returns the answers that the kernel of a server without processes gives to a message.
    fn refusals(_message: &Self::Message) -> Vec<Self::Message> {
        Vec::new()
    }
}
