//! Builds events and operations from records.
//!
//! A record is a whole operation if the file has times for calls and returns, and no invocations. Otherwise it is an event.

use std::borrow::Cow;
use std::sync::Arc;

use super::columns::Columns;
use super::drafts::{Draft, interval};
use super::names::{Part, normalized};
use super::numbered;
use super::outcome::{Signals, StatusWord};
use super::profile::{Context, Fact, Profile, Tally};
use super::record::{Record, Scope};
use super::results::{beginning_tally, event_result, note_completion, take_acknowledgement};
use super::unused::FieldUsage;
use super::view::{FieldNames, Phase, View};
use crate::format::assembly::events::{EventType, Events, Process, RawEvent};
use crate::format::error::quote;
use crate::format::functions::{Signature, is_nemesis, known_name};
use crate::format::raw::{Ending, TRANSACTION};
use crate::format::syntax::datum::Datum;
use crate::value::Value;

/// The number of names of operations that are remembered.
const FUNCTIONS_MAX: usize = 16;

/// The form of a file's records.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Layout<'g> {
    pub(crate) given: &'g Columns,
    /// True if a record is a whole operation.
    pub(crate) has_intervals: bool,
    /// True if some of the first records are invocations.
    pub(crate) has_invocations: bool,
    /// True if a record has an object for its input, as in Porcupine's JSON.
    pub(crate) is_nested: bool,
}

/// Maps the records of a part of a file.
pub(crate) struct Mapper<'g, 'a> {
    pub(crate) names: FieldNames<'a>,
    pub(crate) mapped: Mapped<'g, 'a>,
}

/// The events or operations of a part of a file.
pub(crate) struct Mapped<'g, 'a> {
    layout: Layout<'g>,
    pub(crate) events: Events<'a>,
    pub(crate) drafts: Vec<Draft<'a>>,
    usage: FieldUsage,
    /// The profile of each field, by its number.
    profiles: Vec<Profile>,
    /// Recorded names of operations, with their known names and signatures.
    functions: Vec<(String, Arc<str>, Signature)>,
}

impl<'g, 'a> Mapper<'g, 'a> {
    /// Returns a mapper that adds to these events.
    pub(crate) fn new(layout: Layout<'g>, events: Events<'a>) -> Self {
        let (drafts, profiles, functions) = (Vec::new(), Vec::new(), Vec::new());
        let mapped = Mapped { layout, events, drafts, usage: FieldUsage::default(), profiles, functions };
        Self { names: FieldNames::default(), mapped }
    }

    /// Adds the event or the operation of a record.
    pub(crate) fn add(&mut self, record: &Record<'a>) -> Result<(), String> {
        let Layout { given, has_intervals, .. } = self.mapped.layout;
        let view = self.names.view(record, given)?;
        let process = view.process()?;
        if matches!(&process, Process::Name(name) if is_nemesis(name)) {
            self.mapped.events.add(None);
            return Ok(());
        }
        if has_intervals {
            self.mapped.add_operation(&view, process)
        } else {
            self.mapped.add_event(&view, process)
        }
    }

    /// Returns what has been read from the fields.
    pub(crate) fn take_usage(&mut self) -> FieldUsage {
        let profiles = self.mapped.profiles.drain(..).chain(std::iter::repeat_with(Profile::default));
        let names = self.names.all().into_iter().map(|(scope, name)| (scope, name.to_owned()));
        FieldUsage { fields: names.zip(profiles).collect(), ..std::mem::take(&mut self.mapped.usage) }
    }
}

