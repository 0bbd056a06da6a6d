//! Reads a history from records in any format: detects their layout and conventions, maps chunks in parallel, and
//! merges the results.

use std::ops::Range;

use super::columns::Columns;
use super::conventions::{Conventions, Layout};
use super::mapping::{Findings, Mapper};
use super::names::{Part, normalized};
use super::planned::PlannedReader;
use super::record::{Offer, Record, Records, Scope};
use super::survey::{Survey, misnamed};
use super::{drafts, empty_texts, kept, line_order, numbered, texts, write_results};
use crate::format::ambiguity::Rejection;
use crate::format::assembly::event_stream::EventStream;
use crate::format::assembly::pairing::{Matching, NO_COMPLETION};
use crate::format::assembly::parts::EventSink;
use crate::format::catalog::Format;
use crate::format::error::{FormatError, quote};
use crate::format::outcomes::OutcomeInterpretation;
use crate::format::recording::Recording;
use crate::format::source::Source;

/// The maximum number of passes over a file. Applying one convention may reveal another.
const PASSES_MAX: usize = 5;
/// Field names that may hold an id linking an invocation to its completion.
const ID_NAMES: [&str; 8] =
    ["id", "opid", "operationid", "requestid", "reqid", "callid", "seq", "correlationid"];

/// A function that returns the records in a byte range of the source.
pub(crate) type Opener<'o, 'a> = &'o (dyn Fn(Range<usize>) -> Box<dyn Records<'a> + 'a> + Sync);

/// A file whose records have named fields.
#[derive(Clone, Copy)]
pub(crate) struct RecordFile<'o, 'a> {
    pub(crate) source: Source<'a>,
    pub(crate) format: Format,
    /// True if the file cannot be split into chunks.
    pub(crate) is_whole: bool,
    /// True if field values are untyped, as in a CSV table.
    pub(crate) has_cells: bool,
    pub(crate) open: Opener<'o, 'a>,
}

/// The result of a pass over all records.
struct Pass<'a> {
    survey: Survey<'a>,
    findings: Findings<'a>,
    events: EventStream<'a>,
}

