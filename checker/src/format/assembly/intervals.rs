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
use crate::format::operation_table::OperationTable;
use crate::format::raw::{Ending, EventPlace, FailureDetails, RawOperation};
use crate::format::source::Source;
use crate::format::syntax::times::{Notation, TimeSpan, Timestamp};
use crate::hash::{HashMap, HashSet, IndexSet};
use crate::history::ProcessId;
use crate::number_column::Halves;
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
    pub(crate) invoked: Timestamp,
    /// The return timestamp, or `None` if the operation never returned.
    pub(crate) returned: Option<Timestamp>,
    pub(crate) line: u64,
    pub(crate) offset: usize,
}

/// Collects operations in the order of the file.
#[derive(Default)]
pub(crate) struct Intervals<'a> {
    /// The operations. Until the end of the file, they hold indices into `processes` and the integer parts of times.
    table: OperationTable,
    processes: IndexSet<Process<'a>>,
    /// The fractional parts of the call and return times.
    billionths: [Halves; 2],
    span: TimeSpan,
    /// How the first call time is written.
    pub(crate) notation: Option<Notation>,
    keys: HashSet<Arc<str>>,
}

impl<'a> Intervals<'a> {
    /// Adds the file's next operation.
    #[inline]
    pub(crate) fn push(&mut self, operation: IntervalOperation<'a>) {
        let IntervalOperation { invoked, returned, .. } = operation;
        let (index, place) = (self.table.reserve(), EventPlace::new(operation.line, operation.offset, None));
        for (billionths, time) in self.billionths.iter_mut().zip([invoked, returned.unwrap_or(invoked)]) {
            billionths.set(index, time.billionths);
            self.span.add(time);
        }
        let raw = RawOperation {
            process: ProcessId(self.processes.insert_full(operation.process).0 as u64),
            function: operation.function,
            key: operation.key.map(|key| shared(&mut self.keys, &key)),
            input: operation.input,
            ending: if returned.is_none() { Ending::Info } else { operation.ending },
            output: if returned.is_none() { Some(Value::Nil) } else { operation.output },
            failure: operation.failure,
            invoked: invoked.whole,
            completed: returned.map(|time| time.whole),
            invocation: place,
            completion: returned.map(|_| place),
        };
        self.table.set(index, raw);
    }

    /// Adds a copy of the operation at `template`, with integer times. See [`OperationTable::push_copy`].
    pub(crate) fn push_copy(
        &mut self,
        template: usize,
        value: Option<i64>,
        times: [Timestamp; 2],
        place: EventPlace,
    ) {
        times.into_iter().for_each(|time| self.span.add(time));
        self.table.push_copy(template, value, times.map(|time| time.whole), place);
    }

    pub(crate) fn len(&self) -> usize {
        self.table.len()
    }

    /// Returns the operations with their final timestamps and processes, sorted by invocation time.
    pub(crate) fn finish(self, source: Source<'_>) -> Result<OperationTable, FormatError> {
        let Self { mut table, processes, billionths, span, .. } = self;
        if table.len() > source.limits.operations_max {
            return Err(source.too_many_operations(table.get(source.limits.operations_max).invocation.offset));
        }
        let (scale, mut list) = (span.scale(), ProcessList::default());
        table
            .map_stamps(|index, side, whole| scale.stamp(Timestamp::new(whole, billionths[side].get(index))));
        table.sort();
        processes.iter().for_each(|process| list.add(process, *process != Process::UNNAMED));
        let numbers = list.numbers();
        let clients: Vec<Option<u64>> = processes.iter().map(|process| numbers.get(process)).collect();
        separate_overlaps(&mut table, &|process| clients[usize::try_from(process).expect("it is an index")]);
        Ok(table)
    }
}

/// Assigns a separate client to each operation that has none or that overlaps an earlier operation of its client.
/// `operations` must be in invocation order. `client` returns the client that a stored process stands for.
pub(crate) fn separate_overlaps(operations: &mut OperationTable, client: &dyn Fn(u64) -> Option<u64>) {
    let clients = (0..operations.len()).filter_map(|index| client(operations.processes.get(index)));
    let known: HashSet<u64> = clients.collect();
    let mut free = (0..).filter(|number| !known.contains(number));
    let mut busy_until: HashMap<u64, u64> = HashMap::default();
    // The extra clients assigned so far, ordered by when they become free.
    let mut spare: BinaryHeap<Reverse<(u64, u64)>> = BinaryHeap::new();
    for index in 0..operations.len() {
        let (own, (invoked, completed)) = (client(operations.processes.get(index)), operations.stamps(index));
        let until = completed.unwrap_or(invoked);
        if let Some(own) = own.filter(|own| busy_until.get(own).is_none_or(|busy| *busy <= invoked)) {
            busy_until.insert(own, until);
            operations.processes.set(index, own);
            continue;
        }
        let is_free = spare.peek().is_some_and(|Reverse((busy, _))| *busy <= invoked);
        let reused = if is_free { spare.pop().map(|Reverse((_, process))| process) } else { None };
        let process = reused.or_else(|| free.next()).expect("there are more numbers than operations");
        spare.push(Reverse((until, process)));
        operations.processes.set(index, process);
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
