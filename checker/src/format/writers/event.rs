//! An event of a history on its way to another format.

use crate::format::raw::{EventPlace, FailureDetails, RawOperation};
use crate::value::Value;

/// An invocation or a completion, as it is written to another format.
pub(crate) struct OutputEvent<'r> {
    /// The number of the event, from 0.
    pub(crate) index: u64,
    pub(crate) raw: &'r RawOperation,
    /// `invoke`, `ok`, `fail` or `info`.
    pub(crate) event_type: &'static str,
    /// The value of the invocation or of the completion.
    pub(crate) value: &'r Value,
    /// The place and time of the event in the source, if it was there.
    pub(crate) place: Option<EventPlace>,
}

impl OutputEvent<'_> {
    /// Returns the details of a failed or indeterminate completion.
    pub(crate) fn failure(&self) -> Option<&FailureDetails> {
        self.raw.failure.as_deref().filter(|_| self.event_type != "invoke")
    }

    /// Returns the error of a failed or indeterminate completion.
    pub(crate) fn error(&self) -> Option<&str> {
        let failure = self.failure()?;
        if failure.mismatch { Some("precondition") } else { failure.error.as_deref() }
    }
}
