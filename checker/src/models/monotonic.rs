//! Reads Jepsen's monotonic test as transactions on registers.
//!
//! ```text
//! inc x -> {x 4}                       [r x 3] [w x 4]
//! read {x nil, y nil} -> {x 4, y -1}   [r x 4] [r y -1]
//! ```
//!
//! An indeterminate increment has no result, so the earliest one gets the lowest value that no successful increment
//! returned. Such increments differ only in when they began, so no other assignment allows more orders in real time.
//! An increment that gets a value has taken effect, so it counts as a committed transaction that returns last.

use std::sync::Arc;

use super::interpretation::assuming;
use crate::format::{Ending, FormatError, InvalidOperation, RawOperation, Recording, key_of, pair};
use crate::hash::{HashMap, HashSet};
use crate::history::{Completion, OpId, ProcessId, op_id};
use crate::isolation::{ConsistencyLevel, IsolationLevel};
use crate::judged_history::JudgedHistory;
use crate::kv::InitialValues;
use crate::model::{JudgeOptions, ModelHistory};
use crate::render::Lane;
use crate::transactions::recorded::JudgedTransactions;
use crate::transactions::{
    Datatype, MicroOperation, Transaction, TransactionHistory, TransactionHistoryError,
};
use crate::value::Value;
use crate::verdict::{Bounds, CheckOutcome, Verdict, Violation};
use crate::verify::NotProven;

/// The value that the test records for a key before its first increment.
pub(crate) const START: i64 = -1;

const ASSUMPTION: &str = "an increment to v reads v-1 and writes v, as in Jepsen's monotonic test; indeterminate \
                          increments write the missing values, in the order of their invocations";

/// An operation of the test.
enum Action {
    /// Increments a key. `result` is the new value, or `None` unless the increment succeeded.
    Increment { key: Arc<str>, result: Option<i64> },
    /// Reads several keys. The list is empty unless the read succeeded.
    Read(Vec<(Arc<str>, Value)>),
}

impl Action {
    /// Parses an operation. Returns `None` if the test has no such operation.
    fn parse(raw: &RawOperation) -> Option<Self> {
        if raw.key.is_some() {
            return None;
        }
        let is_ok = raw.ending == Ending::Ok;
        match &*raw.function {
            "read" if !is_ok => Some(Self::Read(Vec::new())),
            "read" => {
                let (asked, returned) = (entries(raw.input.as_ref()?)?, entries(raw.output.as_ref()?)?);
                let has_same_keys = asked.iter().map(|it| &it.0).eq(returned.iter().map(|it| &it.0));
                (has_same_keys || asked.is_empty()).then_some(Self::Read(returned))
            }
            "inc" | "increment" => {
                let key = key_of(raw.input.as_ref()?)?;
                if !is_ok {
                    return Some(Self::Increment { key, result: None });
                }
                match &entries(raw.output.as_ref()?)?[..] {
                    [(same, Value::Int(new))] if *same == key => {
                        Some(Self::Increment { key, result: Some(*new) })
                    }
                    _ => None,
                }
            }
            _ => None,
        }
    }
}

/// Returns the entries of a map, in the order of their keys. Nil has none.
fn entries(map: &Value) -> Option<Vec<(Arc<str>, Value)>> {
    let entry = |item: &Value| {
        let (key, value) = pair(item)?;
        Some((key_of(key)?, value.clone()))
    };
    map.as_list()?.iter().map(entry).collect()
}

/// Returns true if all operations are the test's, and an increment names its key in its result.
pub(crate) fn has_shape(recording: &Recording<'_>) -> bool {
    let mut has_result = false;
    for raw in recording.operations() {
        let Some(action) = Action::parse(&raw) else { return false };
        has_result |= matches!(action, Action::Increment { result: Some(_), .. });
    }
    has_result
}

/// Returns true if a result shows that a key began at [`START`].
pub(crate) fn shows_usual_start(recording: &Recording<'_>) -> bool {
    recording.operations().filter_map(|raw| Action::parse(&raw)).any(|action| match action {
        Action::Increment { result, .. } => result == Some(START + 1),
        Action::Read(entries) => entries.iter().any(|(_, value)| *value == Value::Int(START)),
    })
}

