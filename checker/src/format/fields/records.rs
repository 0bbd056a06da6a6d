//! Reads a history from the records of any format: finds their layout, maps them in parallel parts, and joins the parts.

use std::ops::Range;

use super::columns::Columns;
use super::mapping::{Layout, Mapper};
use super::names::Part;
use super::record::{Record, Records, Scope};
use super::unused::FieldUsage;
use super::view::FieldNames;
use super::{drafts, kept, numbered};
use crate::format::assembly::events::Events;
use crate::format::assembly::parts::{self, Piece};
use crate::format::assembly::{intervals, pairing};
use crate::format::catalog::Format;
use crate::format::error::{FormatError, quote, shortened};
use crate::format::recording::Recording;
use crate::format::source::Source;

/// The number of records, and of bytes, from which the layout is found.
const SAMPLE_MAX: (usize, usize) = (200, 1 << 16);

/// Returns the records of a part of a source.
pub(crate) type Opener<'o, 'a> = &'o (dyn Fn(Range<usize>) -> Box<dyn Records<'a> + 'a> + Sync);

/// A summary of the first records of a file.
#[derive(Default)]
pub(crate) struct Survey<'a> {
    names: FieldNames<'a>,
    /// The set of the parts that have a field.
    parts: u32,
    has_invocations: bool,
    /// The byte offset of the first record. `None` if there is none.
    offset: Option<usize>,
}

impl<'a> Survey<'a> {
    /// Surveys the first records. It ends at an error, which the mapping reports.
    pub(crate) fn new(records: &mut dyn Records<'a>, given: &Columns) -> Self {
        let (mut survey, mut record) = (Self::default(), Record::default());
        for _ in 0..SAMPLE_MAX.0 {
            let is_early = survey.offset.is_none_or(|first| record.offset < first + SAMPLE_MAX.1);
            if !is_early || records.next(&mut record) != Ok(true) {
                break;
            }
            let Ok(view) = survey.names.view(&record, given) else { break };
            survey.offset.get_or_insert(record.offset);
            survey.parts |= view.shape.parts;
            survey.has_invocations |= view.phase().is_ok_and(|phase| phase.is_invocation == Some(true));
        }
        survey
    }

    fn has(&self, part: Part) -> bool {
        self.parts & part.bit() != 0
    }

    /// Returns true if a record is a whole operation.
    pub(crate) fn has_intervals(&self) -> bool {
        let is_timed = [Part::Start, Part::End].into_iter().any(|part| self.has(part));
        !self.has_invocations && (is_timed || self.has(Part::Duration))
    }

    /// Returns true if there is no record.
    pub(crate) fn is_empty(&self) -> bool {
        self.offset.is_none()
    }

    /// Returns true if a field has exactly this name.
    pub(crate) fn has_name(&self, name: &str) -> bool {
        self.names.all().contains(&(Scope::Top, name))
    }

    /// Returns the error for a part that every history needs, if it has no field.
    fn missing_part(&self, source: Source<'_>, given: &Columns, is_table: bool) -> Option<FormatError> {
        let has_type = self.has(Part::Type) || self.has(Part::Status);
        // Transactions need no name.
        let has_name = self.has(Part::F)
            || (self.has(Part::Type) && (!is_table || self.has_intervals() || self.has(Part::Status)));
        let (what, example) = match () {
            () if !has_name && (is_table || !has_type) => ("f, the name of the operation", "f=FIELD"),
            () if self.has_intervals()
                && !self.has(Part::Start)
                && !(self.has(Part::Time) && self.has(Part::End)) =>
            {
                ("start, the time of the call", "start=FIELD")
            }
            () if !self.has_intervals() && !has_type => {
                ("type, or for start and end", "start=FIELD,end=FIELD")
            }
            () => return None,
        };
        Some(no_field(source, self.offset?, what, &given.flag_with(example), &self.names.all()))
    }
}

fn listed(fields: &[(Scope, &str)]) -> String {
    let names: Vec<String> = fields.iter().map(|(scope, name)| scope.qualified(name)).collect();
    shortened(&names.join(", "), 200)
}

fn no_field(
    source: Source<'_>,
    offset: usize,
    what: &str,
    flag: &str,
    fields: &[(Scope, &str)],
) -> FormatError {
    source.error(
        offset,
        format!("no field is known for {what}; name it: {flag}; the fields are {}", listed(fields)),
    )
}

