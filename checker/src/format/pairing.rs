//! Matches completions with invocations, which turns events into operations.
//!
//! Event number `i` has the stamp `i`. A process has one outstanding operation at a time. It may continue after an
//! indeterminate completion; an operation without a completion is indeterminate too. If both events have a function
//! or a key, these must be equal.
//!
//! A history may have completions only. Then an operation may have begun as soon as its process had completed the one before,
//! which is the longest interval that it can have had.

use std::sync::Arc;

use super::error::FormatError;
use super::events::{EventType, Events, Process, RawEvent};
use super::functions::known_name;
use super::keys::{has_keyed_values, key_and_value};
use super::processes::ProcessNumbers;
use super::raw::{Ending, EventPlace, FailureDetails, RawOperation, TRANSACTION};
use super::source::Source;
use crate::hash::{HashMap, HashSet};
use crate::history::ProcessId;
use crate::sort::SharedSort;
use crate::value::Value;

/// The operations of a list of events.
pub(super) struct PairedEvents {
    /// The operations in the order of their invocations.
    pub(super) operations: Vec<RawOperation>,
    /// The number of events that are no operations, beyond those that the reader left out.
    pub(super) fault_events: usize,
    /// True if the history has completions, but no invocations.
    pub(super) lacks_invocations: bool,
}

/// Matches completions with invocations.
pub(super) fn pair_events(source: Source<'_>, parts: Vec<Events<'_>>) -> Result<PairedEvents, FormatError> {
    let events = || parts.iter().flat_map(|part| &part.events);
    let lacks_invocations =
        events().next().is_some() && !events().any(|event| event.event_type == EventType::Invoke);
    let numbers = ProcessNumbers::new(&parts);
    // Without invocations, each completion of a client stands for one.
    let must_have_value = |event: &RawEvent<'_>| match lacks_invocations {
        true => numbers.get(&event.process).is_some(),
        false => event.event_type.needs_value(),
    };
    let mut pairing = Pairing {
        source,
        keyed: has_keyed_values(events(), must_have_value),
        names: HashSet::default(),
        functions: HashMap::default(),
        open: HashMap::default(),
        operations: Vec::with_capacity(parts.iter().map(|part| part.events.len()).sum::<usize>() / 2),
    };
    let (mut stamp, mut fault_events) = (0, 0);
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
                    let process = if event.process == Process::Name("".into()) { stamp } else { process };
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
    if lacks_invocations {
        pairing.operations.sort_shared_by_key(|operation| operation.invoked);
    }
    Ok(PairedEvents { operations: pairing.operations, fault_events, lacks_invocations })
}

struct Pairing<'a> {
    source: Source<'a>,
    /// True if values are pairs of a key and a value.
    keyed: bool,
    /// Names of keys. Equal names are shared.
    names: HashSet<Arc<str>>,
    /// For each recorded function, the name by which the models know it.
    functions: HashMap<Arc<str>, Arc<str>>,
    /// For each process, the index of the operation that it has not completed.
    open: HashMap<u64, usize>,
    operations: Vec<RawOperation>,
}

impl Pairing<'_> {
    fn share_key(&mut self, name: &str) -> Arc<str> {
        if let Some(known) = self.names.get(name) {
            return Arc::clone(known);
        }
        let name: Arc<str> = name.into();
        self.names.insert(Arc::clone(&name));
        name
    }

    fn share_function(&mut self, recorded: &str) -> Arc<str> {
        if let Some(known) = self.functions.get(recorded) {
            return Arc::clone(known);
        }
        let known: Arc<str> = known_name(recorded).into();
        self.functions.insert(recorded.into(), Arc::clone(&known));
        known
    }

    /// Takes the key and the value out of an event. They may be recorded as a pair.
    fn key_and_value(&self, event: &mut RawEvent<'_>) -> (Option<Arc<str>>, Option<Value>) {
        let value = event.value.take();
        if event.key.is_some() || !self.keyed || event.function.as_deref() == Some(TRANSACTION) {
            return (event.key.take(), value);
        }
        match value.as_ref().and_then(key_and_value) {
            Some((key, inner)) => (Some(key), Some(inner.clone())),
            None => (None, value),
        }
    }

    fn invoke(&mut self, stamp: u64, process: u64, event: &mut RawEvent<'_>) -> Result<(), FormatError> {
        let error = |message: String| self.source.error(event.offset, message);
        if let Some(open) = self.open.get(&process) {
            let line = self.operations[*open].invocation.line();
            let message = match event.process == Process::Name("".into()) {
                true => format!(
                    "the operation of line {line} has not completed; without processes, operations cannot overlap: add the number of the client to each event, as in :process 1"
                ),
                false => format!(
                    "process {process} invokes an operation, but its operation of line {line} has not completed; record the completion first"
                ),
            };
            return Err(error(message));
        }
        let bound = self.source.limits.operations_max;
        if self.operations.len() >= bound {
            return Err(error(format!(
                "the history has more than {bound} operations (operations_max); split it by key"
            )));
        }
        let function = match event.function.take() {
            Some(function) => function,
            None if event.key.is_none() => TRANSACTION.into(),
            None => {
                let message = "the event has no field f; add the name of the operation, for example read";
                return Err(error(message.to_owned()));
            }
        };
        let (key, input) = self.key_and_value(event);
        let function = self.share_function(&function);
        let key = key.map(|key| self.share_key(&key));
        self.open.insert(process, self.operations.len());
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
            invocation: EventPlace::new(event.line, event.offset, event.time),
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
        // A failed or indeterminate completion may have an error in place of a pair of key and value.
        let whole = (ending != Ending::Ok && event.key.is_none()).then(|| event.value.clone());
        let (mut key, mut output) = self.key_and_value(event);
        let operation = &mut self.operations[index];
        if let Some(value) = whole.filter(|_| key != operation.key) {
            (key, output) = (None, value);
        }
        let same_key = key.is_none() || key == operation.key;
        let is_same =
            |function: &str| function == &*operation.function || known_name(function) == *operation.function;
        let same_function = event.function.as_deref().is_none_or(is_same);
        if !same_key || !same_function {
            let of_key =
                |key: &Option<Arc<str>>| key.as_ref().map_or(String::new(), |key| format!(" of {key:?}"));
            let message = format!(
                "process {process} completes {}{}, but its operation of line {} is {}{}",
                event.function.as_deref().unwrap_or(&operation.function),
                of_key(&key),
                operation.invocation.line(),
                operation.function,
                of_key(&operation.key)
            );
            return Err(self.source.error(event.offset, message));
        }
        operation.ending = ending;
        operation.output = output;
        operation.completed = Some(stamp);
        operation.completion = Some(EventPlace::new(event.line, event.offset, event.time));
        if ending != Ending::Ok && (event.mismatch || event.actual.is_some() || event.error.is_some()) {
            let (mismatch, actual, error) = (event.mismatch, event.actual.take(), event.error.take());
            operation.failure = Some(Box::new(FailureDetails { mismatch, actual, error }));
        }
        Ok(())
    }
}