/// Returns true if the recording is of this test, and each of its violations has an increment without a result.
///
/// If a level orders sessions but ignores real time, another assignment of values may then avoid the violations.
pub(crate) fn rests_on_inferred_values(recording: &Recording<'_>, outcome: &CheckOutcome) -> bool {
    let has_inferred_value = |violation: &Violation| {
        violation.operations.iter().any(|id| recording.operation(*id).ending != Ending::Ok)
    };
    outcome.verdict == Verdict::Invalid
        && has_shape(recording)
        && outcome.violations.iter().all(has_inferred_value)
}

/// The values of a key that increments have written.
struct WrittenValues {
    /// The results of the successful increments.
    returned: HashSet<i64>,
    /// The highest value that any operation returned.
    highest: i64,
    /// The value given to the latest indeterminate increment, or else the initial value.
    inferred: i64,
}

impl WrittenValues {
    /// Takes the lowest value that the key has passed, but that no increment has written yet.
    fn take_missing(&mut self) -> Option<i64> {
        let missing = (self.inferred.checked_add(1)?..=self.highest).find(|it| !self.returned.contains(it));
        self.inferred = missing.unwrap_or(self.highest);
        missing
    }
}

/// Returns a key's initial value: the given number, or else [`START`].
fn start_of(given: &InitialValues, key: &str) -> i64 {
    if let Value::Int(start) = given.get(key) { *start } else { START }
}

/// Collects what the successful operations show about each key.
fn written_values(actions: &[Action], given: &InitialValues) -> HashMap<Arc<str>, WrittenValues> {
    let mut keys: HashMap<Arc<str>, WrittenValues> = HashMap::default();
    let mut add = |key: &Arc<str>, value: i64, is_written: bool| {
        let start = start_of(given, key);
        let empty = || WrittenValues { returned: HashSet::default(), highest: start, inferred: start };
        let values = keys.entry(Arc::clone(key)).or_insert_with(empty);
        values.highest = values.highest.max(value);
        values.returned.extend(is_written.then_some(value));
    };
    for action in actions {
        match action {
            Action::Increment { key, result: Some(new) } => add(key, *new, true),
            Action::Increment { result: None, .. } => {}
            Action::Read(entries) => {
                for (key, value) in entries {
                    if let Value::Int(value) = value {
                        add(key, *value, false);
                    }
                }
            }
        }
    }
    keys
}

/// Returns the steps of an increment to `new`. If its value is unknown, no operation has observed its write.
fn increment_steps(key: Arc<str>, new: Option<i64>) -> Vec<MicroOperation> {
    let old = new.map(|new| Value::Int(new.saturating_sub(1)));
    let read = MicroOperation::Read { key: Arc::clone(&key), value: old };
    let write = new.map(|new| MicroOperation::Write { key, value: Value::Int(new) });
    [read].into_iter().chain(write).collect()
}

/// Translates each operation. `infers_failed` is true if reads may see the write of a failed increment.
fn translate(recording: &Recording<'_>, given: &InitialValues, infers_failed: bool) -> Vec<Transaction> {
    let parse = |raw: &RawOperation| Action::parse(raw).expect("the recording has the test's shape");
    let actions: Vec<Action> = recording.operations().map(|raw| parse(&raw)).collect();
    let mut keys = written_values(&actions, given);
    let read = |(key, value): (Arc<str>, Value)| {
        let value = if value == Value::Nil { Value::Int(start_of(given, &key)) } else { value };
        MicroOperation::Read { key, value: Some(value) }
    };
    let mut transactions = Vec::with_capacity(actions.len());
    for (raw, action) in recording.operations().zip(actions) {
        let micro_operations = match action {
            Action::Increment { key, result: None } if raw.ending == Ending::Info || infers_failed => {
                let new = keys.get_mut(&key).and_then(WrittenValues::take_missing);
                increment_steps(key, new)
            }
            Action::Increment { key, result } => increment_steps(key, result),
            Action::Read(entries) => entries.into_iter().map(read).collect(),
        };
        let (completion, returned) = match raw.ending {
            Ending::Ok => (Completion::Ok(()), raw.completed),
            Ending::Fail => (Completion::Fail, raw.completed),
            Ending::Info => (Completion::Info, None),
        };
        let (process, invoked) = (raw.process, raw.invoked);
        transactions.push(Transaction { process, micro_operations, invoked, returned, completion });
    }
    transactions
}

