//! Builds events and operations from records.
//!
//! Each record is a whole operation if the file has call and return times and no invocations. Otherwise each record is
//! an event.

use std::borrow::Cow;
use std::hash::BuildHasher;
use std::sync::Arc;

use super::completion::{Completed, CompletionReader};
use super::conventions::{Evidence, Layout};
use super::drafts::{Draft, SuccessFlag, interval};
use super::names::{Part, normalized};
use super::numbered;
use super::open_invocations::OpenInvocations;
use super::outcome::Outcome;
use super::outcome_log::OutcomeLog;
use super::profile::{Context, Fact, Profile, RecordSummary, Tally};
use super::record::{Record, Scope};
use super::results::{beginning_tally, note_completion};
use super::unused::FieldUsage;
use super::view::{FieldNames, Phase, View, split_swap};
use super::write_results::RecordedResults;
use crate::format::assembly::events::{EventType, Events, Process, RawEvent};
use crate::format::assembly::intervals::Intervals;
use crate::format::assembly::parts::ChunkOutput;
use crate::format::functions::{Signature, is_nemesis, known_name};
use crate::format::raw::TRANSACTION;
use crate::format::syntax::datum::Datum;
use crate::value::Value;

/// The maximum number of operation names to cache.
const FUNCTIONS_MAX: usize = 16;

/// The operations, field statistics and other data collected from one chunk of a file, excluding events.
#[derive(Default)]
pub(crate) struct Findings<'a> {
    pub(crate) drafts: Vec<Draft<'a>>,
    /// The operations that precede `drafts`. Empty if the file is read in several chunks.
    pub(crate) intervals: Intervals<'a>,
    /// The number of fault records in a file with one record per operation.
    pub(crate) fault_events: usize,
    /// The unit of the stored times in nanoseconds, if the names of their fields have one.
    pub(crate) unit_ns: Option<u32>,
    pub(crate) usage: FieldUsage,
    pub(crate) evidence: Evidence,
    pub(crate) outcomes: OutcomeLog,
    pub(crate) results: RecordedResults,
}

impl Findings<'_> {
    /// Merges in the data collected from the next chunk of the file.
    pub(crate) fn merged(mut self, later: Self) -> Self {
        self.drafts.extend(later.drafts);
        self.fault_events += later.fault_events;
        self.unit_ns = self.unit_ns.or(later.unit_ns);
        self.usage.merge(later.usage);
        self.evidence.merge(later.evidence);
        self.outcomes.merge(later.outcomes);
        self.results.extend(later.results);
        self
    }
}

impl ChunkOutput for Findings<'_> {
    fn add_lines(&mut self, lines: u64) {
        self.drafts.iter_mut().for_each(|draft| draft.line += lines);
    }
}

/// Converts the records in one chunk of a file to events or operations.
pub(crate) struct Mapper<'g, 'a> {
    names: FieldNames<'a>,
    mapped: Mapped<'g, 'a>,
}

/// The events or operations built from one chunk of a file.
struct Mapped<'g, 'a> {
    layout: Layout<'g>,
    events: Events<'a>,
    findings: Findings<'a>,
    /// Statistics about each field's values, indexed by field number.
    profiles: Vec<Profile>,
    /// A cache from recorded operation names to canonical names and signatures.
    functions: Vec<(String, Arc<str>, Signature)>,
    invocations: OpenInvocations<'a>,
}

impl<'g, 'a> Mapper<'g, 'a> {
    pub(crate) fn new(layout: Layout<'g>) -> Self {
        let (events, findings) = (Events::default(), Findings::default());
        let mapped = Mapped {
            layout,
            events,
            findings,
            profiles: Vec::new(),
            functions: Vec::new(),
            invocations: OpenInvocations::default(),
        };
        Self { names: FieldNames::default(), mapped }
    }

    /// Converts a record to an event or operation and adds it. Returns `None` for a record that is left out.
    pub(crate) fn add(&mut self, record: &Record<'a>) -> Result<Option<RecordSummary>, String> {
        let Layout { given, has_intervals, .. } = self.mapped.layout;
        let view = self.names.view(record, given)?;
        let process = view.process()?;
        if matches!(&process, Process::Name(name) if is_nemesis(name)) {
            self.mapped.events.add(None);
            return Ok(None);
        }
        // All times of a file have one unit, so its first record suffices.
        if self.mapped.profiles.is_empty() {
            self.mapped.findings.unit_ns = view.stored_unit_ns(has_intervals);
        }
        if has_intervals {
            self.mapped.add_operation(&view, process)
        } else {
            self.mapped.add_event(&view, process)
        }
    }

