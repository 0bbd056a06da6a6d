//! Operations that are recorded whole, with the times of their call and their return.
//!
//! Such recordings often give all operations the same client, or none. Operations of one client that overlap get clients of
//! their own, because the times decide.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::sync::Arc;

use super::error::FormatError;
use super::raw::{Ending, EventPlace, FailureDetails, RawOperation};
use super::source::Source;
use crate::hash::{HashMap, HashSet};
use crate::history::ProcessId;
use crate::sort::SharedSort;
use crate::value::Value;

/// An operation with the stamps of its call and its return.
#[derive(Clone, Debug)]
pub(super) struct IntervalOperation {
    /// The client, if it was recorded.
    pub(super) process: Option<u64>,
    pub(super) function: String,
    pub(super) key: Option<Arc<str>>,
    pub(super) input: Option<Value>,
    pub(super) output: Option<Value>,
    pub(super) ending: Ending,
    pub(super) mismatch: bool,
    pub(super) invoked: u64,
    /// The stamp of the return. `None` if the operation never returned.
    pub(super) returned: Option<u64>,
    pub(super) line: u64,
    pub(super) offset: usize,
}

/// Returns the operations in the order of their invocations.
pub(super) fn to_raw(
    source: Source<'_>,
    mut operations: Vec<IntervalOperation>,
) -> Result<Vec<RawOperation>, FormatError> {
    let bound = source.limits.operations_max;
    if let Some(surplus) = operations.get(bound) {
        let message =
            format!("the history has more than {bound} operations (operations_max); split it by key");
        return Err(source.error(surplus.offset, message));
    }
    operations.sort_shared_by_key(|operation| (operation.invoked, operation.returned.unwrap_or(u64::MAX)));
    let known: HashSet<u64> = operations.iter().filter_map(|operation| operation.process).collect();
    let mut free = (0..).filter(|number| !known.contains(number));
    let mut busy_until: HashMap<u64, u64> = HashMap::default();
    // The clients that overlapping operations have got, the one that is free first in front.
    let mut spare: BinaryHeap<Reverse<(u64, u64)>> = BinaryHeap::new();
    let mut names: HashSet<Arc<str>> = HashSet::default();
    let mut raw = Vec::with_capacity(operations.len());
    for operation in operations {
        let IntervalOperation { invoked, returned, .. } = operation;
        let until = returned.unwrap_or(invoked);
        let own =
            operation.process.filter(|process| busy_until.get(process).is_none_or(|busy| *busy <= invoked));
        let process = match own {
            Some(process) => {
                busy_until.insert(process, until);
                process
            }
            None => {
                let is_free = spare.peek().is_some_and(|Reverse((busy, _))| *busy <= invoked);
                let reused = if is_free { spare.pop().map(|Reverse((_, process))| process) } else { None };
                let process = reused.or_else(|| free.next()).expect("there are more numbers than operations");
                spare.push(Reverse((until, process)));
                process
            }
        };
        let mut share = |name: Arc<str>| match names.get(&name) {
            Some(known) => Arc::clone(known),
            None => {
                names.insert(Arc::clone(&name));
                name
            }
        };
        let function = share(super::functions::known_name(&operation.function).into());
        let place = EventPlace::new(operation.line, operation.offset, None);
        let mismatch = FailureDetails { mismatch: true, ..FailureDetails::default() };
        raw.push(RawOperation {
            process: ProcessId(process),
            function,
            key: operation.key.map(&mut share),
            input: operation.input,
            ending: if returned.is_none() { Ending::Info } else { operation.ending },
            output: if returned.is_none() { Some(Value::Nil) } else { operation.output },
            failure: operation.mismatch.then(|| Box::new(mismatch)),
            invoked,
            completed: returned,
            invocation: place,
            completion: returned.map(|_| place),
        });
    }
    Ok(raw)
}
