//! Matches completions with invocations, which turns events into operations.
//!
//! Event number `i` has the stamp `i`, unless the times contradict that. A process has one outstanding operation at a time. It may continue after an
//! indeterminate completion; an operation without a completion is indeterminate too. If both events have a function,
//! it must be the same. A reply for another key is a fault of the system, which the recording notes.
//!
//! A history may have completions only. Then an operation may have begun as soon as its process had completed the one before,
//! which is the longest interval that it can have had.

use std::sync::Arc;

use super::event_times::{StepBack, order_by_times};
use super::events::{EventType, Events, Process, RawEvent, is_acknowledgement};
use super::independent_keys::{has_keyed_values, key_and_value};
use super::intervals::shared;
use super::processes::ProcessNumbers;
use crate::format::catalog::Format;
use crate::format::error::FormatError;
use crate::format::functions::Signature;
use crate::format::raw::{Ending, EventPlace, FailureDetails, RawOperation, TRANSACTION, Time};
use crate::format::recording::{Recording, Remarks};
use crate::format::source::Source;
use crate::format::syntax::times::StampScale;
use crate::hash::{HashMap, HashSet};
use crate::history::ProcessId;
use crate::sort::SharedSort;
use crate::value::Value;

/// Builds a recording from the parts of a list of events.
pub(crate) fn recording<'a>(
    source: Source<'a>,
    format: Format,
    parts: Vec<Events<'_>>,
) -> Result<Recording<'a>, FormatError> {
    let events = || parts.iter().flat_map(|part| &part.events);
    let lacks_invocations =
        events().next().is_some() && !events().any(|event| event.event_type == EventType::Invoke);
    let processes =
        events().map(|event| (&event.process, event.event_type != EventType::Complete(Ending::Info)));
    let has_names = parts.iter().any(|part| part.has_names);
    let numbers = if has_names { ProcessNumbers::new(processes) } else { ProcessNumbers::default() };
    let mut pairing = Pairing {
        source,
        keyed: has_keyed_values(
            source,
            events().filter(|it| numbers.get(&it.process).is_some()),
            lacks_invocations,
        )?,
        scale: StampScale::new(events().filter_map(|event| event.time)),
        step_back: StepBack::default(),
        keys: HashSet::default(),
        open: HashMap::default(),
        operations: Vec::with_capacity(parts.iter().map(|part| part.events.len()).sum::<usize>() / 2),
        remarks: Remarks {
            lacks_invocations,
            log_messages: parts.iter().map(|part| part.log_messages).sum(),
            ..Remarks::default()
        },
    };
    let (mut stamp, mut fault_events) = (0, parts.iter().map(|part| part.fault_events).sum());
    // For each process, the stamp after its last completion.
    let mut free: HashMap<u64, u64> = HashMap::default();
    // Events are large, so they stay where they are, and each part is freed when it is done.
    for mut part in parts {
        for event in &mut part.events {
            let Some(process) = numbers.get(&event.process) else {
                fault_events += 1;
                continue;
            };
            match event.event_type {
                EventType::Invoke => pairing.invoke(stamp, process, event)?,
                EventType::Complete(ending) if lacks_invocations => {
                    // Without processes, nothing is known of the order of the operations.
                    let process = if event.process == Process::UNNAMED { stamp } else { process };
                    let begun = free.insert(process, stamp + 2).unwrap_or(0);
                    pairing.invoke(begun, process, &mut event.clone())?;
                    pairing.complete(stamp + 1, process, event, ending)?;
                    stamp += 1;
                }
                EventType::Complete(ending) => pairing.complete(stamp, process, event, ending)?,
            }
            stamp += 1;
        }
    }
    let Pairing { mut operations, mut remarks, step_back, .. } = pairing;
    remarks.assumptions.extend(order_by_times(source, &mut operations, step_back, lacks_invocations)?);
    if lacks_invocations {
        // In the order of a history, in which an indeterminate operation never returns.
        operations.sort_shared_by_key(|it| (it.invoked, it.ending == Ending::Info, it.completed));
    }
    let mut recording = Recording::from_operations(source, format, operations, fault_events);
    recording.remarks = remarks;
    Ok(recording)
}

struct Pairing<'a> {
    source: Source<'a>,
    /// True if values are pairs of a key and a value.
    keyed: bool,
    scale: StampScale,
    step_back: StepBack,
    keys: HashSet<Arc<str>>,
    /// For each process, the index of the operation that it has not completed.
    open: HashMap<u64, usize>,
    operations: Vec<RawOperation>,
    remarks: Remarks,
}

