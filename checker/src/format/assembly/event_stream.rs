//! Builds a recording from events as they are read, without holding all events in memory.

use super::event_survey::{EventForm, EventSurvey};
use super::events::Events;
use super::pairing::{Matching, Pairing};
use super::parts::{self, ChunkOutput, EventSink, PartReader};
use crate::format::ambiguity::Rejection;
use crate::format::catalog::Format;
use crate::format::error::FormatError;
use crate::format::recording::Recording;
use crate::format::source::Source;

/// An event sink that pairs invocations with completions while the file is being read.
pub(crate) struct EventStream<'a> {
    source: Source<'a>,
    matching: Matching,
    survey: EventSurvey,
    /// True if an earlier pass over the whole file has already determined how it records events.
    knows_form: bool,
    state: StreamState<'a>,
}

enum StreamState<'a> {
    /// No events have been seen yet.
    Empty,
    Pairing(Box<Pairing<'a>>),
    /// Pairing invocations with completions failed under the inferred recording conventions.
    Rejected(EventForm, Rejection),
    /// Later events contradict the recording conventions inferred from the first events.
    Contradicted,
}

impl<'a> EventSink<'a> for EventStream<'a> {
    fn take(&mut self, events: &mut Events<'a>) {
        if !self.knows_form {
            events.events.iter().for_each(|event| self.survey.add(event));
        }
        if matches!(self.state, StreamState::Empty) {
            self.state = self.begin(self.survey.form());
        }
        if let StreamState::Pairing(pairing) = &mut self.state {
            if !self.knows_form && pairing.form != self.survey.form() {
                self.state = StreamState::Contradicted;
            } else if let Err(rejection) = pairing.add(events) {
                self.state = StreamState::Rejected(pairing.form.clone(), rejection);
            }
        }
        events.clear();
    }
}

impl<'a> EventStream<'a> {
    /// Reads all events from `source`. Also returns any other data that the reader collected from each chunk.
    pub(crate) fn read<P: ChunkOutput>(
        source: Source<'a>,
        is_whole: bool,
        matching: Matching,
        read: PartReader<'_, 'a, P>,
    ) -> Result<(Vec<P>, Self), FormatError> {
        let empty = || {
            let survey = EventSurvey::default();
            Self { source, matching, survey, knows_form: false, state: StreamState::Empty }
        };
        let (pieces, first) = parts::read(source, is_whole, read, &empty)?;
        let form = first.survey.form();
        match &first.state {
            StreamState::Pairing(_) => return Ok((pieces, first)),
            StreamState::Rejected(assumed, _) if *assumed == form => return Ok((pieces, first)),
            StreamState::Empty | StreamState::Rejected(..) | StreamState::Contradicted => drop(pieces),
        }
        let informed = || Self { knows_form: true, state: empty().begin(form.clone()), ..empty() };
        let (pieces, second) = parts::read(source, is_whole, read, &informed)?;
        Ok((pieces, Self { survey: first.survey, ..second }))
    }

    fn begin(&self, form: EventForm) -> StreamState<'a> {
        StreamState::Pairing(Box::new(Pairing::new(self.source, self.matching, form)))
    }

    /// Finishes pairing and returns the recording.
    pub(crate) fn finish(self, format: Format) -> Result<Recording<'a>, Rejection> {
        self.survey.check(self.source)?;
        match self.state {
            StreamState::Pairing(pairing) => pairing.finish(format),
            StreamState::Rejected(_, rejection) => Err(rejection),
            StreamState::Empty | StreamState::Contradicted => unreachable!("the second pass knows the form"),
        }
    }
}
