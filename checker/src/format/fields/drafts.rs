//! Handles files in which each record is a whole operation with call and return times.
//!
//! Go serializes every struct field, so a zero may be a real value or an unused field. Telling them apart requires
//! looking at all operations.

use std::borrow::Cow;
use std::sync::Arc;

use super::columns::Columns;
use super::completion::Completed;
use super::names::Part;
use super::outcome_log::OutcomeLog;
use super::view::View;
use super::write_results::{RecordedResult, RecordedResults};
use crate::format::assembly::events::Process;
use crate::format::assembly::intervals::{IntervalOperation, Intervals};
use crate::format::error::{FormatError, quote};
use crate::format::functions::Signature;
use crate::format::outcomes::WriteResult;
use crate::format::raw::Ending;
use crate::format::source::Source;
use crate::format::syntax::cell;
use crate::format::syntax::datum::{Datum, is_zero};
use crate::format::syntax::points;
use crate::format::syntax::times::{Notation, Timestamp};
use crate::hash::HashMap;
use crate::value::Value;

/// The date of Go's zero `time.Time`, which means the time was never set.
const ZERO_DATE: &str = "0001-01-01";
/// The outcome label for an operation whose record has no end time and no other outcome information.
const NO_END: &str = "no end";

/// The kind of field that holds the success flag.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SuccessFlag {
    /// The flag is in a field that all operations share, or there is no flag.
    General,
    /// The flag is in an output field that only some operation types may use, such as `Applied`.
    Special,
    /// The `Ok` output field, which Go programs also use to mean "found".
    Ok,
}

/// An operation as parsed from a single record, before file-wide adjustments.
#[derive(Debug)]
pub(crate) struct Draft<'a> {
    pub(crate) line: u64,
    pub(crate) offset: usize,
    pub(crate) process: Process<'a>,
    pub(crate) function: Arc<str>,
    pub(crate) signature: Signature,
    /// The recorded numeric or boolean opcode, if the operation name was guessed from it.
    pub(crate) number: Option<Cow<'a, str>>,
    pub(crate) key: Option<Cow<'a, str>>,
    pub(crate) input: Option<Value>,
    pub(crate) completed: Completed,
    pub(crate) flag: SuccessFlag,
    pub(crate) start: Timestamp,
    /// The return time, or `None` if the operation never returned.
    pub(crate) end: Option<Timestamp>,
}

/// Returns an operation's call and return times.
pub(crate) fn interval(
    view: &View<'_, '_>,
    given: &Columns,
) -> Result<(Timestamp, Option<Timestamp>), String> {
    // Most files have two integers in the same unit, to which none of the rules below applies.
    if let Some(&Datum::Value(Value::Int(start @ 0..))) = view.take(Part::Start)
        && let Some(&Datum::Value(Value::Int(end))) = view.take(Part::End)
        && (start..i64::MAX).contains(&end)
        && view.unit_ns(Part::Start) == view.unit_ns(Part::End)
    {
        return Ok((Timestamp::new(start.cast_unsigned(), 0), Some(Timestamp::new(end.cast_unsigned(), 0))));
    }
    let first = if view.has(Part::Start) || !view.has(Part::End) { Part::Start } else { Part::Time };
    let second = if view.has(Part::End) || !view.has(Part::Duration) { Part::End } else { Part::Duration };
    let is_never = |datum: &&Datum<'_>| {
        let is_word = |word: &str| {
            let is_known = ["-1", "inf", "infinity", "never", "nat"].contains(&&*word.to_ascii_lowercase());
            is_known || cell::is_absent(word) || word.starts_with(ZERO_DATE)
        };
        matches!(datum, Datum::Value(Value::Int(..0))) || datum.word().is_some_and(is_word)
    };
    let parse = |part: Part, datum: &Datum<'_>| {
        Timestamp::parse(datum).ok_or_else(|| {
            let text = view.field(part).and_then(|field| field.text()).unwrap_or_default();
            let expected = if points::has_thousands(&text) {
                "a number without thousands separators, and with a decimal point if it has a fraction"
            } else {
                "a number, or a time such as 1.5ms or 2026-01-02T10:00:00.5Z"
            };
            format!("the time is {}; expected {expected}", quote(&text))
        })
    };
    let no_start = || {
        format!("the operation has no start; add it, or name its field: {}", given.flag_with("start=FIELD"))
    };
    let mut start = parse(first, view.take(first).ok_or_else(no_start)?)?;
    let mut end = view.take(second).filter(|end| !is_never(end)).map(|end| parse(second, end)).transpose()?;
    // Go leaves an unset time at zero.
    let is_unset = |end: &Timestamp| second == Part::End && end.exact() == 0 && start.exact() > 0;
    end = end.filter(|end| !end.is_never() && !is_unset(end));
    let has_unit = |time: Timestamp| matches!(time.notation, Notation::Date | Notation::WithUnit);
    let unit_ns = |part: Part, time: Timestamp| if has_unit(time) { Some(1) } else { view.unit_ns(part) };
    let too_large = || "the time is too large; count from the beginning of the test".to_owned();
    let units = (unit_ns(first, start), end.map_or(view.unit_ns(second), |end| unit_ns(second, end)));
    // The file's unit depends only on the start and the field names, because some operations have no end.
    let mut file_unit_ns = units.0.unwrap_or(1);
    if units.0.zip(view.unit_ns(second)).is_some_and(|(one, other)| one != other) {
        (start, file_unit_ns) = (start.in_nanoseconds(file_unit_ns).ok_or_else(too_large)?, 1);
    }
    let Some(mut end) = end else { return Ok((start, None)) };
    let needs_units = second == Part::Duration || has_unit(start) || has_unit(end);
    if let (Some(_), Some(end_unit_ns)) = units {
        let exact = end.exact() * u128::from(end_unit_ns) / u128::from(file_unit_ns);
        end = end.with_exact(exact).ok_or_else(too_large)?;
    } else if start.exact() == 0 && end.notation == Notation::WithUnit {
        start.notation = Notation::WithUnit;
    } else if units.0 != units.1 && needs_units {
        let names = "name both fields with their units, such as start_ns and duration_ms";
        return Err(format!(
            "the operation has a start and an end, but only one of them has a known time unit; {names}"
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
            Err("the times have lost precision, as in a spreadsheet; save them as text or as whole numbers"
                .to_owned())
        }
        _ => Ok((start, Some(end))),
    }
}