impl<'a> RecordFile<'_, 'a> {
    /// Reads the history.
    pub(crate) fn read(self, given: &Columns) -> Result<Recording<'a>, Rejection> {
        if self.source.keeps_fields {
            let map =
                |open: Opener<'_, 'a>| RecordFile { open, ..self }.read_with(given, Conventions::default());
            return kept::read(self.source, self.format, given, self.open, &map);
        }
        let rejection = match self.read_with(given, Conventions::default()) {
            Ok(recording) => return Ok(recording),
            Err(rejection) => rejection,
        };
        // If events cannot be paired by process, try an id field. Accept it only if every completion matches an
        // invocation.
        let survey = Survey::new(&mut *(self.open)(0..self.source.text.len()), given);
        let is_id =
            |(scope, name): &(Scope, &str)| *scope == Scope::Top && ID_NAMES.contains(&&*normalized(name));
        let may_pair = survey.has_invocations && !given.names(Part::Id);
        if may_pair {
            for (_, name) in survey.names.all().into_iter().filter(is_id) {
                let mut conventions = Conventions::default();
                let sentence = format!("the field {} pairs each completion with its invocation", quote(name));
                conventions.assumed.insert((Part::Id.name(), name.to_owned()), sentence);
                match self.read_with(given, conventions) {
                    Ok(recording) => return Ok(recording),
                    Err(other) if !other.remedies.is_empty() && rejection.remedies.is_empty() => {
                        return Err(other);
                    }
                    Err(_) => {}
                }
            }
        }
        Err(rejection)
    }

    /// Reads the history, starting with `conventions` and adding any that are detected.
    fn read_with(self, given: &Columns, mut conventions: Conventions) -> Result<Recording<'a>, Rejection> {
        let (mut ambiguities, mut passes) = (Vec::new(), 0);
        loop {
            let columns = given.with(&conventions.pairs()).unwrap_or_else(|| given.clone());
            let pass = self.pass(&columns, &conventions)?;
            let mut shown = conventions.clone();
            if let Some(name) = pass.survey.end_among_results()
                && !given.names(Part::Output)
            {
                let sentence = format!("the field {} holds the return time", quote(&name));
                shown.assumed.insert((Part::End.name(), name), sentence);
            } else if !self.source.keeps_fields {
                ambiguities.extend(pass.findings.evidence.conclude(&mut shown, &columns));
            }
            passes += 1;
            if shown == conventions || passes == PASSES_MAX {
                let mut recording = self.assemble(pass, &columns, given)?;
                recording.notes.assumptions.extend(conventions.assumed.into_values());
                recording.notes.ambiguities.splice(0..0, ambiguities);
                return Ok(recording);
            }
            conventions = shown;
        }
    }

    /// Runs one mapping pass over all records.
    fn pass(self, given: &Columns, conventions: &Conventions) -> Result<Pass<'a>, Rejection> {
        let Self { source, open, .. } = self;
        let survey = Survey::new(&mut *open(0..source.text.len()), given);
        let misnamed_first = || misnamed(source, given, &survey.names.all());
        if let Some(rejection) = survey.missing_part(source, given, self.format == Format::CSV) {
            return Err(misnamed_first().map_or(rejection, Rejection::from));
        }
        let layout = Layout {
            given,
            conventions,
            has_intervals: survey.has_intervals(),
            has_invocations: survey.has_invocations,
            is_nested: survey.is_nested(),
            has_cells: self.has_cells,
            keeps_fields: source.keeps_fields,
            is_json: ![Format::CSV, Format::JEPSEN_EDN].contains(&self.format),
        };
        let map = |part: Range<usize>, sink: &mut dyn EventSink<'a>| self.map_chunk(layout, part, sink);
        let matching = match () {
            () if survey.has(Part::Id) => Matching::Id,
            () if given.outcomes(OutcomeInterpretation::Indeterminate).any(|text| text == NO_COMPLETION) => {
                Matching::Latest
            }
            () => Matching::Process,
        };
        let is_whole = self.is_whole || conventions.has_short_completions || layout.has_final_rows();
        let (parts, events) = EventStream::read(source, is_whole, matching, &map)
            .map_err(|error| misnamed_first().unwrap_or(error))?;
        let findings = parts.into_iter().reduce(Findings::merged).unwrap_or_default();
        Ok(Pass { survey, findings, events })
    }

    /// Maps the records in one chunk, and passes its events to `sink`.
    fn map_chunk(
        self,
        layout: Layout<'_>,
        part: Range<usize>,
        sink: &mut dyn EventSink<'a>,
    ) -> Result<Findings<'a>, FormatError> {
        let (source, mut records, mut record) = (self.source, (self.open)(part), Record::default());
        let mut mapper = Mapper::new(layout);
        // A short completion depends on its invocation, and a nested operation on all the others.
        let mut planned = PlannedReader::new(!layout.conventions.has_short_completions && !layout.is_nested);
        let mut flush = |mapper: &mut Mapper<'_, 'a>| {
            if mapper.events().is_full() {
                sink.take(mapper.events());
            }
        };
        loop {
            let mut takes = |offer: &Offer<'a>| {
                flush(&mut mapper);
                planned.read(offer, &mut mapper)
            };
            if !records.next_unless(&mut record, &mut takes)? {
                break;
            }
            flush(&mut mapper);
            let summary = mapper.add(&record).map_err(|message| source.error(record.offset, message))?;
            let Some(summary) = summary else { continue };
            let Findings { drafts, intervals, outcomes, results, .. } = mapper.findings();
            if !layout.has_intervals {
                planned.learn(&record, summary, None, &mut mapper);
            } else if layout.has_final_rows() && drafts.len() == 1 {
                match drafts[0].check_notation(source, intervals) {
                    Ok(()) => {}
                    Err(error) if self.is_whole => return Err(error),
                    // The draft stays, so that the errors in later lines are reported first.
                    Err(_) => continue,
                }
                let operation = drafts.remove(0).finish(layout.given, outcomes, results);
                planned.learn(&record, summary, Some(&operation), &mut mapper);
                mapper.findings().intervals.push(operation);
            }
        }
        if !layout.has_intervals {
            sink.take(mapper.events());
        }
        Ok(mapper.into_findings())
    }

    /// Builds the recording from the results of a pass. `columns` contains all field mappings that the pass used, and
    /// `given` only those that the user specified.
    fn assemble(
        self,
        pass: Pass<'a>,
        columns: &Columns,
        given: &Columns,
    ) -> Result<Recording<'a>, Rejection> {
        let (source, Pass { survey, mut findings, events }) = (self.source, pass);
        let usage = std::mem::take(&mut findings.usage);
        let fields: Vec<(Scope, &str)> =
            usage.fields.keys().map(|(scope, name)| (*scope, name.as_str())).collect();
        misnamed(source, columns, &fields).map_or(Ok(()), Err)?;
        let has_index = ["index", "time"].into_iter().all(|name| fields.contains(&(Scope::Top, name)));
        if survey.has_intervals() && usage.lacks(Part::End) && usage.lacks(Part::Duration) {
            let rejection = survey.no_field(source, "end, the return time", &given.flag_with("end=FIELD"));
            return Err(rejection.with_remedies("to use the likely one", survey.times()));
        }
        let ambiguities = usage.ambiguities(source, given, survey.has_intervals())?;
        let recording = match survey.has_intervals() {
            true => self.join_operations(&mut findings, columns, survey.is_nested()),
            false => events.finish(self.format),
        };
        let mut recording = recording.map_err(|other| match ambiguities.first() {
            Some(ambiguity) => ambiguity.rejection(source),
            None if usage.lacks(Part::Process) && !survey.has_intervals() => {
                let fields = usage.unused().into_iter().map(|name| vec![(Part::Process.name(), name)]);
                other.with_remedies("if this field names the client", fields)
            }
            None => other,
        })?;
        if let Some(clock) = &mut recording.notes.clock {
            clock.unit_ns = clock.unit_ns.or(findings.unit_ns);
        }
        recording.notes.has_jepsen_events =
            !survey.has_intervals() && (self.format == Format::JEPSEN_EDN || has_index);
        recording.notes.ambiguities = ambiguities;
        recording.notes.unused_fields = usage.unused();
        if usage.lacks(Part::Process) && (survey.has_intervals() || survey.has(Part::Id)) {
            let what = "process, and the level depends on the order of each client's operations";
            let rejection = survey.no_field(source, what, &given.flag_with("process=FIELD"));
            recording.notes.lacks_sessions = Some(rejection.untried());
        }
        let goes_by_lines = usage.lacks(Part::Time) || columns.lines_are_beginnings().is_some();
        if recording.notes.lacks_invocations && goes_by_lines && !usage.lacks(Part::Process) {
            line_order::interpret(&mut recording, columns);
        }
        if self.has_cells {
            texts::keep_appended_digits(&mut recording);
        } else if self.format == Format::JSON_TABLE && columns.strings_are_cells().is_none() {
            let ambiguity = texts::string_ambiguity(&recording);
            recording.notes.ambiguities.extend(ambiguity);
        }
        // A model program receives results unchanged.
        if !source.keeps_fields {
            write_results::interpret(&mut recording, findings.results, columns)?;
            if findings.evidence.expects_empty {
                empty_texts::interpret(&mut recording, columns);
            }
        }
        findings.outcomes.add_uncompleted(NO_COMPLETION, recording.notes.uncompleted);
        findings.outcomes.finish(&mut recording);
        Ok(recording)
    }

    /// Builds a recording from records that are whole operations.
    fn join_operations(
        self,
        findings: &mut Findings<'a>,
        given: &Columns,
        is_nested: bool,
    ) -> Result<Recording<'a>, Rejection> {
        let (source, mut all) = (self.source, std::mem::take(&mut findings.drafts));
        let numbers = numbered::check(source, &all)?;
        if is_nested {
            drafts::clear_unused(&mut all);
        }
        let Findings { intervals, outcomes, results, .. } = findings;
        for draft in all {
            draft.check_notation(source, intervals)?;
            intervals.push(draft.finish(given, outcomes, results));
        }
        let (clock, operations) = (intervals.clock(), std::mem::take(intervals).finish(source)?);
        let mut recording = Recording::from_table(source, self.format, operations, findings.fault_events);
        recording.notes.clock = Some(clock);
        recording.notes.assumptions.extend(numbers);
        Ok(recording)
    }
}
