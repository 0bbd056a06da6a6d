//! A model made of servers and clients: the same nodes that the simulators run, with their disks and armed timers.
//!
//! Some real-world events need no explicit action. A lost message is one that is never delivered. A crash before an
//! fsync is equivalent to the inputs never arriving, because a node releases no output until its records are durable.
//! Downtime is equivalent to delayed messages. A single crash-and-restart action is therefore enough.

mod explanation;
mod participant;
mod recovery;
mod system;

use std::ops::RangeInclusive;

#[cfg(feature = "built-in")]
use squall_model::explored::Explored;
use squall_model::node::{Micros, Node, NodeId};
use squall_model::running::Envelope;
#[cfg(feature = "built-in")]
use squall_model::running::RunningNode;
use squall_model::vec_map::{VecMap, VecSet};

use crate::model::{Choice, Input, Model, Start, Step};

pub use explanation::{ArmedTimer, Cause, Explanation, ExplanationStep, SentMessage};
pub use participant::{Disk, DiskAfterCrash, Fact, Local, PartyTimer};
use participant::{Event, NodeInput};
pub use system::{FactOf, MessageOf, RecordOf, System, TimerOf, TimerPurpose};

/// The faults that schedules may contain, in addition to lost and duplicated messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FaultKinds {
    /// Whether servers may crash and restart.
    pub crashes: bool,
    /// Whether servers may restart with a wiped or corrupt disk.
    pub disk_losses: bool,
    /// The maximum number of connections per client. A client reconnects each time it abandons an operation.
    pub connections: u32,
}

impl Default for FaultKinds {
    fn default() -> Self {
        Self { crashes: true, disk_losses: false, connections: 1 }
    }
}

/// Choice ids for inputs other than timers.
const CRASH: u16 = 1_000;
const LOSE_DISK: u16 = 1_001;
const CORRUPT_DISK: u16 = 1_002;
const INVOKE: u16 = 1_003;

/// Adapts a [`System`] of servers and clients into a model that can be explored.
#[derive(Debug)]
pub struct Hosted<T: System> {
    system: T,
    faults: FaultKinds,
    /// Whether to merge states that differ only in data that no later step reads.
    merges_states: bool,
    start: World<T>,
    /// Messages sent before the initial state that are never delivered. They still count when numbering later messages.
    lost: Vec<Envelope<MessageOf<T>>>,
}

/// A global state: all node and observer states, plus the in-flight messages.
#[derive(Debug)]
struct World<T: System> {
    locals: Vec<Local<T::Server, T::Client>>,
    messages: Vec<Envelope<MessageOf<T>>>,
    observers: Vec<T::Observer>,
    /// The servers' armed timers and their duration ranges, where known.
    armed: VecMap<(usize, TimerOf<T>), RangeInclusive<Micros>>,
}

impl<T: System> Clone for World<T> {
    fn clone(&self) -> Self {
        let Self { locals, messages, observers, armed } = self;
        let (locals, messages) = (locals.clone(), messages.clone());
        Self { locals, messages, observers: observers.clone(), armed: armed.clone() }
    }
}

impl<T: System> Hosted<T> {
    /// Boots the servers and runs them without faults until the system is ready for clients, then uses that as the
    /// initial state. If the system violates a property first or never becomes ready, the freshly booted state is used
    /// instead.
    pub fn new(system: T, faults: FaultKinds, disks: Vec<Vec<RecordOf<T>>>) -> Self {
        let mut hosted = Self::without_nodes(system, faults, true);
        let booted = hosted.boot_all(disks);
        hosted.start = hosted.prepare(booted.clone()).unwrap_or(booted);
        hosted
    }

    fn without_nodes(system: T, faults: FaultKinds, merges_states: bool) -> Self {
        let observers = system.observers();
        let start = World { locals: Vec::new(), messages: Vec::new(), observers, armed: VecMap::new() };
        Self { system, faults, merges_states, start, lost: Vec::new() }
    }

