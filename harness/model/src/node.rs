//! The contract between a node and its host: one input in, a list of effects out.
//!
//! The host (a simulator, an event loop, a model checker, real sockets) owns time, randomness, the network and the
//! disk; the node owns only its state. Steps are atomic. Outputs leave in step order, and only after the records of
//! their step *and of every earlier step* are durable, unless the node [requests its syncs](SyncRequest::Explicit) by
//! itself. A crash falls between two steps and keeps only durable records.

use alloc::vec::Vec;
use core::fmt::{self, Debug};
use core::hash::Hash;
use core::ops::RangeInclusive;

use serde::{Deserialize, Serialize};

/// The address of a node. Servers count from 1, clients from [`NodeId::FIRST_CLIENT`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct NodeId(pub u32);

impl NodeId {
    /// The smallest address of a client.
    pub const FIRST_CLIENT: u32 = 1_000;

    /// Returns true if this is the address of a client.
    pub fn is_client(self) -> bool {
        self.0 >= Self::FIRST_CLIENT
    }
}

impl fmt::Display for NodeId {
    /// Writes `n3` for server 3 and `c7` for client 7.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.is_client() {
            write!(f, "c{}", self.0 - Self::FIRST_CLIENT)
        } else {
            write!(f, "n{}", self.0)
        }
    }
}

/// A simulated time or duration in microseconds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Micros(pub u64);

impl Micros {
    /// Converts milliseconds to microseconds.
    pub const fn from_millis(millis: u64) -> Self {
        Self(millis * 1_000)
    }
}

/// A type without values, for what a node never has: servers have no invocations, clients write no records.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Never {}

/// A deterministic state machine that communicates by messages, sets timers and writes durable records.
///
/// The servers of the built-in cluster can also be copied and compared: see [`ComparableNode`].
pub trait Node: Sized + 'static {
    /// The settings of a node: identity, peers, timing, bugs switched on. They are not part of its state.
    type Config: Clone + Debug;
    /// The messages that the node sends and receives.
    type Message: Clone + Debug + 'static;
    /// The names of the node's timers. Each timer can be armed once at a time.
    type Timer: Copy + Ord + Hash + Debug + 'static;
    /// A record that the node writes to its disk.
    type Record: Clone + Debug + 'static;
    /// An operation that the user of a node requests. Servers have none.
    type Invocation: Clone + Debug;
    /// The result of an invocation.
    type Answer: Clone + Debug;
    /// An event for monitors. Events are not state, and nodes never read them.
    type Event: Clone + Debug;

    /// Starts the node, for the first time or after a crash, from the records on its disk in the order of writing.
    /// `incarnation` grows by one with every start.
    fn boot(
        config: &Self::Config,
        incarnation: u64,
        disk: &[Stored<Self::Record>],
        effects: &mut Effects<Self>,
    ) -> Self;

    /// Handles one input in one atomic step. `now` is the node's own clock, which may be wrong.
    fn on(&mut self, config: &Self::Config, now: Micros, input: Input<Self>, effects: &mut Effects<Self>);
}

/// A node whose states can be copied and compared, so that a model checker can explore them.
pub trait ComparableNode: Node<Message: Ord + Hash, Record: Eq + Hash> + Clone + Eq + Hash + Debug {}

impl<N> ComparableNode for N where N: Node<Message: Ord + Hash, Record: Eq + Hash> + Clone + Eq + Hash + Debug {}

/// A record as read back from the disk.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Stored<R> {
    /// The decoded record, or `None` if its bytes do not decode.
    pub record: Option<R>,
    /// True if the checksum is right. The disk cuts off a torn tail itself, so a wrong checksum means that a durable
    /// record was damaged later.
    pub intact: bool,
}

impl<R> Stored<R> {
    /// Creates a stored record that is undamaged.
    pub fn new(record: R) -> Self {
        Self { record: Some(record), intact: true }
    }

    /// Returns true if the record was damaged on the disk.
    pub fn is_damaged(&self) -> bool {
        !self.intact || self.record.is_none()
    }
}

/// An input of a node.
#[derive(Clone, Debug)]
pub enum Input<N: Node> {
    /// A message arrived.
    Message {
        /// The sender of the message.
        from: NodeId,
        /// The content of the message.
        message: N::Message,
    },
    /// A timer fired.
    Timer(N::Timer),
    /// The user of the node requests an operation.
    Invoke(N::Invocation),
}

/// A write of a node to its disk.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Write<R> {
    /// Appends one record to the disk.
    Append(R),
    /// Atomically replaces all records on the disk.
    Replace(Vec<R>),
}

impl<R> Write<R> {
    /// Makes the change on a simple disk, which damages nothing.
    pub fn apply(self, disk: &mut Vec<Stored<R>>) {
        match self {
            Self::Append(record) => disk.push(Stored::new(record)),
            Self::Replace(records) => *disk = records.into_iter().map(Stored::new).collect(),
        }
    }
}

/// An output of a step. It leaves the node once the step is durable.
#[derive(Clone, Debug)]
pub enum Output<N: Node> {
    /// Sends a message to another node.
    Send {
        /// The receiver of the message.
        to: NodeId,
        /// The content of the message.
        message: N::Message,
    },
    /// Returns the result of the outstanding invocation.
    Answer(N::Answer),
    /// Reports an event to monitors.
    Event(N::Event),
}

