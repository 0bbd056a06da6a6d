//! Parses recorded counter operations. An addition's result follows one of three conventions:
//!
//! ```text
//! add 5 -> 5      add 5 -> 5         the completions repeat the invocations
//! add 5 -> 5      add 5 -> 10        the sum after the addition, as INCRBY of Redis returns it
//! add 5 -> 0      add 5 -> 5         the sum before it, as fetch-and-add returns it
//! ```
//!
//! All additions in a recording use the same convention, unless some mark their sums: by a name such as `add-and-get`,
//! or as `[amount sum]`. Then only those return sums.

use std::borrow::Cow;

use super::{Counter, CounterAction, CounterOp, CounterRet};
use crate::format::{
    Ending, FormatError, InvalidOperation, RawOperation, RecordedSpec, Recording, pair, returns_total,
};
use crate::history::{Completion, History, OpId};
use crate::model::{JudgeOptions, ModelDefinition, ModelHistory};
use crate::models::KeyedAction;
use crate::models::interpretation::{acknowledgement, assuming, convert, is_illegal, judged_at};
use crate::models::recorded::unknown_operation;
use crate::spec::{Call, Pruning, Spec};
use crate::value::Value;

pub(crate) const COUNTER: ModelDefinition = ModelDefinition {
    name: "counter",
    aliases: &[],
    description: "add (increment, decrement) and read: no sum too low or too high",
    functions: &[
        "add",
        "increment",
        "inc",
        "decrement",
        "dec",
        "read",
        "add-and-get",
        "increment-and-get",
        "incr-and-get",
        "decrement-and-get",
        "decr-and-get",
    ],
    recognizes: |usage| {
        let sums = |raw: &RawOperation| match raw.function.as_ref() {
            "read" => matches!(raw.output, Some(Value::Int(_) | Value::Nil)),
            _ => matches!(raw.input, Some(Value::Int(_) | Value::Nil)),
        };
        let shows_sums = || usage.recording.operations().any(|raw| is_sum(&raw));
        (usage.functions.len() > 1 || shows_sums()) && usage.recording.operations().all(|raw| sums(&raw))
    },
    read,
};

type CounterHistory = History<CounterOp, CounterRet>;

/// The specification of a counter whose additions return the sum, or whose initial value is nonzero.
#[derive(Clone, Copy, Debug)]
pub(in crate::models) struct ReturningCounter {
    /// True if an addition returns the old sum, false if it returns the new sum.
    pub(in crate::models) returns_old_sum: bool,
    /// The counter's initial value.
    pub(in crate::models) start: i64,
}

impl Spec for ReturningCounter {
    type Op = CounterOp;
    type Ret = CounterRet;
    type State = i128;

    fn init(&self) -> i128 {
        self.start.into()
    }

    fn step(&self, sum: &i128, op: &CounterOp, ret: Option<&CounterRet>) -> Option<i128> {
        let next = Counter.step(sum, op, None)?;
        let Some(CounterRet::Sum(returned)) = ret else { return Some(next) };
        (i128::from(*returned) == if self.returns_old_sum { *sum } else { next }).then_some(next)
    }

    fn partition<'a>(&self, op: &'a CounterOp) -> Option<Cow<'a, str>> {
        op.partition()
    }

    fn describe(&self, op: &CounterOp, ret: Option<&CounterRet>) -> String {
        Counter.describe(op, ret)
    }

    fn pruning(&self) -> &impl Pruning<Self> {
        self
    }
}

impl Pruning<Self> for ReturningCounter {
    fn is_read_only(&self, op: &CounterOp, ret: Option<&CounterRet>) -> bool {
        Counter.is_read_only(op, ret)
    }

    fn is_interchangeable(&self, one: Call<'_, Self>, other: Call<'_, Self>) -> bool {
        one == other
    }
}

