//! Operations that are recorded whole, one per record, with the times of their call and their return.
//!
//! Go writes every field of a struct, so a zero may be a value or an unused field. Only all operations together show which.

use std::borrow::Cow;
use std::sync::Arc;

use super::columns::Columns;
use super::names::Part;
use super::outcome::Signals;
use super::view::View;
use crate::format::assembly::events::Process;
use crate::format::assembly::intervals::IntervalOperation;
use crate::format::error::{FormatError, quote};
use crate::format::functions::Signature;
use crate::format::raw::{Ending, FailureDetails};
use crate::format::source::Source;
use crate::format::syntax::datum::{Datum, is_zero};
use crate::format::syntax::times::{Moment, Notation, StampScale};
use crate::hash::HashMap;
use crate::value::Value;

/// An operation as its own record has it.
#[derive(Debug)]
pub(crate) struct Draft<'a> {
    pub(crate) line: u64,
    pub(crate) offset: usize,
    pub(crate) process: Process<'a>,
    pub(crate) function: Arc<str>,
    pub(crate) signature: Signature,
    /// The number or the boolean that stands for the function, if its meaning was assumed.
    pub(crate) number: Option<Cow<'a, str>>,
    pub(crate) key: Option<Cow<'a, str>>,
    pub(crate) input: Option<Value>,
    pub(crate) output: Option<Value>,
    pub(crate) signals: Signals,
    /// True if the flag of success is the field `Ok` of an output, which Go also uses for "found".
    pub(crate) has_go_flag: bool,
    pub(crate) error: Option<Arc<str>>,
    pub(crate) actual: Option<Value>,
    pub(crate) start: Moment,
    /// The time of the return. `None` if the operation never returned.
    pub(crate) end: Option<Moment>,
}

/// Returns the times of an operation's call and return.
pub(crate) fn interval(view: &View<'_, '_>, given: &Columns) -> Result<(Moment, Option<Moment>), String> {
    let first = if view.has(Part::Start) || !view.has(Part::End) { Part::Start } else { Part::Time };
    let second = if view.has(Part::End) || !view.has(Part::Duration) { Part::End } else { Part::Duration };
    let is_never = |datum: &&Datum<'_>| {
        let is_word =
            |word: &str| ["", "-1", "inf", "infinity", "never", "nat"].contains(&&*word.to_ascii_lowercase());
        matches!(datum, Datum::Value(Value::Int(..0))) || datum.word().is_some_and(is_word)
    };
    let parse = |part: Part, datum: &Datum<'_>| {
        Moment::parse(datum).ok_or_else(|| {
            let text = view.field(part).and_then(|field| field.text()).unwrap_or_default();
            format!(
                "the time is {}; expected a number, or a date such as 2026-01-02T10:00:00.5Z",
                quote(&text)
            )
        })
    };
    let no_start = || {
        format!("the operation has no start; add it, or name its field: {}", given.flag_with("start=FIELD"))
    };
    let mut start = parse(first, view.take(first).ok_or_else(no_start)?)?;
    let mut end = view.take(second).filter(|end| !is_never(end)).map(|end| parse(second, end)).transpose()?;
    end = end.filter(|end| !end.is_never());
    let unit_ns =
        |part: Part, time: Moment| if time.notation == Notation::Date { Some(1) } else { view.unit_ns(part) };
    let too_large = || "the time is too large; count from the beginning of the test".to_owned();
    let units = (unit_ns(first, start), end.map_or(view.unit_ns(second), |end| unit_ns(second, end)));
    match units {
        (Some(one), Some(other)) if one != other => {
            start = start.in_nanoseconds(one).ok_or_else(too_large)?;
            end = end.map(|end| end.in_nanoseconds(other).ok_or_else(too_large)).transpose()?;
        }
        _ => {}
    }
    let Some(mut end) = end else { return Ok((start, None)) };
    let is_date = |time: Moment| time.notation == Notation::Date;
    if units.0.is_some() != units.1.is_some() && (second == Part::Duration || is_date(start) || is_date(end))
    {
        let names = "name both fields with their units, such as start_ns and duration_ms";
        return Err(format!(
            "the operation has a start and an end, but only one of them has a known unit of time; {names}"
        ));
    }
    if second == Part::Duration {
        end = start.with_exact(start.exact() + end.exact()).ok_or_else(too_large)?;
    }
    match start.exact().cmp(&end.exact()) {
        std::cmp::Ordering::Greater => {
            let text = |part: Part| view.field(part).and_then(|field| field.text()).unwrap_or_default();
            Err(format!("the end ({}) is earlier than the start ({})", text(second), text(first)))
        }
        std::cmp::Ordering::Equal if start.notation == Notation::Rounded => {
            Err("the times have lost digits, as in a spreadsheet; save them as text or as whole numbers"
                .to_owned())
        }
        _ => Ok((start, Some(end))),
    }
}