    /// Uses already running servers and clients as the initial state. A client with an armed timer is assumed to be
    /// awaiting a reply.
    #[cfg(feature = "built-in")]
    pub(crate) fn resume(
        system: T,
        faults: FaultKinds,
        merges_states: bool,
        servers: Vec<RunningNode<T::Server>>,
        clients: Vec<RunningNode<T::Client>>,
    ) -> Self {
        let mut hosted = Self::without_nodes(system, faults, merges_states);
        let World { locals, armed, .. } = &mut hosted.start;
        for (server, RunningNode { config, mut node, disk, timers, incarnation }) in
            servers.into_iter().enumerate()
        {
            let is_corrupt = disk.iter().any(|stored| stored.is_corrupt());
            let mut records =
                disk.into_iter().filter(|stored| stored.intact).filter_map(|stored| stored.record).collect();
            if merges_states && !is_corrupt {
                node.forget_unread(&config);
                records = T::Server::canonical_disk(&config, records);
            }
            armed.extend(
                timers.iter().map(|(timer, left)| ((server, PartyTimer::Server(*timer)), *left..=*left)),
            );
            let timers = timers.into_iter().map(|(timer, _)| timer).collect();
            locals.push(Local::Server { node, disk: Disk { records, is_corrupt }, timers, incarnation });
        }
        for RunningNode { node, timers, .. } in clients {
            let is_waiting = !timers.is_empty();
            let timers = timers.into_iter().map(|(timer, _)| timer).collect();
            locals.push(Local::Client { node, timers, begun: 0, connection: 0, is_waiting });
        }
        hosted
    }

    /// Sets the messages sent before the initial state. They are dropped if `are_lost` is true, and in flight
    /// otherwise.
    #[cfg(feature = "built-in")]
    pub(crate) fn with_messages(mut self, messages: Vec<Envelope<MessageOf<T>>>, are_lost: bool) -> Self {
        *if are_lost { &mut self.lost } else { &mut self.start.messages } = messages;
        self
    }

    /// Returns the system.
    pub fn system(&self) -> &T {
        &self.system
    }

    /// Returns the address of the node with index `participant`.
    pub fn address(&self, participant: usize) -> NodeId {
        let number = u32::try_from(participant).expect("a small system has few nodes");
        match participant.checked_sub(self.servers()) {
            None => NodeId(number + 1),
            Some(client) => NodeId(NodeId::FIRST_CLIENT + u32::try_from(client).expect("few clients")),
        }
    }

    fn index(&self, address: NodeId) -> usize {
        match address.0.checked_sub(NodeId::FIRST_CLIENT) {
            None => address.0 as usize - 1,
            Some(client) => self.servers() + client as usize,
        }
    }

    fn boot_all(&self, disks: Vec<Vec<RecordOf<T>>>) -> World<T> {
        let mut world = self.start.clone();
        for (server, records) in disks.into_iter().enumerate() {
            let event = self.boot(server, Disk::new(records), 1);
            // A violation during the first boot is detected again when the server restarts.
            let _ = self.observe_all(&mut world.observers, server, event.facts);
            world.locals.push(event.local);
            world.messages.extend(event.sent);
            let armed =
                event.armings.into_iter().filter_map(|(timer, range)| Some(((server, timer), range?)));
            world.armed.extend(armed);
        }
        for client in 0..self.system.scripts().len() {
            world.locals.push(self.connect(client, 0, 0));
        }
        world
    }

    fn observe_all(
        &self,
        observers: &mut [T::Observer],
        participant: usize,
        facts: Vec<FactOf<T>>,
    ) -> Result<(), String> {
        facts.iter().try_for_each(|fact| self.observe(&mut observers[self.observer(fact)], participant, fact))
    }

    /// Extracts the server states from `locals`. A server that has panicked is `None`.
    fn nodes<'a>(
        &self,
        locals: impl IntoIterator<Item = &'a Local<T::Server, T::Client>>,
    ) -> Vec<Option<&'a T::Server>> {
        let node = |local: &'a Local<T::Server, T::Client>| match local {
            Local::Server { node, .. } => Some(node),
            Local::Client { .. } | Local::Panicked => None,
        };
        locals.into_iter().take(self.servers()).map(node).collect()
    }

    /// Returns the timer that `choice` fires, or `None` if it is not a timer choice.
    pub fn timer(&self, local: &Local<T::Server, T::Client>, choice: u16) -> Option<TimerOf<T>> {
        let index = usize::from(choice);
        match local {
            Local::Server { timers, .. } => timers.get(index).copied().map(PartyTimer::Server),
            Local::Client { timers, .. } => timers.get(index).copied().map(PartyTimer::Client),
            Local::Panicked => None,
        }
    }

    fn node_input<'a>(
        &self,
        local: &Local<T::Server, T::Client>,
        input: Input<'a, Envelope<MessageOf<T>>>,
    ) -> NodeInput<'a, T> {
        match input {
            Input::Message(envelope) => NodeInput::Message(envelope),
            Input::Choice(CRASH) => NodeInput::Crash(DiskAfterCrash::Intact),
            Input::Choice(CORRUPT_DISK) => NodeInput::Crash(DiskAfterCrash::Damaged),
            Input::Choice(LOSE_DISK) => NodeInput::Crash(DiskAfterCrash::Empty),
            Input::Choice(INVOKE) => NodeInput::Invoke,
            Input::Choice(choice) => {
                NodeInput::Timer(self.timer(local, choice).expect("only armed timers are choices"))
            }
        }
    }

    fn server_choices(
        &self,
        timers: &VecSet<<T::Server as Node>::Timer>,
        disk: &Disk<RecordOf<T>>,
    ) -> Vec<Choice> {
        let timer = |(number, _)| Choice { number, faults: 1, is_guarded: false };
        let crash = Choice { number: CRASH, faults: 1, is_guarded: true };
        let crashes = self.faults.crashes.then_some(crash);
        let has_losses = self.faults.disk_losses && !disk.records.is_empty();
        let losses = [LOSE_DISK, CORRUPT_DISK]
            .into_iter()
            .filter(|_| has_losses)
            .map(|number| Choice { number, ..crash });
        (0..).zip(timers).map(timer).chain(crashes).chain(losses).collect()
    }
}

