//! Parses recorded log operations, including the transactions in Jepsen's Kafka tests.
//!
//! ```text
//! {:f :send, :key "x", :value 7}            returns the offset 0, or [0 7]
//! {:f :poll}                                returns {"x" [[0 7] [1 8]]}
//! {:f :txn, :value [[:send "x" 7] [:poll]]} returns [[:send "x" [0 7]] [:poll {"x" [[0 7]]}]]
//! ```

use std::sync::Arc;

use super::{LogHistory, LogOperation, LogStep, PolledRecord, verify};
use crate::format::{
    Ending, FormatError, InvalidOperation, RawOperation, Recording, TRANSACTION, key_of, pair,
};
use crate::hash::HashMap;
use crate::history::{OpId, op_id};
use crate::judged_history::JudgedHistory;
use crate::model::{ModelDefinition, ModelHistory, UsedFunctions};
use crate::phrases::brief;
use crate::render::Lane;
use crate::value::Value;
use crate::verdict::{Bounds, CheckOutcome, Verdict};
use crate::verify::NotProven;

pub(crate) const LOG: ModelDefinition = ModelDefinition {
    name: super::NAME,
    aliases: &["kafka"],
    description: "send and poll records with offsets, as in Kafka: none lost, duplicated, reordered, skipped or read again",
    functions: &[TRANSACTION, "send", "poll", "assign", "subscribe", "crash", "debug-topic-partitions"],
    recognizes,
    read: |recorded, _| read(recorded, false),
};

pub(crate) const EXACTLY_ONCE_LOG: ModelDefinition = ModelDefinition {
    name: "exactly-once-log",
    aliases: &["exactly-once"],
    description: "as log, and no two committed transactions poll the same record",
    functions: LOG.functions,
    recognizes: |_| false,
    read: |recorded, _| read(recorded, true),
};

/// Returns true if the recording contains a send or poll, either standalone or in one of its first transactions.
fn recognizes(usage: &UsedFunctions<'_, '_>) -> bool {
    /// How many transactions to inspect. One would suffice, but the first few may be empty.
    const EXAMINED: usize = 10;
    let is_log = |name: &str| matches!(name, "send" | "poll");
    let has_log_step = |raw: &RawOperation| {
        let steps = raw.input.as_ref().and_then(Value::as_list).unwrap_or(&[]);
        steps.iter().any(|step| step_name(step).is_some_and(is_log))
    };
    let mut transactions = usage.recording.operations().filter(|raw| raw.function.as_ref() == TRANSACTION);
    usage.functions.keys().any(|name| is_log(name))
        || (usage.functions.contains_key(TRANSACTION)
            && transactions.by_ref().take(EXAMINED).any(|raw| has_log_step(&raw)))
}

/// Returns the name of a step such as `[:poll]` or `[:send "x" 7]`.
fn step_name(step: &Value) -> Option<&str> {
    match step.as_list()?.first()? {
        Value::Text(name) => Some(name.trim_start_matches(':')),
        _ => None,
    }
}

fn read<'a>(recorded: &Recording<'a>, is_exactly_once: bool) -> Result<ModelHistory<'a>, FormatError> {
    let mut operations = Vec::with_capacity(recorded.len());
    let (returns_offsets, mut unrecorded_polls) = (returns_offsets(recorded), 0);
    for (index, raw) in recorded.operations().enumerate() {
        let rewinds = || recorded.has_flag(op_id(index), "seek-to-beginning?");
        let steps = steps(&raw, returns_offsets, rewinds)
            .map_err(|invalid| recorded.invalid(op_id(index), &invalid))?;
        let RawOperation { process, invoked, mut ending, .. } = *raw;
        if ending == Ending::Ok && lacks_polled_records(&raw) {
            (ending, unrecorded_polls) = (Ending::Info, unrecorded_polls + 1);
        }
        let returned = raw.completed.filter(|_| ending != Ending::Info).unwrap_or(u64::MAX);
        let is_transaction = raw.function.as_ref() == TRANSACTION;
        operations.push(LogOperation { process, invoked, returned, ending, is_transaction, steps });
    }
    forget_uncommitted_offsets(&mut operations);
    Ok(Arc::new(LogHistory { operations, is_exactly_once, unrecorded_polls }))
}

/// Returns true if an operation completes with the step `[:poll]`, which does not say what it has polled.
fn lacks_polled_records(raw: &RawOperation) -> bool {
    let steps = raw.output.as_ref().and_then(Value::as_list).unwrap_or_default();
    steps
        .iter()
        .any(|step| step_name(step) == Some("poll") && matches!(step.as_list(), Some([_] | [_, Value::Nil])))
}