    /// Returns the view of the record that was added last, and its event if it is one.
    pub(crate) fn review<'r>(
        &'r mut self,
        record: &'r Record<'a>,
    ) -> Option<(View<'r, 'a>, Option<&'r RawEvent<'a>>)> {
        let event = self.mapped.events.events.last().filter(|event| event.offset == record.offset);
        Some((self.names.view(record, self.mapped.layout.given).ok()?, event))
    }

    /// Returns the statistics of the field with the given number.
    pub(crate) fn profile(&mut self, number: usize) -> &mut Profile {
        self.mapped.profile(number)
    }

    /// Returns the buffered events that have not been flushed yet.
    pub(crate) fn events(&mut self) -> &mut Events<'a> {
        &mut self.mapped.events
    }

    /// Returns what has been collected so far.
    pub(crate) fn findings(&mut self) -> &mut Findings<'a> {
        &mut self.mapped.findings
    }

    /// Consumes the mapper and returns the operations and field statistics that it collected.
    pub(crate) fn into_findings(self) -> Findings<'a> {
        let Mapped { mut findings, profiles, events, .. } = self.mapped;
        let profiles = profiles.into_iter().chain(std::iter::repeat_with(Profile::default));
        let names = self.names.all().into_iter().map(|(scope, name)| (scope, name.to_owned()));
        findings.usage.fields = names.zip(profiles).collect();
        findings.fault_events = events.fault_events;
        findings
    }
}

