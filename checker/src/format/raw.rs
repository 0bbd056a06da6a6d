//! Raw operations: recorded invocations paired with their completions, before a model interprets them.
//!
//! Functions are plain names, and keys and values are untyped data. A [`RecordedSpec`] converts them to its own
//! operations. Anything that a [`Value`] cannot represent, such as a Java object, is `None`, which is an error only if
//! a model needs it.

use std::fmt;
use std::num::{NonZeroU32, NonZeroU64};
use std::sync::Arc;

pub use crate::ending::Ending;
use crate::history::{Completion, ProcessId};
use crate::spec::Spec;
use crate::value::Value;

/// The function name for transactions, also assumed for events that have no function.
pub const TRANSACTION: &str = "txn";

/// An event's time on the recorder's clock. Used only for display; ordering uses logical timestamps.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Time(NonZeroU64);

impl Time {
    /// Creates a time from nanoseconds since the start of the recording.
    pub fn from_ns(ns: u64) -> Self {
        Self(NonZeroU64::MIN.saturating_add(ns))
    }

    /// Returns the nanoseconds since the start of the recording.
    pub fn ns(self) -> u64 {
        self.0.get() - 1
    }
}

/// An event's source location and recorded time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EventPlace {
    line: NonZeroU32,
    /// The byte offset of the event in the recorded text.
    pub(crate) offset: usize,
    /// The time of the event, if it was recorded.
    pub time: Option<Time>,
}

impl EventPlace {
    pub(crate) fn new(line: u64, offset: usize, time: Option<Time>) -> Self {
        let line = u32::try_from(line).unwrap_or(u32::MAX);
        Self { line: NonZeroU32::new(line).unwrap_or(NonZeroU32::MIN), offset, time }
    }

    /// Returns the event's 1-based line number, saturating at 4,294,967,295.
    pub fn line(self) -> u64 {
        u64::from(self.line.get())
    }
}

/// Details of a failed or indeterminate completion.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FailureDetails {
    /// True for a compare-and-set that ran but found an unexpected value.
    pub mismatch: bool,
    /// The value that a failed compare-and-set saw, if it was recorded.
    pub actual: Option<Value>,
    /// The error message of the failed or indeterminate operation.
    pub error: Option<Arc<str>>,
}

/// An operation as it was recorded.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RawOperation {
    /// The process that invoked the operation.
    pub process: ProcessId,
    /// The canonical operation name, such as `read`, `enqueue` or `txn`. Synonyms are normalized: `lock` becomes
    /// `acquire`.
    pub function: Arc<str>,
    /// The key, taken from the key field or from a key-value pair.
    pub key: Option<Arc<str>>,
    /// The invocation value, without the key. `None` if it cannot be represented as a [`Value`].
    pub input: Option<Value>,
    /// The operation's completion status.
    pub ending: Ending,
    /// The completion value, without the key. Nil if there is no completion; `None` if it cannot be represented as a
    /// [`Value`].
    pub output: Option<Value>,
    /// Details if the operation failed or is indeterminate.
    pub failure: Option<Box<FailureDetails>>,
    /// The logical timestamp of the invocation.
    pub invoked: u64,
    /// The logical timestamp of the completion, if one was recorded, even for [`Ending::Info`].
    pub completed: Option<u64>,
    /// The source location of the invocation.
    pub invocation: EventPlace,
    /// The source location of the completion, if one was recorded, even for [`Ending::Info`].
    pub completion: Option<EventPlace>,
}

impl RawOperation {
    /// Returns true for a compare-and-set that ran but found an unexpected value.
    pub fn is_mismatch(&self) -> bool {
        self.failure.as_ref().is_some_and(|failure| failure.mismatch)
    }

    /// Returns the value of the invocation.
    ///
    /// # Errors
    /// Returns an error if the input cannot be represented as a [`Value`].
    pub fn input(&self) -> Result<&Value, InvalidOperation> {
        self.input.as_ref().ok_or_else(|| InvalidOperation::invocation(UNSUPPORTED))
    }

    /// Returns the value of the completion.
    ///
    /// # Errors
    /// Returns an error if the output cannot be represented as a [`Value`].
    pub fn output(&self) -> Result<&Value, InvalidOperation> {
        self.output.as_ref().ok_or_else(|| InvalidOperation::completion(UNSUPPORTED))
    }

    /// Converts [`Self::ending`] to a [`Completion`]. Calls `ret` for the return value if the operation completed.
    ///
    /// # Errors
    /// Propagates any error from `ret`.
    pub fn completed<R>(
        &self,
        ret: impl FnOnce() -> Result<R, InvalidOperation>,
    ) -> Result<Completion<R>, InvalidOperation> {
        match self.ending {
            Ending::Ok => ret().map(Completion::Ok),
            Ending::Fail => Ok(Completion::Fail),
            Ending::Info => Ok(Completion::Info),
        }
    }
}

const UNSUPPORTED: &str =
    "the value has an unsupported type; expected nil, a number, a boolean, a string, a list, a map or a set";

impl fmt::Display for RawOperation {
    /// Formats the invocation, for example `enqueue k3 17`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.function)?;
        if let Some(key) = &self.key {
            write!(f, " {key}")?;
        }
        match &self.input {
            None | Some(Value::Nil) => Ok(()),
            Some(value) => write!(f, " {value}"),
        }
    }
}

/// The error returned when a specification cannot interpret a recorded operation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InvalidOperation {
    /// True if the completion is invalid, false if the invocation is.
    pub(crate) in_completion: bool,
    /// Why the operation is invalid and how to fix it.
    pub(crate) message: String,
}

impl InvalidOperation {
    /// Returns the error for an invalid invocation.
    pub fn invocation(message: impl Into<String>) -> Self {
        Self { in_completion: false, message: message.into() }
    }

    /// Returns the error for an invalid completion.
    pub fn completion(message: impl Into<String>) -> Self {
        Self { in_completion: true, message: message.into() }
    }
}

/// A specification that can read its operations from a recording.
pub trait RecordedSpec: Spec {
    /// Converts a recorded operation. A failure that reveals state, such as a compare-and-set mismatch, may become a
    /// [`Completion::Ok`] with a dedicated return value.
    ///
    /// # Errors
    /// Returns an error if the specification does not support the operation. The caller adds the source location.
    fn read(raw: &RawOperation) -> Result<(Self::Op, Completion<Self::Ret>), InvalidOperation>;
}
