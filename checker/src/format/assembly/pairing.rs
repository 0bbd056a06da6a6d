//! Turns events into operations by matching completions with invocations.
//!
//! Event `i` gets logical timestamp `i`, unless the recorded times contradict that. A process has one outstanding
//! operation at a time, unless its operations have ids. It may continue after an indeterminate completion; an operation
//! without a completion is also indeterminate. If both events specify a function, the functions must match. A reply for
//! the wrong key is a bug in the system under test, and is noted in the recording.
//!
//! A history may contain only completions. Each operation is then assumed to start when its process completed the
//! previous one, which gives it the widest possible interval.

use std::sync::Arc;

use super::event_survey::EventForm;
use super::event_times::{StepBack, order_by_times};
use super::events::{EventType, Events, Process, RawEvent, is_acknowledgement};
use super::independent_keys::key_and_value;
use super::intervals::{separate_overlaps, shared};
use crate::format::ambiguity::Rejection;
use crate::format::catalog::Format;
use crate::format::error::FormatError;
use crate::format::functions::Signature;
use crate::format::keys::pair;
use crate::format::operation_table::OperationTable;
use crate::format::raw::{Ending, EventPlace, FailureDetails, RawOperation, TRANSACTION, Time};
use crate::format::recording::{Notes, Recording};
use crate::format::source::Source;
use crate::hash::{HashMap, HashSet};
use crate::history::ProcessId;
use crate::sort::SharedSort;
use crate::value::Value;

/// The `--map` value that selects operations whose process moved on without recording a completion.
pub(crate) const NO_COMPLETION: &str = "no completion";

/// How a completion is matched to its invocation.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Matching {
    /// Match by process. Each process has at most one outstanding operation.
    #[default]
    Process,
    /// Like `Process`, but a new invocation abandons the process's outstanding operation.
    Latest,
    /// A completion matches the invocation with the same process and id.
    Id,
}

/// Incrementally pairs events into operations.
pub(crate) struct Pairing<'a> {
    source: Source<'a>,
    matching: Matching,
    pub(crate) form: EventForm,
    step_back: StepBack,
    keys: HashSet<Arc<str>>,
    /// The outstanding operations and their indexes, keyed by process and id.
    open: HashMap<(u64, u64), (usize, RawOperation)>,
    /// The timestamp just after each process's last completion. Used only for histories without invocations.
    free: HashMap<u64, u64>,
    stamp: u64,
    operations: OperationTable,
    fault_events: usize,
    late_arguments: LateArguments,
    notes: Notes,
}

impl<'a> Pairing<'a> {
    pub(crate) fn new(source: Source<'a>, matching: Matching, form: EventForm) -> Self {
        Self {
            source,
            matching,
            notes: Notes { lacks_invocations: form.lacks_invocations, ..Notes::default() },
            form,
            step_back: StepBack::default(),
            keys: HashSet::default(),
            open: HashMap::default(),
            free: HashMap::default(),
            stamp: 0,
            operations: OperationTable::default(),
            fault_events: 0,
            late_arguments: LateArguments::default(),
        }
    }

    /// Adds the next batch of events, matching each completion with its invocation.
    pub(crate) fn add(&mut self, events: &mut Events<'_>) -> Result<(), Rejection> {
        self.fault_events += events.fault_events;
        self.notes.log_messages += events.log_messages;
        for event in &mut events.events {
            let Some(process) = self.form.numbers.get(&event.process) else {
                self.fault_events += 1;
                continue;
            };
            match event.event_type {
                EventType::Invoke => self.invoke(self.stamp, process, event)?,
                EventType::Complete(ending) if self.form.lacks_invocations => {
                    // Without processes, the order of operations is unknown.
                    let process = if event.process == Process::UNNAMED { self.stamp } else { process };
                    let begun = self.free.insert(process, self.stamp + 2).unwrap_or(0);
                    self.invoke(begun, process, &mut event.clone())?;
                    self.stamp += 1;
                    self.complete(process, event, ending)?;
                }
                EventType::Complete(ending) => self.complete(process, event, ending)?,
            }
            self.stamp += 1;
        }
        Ok(())
    }