impl Pairing<'_> {
    fn place(&mut self, event: &RawEvent<'_>) -> EventPlace {
        let time = event.time.map(|time| self.scale.stamp(time));
        time.inspect(|time| self.step_back.add(*time, event.line));
        EventPlace::new(event.line, event.offset, time.map(Time::from_ns))
    }

    /// Returns the key and the value of an event, if it has them as a pair.
    fn pair(&self, function: &str, event: &RawEvent<'_>) -> Option<(Arc<str>, Value)> {
        let is_pair = self.keyed && event.key.is_none() && function != TRANSACTION;
        key_and_value(Some(function), event.value.as_ref().filter(|_| is_pair)?)
    }

    fn invoke(&mut self, stamp: u64, process: u64, event: &mut RawEvent<'_>) -> Result<(), FormatError> {
        let error = |message: String| self.source.error(event.offset, message);
        if let Some(open) = self.open.insert(process, self.operations.len()) {
            let line = self.operations[open].invocation.line();
            let message = match event.process == Process::UNNAMED {
                true => format!(
                    "the operation of line {line} has not completed; without processes, operations cannot overlap: add the number of the client to each event, as in :process 1"
                ),
                false => format!(
                    "process {process} invokes an operation, but its operation of line {line} has not completed; record the completion first"
                ),
            };
            return Err(error(message));
        }
        if self.operations.len() >= self.source.limits.operations_max {
            return Err(self.source.too_many_operations(event.offset));
        }
        let function = match event.function.take() {
            Some(function) => function,
            None if event.key.is_none() => shared(&mut self.keys, TRANSACTION),
            None => {
                let message = "the event has no field f; add the name of the operation, for example read";
                return Err(error(message.to_owned()));
            }
        };
        let (key, input) = match self.pair(&function, event) {
            Some((key, input)) => (Some(shared(&mut self.keys, &key)), Some(input)),
            None => (event.key.as_ref().map(|key| shared(&mut self.keys, key)), event.value.take()),
        };
        let invocation = self.place(event);
        self.operations.push(RawOperation {
            process: ProcessId(process),
            function,
            key,
            input,
            ending: Ending::Info,
            output: Some(Value::Nil),
            failure: None,
            invoked: stamp,
            completed: None,
            invocation,
            completion: None,
        });
        Ok(())
    }

    fn complete(
        &mut self,
        stamp: u64,
        process: u64,
        event: &mut RawEvent<'_>,
        ending: Ending,
    ) -> Result<(), FormatError> {
        let Some(index) = self.open.remove(&process) else {
            let message = format!(
                "process {process} completes an operation that it did not invoke; record the invocation before this line"
            );
            return Err(self.source.error(event.offset, message));
        };
        let (completion, operation) = (self.place(event), &self.operations[index]);
        // A failed or indeterminate completion may have an error in place of a pair of key and value.
        let pair = self.pair(&operation.function, event);
        let pair = pair.filter(|(key, _)| ending == Ending::Ok || Some(key) == operation.key.as_ref());
        let key = pair.as_ref().map(|(key, _)| key.as_ref()).or(event.key.as_deref());
        let function = event.function.as_deref().unwrap_or(&operation.function);
        if function != &*operation.function || key.is_some_and(|key| Some(key) != operation.key.as_deref()) {
            let of_key = |key: Option<&str>| key.map_or(String::new(), |key| format!(" of {key:?}"));
            let (line, asked) = (operation.invocation.line(), of_key(operation.key.as_deref()));
            let message = format!(
                "process {process} completes {function}{}, but its operation of line {line} is {}{asked}",
                of_key(key),
                operation.function
            );
            // A pair whose first item is no key of the history may be a list without its key.
            let is_key =
                operation.key.is_some() && (pair.is_none() || key.is_some_and(|key| self.keys.contains(key)));
            if ending != Ending::Ok || function != &*operation.function || !is_key {
                return Err(self.source.error(event.offset, message));
            }
            self.remarks.other_keys.push((event.offset, message));
        }
        let operation = &mut self.operations[index];
        operation.ending = ending;
        operation.output = pair.map(|(_, value)| value).or_else(|| event.value.take());
        (operation.completed, operation.completion) = (Some(stamp), Some(completion));
        if ending != Ending::Ok && (event.mismatch || event.actual.is_some() || event.error.is_some()) {
            let (mismatch, actual, error) = (event.mismatch, event.actual.take(), event.error.take());
            operation.failure = Some(Box::new(FailureDetails { mismatch, actual, error }));
        }
        read_acknowledgement(operation);
        Ok(())
    }
}

/// Reads a completion whose value only says whether the operation was done, such as `OK`.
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
        (Signature::Store | Signature::Cas, _) | (Signature::Update, Value::Text(_))
            if is_acknowledgement(output) =>
        {
            operation.output = Some(Value::Nil);
        }
        _ => {}
    }
}