/// Parses a counter recording. If any addition returns a sum, all additions are interpreted that way.
fn read<'a>(recording: &Recording<'a>, options: &JudgeOptions) -> Result<ModelHistory<'a>, FormatError> {
    let start = given_start(recording, options)?;
    if !recording.operations().any(|raw| is_sum(&raw)) {
        let history = without_sums(recording)?;
        return Ok(match start {
            0 => judged_at(options.level, Counter, history),
            _ => judged_at(options.level, ReturningCounter { returns_old_sum: false, start }, history),
        });
    }
    let history = with_sums(recording)?;
    let sums = || {
        let additions = history.iter().filter(|(_, it)| it.op.action != CounterAction::Read);
        additions.filter_map(
            |(id, it)| if let Some(CounterRet::Sum(sum)) = it.ret() { Some((id, *sum)) } else { None },
        )
    };
    if recording.table().is_some_and(|table| table.function_names().iter().any(|name| returns_total(name))) {
        return Ok(judged_at(options.level, ReturningCounter { returns_old_sum: false, start }, history));
    }
    let returns_old_sum = sums().any(|(_, sum)| sum == start);
    let (likely, other) = (
        ReturningCounter { returns_old_sum, start },
        ReturningCounter { returns_old_sum: !returns_old_sum, start },
    );
    let is_unlikely = is_illegal(&likely, &history);
    let spec = if is_unlikely && !is_illegal(&other, &history) { other } else { likely };
    // An SQL statement returns the number of affected rows.
    if let Some((id, _)) = sums().nth(1)
        && is_unlikely
        && sums().all(|(_, sum)| sum == 1)
    {
        let plain = convert(recording, |_, raw| Counter::read(raw))?;
        if !is_illegal(&Counter, &plain) {
            let message = "every addition returns 1, which may be the sum or a flag, and the verdict depends on it; \
             record a flag as true, or check the history with --model-command";
            return Err(recording.invalid(id, &InvalidOperation::completion(message)));
        }
    }
    let assumption = match spec.returns_old_sum {
        true => "an addition returns the sum before it",
        false => "an addition returns the sum after it",
    };
    Ok(assuming(assumption, judged_at(options.level, spec, history)))
}

/// Parses a recording whose additions are known to return the new sum.
pub(crate) fn read_with_new_sums<'a>(
    recording: &Recording<'a>,
    options: &JudgeOptions,
) -> Result<ModelHistory<'a>, FormatError> {
    if recording.operations().all(|raw| returned_number(&raw).is_none()) {
        return read(recording, options);
    }
    let start = given_start(recording, options)?;
    Ok(judged_at(options.level, ReturningCounter { returns_old_sum: false, start }, with_sums(recording)?))
}

fn with_sums(recording: &Recording<'_>) -> Result<CounterHistory, FormatError> {
    let has_marks = recording.operations().any(|raw| marks_sum(&raw));
    convert(recording, |_, raw| match returned_number(raw) {
        Some(sum) if !has_marks || is_sum(raw) => {
            Ok((Counter::read(raw)?.0, Completion::Ok(CounterRet::Sum(sum))))
        }
        _ => without_sum(raw),
    })
}

/// Returns the initial counter value from the options, or zero by default.
pub(in crate::models) fn given_start(
    recording: &Recording<'_>,
    options: &JudgeOptions,
) -> Result<i64, FormatError> {
    let Some(initial) = &options.initial else { return Ok(0) };
    match initial.common {
        Value::Int(start) if initial.keys.is_empty() => Ok(start),
        _ if initial.is_absent() || recording.is_empty() => Ok(0),
        _ => {
            let message = "all counters must start at the same integer; specify it as in --initial 100";
            Err(recording.invalid(OpId(0), &InvalidOperation::invocation(message)))
        }
    }
}

