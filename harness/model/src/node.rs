//! The contract between a node and its host: each step takes one input and produces a list of effects.
//!
//! The host (a simulator, an event loop, a model checker or real sockets) controls time, randomness, the network and
//! the disk. The node owns only its state. Steps are atomic. Outputs are released in step order, and only after the
//! records of their step *and of every earlier step* are durable, unless the node [requests syncs
//! explicitly](SyncRequest::Explicit). A crash occurs between two steps, and only durable records survive it.

use alloc::vec::Vec;
use core::fmt::{self, Debug};
use core::hash::Hash;
use core::ops::RangeInclusive;

use serde::{Deserialize, Serialize};

/// A node's address. Servers are numbered from 1, and clients from [`NodeId::FIRST_CLIENT`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct NodeId(pub u32);

impl NodeId {
    /// The lowest client address.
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

/// An uninhabited type for unused associated types: servers have no invocations, and clients write no records.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Never {}

/// A deterministic state machine that communicates by messages, sets timers and writes durable records.
///
/// The servers of the built-in cluster can also be copied and compared: see [`ComparableNode`].
pub trait Node: Sized + 'static {
    /// The node's configuration: identity, peers, timing and enabled bugs. It is not part of the node's state.
    type Config: Clone + Debug;
    /// The messages that the node sends and receives.
    type Message: Clone + Debug + 'static;
    /// Identifies the node's timers. Each timer has at most one pending expiry.
    type Timer: Copy + Ord + Hash + Debug + 'static;
    /// A record that the node writes to its disk.
    type Record: Clone + Debug + 'static;
    /// An operation that can be invoked on a client node. Servers take no invocations.
    type Invocation: Clone + Debug;
    /// The result of an invocation.
    type Answer: Clone + Debug;
    /// An event for monitors. Events are not state, and nodes never read them.
    type Event: Clone + Debug;

    /// Starts the node, initially or after a crash, from its disk records in write order. `incarnation` increases by
    /// one on every start.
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
    /// True if the checksum matches. The disk truncates a torn tail itself, so a mismatch means that a durable record
    /// was corrupted later.
    pub intact: bool,
}

impl<R> Stored<R> {
    /// Creates an intact stored record.
    pub fn new(record: R) -> Self {
        Self { record: Some(record), intact: true }
    }

    /// Returns true if the record was corrupted on disk.
    pub fn is_corrupt(&self) -> bool {
        !self.intact || self.record.is_none()
    }
}

/// An input to a node.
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
    /// An operation was invoked on the node.
    Invoke(N::Invocation),
}

/// A disk write issued by a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Write<R> {
    /// Appends one record to the disk.
    Append(R),
    /// Atomically replaces all records on the disk.
    Replace(Vec<R>),
}

impl<R> Write<R> {
    /// Applies the write to an ideal, fault-free disk.
    pub fn apply(self, disk: &mut Vec<Stored<R>>) {
        match self {
            Self::Append(record) => disk.push(Stored::new(record)),
            Self::Replace(records) => *disk = records.into_iter().map(Stored::new).collect(),
        }
    }
}

/// An output of a step. The host releases it once the step's writes are durable.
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

/// A timer update. It takes effect immediately, before the step is durable.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TimerChange<T> {
    /// Arms or re-arms a one-shot timer. The host samples the duration from the range and measures it on the node's
    /// clock.
    Arm(T, RangeInclusive<Micros>),
    /// Disarms a timer.
    Cancel(T),
}

/// The fsync that a step requests, and which outputs wait for it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum SyncRequest<T> {
    /// All writes are synced before any output is released.
    #[default]
    BeforeOutputs,
    /// The node issues its own fsyncs, like a program that writes files, and can therefore have durability bugs.
    Explicit {
        /// How many of this step's writes, counted from the first, the fsync covers in addition to those of earlier
        /// steps. `None` if the step requests no fsync.
        writes: Option<usize>,
        /// How many of this step's outputs, counted from the first, are released without waiting for the fsync.
        early_outputs: usize,
        /// True if the remaining outputs, and those of later steps, wait for the fsync.
        blocks: bool,
        /// A timer that fires when the fsync completes.
        then: Option<T>,
    },
}

/// The effects that one step requests from the host.
#[derive(Clone, Debug)]
pub struct Effects<N: Node> {
    /// Disk writes, in order.
    pub writes: Vec<Write<N::Record>>,
    /// Messages, responses and events, in order. They are released once the writes are durable.
    pub outputs: Vec<Output<N>>,
    /// Timer updates, in order.
    pub timers: Vec<TimerChange<N::Timer>>,
    /// Specifies which writes to sync, and which outputs must wait for the sync.
    pub sync: SyncRequest<N::Timer>,
    /// The sum of the node's clock jumps so far, in microseconds. The host sets it before each step, for nodes that
    /// also need a monotonic clock.
    pub clock_jumps_us: i64,
}

/// The context for one step of a node: its configuration, the current time and the effects produced.
#[derive(Debug)]
pub struct Context<'a, N: Node> {
    /// The settings of the node.
    pub config: &'a N::Config,
    /// The current time on the node's local clock.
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
    /// Creates an empty set of effects.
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

    /// Arms or re-arms a timer for a duration sampled from `range`, measured on the node's clock.
    pub fn arm(&mut self, timer: N::Timer, range: RangeInclusive<Micros>) {
        assert!(range.start() <= range.end(), "a timer's range must not be empty");
        self.timers.push(TimerChange::Arm(timer, range));
    }

    /// Arms or re-arms a timer for exactly `duration`, measured on the node's clock.
    pub fn arm_after(&mut self, timer: N::Timer, duration: Micros) {
        self.arm(timer, duration..=duration);
    }

    /// Disarms a timer.
    pub fn cancel(&mut self, timer: N::Timer) {
        self.timers.push(TimerChange::Cancel(timer));
    }

    /// Merges the effects of a nested node, wrapping its messages, records and timers in the outer node's types.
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

/// Converts `items` with `wrap` and appends them to `list`. If `list` is empty, reuses the allocation of `items` when
/// the converted items fit.
fn add<From, To>(list: &mut Vec<To>, items: Vec<From>, wrap: impl Fn(From) -> To) {
    if list.capacity() == 0 {
        *list = items.into_iter().map(wrap).collect();
    } else {
        list.extend(items.into_iter().map(wrap));
    }
}