impl<T: System> Model for Hosted<T> {
    type Local = Local<T::Server, T::Client>;
    type Message = Envelope<MessageOf<T>>;
    type Observer = T::Observer;
    type Fact = FactOf<T>;

    fn start(&self) -> Start<Self> {
        let World { locals, messages, observers, .. } = self.start.clone();
        Start { locals, messages, observers }
    }

    fn receiver(&self, message: &Self::Message) -> usize {
        self.index(message.to)
    }

    fn sender(&self, message: &Self::Message) -> usize {
        self.index(message.from)
    }

    fn servers(&self) -> usize {
        self.system.servers().len()
    }

    fn kind(&self, message: &Self::Message) -> String {
        self.system.message_kind(&message.message)
    }

    fn choices(&self, participant: usize, local: &Self::Local) -> Vec<Choice> {
        match local {
            Local::Server { timers, disk, .. } => self.server_choices(timers, disk),
            Local::Client { timers, begun, connection, is_waiting, .. } => {
                // A client without a script is part of the system, and never abandons an operation.
                let script = self.system.scripts().get(participant - self.servers());
                let may_connect = script.is_some() && connection + 1 < self.faults.connections;
                let timer = |(number, timer): (u16, &<T::Client as Node>::Timer)| {
                    let is_possible = may_connect || self.system.purpose(timer) == TimerPurpose::Retry;
                    is_possible.then_some(Choice { number, faults: 1, is_guarded: false })
                };
                let has_next = !is_waiting && usize::from(*begun) < script.map_or(0, Vec::len);
                let invoke = has_next.then_some(Choice { number: INVOKE, faults: 0, is_guarded: false });
                (0..).zip(timers).filter_map(timer).chain(invoke).collect()
            }
            Local::Panicked => Vec::new(),
        }
    }

    fn step(&self, participant: usize, local: &Self::Local, input: Input<'_, Self::Message>) -> Step<Self> {
        let input = self.node_input(local, input);
        let Event { local, sent, facts, .. } = self.advance(participant, local.clone(), input, Micros(0));
        Step { local, sent, facts }
    }

    fn observer(&self, fact: &Self::Fact) -> usize {
        match fact {
            Fact::Panicked(_) => 0,
            _ => self.system.observer(fact),
        }
    }

    fn observe(
        &self,
        state: &mut Self::Observer,
        participant: usize,
        fact: &Self::Fact,
    ) -> Result<(), String> {
        match fact {
            Fact::Panicked(message) => {
                Err(format!("panic: {} stopped with: {message}", self.address(participant)))
            }
            _ => self.system.observe(state, self.address(participant), fact),
        }
    }

    fn permits(&self, locals: &[&Self::Local], participant: usize, choice: u16) -> bool {
        self.system.may_stop(&self.nodes(locals.iter().copied()), participant, choice != CRASH)
    }

    fn inspects(&self) -> bool {
        self.system.inspects()
    }

    fn inspect(&self, locals: &[&Self::Local]) -> Result<(), String> {
        self.system.inspect(&self.nodes(locals.iter().copied()))
    }

    fn recovers(&self, locals: &[&Self::Local]) -> Result<(), String> {
        self.answers_all(locals)
    }
}
