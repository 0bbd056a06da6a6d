//! What the mapping made of one record, kept in a form that applies to every record with the same pattern.
//!
//! This module never decides what a record means. It finds where the variables of a mapped record ended up, and refuses
//! a record whose mapping may have depended on them, or may learn more about the file from other values.

use std::borrow::Cow;
use std::sync::Arc;

use super::names::Part;
use super::outcome_log::LoggedOutcome;
use super::plan::{DATA, Pieces, Plan};
use super::profile::RecordSummary;
use super::record::Offer;
use super::view::View;
use crate::format::assembly::events::{EventType, Events, Process, RawEvent};
use crate::format::assembly::intervals::{IntervalOperation, Intervals};
use crate::format::functions::Signature;
use crate::format::raw::{Ending, FailureDetails};
use crate::format::syntax::datum::{Datum, is_zero};
use crate::format::syntax::tokens::TokenKind;
use crate::value::Value;

/// An event or an operation that the mapping has built.
#[derive(Clone, Copy)]
pub(crate) enum Built<'b, 'a> {
    Event(&'b RawEvent<'a>),
    Operation(&'b IntervalOperation<'a>),
}

/// How a value is made from the variables of a record.
enum Recipe {
    Constant(Value),
    /// The integer or the string in the field for an attribute.
    Scalar(Part),
    /// This list, with the integers in the field for an attribute in place of its own.
    List(Part, Value),
    /// The operands of a compare-and-set.
    Pair(Box<[Recipe; 2]>),
}

/// The mapping of all records with one pattern.
pub(crate) struct Precedent<'a> {
    pub(crate) summary: RecordSummary,
    /// The entry of the outcome log that counts these records, unless they completed normally.
    pub(crate) outcome: Option<LoggedOutcome>,
    /// The index and the number of each field whose values are examined, and whether it may only be a key.
    pub(crate) examined: Vec<(usize, usize, bool)>,
    pub(crate) form: RecordForm,
    pub(crate) common: CommonParts<'a>,
}

/// The parts that events and operations share. The process and the key apply only if they are not variables.
pub(crate) struct CommonParts<'a> {
    process: Process<'a>,
    key: Option<Cow<'a, str>>,
    failure: Option<Box<FailureDetails>>,
}

/// The parts in which events and operations differ.
pub(crate) enum RecordForm {
    Event(EventParts),
    Operation(OperationParts),
}

/// The parts of an event.
pub(crate) struct EventParts {
    event_type: EventType,
    function: Option<Arc<str>>,
    /// True if the value is a list of two items, the first of which is an integer, as in `[key value]`.
    is_pair: bool,
    value: Recipe,
    id: u64,
    /// The attribute that holds the time, if the event has one.
    time: Option<Part>,
}

/// The parts of a whole operation.
pub(crate) struct OperationParts {
    ending: Ending,
    function: Arc<str>,
    input: Recipe,
    output: Recipe,
    /// The attribute that gives the return time: the end or the duration.
    second: Part,
}

impl<'a> Precedent<'a> {
    /// Generalizes the mapping of a record, which `view` shows and `plan` has taken apart into `pieces`.
    pub(crate) fn new(
        (plan, pieces): (&Plan<'a>, &Pieces<'a>),
        view: &View<'_, 'a>,
        (summary, outcome): (RecordSummary, Option<LoggedOutcome>),
        built: Built<'_, 'a>,
    ) -> Option<Self> {
        if !ignores_variables(view, pieces, summary.signature, outcome.is_none()) {
            return None;
        }
        let recipe = |value: &Option<Value>| Recipe::new(value.as_ref()?, view, pieces);
        let (process, key, failure, form) = match built {
            Built::Event(event) => {
                let time = view.event_time_part(event.event_type == EventType::Invoke);
                let time = time.filter(|part| pieces.time(*part).is_some());
                if time.map(|part| plan.event_time(pieces, part)) != event.time.map(Some) {
                    return None;
                }
                let (function, value) = (event.function.clone(), recipe(&event.value)?);
                let is_pair =
                    matches!(&value, Recipe::List(_, Value::List(it)) if matches!(**it, [Value::Int(_), _]));
                let parts =
                    EventParts { event_type: event.event_type, function, is_pair, value, id: event.id, time };
                (&event.process, &event.key, &event.failure, RecordForm::Event(parts))
            }
            Built::Operation(operation) => {
                let second =
                    if view.has(Part::End) || !view.has(Part::Duration) { Part::End } else { Part::Duration };
                if plan.interval(pieces, second)? != (operation.invoked, operation.returned) {
                    return None;
                }
                let (input, output) = (recipe(&operation.input)?, recipe(&operation.output)?);
                let function = Arc::clone(&operation.function);
                let parts = OperationParts { ending: operation.ending, function, input, output, second };
                (&operation.process, &operation.key, &operation.failure, RecordForm::Operation(parts))
            }
        };
        let common = CommonParts { process: process.clone(), key: key.clone(), failure: failure.clone() };
        let possible_keys = view.possible_keys(summary.tally).iter().map(|position| (*position, true));
        let examined = possible_keys.chain(view.unknown().map(|position| (position, false)));
        let examined = examined.map(|(at, is_position)| (at, view.shape.numbers[at], is_position)).collect();
        Some(Self { summary, outcome, examined, form, common }).filter(|it| it.covers(pieces))
    }

