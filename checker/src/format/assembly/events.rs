//! Events of a recorded history, as a reader finds them, before completions are matched with invocations.
//!
//! A reader knows how a format writes events, not what they mean. It reads one part of a source, which begins at a
//! line, so that several parts can be read in parallel.

use std::borrow::Cow;
use std::sync::Arc;

use crate::format::raw::{Ending, FailureDetails};
use crate::format::syntax::times::Moment;
use crate::value::Value;

/// The type of an event, which every format writes in the same way.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum EventType {
    Invoke,
    Complete(Ending),
}

impl EventType {
    pub(crate) fn parse(name: &str) -> Option<Self> {
        match name {
            "invoke" => Some(Self::Invoke),
            "ok" => Some(Self::Complete(Ending::Ok)),
            "fail" => Some(Self::Complete(Ending::Fail)),
            "info" => Some(Self::Complete(Ending::Info)),
            _ => None,
        }
    }

    /// Returns true for the events that must have a value: invocations and successful completions.
    pub(crate) fn needs_value(self) -> bool {
        matches!(self, Self::Invoke | Self::Complete(Ending::Ok))
    }
}

/// Returns true if the error of a failed compare-and-set says that it ran and saw another value than the expected
/// one.
pub(crate) fn is_mismatch(error: &str) -> bool {
    matches!(error.trim_start_matches(':'), "precondition" | "precondition-failed" | "did-not-succeed")
}

/// Returns true for the values by which a store says that it has done an operation.
pub(crate) fn is_acknowledgement(value: &Value) -> bool {
    let is_word =
        |text: &str| ["ok", "stored", "success", "done"].iter().any(|word| text.eq_ignore_ascii_case(word));
    match value {
        Value::Text(text) => is_word(text.trim_start_matches([':', '+'])),
        Value::Literal(literal) => &**literal == "true",
        Value::Nil | Value::Int(_) | Value::List(_) => false,
    }
}

/// The process of an event as it was recorded. Processes with names get numbers when completions are matched.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Process<'a> {
    Number(u64),
    /// The name of a client; empty if no process was recorded.
    Name(Cow<'a, str>),
}

impl Process<'_> {
    /// The process of an event that has none.
    pub(crate) const UNNAMED: Self = Self::Name(Cow::Borrowed(""));

    /// Returns true if the process has a name in place of a number.
    pub(crate) fn is_named(&self) -> bool {
        matches!(self, Self::Name(name) if !name.is_empty())
    }

    /// Returns the process without a reference to the source.
    pub(crate) fn to_static(&self) -> Process<'static> {
        match self {
            Self::Number(number) => Process::Number(*number),
            Self::Name(name) => Process::Name(name.to_string().into()),
        }
    }
}

/// The error for a key that is neither a text nor a number.
pub(crate) const UNSUPPORTED_KEY: &str = "the key has an unsupported type; expected a text or a number";

/// An invocation or a completion by a client, as it was recorded.
#[derive(Clone, Debug)]
pub(crate) struct RawEvent<'a> {
    pub(crate) line: u64,
    pub(crate) offset: usize,
    pub(crate) time: Option<Moment>,
    pub(crate) process: Process<'a>,
    /// The hash of the id that an invocation shares with its completion. Zero unless events are matched by id.
    pub(crate) id: u64,
    pub(crate) event_type: EventType,
    /// The name by which the models know the operation. `None` if none was recorded; then the value must be a transaction.
    pub(crate) function: Option<Arc<str>>,
    pub(crate) key: Option<Cow<'a, str>>,
    /// The recorded value. `None` if no [`Value`] can hold it, such as an object of Java.
    pub(crate) value: Option<Value>,
    /// The details of a failed or indeterminate completion.
    pub(crate) failure: Option<Box<FailureDetails>>,
}

/// Some consecutive events of a recorded history.
#[derive(Debug, Default)]
pub(crate) struct Events<'a> {
    /// The events of clients, in order.
    pub(crate) events: Vec<RawEvent<'a>>,
    /// The number of events of faults, which are left out.
    pub(crate) fault_events: usize,
    /// The number of log messages, which are left out.
    pub(crate) log_messages: usize,
}

/// The number of events that a reader collects before it hands them on. They fit into the cache of a CPU.
const BATCH: usize = 1 << 11;

impl<'a> Events<'a> {
    /// Makes room for the events of this many lines.
    pub(crate) fn make_room(&mut self, lines: usize) {
        /// A part with more lines has blank ones, which need no room.
        const ROOM_MAX: usize = 1 << 15;
        self.events.reserve_exact(lines.min(ROOM_MAX));
    }

    /// Adds the event of a client, or counts the event of a fault if there is none.
    #[inline]
    pub(crate) fn add(&mut self, event: Option<RawEvent<'a>>) {
        match event {
            Some(event) => self.events.push(event),
            None => self.fault_events += 1,
        }
    }

    /// Returns true if it is time to hand the events on.
    pub(crate) fn is_full(&self) -> bool {
        self.events.len() >= BATCH
    }

    /// Removes all events, and keeps their room.
    pub(crate) fn clear(&mut self) {
        self.events.clear();
        (self.fault_events, self.log_messages) = (0, 0);
    }
}