/// The fields that some operation of a function has filled.
#[derive(Clone, Copy, Default)]
struct Filled {
    input: bool,
    output: bool,
    success: bool,
}

/// Clears the zeros that stand for unused fields of an input or an output.
pub(crate) fn clear_unused(drafts: &mut [Draft<'_>]) {
    let is_filled = |value: &Option<Value>| !value.as_ref().is_some_and(is_zero);
    let mut filled: HashMap<Arc<str>, Filled> = HashMap::default();
    let (mut has_cas, mut stores_succeed, mut any_succeeds) = (false, false, false);
    for draft in drafts.iter() {
        let (known, succeeds) =
            (filled.entry(Arc::clone(&draft.function)).or_default(), draft.signals.success == Some(true));
        known.input |= is_filled(&draft.input);
        known.output |= is_filled(&draft.output);
        known.success |= succeeds;
        has_cas |= draft.signature == Signature::Cas;
        stores_succeed |= succeeds && draft.signature == Signature::Store;
        any_succeeds |= succeeds;
    }
    for draft in drafts {
        let (known, signals) = (filled[&draft.function], &mut draft.signals);
        if matches!(draft.signature, Signature::Update | Signature::Lock | Signature::Query) && !known.input {
            draft.input = Some(Value::Nil);
        }
        if matches!(draft.signature, Signature::Update | Signature::Lock) && !known.output {
            draft.output = Some(Value::Nil);
        }
        if !draft.has_go_flag || matches!(draft.signature, Signature::Cas | Signature::Lock) {
            continue;
        }
        if draft.signature == Signature::Query
            && !stores_succeed
            && (known.success || !known.output)
            && !has_cas
        {
            // `value, ok := store[key]`
            signals.found = signals.found.or(signals.success.take());
            signals.success = None;
        } else if !known.success && (has_cas || !any_succeeds || !stores_succeed) {
            signals.success = None;
        }
    }
}

/// Returns the operations with their stamps and outcomes.
pub(crate) fn to_intervals<'a>(
    source: Source<'_>,
    drafts: Vec<Draft<'a>>,
) -> Result<Vec<IntervalOperation<'a>>, FormatError> {
    let is_date = |draft: &Draft<'_>| draft.start.notation == Notation::Date;
    if let Some(other) = drafts.iter().find(|draft| is_date(draft) != is_date(&drafts[0])) {
        return Err(
            source.error(other.offset, "some times are dates and others are numbers; write all in one way")
        );
    }
    let scale = StampScale::new(drafts.iter().flat_map(|draft| [Some(draft.start), draft.end]).flatten());
    let operations = drafts.into_iter().map(|draft| {
        let outcome = draft.signals.outcome(draft.signature);
        let actual = draft.actual.filter(|_| outcome.mismatch);
        let error = draft.error.filter(|_| draft.signals.error != Default::default());
        let has_details = outcome.ending != Ending::Ok && (outcome.mismatch || error.is_some());
        IntervalOperation {
            process: draft.process,
            function: draft.function,
            key: draft.key,
            input: draft.input,
            output: if outcome.is_absent { Some(Value::Nil) } else { draft.output },
            ending: outcome.ending,
            failure: has_details
                .then(|| Box::new(FailureDetails { mismatch: outcome.mismatch, actual, error })),
            invoked: scale.stamp(draft.start),
            returned: draft.end.map(|end| scale.stamp(end)),
            line: draft.line,
            offset: draft.offset,
        }
    });
    Ok(operations.collect())
}