    /// Returns false if a record's error mentions its key, which the outcome log leaves out.
    #[inline]
    pub(crate) fn covers(&self, pieces: &Pieces<'_>) -> bool {
        let error = self.outcome.as_ref().and_then(|outcome| outcome.error.as_deref());
        error.is_none_or(|error| pieces.key().is_none_or(|key| !error.contains(key)))
    }
}

/// Returns true if the mapping of a record takes the same course whatever its variables are. `is_plain` is true unless
/// the record completes an operation abnormally.
fn ignores_variables(view: &View<'_, '_>, pieces: &Pieces<'_>, signature: Signature, is_plain: bool) -> bool {
    let kinds = || DATA.into_iter().filter_map(|part| Some(pieces.variable(part)?.kind));
    let is_string = |kind: TokenKind| matches!(kind, TokenKind::Quoted | TokenKind::Cell);
    let is_distinct = |part: Part| {
        pieces.variable(part).is_some()
            || view.peek(part).is_none_or(|datum| datum.to_value().as_ref().is_some_and(is_constant))
    };
    if kinds().next().is_none() {
        return true;
    }
    // A cell such as `2.0` may equal a variable, a result may equal an operand in a list, and the string of a failed
    // dequeue may be its error.
    if !DATA.into_iter().chain([Part::Found]).all(is_distinct)
        || (kinds().any(|kind| kind == TokenKind::List)
            && matches!(view.peek(Part::Output), Some(Datum::Value(Value::Int(_)))))
        || (!is_plain && signature == Signature::Query && kinds().any(is_string))
    {
        return false;
    }
    let Some(output) = pieces.variable(Part::Output) else { return true };
    let value = view.peek(Part::Value).and_then(Datum::to_value);
    // A status such as 503 may stand in place of a result.
    is_plain
        && match signature {
            // The results of writes, and those of reads that have another value, are evidence of conventions.
            Signature::Store | Signature::Cas | Signature::Delete => false,
            Signature::Query if pieces.has_echo() => !is_string(output.kind),
            Signature::Query => value.as_ref().is_none_or(is_zero),
            Signature::Update | Signature::Lock | Signature::Other => !is_string(output.kind),
        }
}

/// Returns true for a value that no variable has.
fn is_constant(value: &Value) -> bool {
    match value {
        Value::Nil | Value::Literal(_) | Value::Int(0 | 1) => true,
        Value::Text(text) => !text.bytes().any(|byte| byte.is_ascii_digit()),
        Value::Int(_) | Value::List(_) => false,
    }
}

impl Recipe {
    /// Finds the origin of a value in a record. Returns `None` if there are several.
    fn new(value: &Value, view: &View<'_, '_>, pieces: &Pieces<'_>) -> Option<Self> {
        let variables = || DATA.into_iter().filter_map(|part| Some((part, pieces.variable(part)?)));
        if is_constant(value) || variables().next().is_none() {
            return Some(Self::Constant(value.clone()));
        }
        let holds = |part: Part| view.peek(part).and_then(Datum::to_value).as_ref() == Some(value);
        let mut origins = variables().filter(|(part, _)| holds(*part));
        let Some((part, token)) = origins.next() else {
            let [old, new] = value.as_list()? else { return None };
            return Some(Self::Pair(Box::new([
                Self::new(old, view, pieces)?,
                Self::new(new, view, pieces)?,
            ])));
        };
        // The pattern says that a result echoes the value, but not that other fields are equal.
        if !origins.all(|(other, _)| (part, other) == (Part::Value, Part::Output) && pieces.has_echo()) {
            return None;
        }
        if token.kind != TokenKind::List {
            return Some(Self::Scalar(part));
        }
        let mut integers = Vec::new();
        collect_integers(value, &mut integers);
        let is_list = matches!(value, Value::List(_)) && integers == pieces.items(part);
        is_list.then(|| Self::List(part, value.clone()))
    }