impl<'a> Mapped<'_, 'a> {
    /// Returns the canonical name and signature for a recorded operation name.
    #[inline]
    fn function(&mut self, recorded: &str) -> (Arc<str>, Signature) {
        match self.functions.iter().find(|(known, ..)| known == recorded) {
            Some((_, name, signature)) => (Arc::clone(name), *signature),
            None => self.new_function(recorded),
        }
    }

    #[cold]
    fn new_function(&mut self, recorded: &str) -> (Arc<str>, Signature) {
        let Layout { given, is_nested, .. } = self.layout;
        let known = known_name(recorded.trim_start_matches(':'));
        let name = given.function(recorded).or(given.function(&known)).map_or(known, Cow::Borrowed);
        self.findings.evidence.add_function(&name.as_ref().into());
        let name: Arc<str> = match name.as_ref() {
            "get" if is_nested => "read".into(),
            "put" if is_nested => "write".into(),
            name => name.into(),
        };
        let signature = Signature::from_name(&name);
        self.functions.truncate(FUNCTIONS_MAX - 1);
        self.functions.push((recorded.to_owned(), Arc::clone(&name), signature));
        (name, signature)
    }

    /// Returns the argument of an operation, or the value of a completion.
    #[inline]
    fn argument(&mut self, view: &View<'_, '_>, function: &str, signature: Signature) -> Option<Value> {
        let value = view.argument(function, signature)?;
        let Value::Text(text) = &value else { return Some(value) };
        if signature != Signature::Cas {
            return Some(value);
        }
        self.findings.evidence.splits_swaps |= !self.layout.has_cells;
        Some(split_swap(text, self.layout.conventions.swaps_texts).unwrap_or(value))
    }

    /// Samples the argument of a record that starts an operation. Returns the record's statistics, which are used to
    /// guess what unknown fields mean.
    #[inline]
    fn begin(&mut self, view: &View<'_, '_>, signature: Signature, argument: Option<&Value>) -> Tally {
        if let Some(argument) = argument
            && signature != Signature::Query
        {
            self.findings.evidence.add_written(argument);
        }
        beginning_tally(view, signature, argument)
    }

    fn completion_reader<'c>(
        &'c mut self,
        view: &'c View<'c, 'a>,
        function: Option<&'c Arc<str>>,
        signature: Signature,
    ) -> CompletionReader<'c, 'a> {
        CompletionReader {
            view,
            function,
            signature,
            layout: &self.layout,
            evidence: &mut self.findings.evidence,
        }
    }

    fn add_event(
        &mut self,
        view: &View<'_, 'a>,
        mut process: Process<'a>,
    ) -> Result<Option<RecordSummary>, String> {
        let (Phase { is_invocation, signals, mut function }, key) = match (view.phase(), view.key()) {
            (Ok(phase), Ok(key)) => (phase, key),
            (Err(error), _) | (_, Err(error)) => {
                // A fault event may contain arbitrary fields.
                let is_info = view.peek(Part::Type).and_then(Datum::word) == Some("info");
                return (is_info && process.is_named())
                    .then(|| self.events.add(None))
                    .map(|()| None)
                    .ok_or(error);
            }
        };
        let Some(is_invocation) = is_invocation else {
            let flag = self.layout.given.flag_with("type=FIELD");
            return Err(format!(
                "the event has no type; add invoke, ok, fail or info, or name its field: {flag}"
            ));
        };
        let id =
            view.take(Part::Id).map_or(0, |id| crate::hash::FixedState::default().hash_one(id.to_value()));
        if self.layout.conventions.has_short_completions {
            self.invocations.fill_in(is_invocation, id, &mut process, &mut function);
        } else if !is_invocation {
            let lacks_process = view.has(Part::Id) && process == Process::UNNAMED;
            self.findings.evidence.has_short_completions |= function.is_none() || lacks_process;
        }
        if function.as_deref().is_some_and(|name| self.layout.given.skips(name)) {
            return Ok(None);
        }
        let (function, signature) = function.map(|name| self.function(&name)).unzip();
        let (name, signature) =
            (function.as_deref().unwrap_or(TRANSACTION), signature.unwrap_or(Signature::Other));
        let mut value = self.argument(view, name, signature);
        let mut tally = match is_invocation || !self.layout.has_invocations {
            true => self.begin(view, signature, value.as_ref()),
            false => Tally { records: 1, ..Tally::default() },
        };
        let (offset, mut outcome, mut failure) = (view.record.offset, None, None);
        if !is_invocation {
            let mut completed =
                self.completion_reader(view, function.as_ref(), signature).event(signals, value)?;
            let Findings { outcomes, results, .. } = &mut self.findings;
            let ended =
                completed.decide((name, signature), key.as_deref(), offset, self.layout.given, outcomes);
            note_completion(&mut tally, signature, completed.output.as_ref(), &completed.signals, ended);
            results.extend(completed.result.take().map(|result| (offset, result)));
            (failure, value, outcome) = (completed.failure(ended), completed.output, Some(ended));
        }
        tally.facts.note(Fact::Invokes, is_invocation);
        tally.facts.note(Fact::IsNoMismatch, is_invocation);
        let time = view.event_time(is_invocation);
        let summary = RecordSummary { tally, signature, outcome };
        self.account(view, &Context { summary, offset, process: &process });
        self.events.add(Some(RawEvent {
            line: view.record.line,
            offset,
            time,
            process,
            id,
            event_type: outcome.map_or(EventType::Invoke, |it: Outcome| EventType::Complete(it.ending)),
            function,
            key,
            first: None,
            value,
            failure,
        }));
        Ok(Some(summary))
    }

    fn add_operation(
        &mut self,
        view: &View<'_, 'a>,
        process: Process<'a>,
    ) -> Result<Option<RecordSummary>, String> {
        let Layout { given, is_nested, .. } = self.layout;
        let Phase { is_invocation, signals, function } = view.phase()?;
        if is_invocation == Some(true) {
            return Err(
                "this row is only the start of an operation (invoke), but earlier rows each hold a start and an end; write all rows in one of the two ways"
                    .into(),
            );
        }
        let recorded = function.ok_or("the row has no operation name; expected for example read")?;
        if given.skips(&recorded) {
            return Ok(None);
        }
        let usual = numbered::usual_function(&recorded, view.has(Part::Expected))
            .filter(|_| is_nested && given.function(&recorded).is_none());
        let (function, signature) = self.function(usual.unwrap_or(&recorded));
        let input = self.argument(view, &function, signature);
        let mut tally = self.begin(view, signature, input.as_ref());
        let completed: Completed =
            self.completion_reader(view, Some(&function), signature).operation(signals, input.as_ref())?;
        let (key, (start, end)) = (view.key()?.filter(|key| !key.is_empty()), interval(view, given)?);
        let outcome = completed.signals.outcome(signature);
        // A set operation needs no result, so an unknown field is not presumed to hold one.
        let is_optional = completed.keeps_flag && completed.output == Some(Value::Nil);
        let result = if is_optional { &input } else { &completed.output };
        note_completion(&mut tally, signature, result.as_ref(), &completed.signals, outcome);
        let (line, offset) = (view.record.line, view.record.offset);
        let summary = RecordSummary { tally, signature, outcome: Some(outcome) };
        self.account(view, &Context { summary, offset, process: &process });
        let flag = view.field(Part::Success).map(|field| (field.scope, normalized(&field.name)));
        let flag = match flag {
            Some((Scope::Output, name)) if name == "ok" => SuccessFlag::Ok,
            Some((Scope::Output, name)) if !name.starts_with("succe") => SuccessFlag::Special,
            _ => SuccessFlag::General,
        };
        let number = usual.map(|_| recorded);
        self.findings.drafts.push(Draft {
            line,
            offset,
            process,
            function,
            signature,
            number,
            key,
            input,
            completed,
            flag,
            start,
            end,
        });
        Ok(Some(summary))
    }

    /// Updates the field usage statistics with a record and its unused fields.
    #[inline]
    fn account(&mut self, view: &View<'_, '_>, context: &Context<'_>) {
        self.findings.usage.tally.add(context.summary.tally);
        self.findings.usage.parts |= view.shape.parts;
        let (numbers, fields) = (&view.shape.numbers, &view.record.fields);
        for position in view.possible_keys(context.summary.tally) {
            self.profile(numbers[*position]).add_position(&fields[*position].datum, context);
        }
        for position in view.unknown() {
            self.profile(numbers[position]).add(&fields[position].datum, context);
        }
        for position in view.left_over() {
            self.profile(numbers[position]).offset.get_or_insert(context.offset);
        }
    }

    #[inline]
    fn profile(&mut self, number: usize) -> &mut Profile {
        if self.profiles.len() <= number {
            self.profiles.resize_with(number + 1, Profile::default);
        }
        &mut self.profiles[number]
    }
}
