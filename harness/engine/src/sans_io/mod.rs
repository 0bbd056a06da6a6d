//! Support for sans-IO nodes: libraries that have no tasks, sockets or clocks of their own.
//!
//! Most consensus libraries work this way: they take ticks, messages and requests as input and return messages. Such a
//! node implements [`SansIoNode`] and runs in the same simulated world as the built-in cluster, under the same faults.

mod client;
mod exploration;
mod host;
mod io;
mod message;
mod system;

use std::fmt::Debug;

use crate::facts::Content;
use crate::sim::Flow;
use squall_checker::Spec;
use squall_model::ids::{ClientId, TransactionId};
use squall_model::node::Stored;

pub use exploration::{Explorable, SansIoExploration};
pub use host::Blame;
pub use io::Io;
pub use system::{SansIo, sans_io};

/// The operation type of node type `N`.
pub type OperationOf<N> = <<N as SansIoNode>::Spec as Spec>::Op;
/// The operation result type of node type `N`.
pub type ResultOf<N> = <<N as SansIoNode>::Spec as Spec>::Ret;

/// A node that has no tasks, sockets or clocks of its own, such as a wrapper around a consensus library.
///
/// Squall calls a node's methods one at a time. The node uses its [`Io`] to send messages, reply to clients and write
/// records to disk. Nodes are numbered from 1, matching the names `n1`, `n2` and so on.
///
/// A node must not share state with other nodes or runs. It may use `rand`, `HashMap`, `Instant` and `SystemTime`,
/// which use simulated randomness and time on Linux. Clock faults affect `SystemTime`, ticks and [`Io::now`], but not
/// `Instant`.
pub trait SansIoNode: Sized + 'static {
    /// The specification of the operations that clients request, such as [`KvSpec`](squall_checker::kv::KvSpec).
    type Spec: Spec<State: 'static> + 'static;
    /// A message between two nodes. It need not be serializable.
    type Message: Clone + Debug + 'static;
    /// A record on the node's disk. It need not be serializable. Use `()` if the node has no disk.
    type Record: Clone + Debug + 'static;

    /// Handles a clock tick. The first tick arrives within one tick interval of booting.
    fn tick(&mut self, io: &mut Io<Self>);

    /// Handles a message from another node.
    fn receive(&mut self, from: u64, message: Self::Message, io: &mut Io<Self>);

    /// Handles a client request. Respond with [`Io::reply`], in this call or a later one.
    fn request(&mut self, id: RequestId, operation: OperationOf<Self>, io: &mut Io<Self>);

    /// Returns true if the node considers itself the leader. Used to target faults at the leader.
    fn is_leader(&self) -> bool;

    /// Returns the node's term, ballot or view. If several nodes claim leadership, the highest term wins.
    fn term(&self) -> u64 {
        0
    }

    /// Returns the term to show to people, or `None` if [`term`](Self::term) is not the protocol's own number.
    #[doc(hidden)]
    fn shown_term(&self) -> Option<u64> {
        Some(self.term()).filter(|term| *term > 0)
    }

    /// Handles the completion of a [flush](Io::flush). All records written before that flush are now durable.
    fn flushed(&mut self, _flush: u64, _io: &mut Io<Self>) {}

    /// Handles a peer's reconnection after messages on the old connection were lost. Called before the first message on
    /// the new connection, and only with [ordered links](SansIo::ordered_links).
    fn reconnected(&mut self, _peer: u64, _io: &mut Io<Self>) {}

    /// Returns the name of a message's kind, for traces and statistics.
    fn kind(_message: &Self::Message) -> &'static str {
        "message"
    }

    /// Kills the processes of a node that represents a machine. Returns the messages that its kernel still sends, each
    /// with its receiver.
    #[doc(hidden)]
    fn kill(&mut self) -> Vec<(u64, Self::Message)> {
        Vec::new()
    }

    /// Returns the responses that a killed node's kernel sends to a message until the node restarts.
    #[doc(hidden)]
    fn refusals(_message: &Self::Message) -> Vec<Self::Message> {
        Vec::new()
    }

    /// Returns a message that only makes a node that represents a machine run.
    #[doc(hidden)]
    fn wakeup_message() -> Option<Self::Message> {
        None
    }

    /// Returns the flow within which a message keeps its order.
    #[doc(hidden)]
    fn message_flow(_message: &Self::Message) -> Flow {
        Flow::Link
    }

    /// Returns true if the node's kernel would not pass this message to any program now.
    #[doc(hidden)]
    fn discards_message(&self, _message: &Self::Message) -> bool {
        false
    }

    /// Extracts the message fields that failure explanations need.
    #[doc(hidden)]
    fn content(_message: &Self::Message) -> Option<Content> {
        None
    }

    /// Appends the parts of a message to include in the run digest; by default, its kind. Runs are considered identical
    /// if these parts match for all messages.
    fn digest(message: &Self::Message, bytes: &mut Vec<u8>) {
        bytes.extend_from_slice(Self::kind(message).as_bytes());
    }

    /// Describes the data on which all replicas must eventually agree. Squall compares the descriptions once all faults
    /// have ended and all operations have completed.
    fn contents(&self) -> Option<String> {
        None
    }
}

/// The id of a client request, unique within a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RequestId(pub u64);

impl RequestId {
    /// Returns the id used in the trace: the client's process and the request's sequence number.
    fn in_trace(self) -> TransactionId {
        TransactionId { client: ClientId(self.0 >> 32 << 32), seq: self.0 & u64::from(u32::MAX) }
    }
}

/// The data passed to a node when it boots, initially or after a crash.
#[derive(Clone, Debug)]
pub struct Boot<R> {
    /// This node's number, starting at 1.
    pub node: u64,
    /// The ids of all nodes in the cluster.
    pub nodes: Vec<u64>,
    /// How many times this node has booted before.
    pub restarts: u64,
    /// The records on the node's disk, in write order. Corrupt records are marked.
    pub disk: Vec<Stored<R>>,
}

impl<R> Boot<R> {
    /// Returns the records on the node's disk.
    ///
    /// # Panics
    ///
    /// Panics if a record is corrupt. Use [`disk`](Self::disk) if the node handles corruption.
    pub fn records(self) -> impl Iterator<Item = R> {
        self.disk.into_iter().map(|stored| {
            assert!(stored.intact, "a record on the disk is corrupted");
            stored.record.expect("an intact record can be read")
        })
    }
}