    #[inline(always)]
    #[expect(clippy::inline_always, reason = "the value stays in registers")]
    fn make(&self, pieces: &Pieces<'_>) -> Option<Value> {
        match self {
            Self::Constant(value) => Some(value.clone()),
            Self::Scalar(part) => pieces.scalar(*part),
            Self::List(part, list) => Some(with_integers(list, &mut pieces.items(*part).iter())),
            Self::Pair(pair) => Self::make_pair(pair, pieces),
        }
    }

    fn make_pair([old, new]: &[Self; 2], pieces: &Pieces<'_>) -> Option<Value> {
        Some(Value::List([old.make(pieces)?, new.make(pieces)?].into()))
    }
}

fn collect_integers(value: &Value, integers: &mut Vec<i64>) {
    match value {
        Value::Int(integer) => integers.push(*integer),
        Value::List(items) => items.iter().for_each(|item| collect_integers(item, integers)),
        Value::Nil | Value::Literal(_) | Value::Text(_) => {}
    }
}

/// Returns a copy of a value with other integers.
fn with_integers(value: &Value, integers: &mut std::slice::Iter<'_, i64>) -> Value {
    match value {
        Value::Int(_) => Value::Int(*integers.next().expect("the pattern counts the integers")),
        Value::List(items) => Value::List(match &**items {
            [one, other] => Arc::new([with_integers(one, integers), with_integers(other, integers)]),
            items => items.iter().map(|item| with_integers(item, integers)).collect(),
        }),
        Value::Nil | Value::Literal(_) | Value::Text(_) => value.clone(),
    }
}

impl<'a> CommonParts<'a> {
    /// Returns the process of a record.
    #[inline]
    pub(crate) fn process(&self, pieces: &Pieces<'a>) -> Process<'a> {
        pieces.process().unwrap_or_else(|| self.process.clone())
    }

    #[inline]
    fn key(&self, pieces: &Pieces<'a>) -> Option<Cow<'a, str>> {
        pieces.key().map(Cow::Borrowed).or_else(|| self.key.clone())
    }

    /// Adds the event of a record. Returns `None` if its time is too large.
    #[inline]
    pub(crate) fn add_event(
        &self,
        parts: &EventParts,
        (plan, pieces): (&Plan<'a>, &Pieces<'a>),
        offer: &Offer<'a>,
        events: &mut Events<'a>,
    ) -> Option<()> {
        let time = match parts.time {
            Some(part) => Some(plan.event_time(pieces, part)?),
            None => None,
        };
        let (first, value) = match &parts.value {
            Recipe::List(part, Value::List(pair)) if parts.is_pair => {
                let mut integers = pieces.items(*part).iter();
                (integers.next().copied(), Some(with_integers(&pair[1], &mut integers)))
            }
            value => (None, value.make(pieces)),
        };
        events.events.push(RawEvent {
            line: offer.line,
            offset: offer.offset,
            time,
            process: self.process(pieces),
            id: pieces.id().unwrap_or(parts.id),
            event_type: parts.event_type,
            function: parts.function.clone(),
            key: self.key(pieces),
            first,
            value,
            failure: self.failure.clone(),
        });
        Some(())
    }

    /// Adds the operation of a record. Returns `None` if its times are unusual.
    #[inline]
    pub(crate) fn add_operation(
        &self,
        parts: &OperationParts,
        (plan, pieces): (&Plan<'a>, &Pieces<'a>),
        offer: &Offer<'a>,
        intervals: &mut Intervals<'a>,
    ) -> Option<()> {
        let (invoked, returned) = plan.interval(pieces, parts.second)?;
        intervals.push(IntervalOperation {
            process: self.process(pieces),
            function: Arc::clone(&parts.function),
            key: self.key(pieces),
            input: parts.input.make(pieces),
            output: parts.output.make(pieces),
            ending: parts.ending,
            failure: self.failure.clone(),
            invoked,
            returned,
            line: offer.line,
            offset: offer.offset,
        });
        Some(())
    }
}