    /// Finishes pairing and returns the recording.
    pub(crate) fn finish(self, format: Format) -> Result<Recording<'a>, Rejection> {
        let Self { source, mut operations, mut notes, step_back, .. } = self;
        let mut open: Vec<(usize, RawOperation)> = self.open.into_values().collect();
        open.sort_shared_by_key(|(index, _)| *index);
        notes.uncompleted += open.len();
        open.into_iter().for_each(|(index, operation)| operations.set(index, operation));
        self.late_arguments.fill_in(&mut operations);
        let has_other_order = step_back.is_large(&operations);
        if has_other_order || notes.lacks_invocations || self.matching == Matching::Id {
            if self.matching == Matching::Id {
                separate_overlaps(&mut operations, &Some);
            }
            let mut all: Vec<RawOperation> = std::mem::take(&mut operations).iter().collect();
            if has_other_order {
                notes.assumptions.push(order_by_times(source, &mut all, step_back, notes.lacks_invocations)?);
            }
            // Sort as `History` does, where an indeterminate operation never returns.
            all.sort_shared_by_key(|it| (it.invoked, it.ending == Ending::Info, it.completed));
            operations = all.into_iter().collect();
        }
        let mut recording = Recording::from_table(source, format, operations, self.fault_events);
        recording.notes = notes;
        Ok(recording)
    }

    #[inline]
    fn place(&mut self, event: &RawEvent<'_>) -> EventPlace {
        let time = event.time.map(|time| self.form.scale.stamp(time));
        time.inspect(|time| self.step_back.add(*time, event.line));
        EventPlace::new(event.line, event.offset, time.map(Time::from_ns))
    }

    /// Splits the event's value into key and value if it is a `[key value]` pair.
    #[inline]
    fn pair(&self, function: &str, event: &RawEvent<'_>) -> Option<(Arc<str>, Value)> {
        let is_pair = self.form.is_keyed && event.key.is_none() && function != TRANSACTION;
        key_and_value(Some(function), event.value.as_ref().filter(|_| is_pair)?)
    }

    fn invoke(&mut self, stamp: u64, process: u64, event: &mut RawEvent<'_>) -> Result<(), Rejection> {
        if self.operations.len() >= self.source.limits.operations_max {
            return Err(self.source.too_many_operations(event.offset).into());
        }
        let function = match event.function.take() {
            Some(function) => function,
            None if event.key.is_none() => shared(&mut self.keys, TRANSACTION),
            None => {
                let message = "the event has no field f; add the name of the operation, for example read";
                return Err(self.source.error(event.offset, message).into());
            }
        };
        let (key, input) = match self.pair(&function, event) {
            Some((key, input)) => (Some(shared(&mut self.keys, &key)), Some(input)),
            None => (event.key.as_ref().map(|key| shared(&mut self.keys, key)), event.value.take()),
        };
        let mut operation = RawOperation {
            process: ProcessId(process),
            function,
            key,
            input,
            ending: Ending::Info,
            output: Some(Value::Nil),
            failure: None,
            invoked: stamp,
            completed: None,
            invocation: self.place(event),
            completion: None,
        };
        if !self.source.keeps_fields {
            drop_placeholder(&operation.function, &mut operation.input);
        }
        match self.open.insert((process, event.id), (self.operations.reserve(), operation)) {
            None => {}
            Some((index, given_up)) if self.matching == Matching::Latest => {
                self.notes.uncompleted += 1;
                self.operations.set(index, given_up);
            }
            Some((_, open)) => return Err(self.overlap(event, &open)),
        }
        Ok(())
    }

    /// Builds the error for an invocation by a process whose previous operation is still outstanding.
    #[cold]
    fn overlap(&self, event: &RawEvent<'_>, open: &RawOperation) -> Rejection {
        let (process, line) = (open.process, open.invocation.line());
        if event.process == Process::UNNAMED {
            let cause = format!(
                "the operation in line {line} has not completed; without processes, operations cannot overlap"
            );
            let advice = "add the client number to each event, as in :process 1";
            return Rejection::from(self.source.error(event.offset, cause)).with_advice(advice.to_owned());
        }
        let cause = format!(
            "process {process} invokes an operation, but its operation in line {line} has not completed"
        );
        Rejection::from(self.source.error(event.offset, cause))
            .with_remedies(
                "if it abandoned that operation",
                [vec![("indeterminate", NO_COMPLETION.to_owned())]],
            )
            .with_advice("record the completion first".to_owned())
    }

    fn complete(
        &mut self,
        process: u64,
        event: &mut RawEvent<'_>,
        ending: Ending,
    ) -> Result<(), FormatError> {
        let Some((index, mut operation)) = self.open.remove(&(process, event.id)) else {
            let message = format!(
                "process {process} completes an operation that it did not invoke; record the invocation before this line"
            );
            return Err(self.source.error(event.offset, message));
        };
        // A failed or indeterminate completion may carry an error instead of a key-value pair.
        let pair = self.pair(&operation.function, event);
        let pair = pair.filter(|(key, _)| ending == Ending::Ok || Some(key) == operation.key.as_ref());
        let key = pair.as_ref().map(|(key, _)| key.as_ref()).or(event.key.as_deref());
        let function = event.function.as_deref().unwrap_or(&operation.function);
        if function != &*operation.function || key.is_some_and(|key| Some(key) != operation.key.as_deref()) {
            let of_key = |key: Option<&str>| key.map_or(String::new(), |key| format!(" of {key:?}"));
            let (line, asked) = (operation.invocation.line(), of_key(operation.key.as_deref()));
            let message = format!(
                "process {process} completes {function}{}, but its operation in line {line} is {}{asked}",
                of_key(key),
                operation.function
            );
            // If the first item is not a known key, the pair may really be a list whose key was omitted.
            let is_key =
                operation.key.is_some() && (pair.is_none() || key.is_some_and(|key| self.keys.contains(key)));
            if ending != Ending::Ok || function != &*operation.function || !is_key {
                return Err(self.source.error(event.offset, message));
            }
            self.notes.other_keys.push((event.offset, message));
        }
        operation.ending = ending;
        operation.output = pair.map(|(_, value)| value).or_else(|| event.value.take());
        (operation.completed, operation.completion) = (Some(self.stamp), Some(self.place(event)));
        operation.failure = event.failure.take().filter(|_| ending != Ending::Ok);
        if !self.source.keeps_fields && matches!(operation.output, Some(Value::List(_))) {
            drop_placeholder(&operation.function, &mut operation.output);
            drop_argument(&mut operation);
        }
        read_acknowledgement(&mut operation);
        if ending == Ending::Ok && !self.source.keeps_fields {
            self.late_arguments.note(index, &operation);
            if &*operation.function == TRANSACTION && operation.output.as_ref().is_some_and(lacks_result) {
                let message = "a read of the completed transaction has no recorded result; record nil if the key was absent";
                return Err(self.source.error(event.offset, message));
            }
        }
        self.operations.set(index, operation);
        Ok(())
    }
}

