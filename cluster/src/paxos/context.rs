//! The context of one Paxos step: configuration, current time and effect sink.
//!
//! Paxos is usually embedded in a larger node, and writes its effects directly to that node's effect list. This avoids
//! an extra move per message and preserves the order of Paxos effects relative to the node's own.

use alloc::vec::Vec;
use core::fmt::Debug;
use core::ops::RangeInclusive;

use super::{Config, Record, Timer};
use crate::bugs::Bug;
use crate::event::Event;
use crate::message::{Command, PaxosMessage};
use crate::node::{Context, Micros, Node, NodeId};

/// Receives the effects of a Paxos step, like [`Effects`](crate::node::Effects).
pub trait PaxosEffects<C>: Debug {
    /// Appends a record to the disk.
    fn persist(&mut self, record: Record<C>);
    /// Atomically replaces all records on the disk.
    fn replace(&mut self, records: Vec<Record<C>>);
    /// Sends a message to another replica of the group.
    fn send(&mut self, to: NodeId, message: PaxosMessage<C>);
    /// Reports an event to monitors.
    fn event(&mut self, event: Event);
    /// Sets or resets a timer to fire after a duration sampled from `range`.
    fn arm(&mut self, timer: Timer, range: RangeInclusive<Micros>);
    /// Sets or resets a timer to fire after exactly `duration`.
    fn arm_after(&mut self, timer: Timer, duration: Micros) {
        self.arm(timer, duration..=duration);
    }
    /// Disarms a timer.
    fn cancel(&mut self, timer: Timer);
}

/// The configuration, current time and effect sink for one Paxos step.
#[derive(Debug)]
pub struct PaxosContext<'a, C> {
    /// The settings of the replica.
    pub config: &'a Config,
    /// The current time on the replica's local clock.
    pub now: Micros,
    /// The sink for the step's effects.
    pub effects: &'a mut dyn PaxosEffects<C>,
}

impl<C> PaxosContext<'_, C> {
    /// Returns true if `bug` is enabled.
    pub(super) fn has(&self, bug: Bug) -> bool {
        self.config.bugs.has(bug)
    }
}

/// A node that embeds a Paxos replica and persists only that replica's records.
pub trait EmbedsPaxos<C: Command>:
    Node<Event = Event, Record = Record<C>, Timer: From<Timer>> + Debug
{
    /// Returns the part of the node's configuration that belongs to the Paxos replica.
    fn paxos_config(config: &Self::Config) -> &Config;
    /// Wraps a Paxos message in the node's message type.
    fn wrap_message(config: &Self::Config, message: PaxosMessage<C>) -> Self::Message;
}

/// Extension trait for the context of a node that embeds a Paxos replica.
pub(crate) trait WithPaxos<N: Node> {
    /// Calls `step` with the context of the node's Paxos replica.
    fn with_paxos<C: Command, R>(&mut self, step: impl FnOnce(&mut PaxosContext<'_, C>) -> R) -> R
    where
        N: EmbedsPaxos<C>;
}

impl<N: Node> WithPaxos<N> for Context<'_, N> {
    fn with_paxos<C: Command, R>(&mut self, step: impl FnOnce(&mut PaxosContext<'_, C>) -> R) -> R
    where
        N: EmbedsPaxos<C>,
    {
        step(&mut PaxosContext { config: N::paxos_config(self.config), now: self.now, effects: self })
    }
}

impl<C: Command, N: EmbedsPaxos<C>> PaxosEffects<C> for Context<'_, N> {
    fn persist(&mut self, record: Record<C>) {
        self.effects.persist(record);
    }

    fn replace(&mut self, records: Vec<Record<C>>) {
        self.effects.replace(records);
    }

    fn send(&mut self, to: NodeId, message: PaxosMessage<C>) {
        self.effects.send(to, N::wrap_message(self.config, message));
    }

    fn event(&mut self, event: Event) {
        self.effects.event(event);
    }

    fn arm(&mut self, timer: Timer, range: RangeInclusive<Micros>) {
        self.effects.arm(timer.into(), range);
    }

    fn cancel(&mut self, timer: Timer) {
        self.effects.cancel(timer.into());
    }
}
