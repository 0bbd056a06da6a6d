//! Samples the first records of a file to detect its layout, and to suggest fields for operation attributes that were
//! not recognized by name.

use super::columns::Columns;
use super::names::{Part, Role};
use super::record::{Record, Records, Scope};
use super::view::FieldNames;
use super::words::StatusWord;
use crate::format::ambiguity::{MapPairs, Rejection};
use crate::format::error::{FormatError, quote, shortened};
use crate::format::functions::{Signature, known_name};
use crate::format::source::Source;
use crate::format::syntax::times::Timestamp;

/// The maximum number of records and bytes sampled to detect the layout.
const SAMPLE_MAX: (usize, usize) = (200, 1 << 16);
/// The maximum number of fields whose values are inspected.
const FIELDS_MAX: usize = 32;

/// A summary of the first records of a file.
#[derive(Default)]
pub(crate) struct Survey<'a> {
    pub(crate) names: FieldNames<'a>,
    /// A bit set of the operation attributes (key, value and so on) found in the sampled records.
    parts: u32,
    pub(crate) has_invocations: bool,
    /// The byte offset of the first record. `None` if there is none.
    pub(crate) offset: Option<usize>,
    /// The sampled values of each field, indexed by field number.
    contents: Vec<Contents>,
}

/// A summary of one field's values in the sampled records.
#[derive(Default)]
struct Contents {
    /// The field's value in each record, parsed as a time in billionths of its unit.
    times: Vec<Option<u128>>,
    has_function: bool,
    has_status: bool,
    has_word: bool,
}

impl<'a> Survey<'a> {
    /// Samples the first records. Stops at the first error, leaving the mapping pass to report it.
    pub(crate) fn new(records: &mut dyn Records<'a>, given: &Columns) -> Self {
        let (mut survey, mut record) = (Self::default(), Record::default());
        for index in 0..SAMPLE_MAX.0 {
            let is_early = survey.offset.is_none_or(|first| record.offset < first + SAMPLE_MAX.1);
            if !is_early || records.next(&mut record) != Ok(true) {
                break;
            }
            let Ok(view) = survey.names.view(&record, given) else { break };
            survey.offset.get_or_insert(record.offset);
            survey.parts |= view.shape.parts;
            survey.has_invocations |= view.phase().is_ok_and(|phase| phase.is_invocation == Some(true));
            let fields = view.shape.numbers.iter().zip(&record.fields).enumerate();
            for (position, (number, field)) in fields.filter(|(_, (number, _))| **number < FIELDS_MAX) {
                let is_unknown = view.shape.unknown.contains(&position);
                survey.contents.resize_with(survey.contents.len().max(number + 1), Contents::default);
                let contents = &mut survey.contents[*number];
                contents.times.resize(index, None);
                contents.times.push(
                    Timestamp::parse(&field.datum)
                        .map(Timestamp::exact)
                        .filter(|time| *time > 0 || index == 0),
                );
                if let Some(word) = field.datum.word()
                    && is_unknown
                {
                    contents.has_word = true;
                    contents.has_function |= Signature::from_name(&known_name(word)) != Signature::Other;
                    contents.has_status |= StatusWord::parse(word).is_some();
                }
            }
        }
        survey
    }

    /// Returns true if any record has a nested input object.
    pub(crate) fn is_nested(&self) -> bool {
        self.names.all().iter().any(|(scope, _)| *scope == Scope::Input)
    }

    /// Returns true if any sampled field is mapped to the attribute `part`.
    pub(crate) fn has(&self, part: Part) -> bool {
        self.parts & part.bit() != 0
    }

    /// Returns true if each record holds a whole operation rather than one event.
    pub(crate) fn has_intervals(&self) -> bool {
        let is_timed = [Part::Start, Part::End].into_iter().any(|part| self.has(part));
        !self.has_invocations && (is_timed || self.has(Part::Duration))
    }

    /// Returns true if the file contains no records.
    pub(crate) fn is_empty(&self) -> bool {
        self.offset.is_none()
    }

    /// Returns true if a top-level field is called exactly `name`.
    pub(crate) fn has_name(&self, name: &str) -> bool {
        self.names.all().contains(&(Scope::Top, name))
    }

    /// Returns an error if no field provides a required attribute, such as the operation name.
    pub(crate) fn missing_part(
        &self,
        source: Source<'_>,
        given: &Columns,
        is_table: bool,
    ) -> Option<Rejection> {
        let has_type = self.has(Part::Type) || self.has(Part::Status);
        // Transactions need no name.
        let has_name = self.has(Part::F)
            || (self.has(Part::Type) && (!is_table || self.has_intervals() || self.has(Part::Status)));
        let has_start = self.has(Part::Start) || (self.has(Part::Time) && self.has(Part::End));
        let (what, example, remedies) = match () {
            () if !has_name && (is_table || !has_type) => {
                let mut remedies = self.fields_with("f", |it| it.has_function);
                if remedies.is_empty() {
                    remedies = self.fields_with("f", |it| it.has_word && !it.has_status);
                }
                ("f, the operation name", "f=FIELD", remedies)
            }
            () if self.has_intervals() && !has_start => {
                ("start, the invocation time", "start=FIELD", self.times())
            }
            () if !self.has_intervals() && !has_type => {
                let remedies = [self.times(), self.fields_with("type", |it| it.has_status)].concat();
                ("type, or for start and end", "start=FIELD,end=FIELD", remedies)
            }
            () => return None,
        };
        self.offset?;
        Some(
            self.no_field(source, what, &given.flag_with(example))
                .with_remedies("to use the likely one", remedies),
        )
    }

