//! Nodes of users that are driven, not run: libraries without tasks, sockets and clocks of their own.
//!
//! Most consensus libraries are of this kind. They get ticks, messages and requests, and return messages. Such a node
//! implements [`DrivenNode`], and runs in the same simulated world as the servers of the built-in cluster, under the same
//! faults.

mod client;
mod exploration;
mod host;
mod io;
mod message;
mod system;

use std::fmt::Debug;

use crate::facts::Content;
use squall_checker::Spec;
use squall_model::ids::{ClientId, TransactionId};
use squall_model::node::Stored;

pub use exploration::{DrivenExploration, Explorable};
#[doc(hidden)]
pub use host::Blame;
pub use io::Io;
pub use system::{Driven, driven};

/// An operation on a system of nodes of the type `N`.
pub type OperationOf<N> = <<N as DrivenNode>::Spec as Spec>::Op;
/// The result of an operation on a system of nodes of the type `N`.
pub type ResultOf<N> = <<N as DrivenNode>::Spec as Spec>::Ret;

/// A node without tasks, sockets and clocks of its own, such as one of a consensus library.
///
/// Squall calls the functions of a node one after the other. A node answers by its [`Io`]: it sends messages, replies to
/// clients, writes records to its disk. Nodes have numbers from 1, as in the names `n1` and `n2`.
///
/// A node must not share state with other nodes or runs. It may use `rand`, `HashMap`, `Instant` and `SystemTime`: on Linux, they
/// get the random numbers and the time of the run. Faults of clocks change `SystemTime`, the ticks and [`Io::now`], but not `Instant`.
pub trait DrivenNode: Sized + 'static {
    /// The specification of the operations that clients request, such as [`KvSpec`](squall_checker::kv::KvSpec).
    type Spec: Spec<State: 'static> + 'static;
    /// A message between two nodes. It needs no encoding.
    type Message: Clone + Debug + 'static;
    /// A record on the disk of a node. It needs no encoding. Use `()` if the node has no disk.
    type Record: Clone + Debug + 'static;

    /// Handles a tick of the node's clock. A node gets its first one within the first interval.
    fn tick(&mut self, io: &mut Io<Self>);

    /// Handles a message from another node.
    fn receive(&mut self, from: u64, message: Self::Message, io: &mut Io<Self>);

    /// Handles the request of a client. [`Io::reply`] returns the result, in this call or in a later one.
    fn request(&mut self, id: RequestId, operation: OperationOf<Self>, io: &mut Io<Self>);

    /// Returns true if the node believes that it leads. Faults aim at the leader.
    fn is_leader(&self) -> bool;

    /// Returns the node's term, ballot or view. If several nodes believe that they lead, the one with the highest term counts
    /// as the leader.
    fn term(&self) -> u64 {
        0
    }

    /// Handles the end of a [flush](Io::flush): the records before the flush with this number are durable.
    fn flushed(&mut self, _flush: u64, _io: &mut Io<Self>) {}

    /// Handles a new connection from another node, after messages of the old one were lost. Its first message follows. Only
    /// [ordered links](Driven::ordered_links) have connections.
    fn reconnected(&mut self, _peer: u64, _io: &mut Io<Self>) {}

    /// Returns the name of a message's kind, for traces and statistics.
    fn kind(_message: &Self::Message) -> &'static str {
        "message"
    }

    /// Ends the processes of a node that stands for a machine. Returns the messages that its kernel still sends, each with its
    /// receiver.
    #[doc(hidden)]
    fn kill(&mut self) -> Vec<(u64, Self::Message)> {
        Vec::new()
    }

    /// Returns the answers that the kernel of such a node gives to a message until the node starts again.
    #[doc(hidden)]
    fn refusals(_message: &Self::Message) -> Vec<Self::Message> {
        Vec::new()
    }

    /// Returns the parts of a message on which the rules of explanations depend.
    #[doc(hidden)]
    fn content(_message: &Self::Message) -> Option<Content> {
        None
    }

    /// Appends the parts of a message that count for the digest of the run: its kind by default. Two runs are equal if all their
    /// messages have equal parts.
    fn digest(message: &Self::Message, bytes: &mut Vec<u8>) {
        bytes.extend_from_slice(Self::kind(message).as_bytes());
    }

    /// Describes the data that all replicas must have in common in the end. Squall compares the descriptions when all faults
    /// have ended and all operations are complete.
    fn contents(&self) -> Option<String> {
        None
    }
}

/// The identity of a client's request. No other request of the run has the same.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RequestId(pub u64);

impl RequestId {
    /// Returns the request as the trace names it: the client's process, and the number of the request there.
    fn in_trace(self) -> TransactionId {
        TransactionId { client: ClientId(self.0 >> 32 << 32), seq: self.0 & u64::from(u32::MAX) }
    }
}

/// The data with which a node starts, for the first time or after a crash.
#[derive(Clone, Debug)]
pub struct Boot<R> {
    /// The number of the node that starts, from 1.
    pub node: u64,
    /// The numbers of all nodes.
    pub nodes: Vec<u64>,
    /// The number of earlier starts of this node.
    pub restarts: u64,
    /// The records on the node's disk, in the order of writing. Damaged records are marked.
    pub disk: Vec<Stored<R>>,
}

impl<R> Boot<R> {
    /// Returns the records on the node's disk.
    ///
    /// # Panics
    ///
    /// If a record is damaged. Use [`disk`](Self::disk) for a node that handles this.
    pub fn records(self) -> impl Iterator<Item = R> {
        self.disk.into_iter().map(|stored| {
            assert!(stored.intact, "a record on the disk is corrupted");
            stored.record.expect("an intact record can be read")
        })
    }
}