/// A change of a timer. It takes effect at once, before the step is durable.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TimerChange<T> {
    /// Arms a timer, or arms it again. It fires once, after a duration that the host draws from the range and measures
    /// by the node's clock.
    Arm(T, RangeInclusive<Micros>),
    /// Disarms a timer.
    Cancel(T),
}

/// The sync of the disk that a step requests, and the outputs that wait for it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum SyncRequest<T> {
    /// All writes are synced, and all outputs wait for them.
    #[default]
    BeforeOutputs,
    /// The node requests syncs by itself, like software that writes files, and may make mistakes.
    Explicit {
        /// The number of the step's first writes that become durable, together with all earlier ones. `None` if the step
        /// requests no sync.
        writes: Option<usize>,
        /// The number of the step's first outputs that do not wait for the sync.
        early_outputs: usize,
        /// True if the other outputs wait for the sync, and those of later steps.
        blocks: bool,
        /// A timer that fires at the end of the sync.
        then: Option<T>,
    },
}

/// The effects that one step requests from the host.
#[derive(Clone, Debug)]
pub struct Effects<N: Node> {
    /// Changes of the disk, in order.
    pub writes: Vec<Write<N::Record>>,
    /// Messages, answers and events, in order. They leave once the writes are durable.
    pub outputs: Vec<Output<N>>,
    /// Changes of timers, in order.
    pub timers: Vec<TimerChange<N::Timer>>,
    /// The writes that become durable, and the outputs that wait for them.
    pub sync: SyncRequest<N::Timer>,
    /// The sum of all jumps of the node's clock so far, in microseconds. The host sets it before the step, for nodes that also need
    /// a clock without jumps.
    pub clock_jumps_us: i64,
}

/// Everything besides its own state that a node uses in one step.
#[derive(Debug)]
pub struct Context<'a, N: Node> {
    /// The settings of the node.
    pub config: &'a N::Config,
    /// The time by the node's own clock.
    pub now: Micros,
    /// The effects that the step requests.
    pub effects: &'a mut Effects<N>,
}

impl<N: Node> Default for Effects<N> {
    fn default() -> Self {
        Self {
            writes: Vec::new(),
            outputs: Vec::new(),
            timers: Vec::new(),
            sync: SyncRequest::default(),
            clock_jumps_us: 0,
        }
    }
}

impl<N: Node> Effects<N> {
    /// Creates the effects of a step that has requested nothing yet.
    pub fn new() -> Self {
        Self::default()
    }

    /// Appends a record to the disk.
    pub fn persist(&mut self, record: N::Record) {
        self.writes.push(Write::Append(record));
    }

    /// Atomically replaces all records on the disk.
    pub fn replace(&mut self, records: Vec<N::Record>) {
        self.writes.push(Write::Replace(records));
    }

    /// Sends a message to another node.
    pub fn send(&mut self, to: NodeId, message: N::Message) {
        self.outputs.push(Output::Send { to, message });
    }

    /// Returns the result of the outstanding invocation.
    pub fn answer(&mut self, answer: N::Answer) {
        self.outputs.push(Output::Answer(answer));
    }

    /// Reports an event to monitors.
    pub fn event(&mut self, event: N::Event) {
        self.outputs.push(Output::Event(event));
    }

    /// Arms a timer, or arms it again, for a duration from `range` by the node's clock.
    pub fn arm(&mut self, timer: N::Timer, range: RangeInclusive<Micros>) {
        assert!(range.start() <= range.end(), "a timer's range must not be empty");
        self.timers.push(TimerChange::Arm(timer, range));
    }

    /// Arms a timer, or arms it again, for exactly `duration` by the node's clock.
    pub fn arm_after(&mut self, timer: N::Timer, duration: Micros) {
        self.arm(timer, duration..=duration);
    }

    /// Disarms a timer.
    pub fn cancel(&mut self, timer: N::Timer) {
        self.timers.push(TimerChange::Cancel(timer));
    }

    /// Takes over the effects of an inner node, with its messages, records and timers wrapped in those of the outer
    /// node.
    pub fn absorb<M: Node<Event = N::Event>>(
        &mut self,
        inner: Effects<M>,
        wrap_message: impl Fn(M::Message) -> N::Message,
        wrap_record: impl Fn(M::Record) -> N::Record,
        wrap_timer: impl Fn(M::Timer) -> N::Timer,
    ) {
        add(&mut self.writes, inner.writes, |write| match write {
            Write::Append(record) => Write::Append(wrap_record(record)),
            Write::Replace(records) => Write::Replace(records.into_iter().map(&wrap_record).collect()),
        });
        add(&mut self.outputs, inner.outputs, |output| match output {
            Output::Send { to, message } => Output::Send { to, message: wrap_message(message) },
            Output::Event(event) => Output::Event(event),
            Output::Answer(_) => panic!("an inner node has no invocations"),
        });
        add(&mut self.timers, inner.timers, |change| match change {
            TimerChange::Arm(timer, range) => TimerChange::Arm(wrap_timer(timer), range),
            TimerChange::Cancel(timer) => TimerChange::Cancel(wrap_timer(timer)),
        });
    }
}

/// Appends the converted items to `list`. An empty list reuses the memory of `items` where the converted items are not
/// larger.
fn add<From, To>(list: &mut Vec<To>, items: Vec<From>, wrap: impl Fn(From) -> To) {
    if list.capacity() == 0 {
        *list = items.into_iter().map(wrap).collect();
    } else {
        list.extend(items.into_iter().map(wrap));
    }
}