/// The updates that were invoked with nil and completed with a value. Jepsen's checkers take that as their argument.
#[derive(Default)]
struct LateArguments {
    indexes: Vec<usize>,
    /// True if other updates complete with something other than their argument, so that these values are results too.
    are_results: bool,
}

impl LateArguments {
    #[inline]
    fn note(&mut self, index: usize, RawOperation { function, input, output, .. }: &RawOperation) {
        let differs = output != input && output.as_ref().is_some_and(|output| *output != Value::Nil);
        if differs && matches!(&**function, "write" | "put" | "append" | "add" | "enqueue" | "push" | "cas") {
            if *input == Some(Value::Nil) { self.indexes.push(index) } else { self.are_results = true }
        }
    }

    fn fill_in(self, operations: &mut OperationTable) {
        if self.are_results {
            return;
        }
        for index in self.indexes {
            let operation = operations.get(index);
            operations.set(index, RawOperation { input: operation.output.clone(), ..operation });
        }
    }
}

/// Returns true if a transaction has a step such as `[:r 1]`.
fn lacks_result(steps: &Value) -> bool {
    let mut pairs = steps.as_list().unwrap_or_default().iter().filter_map(pair);
    pairs.any(|(function, _)| matches!(function, Value::Text(name) if name.trim_start_matches(':') == "r"))
}

/// Reduces `[argument nil]` to the argument, for the operations of sets and counters. The nil stands for the result.
#[inline]
fn drop_placeholder(function: &str, value: &mut Option<Value>) {
    if let Some((argument, Value::Nil)) = value.as_ref().and_then(pair)
        && (matches!(function, "contains" | "insert" | "remove")
            || Signature::from_name(function) == Signature::Update)
    {
        *value = Some(argument.clone());
    }
}

/// Reduces `[argument flag]` to the flag.
fn drop_argument(operation: &mut RawOperation) {
    if let Some((argument, flag @ Value::Literal(word))) = operation.output.as_ref().and_then(pair)
        && operation.input.as_ref() == Some(argument)
        && word.parse::<bool>().is_ok()
        && Signature::from_name(&operation.function) != Signature::Query
    {
        operation.output = Some(flag.clone());
    }
}

/// Interprets a completion value that only reports success or failure, such as `OK`.
#[inline]
fn read_acknowledgement(operation: &mut RawOperation) {
    let Some(output @ (Value::Text(_) | Value::Literal(_))) = &operation.output else { return };
    if operation.ending != Ending::Ok || operation.output == operation.input {
        return;
    }
    match (Signature::from_name(&operation.function), output) {
        (Signature::Cas, Value::Literal(flag)) if &**flag == "false" => {
            operation.ending = Ending::Fail;
            operation.failure =
                Some(Box::new(FailureDetails { mismatch: true, ..FailureDetails::default() }));
        }
        (Signature::Store | Signature::Cas, _) | (Signature::Update | Signature::Delete, Value::Text(_))
            if is_acknowledgement(output) =>
        {
            operation.output = Some(Value::Nil);
        }
        _ => {}
    }
}