impl<'a> Mapped<'_, 'a> {
    /// Returns the known name and the signature of a recorded operation.
    fn function(&mut self, recorded: &str) -> Result<(Arc<str>, Signature), String> {
        if let Some((_, name, signature)) = self.functions.iter().find(|(known, ..)| known == recorded) {
            return Ok((Arc::clone(name), *signature));
        }
        let Layout { given, is_nested, .. } = self.layout;
        let name = given
            .function(recorded)
            .map_or_else(|| known_name(recorded.trim_start_matches(':')), Cow::Borrowed);
        let name: Arc<str> = match name.as_ref() {
            number if numbered::is_number(number) => {
                return Err(numbered::unsettled(number, &format!("write={number}"), given));
            }
            "get" if is_nested => "read".into(),
            "put" if is_nested => "write".into(),
            name => name.into(),
        };
        let signature = Signature::from_name(&name);
        self.functions.truncate(FUNCTIONS_MAX - 1);
        self.functions.push((recorded.to_owned(), Arc::clone(&name), signature));
        Ok((name, signature))
    }

    fn add_event(&mut self, view: &View<'_, 'a>, process: Process<'a>) -> Result<(), String> {
        let (Phase { is_invocation, mut signals, function }, key) = match (view.phase(), view.key()) {
            (Ok(phase), Ok(key)) => (phase, key),
            (Err(error), _) | (_, Err(error)) => {
                // The event of a fault may have anything in its fields.
                let is_info = view.peek(Part::Type).and_then(Datum::word) == Some("info");
                return (is_info && process.is_named()).then(|| self.events.add(None)).ok_or(error);
            }
        };
        let Some(is_invocation) = is_invocation else {
            let flag = self.layout.given.flag_with("type=FIELD");
            return Err(format!(
                "the event has no type; add invoke, ok, fail or info, or name its field: {flag}"
            ));
        };
        let (function, signature) = function.map(|name| self.function(&name)).transpose()?.unzip();
        let (name, signature) =
            (function.as_deref().unwrap_or(TRANSACTION), signature.unwrap_or(Signature::Other));
        let mut value = view.argument(name, signature);
        let mut facts = match is_invocation || !self.layout.has_invocations {
            true => beginning_tally(view, signature, value.as_ref()),
            false => Tally { records: 1, ..Tally::default() },
        };
        let (mut outcome, mut error, mut actual) = (None, None, None);
        if !is_invocation {
            error = view.add_signals(&mut signals, signature)?;
            value = event_result(view, signature, value, &mut signals);
            let ended = *outcome.insert(signals.outcome(signature));
            value = if ended.is_absent { Some(Value::Nil) } else { value };
            actual = view
                .field(Part::Actual)
                .and_then(|_| view.take(Part::Actual).unwrap_or(&Datum::NIL).to_value());
            note_completion(&mut facts, signature, value.as_ref(), &signals, ended);
        }
        facts.facts.note(Fact::Invokes, is_invocation);
        facts.facts.note(Fact::IsNoMismatch, is_invocation);
        let time = view.event_time(is_invocation);
        self.account(
            view,
            &Context { tally: facts, offset: view.record.offset, process: &process, signature, outcome },
        );
        self.events.add(Some(RawEvent {
            line: view.record.line,
            offset: view.record.offset,
            time,
            process,
            event_type: outcome.map_or(EventType::Invoke, |outcome| EventType::Complete(outcome.ending)),
            function,
            key,
            value,
            mismatch: outcome.is_some_and(|outcome| outcome.mismatch),
            actual,
            error,
        }));
        Ok(())
    }

    fn add_operation(&mut self, view: &View<'_, 'a>, process: Process<'a>) -> Result<(), String> {
        let Layout { given, is_nested, .. } = self.layout;
        let Phase { is_invocation, mut signals, function } = view.phase()?;
        if is_invocation == Some(true) {
            return Err(
                "this row is only the start of an operation (invoke), but earlier rows each hold a start and an end; write all rows in one of the two ways"
                    .into(),
            );
        }
        let recorded = function.ok_or("the row has no name of an operation; expected for example read")?;
        let usual = numbered::usual_function(&recorded, view.has(Part::Expected))
            .filter(|_| is_nested && given.function(&recorded).is_none());
        let (function, signature) = self.function(usual.unwrap_or(&recorded))?;
        let input = view.argument(&function, signature);
        let mut tally = beginning_tally(view, signature, input.as_ref());
        let error = view.add_signals(&mut signals, signature)?;
        let number = usual.map(|_| &*recorded);
        let (output, seen) = self.result(view, (&function, number), input.as_ref(), &mut signals)?;
        let actual = seen.or(view.actual());
        let (key, (start, end)) = (view.key()?.filter(|key| !key.is_empty()), interval(view, given)?);
        let outcome = signals.outcome(signature);
        note_completion(&mut tally, signature, output.as_ref(), &signals, outcome);
        let (line, offset) = (view.record.line, view.record.offset);
        self.account(view, &Context { tally, offset, process: &process, signature, outcome: Some(outcome) });
        let has_go_flag = view
            .field(Part::Success)
            .is_some_and(|it| it.scope == Scope::Output && normalized(&it.name) == "ok");
        let number = usual.map(|_| recorded);
        self.drafts.push(Draft {
            line,
            offset,
            process,
            function,
            signature,
            number,
            key,
            input,
            output,
            signals,
            has_go_flag,
            error,
            actual,
            start,
            end,
        });
        Ok(())
    }

    /// Returns the output of a whole operation, and the value that it saw if its condition failed. `number` is the recorded name of
    /// the function if its meaning was assumed.
    fn result(
        &self,
        view: &View<'_, '_>,
        (function, number): (&str, Option<&str>),
        input: Option<&Value>,
        signals: &mut Signals,
    ) -> Result<(Option<Value>, Option<Value>), String> {
        let signature = Signature::from_name(function);
        let output = match (signature, view.peek(Part::Output)) {
            (_, Some(_)) if self.layout.given.ignores_result(function) => {
                view.take(Part::Output).map(|_| Value::Nil)
            }
            (Signature::Store | Signature::Cas | Signature::Delete, Some(result)) => {
                let is_understood = take_acknowledgement(view, input, signals);
                let outcome = signals.outcome(signature);
                if !is_understood && outcome.mismatch {
                    return Ok((Some(Value::Nil), view.take(Part::Output).and_then(Datum::to_value)));
                }
                if !is_understood && outcome.ending == Ending::Ok && signature != Signature::Delete {
                    return Err(self.unchecked_result(view, function, number, result));
                }
                Some(Value::Nil)
            }
            (Signature::Update | Signature::Lock, Some(result))
                if result.word().and_then(StatusWord::parse).is_some() =>
            {
                take_acknowledgement(view, None, signals);
                Some(Value::Nil)
            }
            (_, Some(result)) => view.take(Part::Output).and(result.to_value()),
            // A table may have one column for the argument and the result.
            (Signature::Query, None) if !self.layout.is_nested => input.cloned(),
            (Signature::Other, None) => input.cloned(),
            (_, None) => Some(Value::Nil),
        };
        Ok((output, None))
    }

    /// Returns the message for a write that returns something.
    fn unchecked_result(
        &self,
        view: &View<'_, '_>,
        function: &str,
        number: Option<&str>,
        result: &Datum<'_>,
    ) -> String {
        let given = self.layout.given;
        if let Some(number) = number.filter(|_| view.peek(Part::Value).is_none_or(Datum::is_zero)) {
            return numbered::unsettled(number, &format!("read={number}"), given);
        }
        let result = quote(&result.to_value().unwrap_or_default().to_string());
        let flag = given.flag_with(&format!("ignore=result-of-{function}"));
        format!(
            "the {function} returns {result}, which no built-in model checks; to judge without it, add {flag}"
        )
    }

    /// Adds the facts about a record, and the fields that it has left over.
    fn account(&mut self, view: &View<'_, '_>, context: &Context<'_>) {
        self.usage.tally.add(context.tally);
        self.usage.parts |= view.shape.parts;
        let unknown = view.shape.unknown.iter().map(|position| (*position, true));
        for (position, is_unknown) in unknown.chain(view.left_over().map(|position| (position, false))) {
            let number = view.shape.numbers[position];
            if self.profiles.len() <= number {
                self.profiles.resize_with(number + 1, Profile::default);
            }
            match is_unknown {
                true => self.profiles[number].add(&view.record.fields[position].datum, context),
                false => drop(self.profiles[number].offset.get_or_insert(context.offset)),
            }
        }
    }
}