/// Returns the error for a name in `--map` that no field has.
fn misnamed(source: Source<'_>, given: &Columns, fields: &[(Scope, &str)]) -> Option<FormatError> {
    let (part, name) = given.missing(fields).filter(|_| !fields.is_empty())?;
    let message = format!(
        "no field is named {}, which {part} should be; the fields are {}",
        quote(name),
        listed(fields)
    );
    Some(source.error(0, message))
}

impl Piece for Mapper<'_, '_> {
    fn add_lines(&mut self, lines: u64) {
        self.mapped.events.add_lines(lines);
        self.mapped.drafts.iter_mut().for_each(|draft| draft.line += lines);
    }
}

/// Reads the history whose records `open` returns. If `is_whole` is true, they cannot be read in parts.
pub(crate) fn read<'a>(
    source: Source<'a>,
    format: Format,
    given: &Columns,
    is_whole: bool,
    open: Opener<'_, 'a>,
) -> Result<Recording<'a>, FormatError> {
    if source.keeps_fields {
        let plain = Source { keeps_fields: false, ..source };
        return kept::read(plain, format, given, open, &|open| read(plain, format, given, is_whole, open));
    }
    let survey = Survey::new(&mut *open(0..source.text.len()), given);
    let misnamed_first = || misnamed(source, given, &survey.names.all());
    if let Some(error) = survey.missing_part(source, given, format == Format::CSV) {
        return Err(misnamed_first().unwrap_or(error));
    }
    let is_nested = survey.names.all().iter().any(|(scope, _)| *scope == Scope::Input);
    let layout = Layout {
        given,
        has_intervals: survey.has_intervals(),
        has_invocations: survey.has_invocations,
        is_nested,
    };
    let map = |part: Range<usize>| {
        let events = if layout.has_intervals { Events::default() } else { Events::for_lines(source, &part) };
        let (mut mapper, mut records, mut record) =
            (Mapper::new(layout, events), open(part), Record::default());
        while records.next(&mut record)? {
            mapper.add(&record).map_err(|message| source.error(record.offset, message))?;
        }
        Ok(mapper)
    };
    let mut mappers =
        parts::read(source, is_whole, &map).map_err(|error| misnamed_first().unwrap_or(error))?;
    let mut usage = FieldUsage::default();
    mappers.iter_mut().for_each(|mapper| usage.merge(mapper.take_usage()));
    let fields: Vec<(Scope, &str)> =
        usage.fields.keys().map(|(scope, name)| (*scope, name.as_str())).collect();
    misnamed(source, given, &fields).map_or(Ok(()), Err)?;
    if layout.has_intervals && usage.lacks(Part::End) && usage.lacks(Part::Duration) {
        let (offset, flag) = (survey.offset.unwrap_or(0), given.flag_with("end=FIELD"));
        return Err(no_field(source, offset, "end, the time of the return", &flag, &fields));
    }
    usage.check(source, given, layout.has_intervals)?;
    let mut recording = match layout.has_intervals {
        true => from_operations(source, format, layout, mappers)?,
        false => pairing::recording(
            source,
            format,
            mappers.into_iter().map(|mapper| mapper.mapped.events).collect(),
        )?,
    };
    recording.remarks.unused_fields = usage.unused();
    if layout.has_intervals && usage.lacks(Part::Process) {
        let (offset, flag) = (survey.offset.unwrap_or(0), given.flag_with("process=FIELD"));
        let what = "process, and the level depends on the order of each client's operations";
        recording.remarks.lacks_sessions = Some(no_field(source, offset, what, &flag, &fields));
    }
    Ok(recording)
}

/// Joins parts whose records are whole operations.
fn from_operations<'a>(
    source: Source<'a>,
    format: Format,
    layout: Layout<'_>,
    mappers: Vec<Mapper<'_, 'a>>,
) -> Result<Recording<'a>, FormatError> {
    let fault_events = mappers.iter().map(|mapper| mapper.mapped.events.fault_events).sum();
    let mut parts = mappers.into_iter().map(|mapper| mapper.mapped.drafts);
    let mut all = parts.next().unwrap_or_default();
    parts.for_each(|part| all.extend(part));
    let numbers = numbered::check(source, &all, layout.given)?;
    if layout.is_nested {
        drafts::clear_unused(&mut all);
    }
    let operations = intervals::to_raw(source, drafts::to_intervals(source, all)?)?;
    let mut recording = Recording::from_operations(source, format, operations, fault_events);
    recording.remarks.assumptions.extend(numbers);
    Ok(recording)
}
