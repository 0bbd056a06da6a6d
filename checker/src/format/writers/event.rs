//! The event representation shared by the history writers.

use crate::format::raw::{EventPlace, FailureDetails, RawOperation};
use crate::value::Value;

/// An invocation or completion to be written in another format.
pub(crate) struct OutputEvent<'r> {
    /// The zero-based index of the event.
    pub(crate) index: u64,
    pub(crate) raw: &'r RawOperation,
    /// The event type: `invoke`, `ok`, `fail` or `info`.
    pub(crate) event_type: &'static str,
    /// The value of the invocation or of the completion.
    pub(crate) value: &'r Value,
    /// The event's source location and time, if it appeared in the source.
    pub(crate) place: Option<EventPlace>,
}

impl OutputEvent<'_> {
    /// Returns the details of a failed or indeterminate completion.
    pub(crate) fn failure(&self) -> Option<&FailureDetails> {
        if self.event_type == "invoke" { None } else { self.raw.failure.as_deref() }
    }

    /// Returns the error of a failed or indeterminate completion.
    pub(crate) fn error(&self) -> Option<&str> {
        let failure = self.failure()?;
        if failure.mismatch { Some("precondition") } else { failure.error.as_deref() }
    }
}