/// Tracks which fields are ever non-zero for one operation type.
#[derive(Clone, Copy, Default)]
struct Filled {
    input: bool,
    output: bool,
    success: bool,
    /// True if any delete reported that its key existed.
    result: bool,
}

fn is_unfilled(result: &RecordedResult) -> bool {
    matches!(result, RecordedResult::Named(WriteResult::Existed(false)))
        || matches!(result, RecordedResult::Unnamed(value) if is_zero(value))
}

/// Clears the zero values that Go writes to input and output fields that an operation type never uses.
pub(crate) fn clear_unused(drafts: &mut [Draft<'_>]) {
    let is_filled = |value: &Option<Value>| !value.as_ref().is_some_and(is_zero);
    let mut filled: HashMap<Arc<str>, Filled> = HashMap::default();
    let (mut has_cas, mut stores_succeed, mut any_succeeds) = (false, false, false);
    for draft in drafts.iter() {
        let (known, succeeds) = (
            filled.entry(Arc::clone(&draft.function)).or_default(),
            draft.completed.signals.success == Some(true),
        );
        known.input |= is_filled(&draft.input);
        known.output |= is_filled(&draft.completed.output);
        known.result |= draft.completed.result.as_ref().is_some_and(|result| !is_unfilled(result));
        known.success |= succeeds;
        has_cas |= draft.signature == Signature::Cas;
        stores_succeed |= succeeds && draft.signature == Signature::Store;
        any_succeeds |= succeeds;
    }
    for draft in drafts {
        let (known, signals) = (filled[&draft.function], &mut draft.completed.signals);
        draft.completed.result.take_if(|_| !known.result);
        if matches!(draft.signature, Signature::Update | Signature::Lock | Signature::Query) && !known.input {
            draft.input = Some(Value::Nil);
        }
        if matches!(draft.signature, Signature::Update | Signature::Lock) && !known.output {
            draft.completed.output = Some(Value::Nil);
        }
        if draft.flag == SuccessFlag::General || matches!(draft.signature, Signature::Cas | Signature::Lock) {
            continue;
        }
        let is_special_for_read = draft.flag == SuccessFlag::Special && draft.signature == Signature::Query;
        if draft.signature == Signature::Query
            && draft.flag == SuccessFlag::Ok
            && !stores_succeed
            && (known.success || !known.output)
            && !has_cas
        {
            // `value, ok := store[key]`
            signals.found = signals.found.or(signals.success.take());
            signals.success = None;
        } else if !known.success && (has_cas || is_special_for_read || !any_succeeds || !stores_succeed) {
            signals.success = None;
        }
    }
}

impl<'a> Draft<'a> {
    /// Returns an error if the times are not written like the first of `intervals`.
    pub(crate) fn check_notation(
        &self,
        source: Source<'_>,
        intervals: &mut Intervals<'a>,
    ) -> Result<(), FormatError> {
        let notations = [*intervals.notation.get_or_insert(self.start.notation), self.start.notation];
        let [first, later] = notations.map(|notation| match notation {
            Notation::Number | Notation::Rounded => "numbers",
            Notation::Date => "dates",
            Notation::WithUnit => "numbers with units",
        });
        if first != later {
            let message = format!("some times are {first} and others are {later}; use one format");
            return Err(source.error(self.offset, message));
        }
        Ok(())
    }

    /// Logs the operation's outcome, collects its write result, and returns it.
    pub(crate) fn finish(
        mut self,
        given: &Columns,
        log: &mut OutcomeLog,
        results: &mut RecordedResults,
    ) -> IntervalOperation<'a> {
        let completed = &mut self.completed;
        if self.end.is_none() {
            completed.status =
                completed.status.take().filter(|_| !completed.signals.is_plain()).or(Some(NO_END.into()));
            completed.signals.stated = Some(Ending::Info);
        }
        let function = (&*self.function, self.signature);
        let outcome = completed.decide(function, self.key.as_deref(), self.offset, given, log);
        results.extend(completed.result.take().map(|result| (self.offset, result)));
        IntervalOperation {
            process: self.process,
            function: self.function,
            key: self.key,
            input: self.input,
            ending: outcome.ending,
            failure: completed.failure(outcome),
            output: completed.output.take(),
            invoked: self.start,
            returned: self.end,
            line: self.line,
            offset: self.offset,
        }
    }
}
