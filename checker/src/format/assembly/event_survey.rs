//! Infers file-wide properties of events: whether invocations are recorded, values include keys, and processes have
//! names.
//!
//! Events are not retained, so pairing uses the properties inferred from the first events. If later events contradict
//! them, the file is read again.

use super::events::{EventType, RawEvent};
use super::independent_keys::KeyEvidence;
use super::processes::{ProcessList, ProcessNumbers};
use crate::format::ambiguity::Rejection;
use crate::format::clock::StampScale;
use crate::format::raw::Ending;
use crate::format::source::Source;
use crate::format::syntax::times::TimeSpan;

/// A summary of the events seen so far.
#[derive(Default)]
pub(crate) struct EventSurvey {
    has_events: bool,
    has_invocations: bool,
    processes: ProcessList,
    /// Evidence that values are `[key value]` pairs, collected separately for invocations and completions. Completions
    /// are used only if the file has no invocations.
    keys: [KeyEvidence; 2],
    times: TimeSpan,
}

/// The conventions that a file uses to record events.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct EventForm {
    pub(crate) lacks_invocations: bool,
    /// True if values are `[key value]` pairs.
    pub(crate) is_keyed: bool,
    pub(crate) numbers: ProcessNumbers,
    pub(crate) scale: StampScale,
    /// The unit in nanoseconds, if the times name it themselves.
    pub(crate) unit_ns: Option<u32>,
}

impl EventSurvey {
    /// Adds an event.
    #[inline]
    pub(crate) fn add(&mut self, event: &RawEvent<'_>) {
        self.has_events = true;
        self.processes.add(&event.process, event.event_type != EventType::Complete(Ending::Info));
        if let Some(time) = event.time {
            self.times.add(time);
        }
        match event.event_type {
            EventType::Invoke => {
                self.has_invocations = true;
                self.keys[0].add(event);
            }
            EventType::Complete(Ending::Ok) => {
                if !self.has_invocations {
                    self.keys[1].add(event);
                }
                self.keys.iter_mut().for_each(|keys| keys.add_result(event));
            }
            EventType::Complete(_) => {}
        }
    }

    /// Returns the recording conventions inferred from the events seen so far.
    pub(crate) fn form(&self) -> EventForm {
        EventForm {
            lacks_invocations: self.has_events && !self.has_invocations,
            is_keyed: self.key_evidence().is_keyed(),
            numbers: self.processes.numbers(),
            scale: self.times.scale(),
            unit_ns: self.times.unit_ns(),
        }
    }

    /// Returns an error if some values have a key and others have none.
    pub(crate) fn check(&self, source: Source<'_>) -> Result<(), Rejection> {
        self.key_evidence().check(source)
    }

    fn key_evidence(&self) -> &KeyEvidence {
        &self.keys[usize::from(!self.has_invocations)]
    }
}
