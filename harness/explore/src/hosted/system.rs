//! The contract of a system whose servers and clients are [`Node`]s.

use std::fmt::Debug;
use std::hash::Hash;

use squall_model::explored::{Explored, name_of};
use squall_model::node::{ComparableNode, Node, NodeId};

use super::party::{Fact, PartyTimer};

/// The messages of a system.
pub type MessageOf<T> = <<T as System>::Server as Node>::Message;
/// The records of a system's servers.
pub type RecordOf<T> = <<T as System>::Server as Node>::Record;
/// The observations of a system's steps.
pub type FactOf<T> = Fact<
    <<T as System>::Server as Node>::Event,
    <<T as System>::Client as Node>::Invocation,
    <<T as System>::Client as Node>::Answer,
>;

/// The timers of a system's parties.
pub type TimerOf<T> =
    PartyTimer<<<T as System>::Server as Node>::Timer, <<T as System>::Client as Node>::Timer>;

/// The purpose of a client's timer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TimerPurpose {
    /// The client repeats its request.
    Retry,
    /// The client gives up on its operation.
    GiveUp,
}

/// A system whose servers and clients are nodes.
pub trait System: Debug {
    /// The state machine of a server.
    type Server: Explored<Event: Eq + Hash>;
    /// The state machine of a client.
    type Client: ComparableNode<Message = MessageOf<Self>, Invocation: Eq + Hash, Answer: Eq + Hash>;
    /// The state of an observer.
    type Observer: Clone + Eq + Hash + Debug;

    /// Returns the settings of all servers, whose addresses count from 1.
    fn servers(&self) -> &[<Self::Server as Node>::Config];
    /// Returns the settings of a client. It gets a new connection after it has given up on an operation.
    fn client(&self, client: usize, connection: u32) -> <Self::Client as Node>::Config;
    /// Returns the operations of each client, in order.
    fn scripts(&self) -> &[Vec<<Self::Client as Node>::Invocation>];
    /// Returns true if a client needs a new connection after this answer.
    fn ends_connection(&self, answer: &<Self::Client as Node>::Answer) -> bool;
    /// Returns the purpose of a client's timer.
    fn purpose(&self, timer: &<Self::Client as Node>::Timer) -> TimerPurpose;

    /// Returns the first state of each observer.
    fn observers(&self) -> Vec<Self::Observer>;
    /// Returns the observer that judges a fact.
    fn observer(&self, fact: &FactOf<Self>) -> usize;
    /// Lets an observer see a fact about a server or client.
    ///
    /// # Errors
    ///
    /// The broken rule. The text before the first colon is its name.
    fn observe(&self, state: &mut Self::Observer, node: NodeId, fact: &FactOf<Self>) -> Result<(), String>;

    /// Returns the name of a message's kind.
    fn message_kind(&self, message: &MessageOf<Self>) -> String {
        name_of(message).split(' ').next().unwrap_or_default().to_owned()
    }
    /// Describes an operation in words.
    fn describe_operation(&self, operation: &<Self::Client as Node>::Invocation) -> String {
        format!("{operation:?}")
    }
    /// Describes an observation in words; `None` if a reader need not know it.
    fn describe(&self, node: NodeId, fact: &FactOf<Self>) -> Option<String> {
        match fact {
            Fact::Answered(answer) => Some(format!("{node} gets {answer:?}")),
            Fact::Panicked(message) => Some(format!("{node} stops: {message}")),
            Fact::Event(event) => Some(format!("{event:?}")),
            Fact::Invoked(_) | Fact::LostRecords => None,
        }
    }

    /// Returns true if the servers are ready for clients.
    fn is_ready(&self, _servers: &[Option<&Self::Server>]) -> bool {
        true
    }
    /// Returns true if the system promises to survive that a server stops now, and perhaps loses its disk.
    fn may_stop(&self, _servers: &[Option<&Self::Server>], _server: usize, _loses_disk: bool) -> bool {
        true
    }
    /// Returns true if the system has met more faults than it promises to recover from. Its answers must still be right.
    fn is_beyond_repair(&self, _servers: &[Option<&Self::Server>]) -> bool {
        false
    }
    /// Returns true if [`inspect`](Self::inspect) has anything to check.
    fn inspects(&self) -> bool {
        false
    }
    /// Checks the states of all servers together.
    ///
    /// # Errors
    ///
    /// The broken rule.
    fn inspect(&self, _servers: &[Option<&Self::Server>]) -> Result<(), String> {
        Ok(())
    }
}
