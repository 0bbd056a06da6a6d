//! The state of one node, including its disk and timers, and how a step changes it.

use std::ops::RangeInclusive;
use std::panic::{AssertUnwindSafe, catch_unwind};

use squall_model::explored::Explored;
use squall_model::node::{ComparableNode, Effects, Input, Micros, Node, Output, Stored, TimerChange, Write};
use squall_model::running::Envelope;
use squall_model::vec_map::VecSet;

use super::system::{FactOf, MessageOf, RecordOf, TimerOf};
use super::{Hosted, System};
use crate::model::Model;

/// The records on a disk.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Disk<R> {
    pub(super) records: Vec<R>,
    /// True if the disk also contains an unreadable record.
    pub(super) is_corrupt: bool,
}

impl<R> Disk<R> {
    pub(super) fn new(records: Vec<R>) -> Self {
        Self { records, is_corrupt: false }
    }
}

/// The local state of a server or client, including host-managed state such as timers and the disk.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Local<S: ComparableNode, C: ComparableNode> {
    /// A server.
    Server {
        /// The server's state machine.
        node: S,
        /// The server's on-disk records.
        disk: Disk<S::Record>,
        /// The armed timers.
        timers: VecSet<S::Timer>,
        /// The server's boot count, tracked only if the state machine depends on it.
        incarnation: u64,
    },
    /// A client.
    Client {
        /// The client's state machine.
        node: C,
        /// The armed timers.
        timers: VecSet<C::Timer>,
        /// The number of operations that the client has invoked.
        begun: u8,
        /// The zero-based number of the client's current connection.
        connection: u32,
        /// True if the client is awaiting a reply.
        is_waiting: bool,
    },
    /// A node that has panicked.
    Panicked,
}

/// The state of a disk after a crash.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DiskAfterCrash {
    /// All records survived.
    Intact,
    /// A record on the disk cannot be read.
    Damaged,
    /// The disk is empty.
    Empty,
}

/// An observable event that a step reports to the observers.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Fact<E, I, A> {
    /// A server reports an event.
    Event(E),
    /// A client invokes an operation.
    Invoked(I),
    /// A client receives a response.
    Answered(A),
    /// A server is about to restart with a wiped or corrupt disk.
    LostRecords,
    /// A node panicked with this message.
    Panicked(String),
}

/// A server or client timer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum PartyTimer<S, C> {
    /// A server timer.
    Server(S),
    /// A client timer.
    Client(C),
}

/// An input to a node or its host.
pub(super) enum NodeInput<'a, T: System + ?Sized> {
    Message(&'a Envelope<MessageOf<T>>),
    Timer(TimerOf<T>),
    Invoke,
    Crash(DiskAfterCrash),
}

/// A timer change made by a step: the duration range if the timer was armed, or `None` if it was cancelled.
pub(super) type Arming<T> = (TimerOf<T>, Option<RangeInclusive<Micros>>);

/// The result of a step, including its timer changes.
pub(super) struct Event<T: System + ?Sized> {
    pub(super) local: Local<T::Server, T::Client>,
    pub(super) sent: Vec<Envelope<MessageOf<T>>>,
    pub(super) facts: Vec<FactOf<T>>,
    pub(super) armings: Vec<Arming<T>>,
}

impl<T: System> Hosted<T> {
    /// Starts a server from its disk.
    pub(super) fn boot(&self, server: usize, disk: Disk<RecordOf<T>>, incarnation: u64) -> Event<T> {
        let config = &self.system.servers()[server];
        let corrupt = disk.is_corrupt.then_some(Stored { record: None, intact: false });
        let stored: Vec<_> = disk.records.iter().cloned().map(Stored::new).chain(corrupt).collect();
        let mut effects = Effects::new();
        let boot = || T::Server::boot(config, incarnation, &stored, &mut effects);
        match catch_unwind(AssertUnwindSafe(boot)) {
            Ok(node) => self.after_server(server, node, disk, VecSet::new(), incarnation, effects),
            Err(panic) => panicked(&*panic),
        }
    }

    /// Returns the state of a client that has just opened a new connection.
    pub(super) fn connect(&self, client: usize, connection: u32, begun: u8) -> Local<T::Server, T::Client> {
        let config = self.system.client(client, connection);
        let node = T::Client::boot(&config, 1, &[], &mut Effects::new());
        Local::Client { node, timers: VecSet::new(), begun, connection, is_waiting: false }
    }

    /// Steps a node with one input, at time `now` on its local clock.
    pub(super) fn advance(
        &self,
        participant: usize,
        local: Local<T::Server, T::Client>,
        input: NodeInput<'_, T>,
        now: Micros,
    ) -> Event<T> {
        match local {
            Local::Server { mut node, disk, mut timers, incarnation } => {
                let input = match input {
                    NodeInput::Crash(after) => {
                        return self.restart(participant, disk, incarnation, after);
                    }
                    NodeInput::Message(envelope) => {
                        Input::Message { from: envelope.from, message: envelope.message.clone() }
                    }
                    NodeInput::Timer(PartyTimer::Server(timer)) => {
                        timers.remove(&timer);
                        Input::Timer(timer)
                    }
                    NodeInput::Timer(PartyTimer::Client(_)) | NodeInput::Invoke => {
                        unreachable!("a server is not a client")
                    }
                };
                let (config, mut effects) = (&self.system.servers()[participant], Effects::new());
                match catch_unwind(AssertUnwindSafe(|| node.on(config, now, input, &mut effects))) {
                    Ok(()) => self.after_server(participant, node, disk, timers, incarnation, effects),
                    Err(panic) => panicked(&*panic),
                }
            }
            Local::Client { .. } => self.advance_client(participant, local, input, now),
            Local::Panicked => Event { local, sent: Vec::new(), facts: Vec::new(), armings: Vec::new() },
        }
    }

