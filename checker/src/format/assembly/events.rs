//! Raw history events as parsed by a reader, before completions are matched with invocations.
//!
//! A reader knows a format's syntax, not what the events mean. It reads one chunk of the source, starting at a line
//! boundary, so chunks can be read in parallel.

use std::borrow::Cow;
use std::sync::Arc;

use crate::format::raw::{Ending, FailureDetails};
use crate::format::syntax::times::Timestamp;
use crate::value::Value;

/// The event type, which all formats spell the same way.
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

/// Returns true if a compare-and-set error means that the operation ran but found an unexpected value.
pub(crate) fn is_mismatch(error: &str) -> bool {
    matches!(error.trim_start_matches(':'), "precondition" | "precondition-failed" | "did-not-succeed")
}

/// Returns true if `value` is a plain acknowledgement, such as `OK`.
pub(crate) fn is_acknowledgement(value: &Value) -> bool {
    let is_word =
        |text: &str| ["ok", "stored", "success", "done"].iter().any(|word| text.eq_ignore_ascii_case(word));
    match value {
        Value::Text(text) => is_word(text.trim_start_matches([':', '+'])),
        Value::Literal(literal) => &**literal == "true",
        Value::Nil | Value::Int(_) | Value::List(_) => false,
    }
}

/// An event's process as recorded. Named processes are assigned numbers during pairing.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Process<'a> {
    Number(u64),
    /// The name of a client; empty if no process was recorded.
    Name(Cow<'a, str>),
}

impl<'a> Process<'a> {
    /// The placeholder for events that record no process.
    pub(crate) const UNNAMED: Self = Self::Name(Cow::Borrowed(""));

    /// Returns the process with a recorded name, which may be a numeral.
    pub(crate) fn from_name(name: Cow<'a, str>) -> Self {
        name.parse().map_or(Self::Name(name), Self::Number)
    }

    /// Returns true if the process is identified by name rather than by number.
    pub(crate) fn is_named(&self) -> bool {
        matches!(self, Self::Name(name) if !name.is_empty())
    }

    /// Returns an owned copy that does not borrow from the source.
    pub(crate) fn to_static(&self) -> Process<'static> {
        match self {
            Self::Number(number) => Process::Number(*number),
            Self::Name(name) => Process::Name(name.to_string().into()),
        }
    }
}

/// The error message for a key that is neither a string nor a number.
pub(crate) const UNSUPPORTED_KEY: &str = "the key has an unsupported type; expected a string or a number";

/// An invocation or a completion by a client, as it was recorded.
#[derive(Clone, Debug)]
pub(crate) struct RawEvent<'a> {
    pub(crate) line: u64,
    pub(crate) offset: usize,
    pub(crate) time: Option<Timestamp>,
    pub(crate) process: Process<'a>,
    /// The hash of the id that an invocation shares with its completion. Zero unless events are matched by id.
    pub(crate) id: u64,
    pub(crate) event_type: EventType,
    /// The canonical function name. `None` if none was recorded, in which case the value must be a transaction.
    pub(crate) function: Option<Arc<str>>,
    pub(crate) key: Option<Cow<'a, str>>,
    /// If set, the recorded value is the list of this integer and `value`. That saves allocating a `[key value]` pair.
    pub(crate) first: Option<i64>,
    /// The recorded value. `None` if it cannot be represented as a [`Value`], such as a Java object.
    pub(crate) value: Option<Value>,
    /// The details of a failed or indeterminate completion.
    pub(crate) failure: Option<Box<FailureDetails>>,
}

impl RawEvent<'_> {
    /// Moves out the whole recorded value.
    #[inline]
    pub(crate) fn take_value(&mut self) -> Option<Value> {
        let value = self.value.take()?;
        Some(match self.first {
            Some(first) => Value::List([Value::Int(first), value].into()),
            None => value,
        })
    }
}

/// A batch of consecutive events from a recorded history.
#[derive(Debug, Default)]
pub(crate) struct Events<'a> {
    /// The client events, in order.
    pub(crate) events: Vec<RawEvent<'a>>,
    /// The number of fault events that were skipped.
    pub(crate) fault_events: usize,
    /// The number of log messages that were skipped.
    pub(crate) log_messages: usize,
}

/// The number of events that a reader buffers before flushing. Sized to fit in the CPU cache.
const BATCH: usize = 1 << 9;

impl<'a> Events<'a> {
    /// Reserves capacity for one event per line.
    pub(crate) fn make_room(&mut self, lines: usize) {
        /// Caps the reservation: a chunk with more lines than this contains blank lines.
        const ROOM_MAX: usize = 1 << 15;
        self.events.reserve_exact(lines.min(ROOM_MAX));
    }

    /// Adds a client event, or counts a fault event if `event` is `None`.
    #[inline]
    pub(crate) fn add(&mut self, event: Option<RawEvent<'a>>) {
        match event {
            Some(event) => self.events.push(event),
            None => self.fault_events += 1,
        }
    }

    /// Returns true if the batch is full and should be flushed.
    pub(crate) fn is_full(&self) -> bool {
        self.events.len() >= BATCH
    }

    /// Removes all events but keeps the allocated capacity.
    pub(crate) fn clear(&mut self) {
        self.events.clear();
        (self.fault_events, self.log_messages) = (0, 0);
    }
}
