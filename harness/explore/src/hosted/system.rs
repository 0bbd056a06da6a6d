//! The trait for model checking a system whose servers and clients are [`Node`]s.

use std::fmt::Debug;
use std::hash::Hash;

use squall_model::explored::{Explored, name_of};
use squall_model::node::{ComparableNode, Node, NodeId};

use super::participant::{Fact, PartyTimer};

/// The message type of system `T`.
pub type MessageOf<T> = <<T as System>::Server as Node>::Message;
/// The type of record that the servers of system `T` persist.
pub type RecordOf<T> = <<T as System>::Server as Node>::Record;
/// The type of observation that the steps of system `T` report.
pub type FactOf<T> = Fact<
    <<T as System>::Server as Node>::Event,
    <<T as System>::Client as Node>::Invocation,
    <<T as System>::Client as Node>::Answer,
>;

/// A server or client timer in system `T`.
pub type TimerOf<T> =
    PartyTimer<<<T as System>::Server as Node>::Timer, <<T as System>::Client as Node>::Timer>;

/// The purpose of a client's timer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TimerPurpose {
    /// The client retries its request.
    Retry,
    /// The client gives up on its operation.
    GiveUp,
}

/// A system of server and client state machines that can be model checked.
pub trait System: Debug {
    /// The state machine of a server.
    type Server: Explored<Event: Eq + Hash>;
    /// The state machine of a client.
    type Client: ComparableNode<Message = MessageOf<Self>, Invocation: Eq + Hash, Answer: Eq + Hash>;
    /// The state of an observer.
    type Observer: Clone + Eq + Hash + Debug;

    /// Returns the configurations of all servers. Server addresses start at 1.
    fn servers(&self) -> &[<Self::Server as Node>::Config];
    /// Returns a client's configuration for the given connection. A client reconnects after abandoning an operation.
    fn client(&self, client: usize, connection: u32) -> <Self::Client as Node>::Config;
    /// Returns the operations of each client, in order.
    fn scripts(&self) -> &[Vec<<Self::Client as Node>::Invocation>];
    /// Returns true if a client must reconnect after this response.
    fn ends_connection(&self, answer: &<Self::Client as Node>::Answer) -> bool;
    /// Returns the purpose of a client's timer.
    fn purpose(&self, timer: &<Self::Client as Node>::Timer) -> TimerPurpose;

    /// Returns the initial state of each observer.
    fn observers(&self) -> Vec<Self::Observer>;
    /// Returns the index of the observer that checks `fact`.
    fn observer(&self, fact: &FactOf<Self>) -> usize;
    /// Updates an observer with a fact reported by a server or client.
    ///
    /// # Errors
    ///
    /// Returns a violation message. The text before the first colon is the property name.
    fn observe(&self, state: &mut Self::Observer, node: NodeId, fact: &FactOf<Self>) -> Result<(), String>;

    /// Returns the name of a message's kind.
    fn message_kind(&self, message: &MessageOf<Self>) -> String {
        name_of(message).split(' ').next().unwrap_or_default().to_owned()
    }
    /// Returns a human-readable description of an operation.
    fn describe_operation(&self, operation: &<Self::Client as Node>::Invocation) -> String {
        format!("{operation:?}")
    }
    /// Returns a human-readable description of a fact, or `None` to omit it from the explanation.
    fn describe(&self, node: NodeId, fact: &FactOf<Self>) -> Option<String> {
        match fact {
            Fact::Answered(answer) => Some(format!("{node} gets {answer:?}")),
            Fact::Panicked(message) => Some(format!("{node} panics: {message}")),
            Fact::Event(event) => Some(format!("{event:?}")),
            Fact::Invoked(_) | Fact::LostRecords => None,
        }
    }

    /// Returns true if the servers are ready for clients.
    fn is_ready(&self, _servers: &[Option<&Self::Server>]) -> bool {
        true
    }
    /// Returns true if the system's fault model allows this server to crash now, optionally losing its disk.
    fn may_stop(&self, _servers: &[Option<&Self::Server>], _server: usize, _loses_disk: bool) -> bool {
        true
    }
    /// Returns true if the faults so far exceed what the system is guaranteed to recover from. Its replies must still
    /// be correct.
    fn is_beyond_repair(&self, _servers: &[Option<&Self::Server>]) -> bool {
        false
    }
    /// Returns true if [`inspect`](Self::inspect) has anything to check.
    fn inspects(&self) -> bool {
        false
    }
    /// Checks global invariants over the states of all servers.
    ///
    /// # Errors
    ///
    /// Returns a description of the violated invariant.
    fn inspect(&self, _servers: &[Option<&Self::Server>]) -> Result<(), String> {
        Ok(())
    }
}