    /// Builds the error for a missing field. `flag` shows the user how to map one.
    pub(crate) fn no_field(&self, source: Source<'_>, what: &str, flag: &str) -> Rejection {
        let cause = format!("no field is known for {what}; the fields are {}", listed(&self.names.all()));
        Rejection::from(source.error(self.offset.unwrap_or(0), cause)).with_advice(format!("name it: {flag}"))
    }

    fn name(&self, number: usize) -> String {
        let (scope, name) = self.names.all()[number];
        scope.qualified(name)
    }

    fn fields_with(&self, part: &'static str, fits: impl Fn(&Contents) -> bool) -> Vec<MapPairs> {
        let numbers = (0..self.contents.len()).filter(|number| fits(&self.contents[*number]));
        numbers.map(|number| vec![(part, self.name(number))]).collect()
    }

    /// Returns true if the field's name could denote either a result or a return time.
    fn is_named_like_an_end(&self, number: usize) -> bool {
        ["returned", "ret", "response"].iter().any(|name| self.name(number).eq_ignore_ascii_case(name))
    }

    /// Finds a field that is named like a result but actually contains the return time. Each event must set either that
    /// field or the start time, and its values must not precede the earliest start.
    pub(crate) fn end_among_results(&self) -> Option<String> {
        if !self.has_invocations || self.has(Part::End) || self.has(Part::Time) {
            return None;
        }
        let holding = |part| {
            (0..self.contents.len()).filter(move |number| self.names.roles[*number].part() == Some(part))
        };
        let time = |number: usize, record: usize| *self.contents[number].times.get(record)?;
        let start = holding(Part::Start).next()?;
        let first = *self.contents[start].times.iter().flatten().min()?;
        let records = self.contents.iter().map(|contents| contents.times.len()).max()?;
        let is_end = |end: &usize| {
            (0..records).all(|record| match (time(start, record), time(*end, record)) {
                (None, Some(end)) => end >= first,
                (start, end) => start.is_some() && end.is_none(),
            })
        };
        holding(Part::Output)
            .filter(|number| self.is_named_like_an_end(*number))
            .find(is_end)
            .map(|number| self.name(number))
    }

    /// Returns `--map` entries for the two fields that look most like start and end times, where the end closely
    /// follows the start and never precedes it. Only the best pair is suggested, because wider intervals could hide
    /// violations.
    pub(crate) fn times(&self) -> Vec<MapPairs> {
        let may_be = |part: Part| {
            let fits = move |number: &usize| match self.names.roles[*number] {
                Role::Holds { part: held, .. } if self.has(part) => held == part,
                Role::Holds { part: Part::Output, .. } => {
                    part == Part::End && self.is_named_like_an_end(*number)
                }
                // `from` and `to` usually hold the values of a compare-and-set.
                Role::Holds { part: held, .. } => matches!(held, Part::Time | Part::Expected | Part::New),
                Role::Unknown => !self.has(part),
                Role::Harmless | Role::Position => false,
            };
            (0..self.contents.len()).filter(fits)
        };
        let mut pairs = Vec::new();
        for (start, end) in
            may_be(Part::Start).flat_map(|start| may_be(Part::End).map(move |end| (start, end)))
        {
            let both = self.contents[start].times.iter().zip(&self.contents[end].times);
            let both: Vec<(u128, u128)> = both.filter_map(|(start, end)| start.zip(*end)).collect();
            let (gaps, ends) =
                both.iter().fold((0, 0), |sum, it| (sum.0 + it.1.saturating_sub(it.0), sum.1 + it.1));
            if gaps > 0 && both.iter().all(|(start, end)| start <= end) {
                pairs.push((gaps * 1_000_000 / ends, start, end));
            }
        }
        let named = |(_, start, end): &(u128, usize, usize)| {
            let parts =
                [(Part::Start, *start), (Part::End, *end)].into_iter().filter(|(part, _)| !self.has(*part));
            parts.map(|(part, number)| (part.name(), self.name(number))).collect()
        };
        pairs.iter().min().map(named).into_iter().collect()
    }
}

fn listed(fields: &[(Scope, &str)]) -> String {
    let names: Vec<String> = fields.iter().map(|(scope, name)| scope.qualified(name)).collect();
    shortened(&names.join(", "), 200)
}

/// Returns an error if `--map` refers to a field that does not exist.
pub(crate) fn misnamed(source: Source<'_>, given: &Columns, fields: &[(Scope, &str)]) -> Option<FormatError> {
    if fields.is_empty() {
        return None;
    }
    let (part, name) = given.missing(fields)?;
    let message = format!(
        "no field is named {}, which {part} should be; the fields are {}",
        quote(name),
        listed(fields)
    );
    Some(source.error(0, message))
}
