//! The contract between a system and the explorer: parties that step, messages, and observers that judge.
//!
//! A party is a server or a client. Its step must be a pure function of its state and one input. Observers see the
//! facts that steps report; they hold whatever decides whether a schedule is correct.

use std::fmt::Debug;
use std::hash::Hash;

/// A system that the explorer can run.
pub trait Model {
    /// The state of a party.
    type Local: Clone + Eq + Hash + Debug;
    /// A message with its sender and receiver.
    type Message: Clone + Eq + Hash + Debug;
    /// The state of an observer.
    type Observer: Clone + Eq + Hash + Debug;
    /// An observation that a step reports.
    type Fact: Clone + Eq + Hash + Debug;

    /// Returns the world in which every schedule begins.
    fn start(&self) -> Start<Self>;

    /// Returns the index of the party that a message is addressed to.
    fn receiver(&self, message: &Self::Message) -> usize;

    /// Returns the index of the party that sent a message.
    fn sender(&self, message: &Self::Message) -> usize;

    /// Returns the number of servers. They are the first parties, and the others are clients.
    fn servers(&self) -> usize;

    /// Returns the name of a message's kind. The search expects that messages of one kind are treated alike, and checks it.
    fn kind(&self, message: &Self::Message) -> String;

    /// Returns the inputs besides messages that a party may get in this state, such as a timer or a crash.
    fn choices(&self, party: usize, local: &Self::Local) -> Vec<Choice>;

    /// Returns the result of one atomic step.
    fn step(&self, party: usize, local: &Self::Local, input: Input<'_, Self::Message>) -> Step<Self>;

    /// Returns the observer that judges a fact.
    fn observer(&self, _fact: &Self::Fact) -> usize {
        0
    }

    /// Lets an observer see a fact that a party has reported.
    ///
    /// # Errors
    ///
    /// The rule that the fact breaks, in words.
    fn observe(&self, state: &mut Self::Observer, party: usize, fact: &Self::Fact) -> Result<(), String>;

    /// Returns true if the system promises to survive a choice that is marked [`Choice::is_guarded`], in the present
    /// states of all parties.
    fn permits(&self, _locals: &[&Self::Local], _party: usize, _choice: u16) -> bool {
        true
    }

    /// Returns true if [`inspect`](Self::inspect) wants to see every new world.
    fn inspects(&self) -> bool {
        false
    }

    /// Judges the states of all parties together. It is called once for each world.
    ///
    /// # Errors
    ///
    /// The rule that the states break, in words.
    fn inspect(&self, _locals: &[&Self::Local]) -> Result<(), String> {
        Ok(())
    }

    /// Checks that every client gets an answer if the messages under way are lost and no more faults happen.
    ///
    /// # Errors
    ///
    /// The client that waits for ever, in words.
    fn recovers(&self, _locals: &[&Self::Local]) -> Result<(), String> {
        Ok(())
    }
}

/// The world in which every schedule begins.
#[derive(Debug)]
pub struct Start<M: Model + ?Sized> {
    /// The state of each party.
    pub locals: Vec<M::Local>,
    /// The messages under way.
    pub messages: Vec<M::Message>,
    /// The state of each observer.
    pub observers: Vec<M::Observer>,
}

/// An input of a party.
#[derive(Debug)]
pub enum Input<'a, T> {
    /// A message arrives.
    Message(&'a T),
    /// One of the party's [choices](Model::choices) happens.
    Choice(u16),
}

impl<T> Clone for Input<'_, T> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<T> Copy for Input<'_, T> {}

/// An input that a party may get without a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Choice {
    /// The number by which the model knows the input.
    pub number: u16,
    /// The number of faults that it counts as.
    pub faults: u8,
    /// True if the choice is possible only while [`Model::permits`] agrees.
    pub is_guarded: bool,
}

/// The result of a step.
#[derive(Debug)]
pub struct Step<M: Model + ?Sized> {
    /// The state of the party afterwards.
    pub local: M::Local,
    /// The messages that the party sends.
    pub sent: Vec<M::Message>,
    /// The observations of the step, in order.
    pub facts: Vec<M::Fact>,
}

impl<M: Model> Step<M> {
    /// Returns true if the step leaves this state as it is, sends nothing and reports nothing.
    pub(crate) fn is_idle(&self, before: &M::Local) -> bool {
        self.sent.is_empty() && self.facts.is_empty() && self.local == *before
    }
}
