//! The interface between a system and the model checker: nodes, messages, and observers that check properties.
//!
//! A node (`participant` in the code) is a server or a client. Its step must be a pure function of its state and one input.
//! Steps report facts to observers, which keep the state needed to decide whether a schedule is correct.

use std::fmt::Debug;
use std::hash::Hash;

/// A system that the explorer can run.
pub trait Model {
    /// The local state of one node.
    type Local: Clone + Eq + Hash + Debug;
    /// A message with its sender and receiver.
    type Message: Clone + Eq + Hash + Debug;
    /// The state of an observer.
    type Observer: Clone + Eq + Hash + Debug;
    /// An observable event that a step reports to the observers.
    type Fact: Clone + Eq + Hash + Debug;

    /// Returns the initial global state.
    fn start(&self) -> Start<Self>;

    /// Returns the index of the node that a message is addressed to.
    fn receiver(&self, message: &Self::Message) -> usize;

    /// Returns the index of the node that sent a message.
    fn sender(&self, message: &Self::Message) -> usize;

    /// Returns the number of servers. Servers have the lowest node indexes, and the remaining nodes are clients.
    fn servers(&self) -> usize;

    /// Returns the name of a message's kind. The search assumes that messages of the same kind are handled alike, and
    /// verifies that assumption.
    fn kind(&self, message: &Self::Message) -> String;

    /// Returns the non-message inputs, such as timers or crashes, that are enabled for a node in state `local`.
    fn choices(&self, participant: usize, local: &Self::Local) -> Vec<Choice>;

    /// Returns the result of one atomic step.
    fn step(&self, participant: usize, local: &Self::Local, input: Input<'_, Self::Message>) -> Step<Self>;

    /// Returns the index of the observer that checks a fact.
    fn observer(&self, _fact: &Self::Fact) -> usize {
        0
    }

    /// Updates an observer with a fact reported by a node.
    ///
    /// # Errors
    ///
    /// Returns a description of the violation if the fact violates a property.
    fn observe(
        &self,
        state: &mut Self::Observer,
        participant: usize,
        fact: &Self::Fact,
    ) -> Result<(), String>;

    /// Returns true if the fault model allows a choice marked [`Choice::is_guarded`], given the current states of all
    /// nodes.
    fn permits(&self, _locals: &[&Self::Local], _participant: usize, _choice: u16) -> bool {
        true
    }

    /// Returns true if [`inspect`](Self::inspect) should be called for every new global state.
    fn inspects(&self) -> bool {
        false
    }

    /// Checks global invariants over the states of all nodes. Called once per global state.
    ///
    /// # Errors
    ///
    /// Returns a description of the violated invariant.
    fn inspect(&self, _locals: &[&Self::Local]) -> Result<(), String> {
        Ok(())
    }

    /// Checks liveness: every client must get a reply if the in-flight messages are lost and no more faults occur.
    ///
    /// # Errors
    ///
    /// Returns a message that identifies the client that would wait forever.
    fn recovers(&self, _locals: &[&Self::Local]) -> Result<(), String> {
        Ok(())
    }
}

/// The initial global state, from which every schedule starts.
#[derive(Debug)]
pub struct Start<M: Model + ?Sized> {
    /// The local state of each node.
    pub locals: Vec<M::Local>,
    /// The in-flight messages.
    pub messages: Vec<M::Message>,
    /// The state of each observer.
    pub observers: Vec<M::Observer>,
}

/// An input to a node.
#[derive(Debug)]
pub enum Input<'a, T> {
    /// A message arrives.
    Message(&'a T),
    /// One of the node's [choices](Model::choices) occurs, such as a timer or a crash.
    Choice(u16),
}

impl<T> Clone for Input<'_, T> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<T> Copy for Input<'_, T> {}

/// A nondeterministic input other than a message, such as a timer or a crash.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Choice {
    /// The model-defined id of the input.
    pub number: u16,
    /// How much of the schedule's fault budget this choice uses.
    pub faults: u8,
    /// True if the choice is enabled only when [`Model::permits`] returns true.
    pub is_guarded: bool,
}

/// The result of a step.
#[derive(Debug)]
pub struct Step<M: Model + ?Sized> {
    /// The node's state after the step.
    pub local: M::Local,
    /// The messages that the node sends.
    pub sent: Vec<M::Message>,
    /// The facts that the step reports to observers, in order.
    pub facts: Vec<M::Fact>,
}

impl<M: Model> Step<M> {
    /// Returns true if the step is a no-op: it leaves the state `before` unchanged, and sends and reports nothing.
    pub(crate) fn is_idle(&self, before: &M::Local) -> bool {
        self.sent.is_empty() && self.facts.is_empty() && self.local == *before
    }
}