/// Commits the indeterminate increments that write, because only a committed transaction's reads are checked. Returns
/// their processes.
fn commit_inferred(transactions: &mut [Transaction]) -> HashMap<OpId, ProcessId> {
    let end = transactions.iter().map(|it| it.returned.unwrap_or(it.invoked)).max().unwrap_or(0);
    let used: HashSet<ProcessId> = transactions.iter().map(|it| it.process).collect();
    let mut unused = (0..).map(ProcessId).filter(|process| !used.contains(process));
    let (mut inferred, mut later_processes) = (HashMap::default(), HashSet::default());
    for (index, transaction) in transactions.iter_mut().enumerate().rev() {
        let is_last_of_process = later_processes.insert(transaction.process);
        let writes =
            transaction.micro_operations.iter().any(|step| matches!(step, MicroOperation::Write { .. }));
        if transaction.completion != Completion::Info || !writes {
            continue;
        }
        inferred.insert(op_id(index), transaction.process);
        (transaction.completion, transaction.returned) = (Completion::Ok(()), Some(end));
        // Unlike Jepsen's, some clients go on after a timeout, and their later operations may come first.
        if !is_last_of_process {
            transaction.process = unused.next().expect("there are more process numbers than operations");
        }
    }
    inferred
}

/// Converts a recording that [has the test's shape](has_shape) to transactions.
pub(crate) fn read(
    recording: &Recording<'_>,
    options: &JudgeOptions,
    level: ConsistencyLevel,
) -> Result<ModelHistory<'static>, FormatError> {
    let given = options.initial.clone().unwrap_or_default();
    let mut transactions = translate(recording, &given, level.base() == IsolationLevel::ReadUncommitted);
    let inferred = commit_inferred(&mut transactions);
    let initial = InitialValues {
        common: if matches!(given.common, Value::Int(_)) { given.common.clone() } else { Value::Int(START) },
        keys: given.keys.keys().map(|key| (Arc::clone(key), Value::Int(start_of(&given, key)))).collect(),
    };
    let invalid = |index: usize, error: TransactionHistoryError| {
        recording.invalid(op_id(index), &InvalidOperation::invocation(error.to_string()))
    };
    let mut builder = TransactionHistory::builder(Datatype::Register).with_initial(initial);
    for (index, transaction) in transactions.iter().enumerate() {
        builder.push(transaction).map_err(|error| invalid(index, error))?;
    }
    let history = builder.build().map_err(|error| invalid(recording.len() - 1, error))?;
    let transactions = JudgedTransactions::new(history, level, recording);
    Ok(assuming(ASSUMPTION, Arc::new(TranslatedHistory { transactions, inferred })))
}

/// The transactions of the test. Counts and drawings show an increment with an inferred value as it was recorded.
#[derive(Debug)]
struct TranslatedHistory {
    transactions: JudgedTransactions,
    /// The process of each increment with an inferred value.
    inferred: HashMap<OpId, ProcessId>,
}

impl JudgedHistory for TranslatedHistory {
    fn len(&self) -> usize {
        self.transactions.len()
    }

    fn check(&self, bounds: &Bounds<'_>) -> CheckOutcome {
        self.transactions.check(bounds)
    }

    fn verify(&self, outcome: &CheckOutcome, bounds: &Bounds<'_>) -> Result<(), NotProven> {
        self.transactions.verify(outcome, bounds)
    }

    fn key_count(&self) -> Option<usize> {
        self.transactions.key_count()
    }

    fn describe(&self, id: OpId) -> String {
        self.transactions.describe(id)
    }

    fn ending(&self, id: OpId) -> Ending {
        if self.inferred.contains_key(&id) { Ending::Info } else { self.transactions.ending(id) }
    }

    fn lane(&self, id: OpId) -> Lane {
        let lane = self.transactions.lane(id);
        match self.inferred.get(&id) {
            Some(process) => Lane { process: *process, returned: None, ..lane },
            None => lane,
        }
    }
}
