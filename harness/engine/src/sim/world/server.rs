//! The traits that the simulated world requires of a node: its message and event kinds, its client, and its disk
//! encoding.
//!
//! Both built-in servers and users' nodes implement them, so the same world runs both.

use std::fmt::Debug;

use crate::facts::{DiskRecord, Finding, ServerEventKind, TraceEvent};
use crate::sim::flow::Flow;
use serde::Serialize;
use serde::de::DeserializeOwned;
use squall_checker::Violation;
use squall_model::breach::Breach;
use squall_model::encoding::encode_onto;
use squall_model::node::{Node, NodeId};
use squall_model::server_view::ServerView;
use squall_model::sharding::Change;

/// A message between two nodes.
pub(crate) trait Payload: Clone + Debug + 'static {
    /// Returns the name of the message's kind, for filters and statistics.
    fn kind(&self) -> &'static str;

    /// Builds the trace entry for this message. The caller fills in the time, the nodes, the kind and the full content.
    fn traced(&self) -> TraceEvent;

    /// Returns the flow within which the message keeps its order.
    fn flow(&self) -> Flow {
        Flow::Link
    }

    /// Appends the message's encoding, whose checksum goes into the run digest.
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

    /// Builds the trace entry for this event. The caller fills in the time, node and kind.
    fn traced(&self) -> TraceEvent {
        TraceEvent { detail: format!("{self:?}"), ..TraceEvent::default() }
    }

    /// Returns true if this event matches the trigger event name `event`.
    fn is(&self, event: &str) -> bool {
        self.kind() == event
    }

    /// Describes a notable event for the history. Returns `None` for events that appear only in the trace.
    fn describe_notable(&self) -> Option<String>;

    /// Converts a notable event for the history. Returns `None` for events that appear only in the trace.
    fn event_kind(&self) -> Option<ServerEventKind> {
        Some(ServerEventKind::Reported { kind: self.kind().into(), detail: self.describe_notable()? })
    }

    /// Returns the findings to report when this event violates an invariant.
    fn findings(&self, violation: Violation) -> Vec<Finding> {
        vec![violation.into()]
    }
}

/// The conversion between the records of a node and the bytes on its disk.
pub(crate) trait RecordCodec<R>: Debug + Default {
    /// Appends the encoding of a record.
    fn encode(&mut self, record: &R, bytes: &mut Vec<u8>);

    /// Decodes a record. Returns `None` if the bytes are corrupt.
    fn decode(&self, bytes: &[u8]) -> Option<R>;
}

/// The codec for serializable records.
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
    /// The codec that encodes the node's records on disk.
    type Codec: RecordCodec<Self::Record>;
}

/// A node through which a client talks to the servers.
pub(crate) trait ClientOfServers: HostableNode {
    /// Returns the invocation that applies a configuration change. Only clients of a sharded cluster support this.
    fn administer(change: Change) -> Self::Invocation;

    /// Returns true if the response indicates that a configuration change took effect.
    fn has_changed(answer: &Self::Answer) -> bool;

    /// Returns true if the client gives up on its operation when this timer fires.
    fn gives_up(_timer: Self::Timer) -> bool {
        false
    }
}

/// Invariant monitors that observe the events of all servers.
pub(crate) trait EventMonitors<E> {
    /// Checks the next event of a server.
    ///
    /// # Errors
    ///
    /// Returns the invariant that the event violates.
    fn observe(&mut self, server: NodeId, event: &E) -> Result<(), Breach>;

    /// Notifies the monitors that a server's disk was wiped or corrupted.
    fn expect_learner(&mut self, server: NodeId);
}

/// A server that the simulated world can run.
pub(crate) trait Server: HostableNode<Message: Payload> + ServerView {
    /// The node through which a client talks to servers of this type.
    type Client: ClientOfServers<Message = Self::Message>;
    /// The invariant monitors for this server type.
    type Monitors: EventMonitors<Self::Event>;
    /// Describes a record of the disk, if the trace should show what the server reads when it restarts.
    const TRACED_RECORD: Option<fn(&Self::Record) -> DiskRecord> = None;

    /// Describes the data on which a user's replicas must agree.
    fn contents(&self) -> Option<String> {
        None
    }

    /// Kills the server's processes. Returns the messages that its kernel still sends, each with its receiver.
    fn kill(&mut self) -> Vec<(NodeId, Self::Message)> {
        Vec::new()
    }

    /// Returns true if the server's kernel would not pass this message to any program now.
    fn discards(&self, _message: &Self::Message) -> bool {
        false
    }

    /// Returns a message that only makes a server with a machine run.
    fn wakeup() -> Option<Self::Message> {
        None
    }

    /// Returns the kernel's responses to a message that arrives after the server's processes were killed.
    fn refusals(_message: &Self::Message) -> Vec<Self::Message> {
        Vec::new()
    }
}
