//! Operations recorded as a single entry with call and return times.
//!
//! Such recordings often use one client for all operations, or none. The times take precedence, so overlapping
//! operations of the same client are moved to separate clients.

use std::borrow::Cow;
use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::sync::Arc;

use super::events::Process;
use super::processes::ProcessList;
use crate::format::error::FormatError;
use crate::format::raw::{Ending, EventPlace, FailureDetails, RawOperation};
use crate::format::source::Source;
use crate::hash::{HashMap, HashSet};
use crate::history::ProcessId;
use crate::sort::SharedSort;
use crate::value::Value;

/// An operation with its call and return timestamps.
#[derive(Clone, Debug)]
pub(crate) struct IntervalOperation<'a> {
    pub(crate) process: Process<'a>,
    /// The canonical function name.
    pub(crate) function: Arc<str>,
    pub(crate) key: Option<Cow<'a, str>>,
    pub(crate) input: Option<Value>,
    pub(crate) output: Option<Value>,
    pub(crate) ending: Ending,
    pub(crate) failure: Option<Box<FailureDetails>>,
    pub(crate) invoked: u64,
    /// The return timestamp, or `None` if the operation never returned.
    pub(crate) returned: Option<u64>,
    pub(crate) line: u64,
    pub(crate) offset: usize,
}

/// Converts the operations to raw operations, sorted by invocation time.
pub(crate) fn to_raw(
    source: Source<'_>,
    mut operations: Vec<IntervalOperation<'_>>,
) -> Result<Vec<RawOperation>, FormatError> {
    if let Some(surplus) = operations.get(source.limits.operations_max) {
        return Err(source.too_many_operations(surplus.offset));
    }
    let mut processes = ProcessList::default();
    operations.iter().for_each(|it| processes.add(&it.process, it.process != Process::UNNAMED));
    let numbers = processes.numbers();
    // Sort as `History` does, where an indeterminate operation never returns.
    operations.sort_shared_by_key(|it| {
        (it.invoked, it.returned.filter(|_| it.ending != Ending::Info).unwrap_or(u64::MAX))
    });
    let has_client: Vec<bool> = operations.iter().map(|it| numbers.get(&it.process).is_some()).collect();
    let mut names: HashSet<Arc<str>> = HashSet::default();
    let convert = |operation: IntervalOperation<'_>| {
        let IntervalOperation { invoked, returned, .. } = operation;
        let place = EventPlace::new(operation.line, operation.offset, None);
        RawOperation {
            process: ProcessId(numbers.get(&operation.process).unwrap_or(0)),
            function: operation.function,
            key: operation.key.map(|key| shared(&mut names, &key)),
            input: operation.input,
            ending: if returned.is_none() { Ending::Info } else { operation.ending },
            output: if returned.is_none() { Some(Value::Nil) } else { operation.output },
            failure: operation.failure,
            invoked,
            completed: returned,
            invocation: place,
            completion: returned.map(|_| place),
        }
    };
    let mut raw: Vec<RawOperation> = operations.into_iter().map(convert).collect();
    separate_overlaps(&mut raw, &|index| has_client[index]);
    Ok(raw)
}

/// Assigns a separate client to each operation that has none or that overlaps an earlier operation of its client.
/// `operations` must be in invocation order.
pub(crate) fn separate_overlaps(operations: &mut [RawOperation], has_client: &dyn Fn(usize) -> bool) {
    let with_client = operations.iter().enumerate().filter(|(index, _)| has_client(*index));
    let known: HashSet<u64> = with_client.map(|(_, operation)| operation.process.0).collect();
    let mut free = (0..).filter(|number| !known.contains(number));
    let mut busy_until: HashMap<u64, u64> = HashMap::default();
    // The extra clients assigned so far, ordered by when they become free.
    let mut spare: BinaryHeap<Reverse<(u64, u64)>> = BinaryHeap::new();
    for (index, operation) in operations.iter_mut().enumerate() {
        let (own, invoked) = (operation.process.0, operation.invoked);
        let until = operation.completed.unwrap_or(invoked);
        if has_client(index) && busy_until.get(&own).is_none_or(|busy| *busy <= invoked) {
            busy_until.insert(own, until);
            continue;
        }
        let is_free = spare.peek().is_some_and(|Reverse((busy, _))| *busy <= invoked);
        let reused = if is_free { spare.pop().map(|Reverse((_, process))| process) } else { None };
        let process = reused.or_else(|| free.next()).expect("there are more numbers than operations");
        spare.push(Reverse((until, process)));
        operation.process = ProcessId(process);
    }
}

/// Interns `name`, so that equal keys share one allocation.
pub(crate) fn shared(names: &mut HashSet<Arc<str>>, name: &str) -> Arc<str> {
    if let Some(known) = names.get(name) {
        return Arc::clone(known);
    }
    let name: Arc<str> = name.into();
    names.insert(Arc::clone(&name));
    name
}