/// Returns the nonzero initial values implied by the first operation, provided that it returns a sum and a later
/// operation can confirm it.
///
/// Nothing is inferred from an addition that looks duplicated or lost, or from a read that overlaps another operation.
pub(crate) fn shown_starts(recording: &Recording<'_>) -> Vec<i64> {
    let shown = || {
        let mut operations = recording.operations();
        let (first, second) = (operations.next()?, operations.next()?);
        let (op, completion) = Counter::read(&first).ok()?;
        let (amount, sum) = match (op.action, completion) {
            (CounterAction::Read, Completion::Ok(CounterRet::Sum(sum))) => {
                (first.completed? < second.invoked).then_some((0, sum))?
            }
            (CounterAction::Add { amount }, _) if is_sum(&first) => (amount, returned_number(&first)?),
            _ => return None,
        };
        let start = sum.checked_sub(amount).filter(|start| start.unsigned_abs() > amount.unsigned_abs())?;
        let has_sum =
            |raw: &RawOperation| raw.ending == Ending::Ok && (is_sum(raw) || &*raw.function == "read");
        recording.operations().skip(1).any(|raw| has_sum(&raw)).then(|| vec![start, sum])
    };
    shown().unwrap_or_default()
}

/// Parses a recording whose additions do not return sums.
pub(in crate::models) fn without_sums(recording: &Recording<'_>) -> Result<CounterHistory, FormatError> {
    convert(recording, |_, raw| without_sum(raw))
}

fn without_sum(raw: &RawOperation) -> Result<(CounterOp, Completion<CounterRet>), InvalidOperation> {
    let (op, completion) = Counter::read(raw)?;
    let is_refused = op.action != CounterAction::Read && acknowledgement(raw)? == Completion::Fail;
    Ok((op, if is_refused { Completion::Fail } else { completion }))
}

/// Returns true for an addition that returned a number, unless that may echo its argument.
fn is_sum(raw: &RawOperation) -> bool {
    returned_number(raw).is_some() && (raw.output != raw.input || marks_sum(raw))
}

/// Returns true if an addition's name or the form of its result says that it returns the sum.
fn marks_sum(raw: &RawOperation) -> bool {
    returns_total(&raw.function) || (raw.ending == Ending::Ok && matches!(raw.output, Some(Value::List(_))))
}

/// Returns an addition's numeric result, if any.
fn returned_number(raw: &RawOperation) -> Option<i64> {
    if raw.ending != Ending::Ok || &*raw.function == "read" {
        return None;
    }
    let output = raw.output.as_ref()?;
    match (output, pair(output)) {
        (Value::Int(number), _) => Some(*number),
        (_, Some((amount, Value::Int(sum)))) if raw.input.as_ref() == Some(amount) => Some(*sum),
        _ => None,
    }
}

impl RecordedSpec for Counter {
    fn read(raw: &RawOperation) -> Result<(CounterOp, Completion<CounterRet>), InvalidOperation> {
        let amount = |default: Option<i64>| match (raw.input()?, default) {
            (Value::Int(amount), _) => Ok(*amount),
            (Value::Nil, Some(default)) => Ok(default),
            (other, _) => {
                Err(InvalidOperation::invocation(format!("{} takes an integer, not {other}", raw.function)))
            }
        };
        let action = match raw.function.as_ref() {
            "add" | "add-and-get" => CounterAction::Add { amount: amount(None)? },
            "increment" | "inc" | "increment-and-get" | "incr-and-get" => {
                CounterAction::Add { amount: amount(Some(1))? }
            }
            "decrement" | "dec" | "decrement-and-get" | "decr-and-get" => {
                let amount = amount(Some(1))?;
                let out_of_range = || InvalidOperation::invocation(format!("{amount} is out of range"));
                CounterAction::Add { amount: amount.checked_neg().ok_or_else(out_of_range)? }
            }
            "read" => CounterAction::Read,
            _ => return Err(unknown_operation(raw, "add, increment, decrement or read")),
        };
        let completion = raw.completed(|| match (&action, raw.output()?) {
            (CounterAction::Add { .. }, _) => Ok(CounterRet::Done),
            (CounterAction::Read, Value::Int(sum)) => Ok(CounterRet::Sum(*sum)),
            // A counter's key does not exist until the first addition.
            (CounterAction::Read, Value::Nil) => Ok(CounterRet::Sum(0)),
            (CounterAction::Read, output) => Err(InvalidOperation::completion(format!(
                "a counter read must return an integer, not {output}"
            ))),
        })?;
        Ok((KeyedAction::new(raw.key.clone().unwrap_or_default(), action), completion))
    }
}