/// Returns true if some send returned a number other than its value, which means that sends return offsets.
fn returns_offsets(recorded: &Recording<'_>) -> bool {
    let plain = |value: &Value| pair(value).map_or(value, |(_, value)| value).clone();
    let mut sends = recorded.operations().filter(|raw| &*raw.function == "send" && raw.ending == Ending::Ok);
    sends.any(|raw| match (&raw.input, &raw.output) {
        (Some(input), Some(output)) if raw.key.is_some() => {
            matches!(output, Value::Int(_)) && output != input
        }
        (Some(input), Some(output)) => {
            matches!(plain(output), Value::Int(_)) && plain(output) != plain(input)
        }
        _ => false,
    })
}

/// Discards the offsets of failed and indeterminate sends. A transaction keeps its offsets if a poll returned a record
/// that only it can have sent, since that proves it committed.
fn forget_uncommitted_offsets(operations: &mut [LogOperation]) {
    // For each key and value, the number of sends that did not fail, and whether a poll shows it.
    let mut records: HashMap<(Arc<str>, Value), (usize, bool)> = HashMap::default();
    let has_offset = |step: &LogStep| matches!(step, LogStep::Send { offset: Some(_), .. });
    let is_needed = operations.iter().any(|it| it.ending == Ending::Info && it.steps.iter().any(has_offset));
    if is_needed {
        for operation in operations.iter() {
            for step in &operation.steps {
                match step {
                    LogStep::Send { key, value, .. } if operation.ending != Ending::Fail => {
                        records.entry((Arc::clone(key), value.clone())).or_default().0 += 1;
                    }
                    LogStep::Poll { records: polled } => {
                        for (key, (_, value)) in
                            polled.iter().flat_map(|(key, it)| it.iter().map(move |it| (key, it)))
                        {
                            records.entry((Arc::clone(key), value.clone())).or_default().1 = true;
                        }
                    }
                    _ => {}
                }
            }
        }
    }
    let proves_commit = |step: &LogStep| matches!(step, LogStep::Send { key, value, .. } if records.get(&(Arc::clone(key), value.clone())) == Some(&(1, true)));
    for operation in operations.iter_mut().filter(|operation| operation.ending != Ending::Ok) {
        if operation.ending == Ending::Fail || !operation.steps.iter().any(proves_commit) {
            for step in &mut operation.steps {
                if let LogStep::Send { offset, .. } = step {
                    *offset = None;
                }
            }
        }
    }
}

fn steps(
    raw: &RawOperation,
    returns_offsets: bool,
    rewinds: impl FnOnce() -> bool,
) -> Result<Vec<LogStep>, InvalidOperation> {
    let input = raw.input()?;
    let output = if raw.ending == Ending::Ok { Some(raw.output()?) } else { None };
    match raw.function.as_ref() {
        "assign" => {
            let keys = input.as_list().unwrap_or(std::slice::from_ref(input)).iter().filter_map(key_of);
            return Ok(vec![LogStep::Assign { keys: keys.collect(), rewinds: rewinds() }]);
        }
        "subscribe" => return Ok(vec![LogStep::Subscribe]),
        "crash" | "debug-topic-partitions" => return Ok(Vec::new()),
        _ => {}
    }
    let invoked = input.as_list().unwrap_or(&[]);
    if !invoked.is_empty() && invoked.iter().all(|step| matches!(step_name(step), Some("send" | "poll"))) {
        let steps = |returned: &[Value]| -> Result<Vec<LogStep>, InvalidOperation> {
            invoked.iter().enumerate().map(|(at, step)| transaction_step(step, returned.get(at))).collect()
        };
        let returned = raw.output.as_ref().and_then(Value::as_list).unwrap_or(&[]);
        return match output {
            Some(_) if returned.len() != invoked.len() => Err(InvalidOperation::completion(format!(
                "the transaction returns {} steps, not {}",
                returned.len(),
                invoked.len()
            ))),
            Some(_) => steps(returned),
            // A transaction that did not commit may show the results of its first steps, or an error.
            None => steps(returned).or_else(|_| steps(&[])),
        };
    }
    match (raw.function.as_ref(), &raw.key) {
        ("send", Some(key)) => Ok(vec![send(key, input, output, returns_offsets)?]),
        // The key and the value may be a pair.
        ("send", None) => {
            let (key, value) = pair(input).ok_or_else(|| expected_send(input))?;
            let key = key_of(key).ok_or_else(|| expected_send(input))?;
            let output = output.map(|output| pair(output).map_or(output, |(_, returned)| returned));
            Ok(vec![send(&key, value, output, returns_offsets)?])
        }
        ("poll", key) => Ok(vec![poll(key.as_ref(), output)?]),
        _ => Err(InvalidOperation::invocation(format!(
            "expected a transaction like [[:send \"x\" 7] [:poll]], not {}",
            brief(&input.to_string())
        ))),
    }
}

