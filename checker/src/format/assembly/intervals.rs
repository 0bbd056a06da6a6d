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
use crate::format::clock::RecordedClock;
use crate::format::error::FormatError;
use crate::format::operation_table::{Invocation, OperationTable};
use crate::format::raw::{Ending, EventPlace, FailureDetails};
use crate::format::source::Source;
use crate::format::syntax::times::{Notation, TimeSpan, Timestamp};
use crate::hash::{HashSet, IndexSet};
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
    /// The index in `processes` of each small process number, once it has occurred.
    numbered: Vec<Option<usize>>,
    /// The fractional parts of the call and return times.
    billionths: [Halves; 2],
    span: TimeSpan,
    /// How the first call time is written.
    pub(crate) notation: Option<Notation>,
}

impl<'a> Intervals<'a> {
    /// Adds the file's next operation.
    #[inline(always)]
    #[expect(clippy::inline_always, reason = "copying the freshly written operation stalls the CPU")]
    pub(crate) fn push(&mut self, operation: IntervalOperation<'a>) {
        let IntervalOperation { invoked, returned, .. } = operation;
        let place = EventPlace::new(operation.line, operation.offset, None);
        let invocation = Invocation {
            process: self.intern_process(operation.process) as u64,
            function: self.table.intern_function(&operation.function),
            key: operation.key.map(|key| self.table.intern_key(&key)),
            input: operation.input,
            stamp: invoked.whole,
            place,
        };
        let index = self.table.invoke(invocation);
        self.billionths[0].set(index, invoked.billionths);
        self.span.add(invoked);
        if let Some(returned) = returned {
            self.billionths[1].set(index, returned.billionths);
            self.span.add(returned);
        }
        let result = match returned {
            Some(_) => (operation.ending, operation.output),
            None => (Ending::Info, Some(Value::Nil)),
        };
        self.table.complete(index, result, operation.failure, returned.map(|time| (time.whole, place)));
    }

    #[inline]
    fn intern_process(&mut self, process: Process<'a>) -> usize {
        /// The process numbers below this are looked up without hashing.
        const SMALL: u64 = 1 << 12;
        let Process::Number(number @ ..SMALL) = process else { return self.processes.insert_full(process).0 };
        let slot = usize::try_from(number).expect("it is small");
        if self.numbered.len() <= slot {
            self.numbered.resize(slot + 1, None);
        }
        *self.numbered[slot].get_or_insert_with(|| self.processes.insert_full(Process::Number(number)).0)
    }

    /// Returns the clock that restores the times from the final timestamps.
    pub(crate) fn clock(&self) -> RecordedClock {
        RecordedClock { scale: self.span.scale(), is_in_stamps: true, unit_ns: self.span.unit_ns() }
    }

    /// Returns the operations with their final timestamps and processes, sorted by invocation time.
    pub(crate) fn finish(self, source: Source<'_>) -> Result<OperationTable, FormatError> {
        let Self { mut table, processes, billionths, span, .. } = self;
        if table.len() > source.limits.operations_max {
            return Err(source.too_many_operations(table.get(source.limits.operations_max).invocation.offset));
        }
        let (scale, mut list) = (span.scale(), ProcessList::default());
        if !scale.is_identity() {
            table.map_stamps(|index, side, whole| {
                scale.stamp(Timestamp::new(whole, billionths[side].get(index)))
            });
        }
        table.sort();
        processes.iter().for_each(|process| list.add(process, *process != Process::UNNAMED));
        let numbers = list.numbers();
        let clients: Vec<Option<u64>> = processes.iter().map(|process| numbers.get(process)).collect();
        separate_overlaps(&mut table, &clients);
        Ok(table)
    }
}

/// Assigns a separate client to each operation that has none or that overlaps an earlier operation of its client.
/// `operations` must be in invocation order, and their processes must be indices into `clients`.
pub(crate) fn separate_overlaps(operations: &mut OperationTable, clients: &[Option<u64>]) {
    let known: HashSet<u64> = clients.iter().flatten().copied().collect();
    let mut free = (0..).filter(|number| !known.contains(number));
    let mut busy_until = vec![0; clients.len()];
    // The extra clients assigned so far, ordered by when they become free.
    let mut spare: BinaryHeap<Reverse<(u64, u64)>> = BinaryHeap::new();
    for index in 0..operations.len() {
        let (client, (invoked, completed)) =
            (operations.processes.get_index(index), operations.stamps(index));
        let until = completed.unwrap_or(invoked);
        if let Some(own) = clients[client]
            && busy_until[client] <= invoked
        {
            busy_until[client] = until;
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
