//! Turns events into operations by matching completions with invocations.
//!
//! Event `i` gets logical timestamp `i`, unless the recorded times contradict that. A process has one outstanding
//! operation at a time, unless its operations have ids. It may continue after an indeterminate completion; an operation
//! without a completion is also indeterminate. If both events specify a function, the functions must match. A reply for
//! the wrong key is a bug in the system under test, and is noted in the recording.
//!
//! A history may contain only completions. Each operation is then assumed to start when its process completed the
//! previous one, which gives it the widest possible interval.

use super::event_survey::EventForm;
use super::event_times::{StepBack, order_by_times};
use super::events::{EventType, Events, Process, RawEvent, is_acknowledgement};
use super::independent_keys::{KeyAndValue, key_and_value, name_of};
use super::intervals::separate_overlaps;
use crate::format::ambiguity::Rejection;
use crate::format::catalog::Format;
use crate::format::clock::RecordedClock;
use crate::format::error::FormatError;
use crate::format::functions::Signature;
use crate::format::keys::pair;
use crate::format::operation_table::{Invocation, OperationTable};
use crate::format::raw::{Ending, EventPlace, FailureDetails, RawOperation, TRANSACTION, Time};
use crate::format::recording::{Notes, Recording};
use crate::format::source::Source;
use crate::hash::{HashMap, IndexSet};
use crate::kv::access::ValueRef;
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
    /// The index in `operations` of each key that was recorded as an integer.
    integer_keys: HashMap<i64, usize>,
    /// The indexes of the outstanding operations, keyed by process and id.
    open: HashMap<(u64, u64), usize>,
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
            integer_keys: HashMap::default(),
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
        notes.uncompleted += self.open.len();
        notes.clock =
            Some(RecordedClock { scale: self.form.scale, is_in_stamps: false, unit_ns: self.form.unit_ns });
        self.late_arguments.fill_in(&mut operations);
        let has_other_order = step_back.is_large(&operations);
        if has_other_order || notes.lacks_invocations || self.matching == Matching::Id {
            if self.matching == Matching::Id {
                let mut clients = IndexSet::default();
                for index in 0..operations.len() {
                    let client = clients.insert_full(Some(operations.processes.get(index))).0;
                    operations.processes.set(index, client as u64);
                }
                separate_overlaps(&mut operations, &Vec::from_iter(clients));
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
    #[inline(always)]
    #[expect(clippy::inline_always, reason = "the pair stays in registers")]
    fn pair<'e>(&self, function: &str, event: &'e RawEvent<'_>) -> Option<KeyAndValue<'e>> {
        let is_pair = self.form.is_keyed && event.key.is_none() && function != TRANSACTION;
        if is_pair { key_and_value(function, event) } else { None }
    }

    /// Returns the index of the key of a `[key value]` pair, inserting it if it is new.
    #[inline]
    fn intern_key(&mut self, key: &Value) -> usize {
        let mut intern = || self.operations.intern_key(&name_of(key));
        match key {
            Value::Int(integer) => *self.integer_keys.entry(*integer).or_insert_with(intern),
            _ => intern(),
        }
    }

    /// Returns true if the key of a `[key value]` pair is that of the operation at `index`.
    #[inline]
    fn is_key_of(&self, key: &Value, index: usize) -> bool {
        let Some(asked) = self.operations.key(index) else { return false };
        matches!(key, Value::Int(integer) if self.integer_keys.get(integer) == Some(&asked))
            || self.operations.key_names()[asked] == name_of(key)
    }

    fn invoke(&mut self, stamp: u64, process: u64, event: &mut RawEvent<'_>) -> Result<(), Rejection> {
        if self.operations.len() >= self.source.limits.operations_max {
            return Err(self.source.too_many_operations(event.offset).into());
        }
        let function = match event.function.take() {
            Some(function) => function,
            None if event.key.is_none() => TRANSACTION.into(),
            None => {
                let message = "the event has no field f; add the name of the operation, for example read";
                return Err(self.source.error(event.offset, message).into());
            }
        };
        let pair =
            self.pair(&function, event).map(|(key, input)| (self.intern_key(&key), input.into_owned()));
        let (key, mut input) = match pair {
            Some((key, input)) => (Some(key), Some(input)),
            None => (event.key.as_ref().map(|key| self.operations.intern_key(key)), event.take_value()),
        };
        if !self.source.keeps_fields {
            drop_placeholder(&function, &mut input);
        }
        let (function, place) = (self.operations.intern_function(&function), self.place(event));
        let index = self.operations.invoke(Invocation { process, function, key, input, stamp, place });
        match self.open.insert((process, event.id), index) {
            None => {}
            Some(_) if self.matching == Matching::Latest => self.notes.uncompleted += 1,
            Some(open) => return Err(self.overlap(event, &self.operations.get(open))),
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
        let Some(index) = self.open.remove(&(process, event.id)) else {
            let message = format!(
                "process {process} completes an operation that it did not invoke; record the invocation before this line"
            );
            return Err(self.source.error(event.offset, message));
        };
        let (place, table) = (self.place(event), &self.operations);
        let (function, input) = (&*table.function_names()[table.function(index)], table.input(index));
        // A failed or indeterminate completion may carry an error instead of a key-value pair.
        let pair = self.pair(function, event).map(|(key, value)| (self.is_key_of(&key, index), key, value));
        let pair = pair.filter(|(is_asked, ..)| ending == Ending::Ok || *is_asked);
        let has_other_key = match (&pair, &event.key) {
            (Some((is_asked, ..)), _) => !is_asked,
            (None, Some(key)) => table.key(index).is_none_or(|asked| *table.key_names()[asked] != **key),
            (None, None) => false,
        };
        if has_other_key || event.function.as_deref().is_some_and(|name| name != function) {
            let message = self.other_reply(index, event, pair.as_ref().map(|(_, key, _)| &**key))?;
            self.notes.other_keys.push((event.offset, message));
        }
        let output = pair.map(|(.., value)| value.into_owned()).or_else(|| event.take_value());
        let mut reply =
            Reply { ending, output, failure: event.failure.take().filter(|_| ending != Ending::Ok) };
        if !self.source.keeps_fields && matches!(reply.output, Some(Value::List(_))) {
            drop_placeholder(function, &mut reply.output);
            reply.drop_argument(function, input);
        }
        reply.read_acknowledgement(function, input);
        if ending == Ending::Ok && !self.source.keeps_fields {
            self.late_arguments.note(index, function, input, reply.output.as_ref());
            if function == TRANSACTION && reply.output.as_ref().is_some_and(lacks_result) {
                let message = "a read of the completed transaction has no recorded result; record nil if the key was absent";
                return Err(self.source.error(event.offset, message));
            }
        }
        self.operations.complete(
            index,
            (reply.ending, reply.output),
            reply.failure,
            Some((self.stamp, place)),
        );
        Ok(())
    }

    /// Describes a completion with another function or key than the operation at `index`. `paired` is the key in its
    /// value. Returns an error unless it is a successful reply about another key.
    #[cold]
    fn other_reply(
        &self,
        index: usize,
        event: &RawEvent<'_>,
        paired: Option<&Value>,
    ) -> Result<String, FormatError> {
        let (operation, paired) = (self.operations.get(index), paired.map(name_of));
        let function = event.function.as_deref().unwrap_or(&operation.function);
        let of_key = |key: Option<&str>| key.map_or(String::new(), |key| format!(" of {key:?}"));
        let (line, asked) = (operation.invocation.line(), of_key(operation.key.as_deref()));
        let message = format!(
            "process {} completes {function}{}, but its operation in line {line} is {}{asked}",
            operation.process,
            of_key(paired.as_deref().or(event.key.as_deref())),
            operation.function
        );
        // If the first item is not a known key, the pair may really be a list whose key was omitted.
        let is_key =
            operation.key.is_some() && paired.is_none_or(|key| self.operations.key_names().contains(&key));
        if event.event_type != EventType::Complete(Ending::Ok) || function != &*operation.function || !is_key
        {
            return Err(self.source.error(event.offset, message));
        }
        Ok(message)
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
    fn note(&mut self, index: usize, function: &str, input: Option<ValueRef<'_>>, output: Option<&Value>) {
        let differs = output.map(ValueRef::new).is_some_and(|it| it != ValueRef::Nil && Some(it) != input);
        if differs && matches!(function, "write" | "put" | "append" | "add" | "enqueue" | "push" | "cas") {
            if input == Some(ValueRef::Nil) { self.indexes.push(index) } else { self.are_results = true }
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

/// The outcome, result and error of a completion event.
struct Reply {
    ending: Ending,
    output: Option<Value>,
    failure: Option<Box<FailureDetails>>,
}

impl Reply {
    /// Reduces `[argument flag]` to the flag.
    fn drop_argument(&mut self, function: &str, input: Option<ValueRef<'_>>) {
        if let Some((argument, flag @ Value::Literal(word))) = self.output.as_ref().and_then(pair)
            && input == Some(ValueRef::new(argument))
            && word.parse::<bool>().is_ok()
            && Signature::from_name(function) != Signature::Query
        {
            self.output = Some(flag.clone());
        }
    }

    /// Interprets a completion value that only reports success or failure, such as `OK`.
    #[inline]
    fn read_acknowledgement(&mut self, function: &str, input: Option<ValueRef<'_>>) {
        let Some(output @ (Value::Text(_) | Value::Literal(_))) = &self.output else { return };
        if self.ending != Ending::Ok || input == Some(ValueRef::new(output)) {
            return;
        }
        match (Signature::from_name(function), output) {
            (Signature::Cas, Value::Literal(flag)) if &**flag == "false" => {
                self.ending = Ending::Fail;
                self.failure = Some(Box::new(FailureDetails { mismatch: true, ..FailureDetails::default() }));
            }
            (Signature::Store | Signature::Cas, _)
            | (Signature::Update | Signature::Delete, Value::Text(_))
                if is_acknowledgement(output) =>
            {
                self.output = Some(Value::Nil);
            }
            _ => {}
        }
    }
}