    fn restart(
        &self,
        server: usize,
        disk: Disk<RecordOf<T>>,
        incarnation: u64,
        after: DiskAfterCrash,
    ) -> Event<T> {
        let ignores = T::Server::ignores_incarnation(&self.system.servers()[server]);
        let incarnation = if ignores && self.merges_states { incarnation } else { incarnation + 1 };
        let disk = match after {
            DiskAfterCrash::Intact => return self.boot(server, disk, incarnation),
            DiskAfterCrash::Damaged => Disk { is_corrupt: true, ..disk },
            DiskAfterCrash::Empty => Disk::new(Vec::new()),
        };
        let mut event = self.boot(server, disk, incarnation);
        event.facts.insert(0, Fact::LostRecords);
        event
    }

    fn after_server(
        &self,
        server: usize,
        mut node: T::Server,
        mut disk: Disk<RecordOf<T>>,
        mut timers: VecSet<<T::Server as Node>::Timer>,
        incarnation: u64,
        effects: Effects<T::Server>,
    ) -> Event<T> {
        let config = &self.system.servers()[server];
        if !effects.writes.is_empty() {
            for write in effects.writes {
                match write {
                    Write::Append(record) => disk.records.push(record),
                    Write::Replace(records) => disk = Disk::new(records),
                }
            }
            if self.merges_states && !disk.is_corrupt {
                disk.records = T::Server::canonical_disk(config, disk.records);
            }
        }
        if self.merges_states {
            node.forget_unread(config);
        }
        let armings = change_timers(effects.timers, &mut timers, PartyTimer::Server);
        let (mut sent, mut facts) = (Vec::new(), Vec::new());
        for output in effects.outputs {
            match output {
                Output::Send { to, message } => {
                    sent.push(Envelope { from: self.address(server), to, message })
                }
                Output::Event(event) => facts.push(Fact::Event(event)),
                Output::Answer(_) => {}
            }
        }
        Event { local: Local::Server { node, disk, timers, incarnation }, sent, facts, armings }
    }

    fn advance_client(
        &self,
        participant: usize,
        mut local: Local<T::Server, T::Client>,
        input: NodeInput<'_, T>,
        now: Micros,
    ) -> Event<T> {
        let client = participant - self.servers();
        let mut facts = Vec::new();
        let input = match (&mut local, input) {
            (_, NodeInput::Message(envelope)) => {
                Input::Message { from: envelope.from, message: envelope.message.clone() }
            }
            (Local::Client { timers, .. }, NodeInput::Timer(PartyTimer::Client(timer))) => {
                timers.remove(&timer);
                Input::Timer(timer)
            }
            (Local::Client { begun, .. }, NodeInput::Invoke) => {
                let operation = self.system.scripts()[client][usize::from(*begun)].clone();
                *begun += 1;
                facts.push(Fact::Invoked(operation.clone()));
                Input::Invoke(operation)
            }
            _ => unreachable!("a client is not a server"),
        };
        let Local::Client { node, timers, connection, is_waiting, begun } = &mut local else {
            unreachable!("the node is a client")
        };
        *is_waiting |= !facts.is_empty();
        let (config, mut effects) = (self.system.client(client, *connection), Effects::new());
        if let Err(panic) = catch_unwind(AssertUnwindSafe(|| node.on(&config, now, input, &mut effects))) {
            return panicked(&*panic);
        }
        let armings = change_timers(effects.timers, timers, PartyTimer::Client);
        let (mut sent, mut is_over) = (Vec::new(), false);
        for output in effects.outputs {
            match output {
                Output::Send { to, message } => {
                    sent.push(Envelope { from: self.address(participant), to, message })
                }
                Output::Answer(answer) => {
                    *is_waiting = false;
                    is_over = self.system.ends_connection(&answer);
                    facts.push(Fact::Answered(answer));
                }
                Output::Event(_) => {}
            }
        }
        if is_over {
            local = self.connect(client, *connection + 1, *begun);
        }
        Event { local, sent, facts, armings }
    }
}

/// Applies a step's timer changes to the set of armed timers, and returns them as a list.
fn change_timers<X: Copy + Ord, Y>(
    changes: Vec<TimerChange<X>>,
    timers: &mut VecSet<X>,
    wrap: impl Fn(X) -> Y,
) -> Vec<(Y, Option<RangeInclusive<Micros>>)> {
    let change = |change| match change {
        TimerChange::Arm(timer, range) => {
            timers.insert(timer);
            (wrap(timer), Some(range))
        }
        TimerChange::Cancel(timer) => {
            timers.remove(&timer);
            (wrap(timer), None)
        }
    };
    changes.into_iter().map(change).collect()
}

/// Builds the step result for a node that panicked.
fn panicked<T: System>(panic: &(dyn std::any::Any + Send)) -> Event<T> {
    let text = panic.downcast_ref::<String>().map(String::as_str);
    let text = text.or(panic.downcast_ref::<&str>().copied()).unwrap_or("a panic without a message");
    let facts = vec![Fact::Panicked(text.to_owned())];
    Event { local: Local::Panicked, sent: Vec::new(), facts, armings: Vec::new() }
}