fn expected_send(input: &Value) -> InvalidOperation {
    InvalidOperation::invocation(format!("a send needs a key and a value, not {}", brief(&input.to_string())))
}

/// Parses one transaction step from its invocation and completion values.
fn transaction_step(step: &Value, returned: Option<&Value>) -> Result<LogStep, InvalidOperation> {
    let items = |step: &Value| step.as_list().unwrap_or(&[]).to_vec();
    let returned = returned.map(items);
    match items(step).as_slice() {
        [_, key, value] => {
            let key = key_of(key).ok_or_else(|| expected_send(step))?;
            send(&key, value, returned.as_ref().and_then(|returned| returned.get(2)), false)
        }
        _ => poll(None, returned.as_ref().map(|returned| returned.get(1).unwrap_or(&Value::Nil))),
    }
}

/// Parses a send, whose output is an offset, an `[offset value]` pair, or the value alone. If `returns_offsets` is
/// true, a number is taken as the offset even if it equals the value.
fn send(
    key: &Arc<str>,
    value: &Value,
    output: Option<&Value>,
    returns_offsets: bool,
) -> Result<LogStep, InvalidOperation> {
    let offset = match output {
        Some(Value::List(items)) if items.len() == 2 && items[1] == *value => offset(&items[0]),
        Some(output @ Value::List(_)) if output != value => {
            let (value, output) = (brief(&value.to_string()), brief(&output.to_string()));
            let message =
                format!("the send of {value} returns {output}; expected its offset, or [offset {value}]");
            return Err(InvalidOperation::completion(message));
        }
        Some(output) if returns_offsets || output != value => offset(output),
        _ => None,
    };
    Ok(LogStep::Send { key: Arc::clone(key), value: value.clone(), offset })
}

fn offset(value: &Value) -> Option<u64> {
    if let Value::Int(number) = value { u64::try_from(*number).ok() } else { None }
}

/// Parses a poll, whose output is a map from keys to records, or just the records if it requested a single key.
fn poll(key: Option<&Arc<str>>, output: Option<&Value>) -> Result<LogStep, InvalidOperation> {
    let wrong = |value: &Value| {
        InvalidOperation::completion(format!(
            "expected the polled records of each key, as in {{\"x\" [[0 7] [1 8]]}}, not {}",
            brief(&value.to_string())
        ))
    };
    let Some(output) = output else { return Ok(LogStep::Poll { records: Vec::new() }) };
    let records = |value: &Value| -> Result<Vec<PolledRecord>, InvalidOperation> {
        let items = value.as_list().ok_or_else(|| wrong(value))?;
        let record = |item: &Value| {
            let (at, value) = pair(item)?;
            Some((offset(at)?, value.clone()))
        };
        items.iter().map(|item| record(item).ok_or_else(|| wrong(item))).collect()
    };
    let entries = output.as_list().ok_or_else(|| wrong(output))?;
    let records = match key {
        Some(key) => vec![(Arc::clone(key), records(output)?)],
        None => {
            let entry = |entry: &Value| {
                let (key, polled) = pair(entry).ok_or_else(|| wrong(entry))?;
                Ok((key_of(key).ok_or_else(|| wrong(entry))?, records(polled)?))
            };
            entries.iter().map(entry).collect::<Result<_, _>>()?
        }
    };
    Ok(LogStep::Poll { records })
}

impl JudgedHistory for LogHistory {
    fn len(&self) -> usize {
        self.operations.len()
    }

    fn check(&self, bounds: &Bounds<'_>) -> CheckOutcome {
        let mut outcome = LogHistory::check(self, bounds);
        if self.unrecorded_polls > 0 && outcome.verdict < Verdict::Unknown {
            outcome.verdict = Verdict::Unknown;
            outcome.reason = Some(format!(
                "the results of {} of the completed polls are not recorded, so a lost record could not show; if the run has a \
                 history.txt or a jepsen.log, check that",
                self.unrecorded_polls
            ));
        }
        outcome
    }

    fn describe(&self, id: OpId) -> String {
        LogHistory::describe(self, id)
    }

    fn ending(&self, id: OpId) -> Ending {
        self.get(id).ending
    }

    fn lane(&self, id: OpId) -> Lane {
        let LogOperation { process, invoked, returned, ending, .. } = *self.get(id);
        let returned = (returned < u64::MAX).then_some(returned);
        Lane { id, process, words: self.describe(id), invoked, returned, failed: ending == Ending::Fail }
    }

    fn verify(&self, outcome: &CheckOutcome, bounds: &Bounds<'_>) -> Result<(), NotProven> {
        verify::outcome(self, outcome, bounds)
    }
}
