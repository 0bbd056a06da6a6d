//! What only all events of a file together show: whether it has invocations, keys in its values, and names for its processes.
//!
//! Events are not kept. So they are paired by what the first ones show, and the file is read again if later ones contradict that.

use super::events::{EventType, RawEvent};
use super::independent_keys::KeyEvidence;
use super::processes::{ProcessList, ProcessNumbers};
use crate::format::error::FormatError;
use crate::format::raw::Ending;
use crate::format::source::Source;
use crate::format::syntax::times::{StampScale, TimeSpan};

/// A summary of some events.
#[derive(Default)]
pub(crate) struct EventSurvey {
    has_events: bool,
    has_invocations: bool,
    processes: ProcessList,
    /// What the invocations say about keys, and what the completions say if there are no invocations.
    keys: [KeyEvidence; 2],
    times: TimeSpan,
}

/// The way in which the events of a file are written.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct EventForm {
    pub(crate) lacks_invocations: bool,
    /// True if values are pairs of a key and a value.
    pub(crate) is_keyed: bool,
    pub(crate) numbers: ProcessNumbers,
    pub(crate) scale: StampScale,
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
            EventType::Complete(Ending::Ok) if !self.has_invocations => self.keys[1].add(event),
            EventType::Complete(_) => {}
        }
    }

    /// Returns the form of the events so far.
    pub(crate) fn form(&self) -> EventForm {
        EventForm {
            lacks_invocations: self.has_events && !self.has_invocations,
            is_keyed: self.key_evidence().is_keyed(),
            numbers: self.processes.numbers(),
            scale: self.times.scale(),
        }
    }

    /// Returns an error if some values have a key and others have none.
    pub(crate) fn check(&self, source: Source<'_>) -> Result<(), FormatError> {
        self.key_evidence().check(source)
    }

    fn key_evidence(&self) -> &KeyEvidence {
        &self.keys[usize::from(!self.has_invocations)]
    }
}
