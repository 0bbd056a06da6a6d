//! Columnar storage for recorded operations: about 50 bytes each, compared with 176 for a [`RawOperation`].
//!
//! Names and keys are interned, small numbers take four bytes, and unused columns take no memory.

use std::sync::Arc;

use super::raw::{Ending, EventPlace, FailureDetails, RawOperation, Time};
use crate::hash::IndexSet;
use crate::history::{OpId, ProcessId, op_id};
use crate::kv::access::ValueRef;
use crate::number_column::Numbers;
use crate::value::Value;

/// Columns for the logical timestamps, source locations and times of all invocations or all completions.
#[derive(Clone, Debug, Default)]
struct EventColumns {
    /// Each event's logical timestamp, encoded as `(stamp + 1) XOR line`. This is usually zero in a file with one event
    /// per line.
    stamps: Numbers,
    /// The line number, or zero if there is no event.
    lines: Numbers,
    offsets: Numbers,
    /// The time in nanoseconds plus one, or zero if no time was recorded.
    times: Numbers,
}

impl EventColumns {
    #[inline]
    fn set(&mut self, index: usize, event: Option<(u64, EventPlace)>) {
        let (stamp, line, offset, time) = match event {
            Some((stamp, place)) => (
                stamp.wrapping_add(1) ^ place.line(),
                place.line(),
                place.offset,
                place.time.map_or(0, |time| time.ns() + 1),
            ),
            None => (0, 0, 0, 0),
        };
        self.stamps.set(index, stamp);
        self.lines.set(index, line);
        self.offsets.set(index, offset as u64);
        self.times.set(index, time);
    }

    #[inline]
    fn stamp(&self, index: usize) -> Option<u64> {
        let line = self.lines.get(index);
        (line != 0).then(|| (self.stamps.get(index) ^ line).wrapping_sub(1))
    }

    fn place(&self, index: usize) -> Option<EventPlace> {
        let (line, time) = (self.lines.get(index), self.times.get(index).checked_sub(1));
        (line != 0).then(|| EventPlace::new(line, self.offsets.get_index(index), time.map(Time::from_ns)))
    }
}

/// Tags for encoded values. The low two bits hold the tag, and the remaining bits hold the payload.
mod code {
    pub(super) const NIL: u64 = 0;
    pub(super) const UNSUPPORTED: u64 = 1;
    /// The payload is a non-negative integer.
    pub(super) const NUMBER: u64 = 2;
    /// The payload is an index into the value list.
    pub(super) const LISTED: u64 = 3;
}

const ENDINGS: [Ending; 3] = [Ending::Ok, Ending::Fail, Ending::Info];

/// Recorded operations, stored by column in invocation order.
#[derive(Clone, Debug, Default)]
pub(crate) struct OperationTable {
    len: usize,
    pub(crate) processes: Numbers,
    /// Each operation's name and outcome, encoded as the name index times four plus the index into `ENDINGS`.
    kinds: Numbers,
    /// The key index plus one, or zero if there is no key.
    keys: Numbers,
    inputs: Numbers,
    outputs: Numbers,
    /// The failure details index plus one, or zero if there are no details.
    failures: Numbers,
    invocations: EventColumns,
    completions: EventColumns,
    function_names: IndexSet<Arc<str>>,
    key_names: IndexSet<Arc<str>>,
    values: Vec<Value>,
    details: Vec<FailureDetails>,
}

/// Returns the index of `name`, inserting it if it is new.
#[inline]
fn intern(names: &mut IndexSet<Arc<str>>, name: Arc<str>) -> usize {
    /// The maximum number of names for which a linear scan is faster than hashing.
    const FEW: usize = 4;
    let known = match names.len() <= FEW {
        true => names.iter().position(|known| Arc::ptr_eq(known, &name) || **known == *name),
        false => None,
    };
    known.unwrap_or_else(|| names.insert_full(name).0)
}

impl OperationTable {
    pub(crate) fn len(&self) -> usize {
        self.len
    }

    /// Reserves a slot for an operation and returns its index. The slot must be set before it is read.
    pub(crate) fn reserve(&mut self) -> usize {
        self.len += 1;
        self.len - 1
    }

    /// Stores an operation at `index`.
    pub(crate) fn set(&mut self, index: usize, raw: RawOperation) {
        assert!(index < self.len && raw.completed.is_some() == raw.completion.is_some(), "{index}: {raw}");
        let ending = ENDINGS.iter().position(|ending| *ending == raw.ending).expect("all are listed");
        self.processes.set(index, raw.process.0);
        self.kinds.set(index, (intern(&mut self.function_names, raw.function) * 4 + ending) as u64);
        self.keys.set(index, raw.key.map_or(0, |key| intern(&mut self.key_names, key) as u64 + 1));
        let repeats_input = raw.output == raw.input;
        let input = self.encode(raw.input);
        let output = if repeats_input { input } else { self.encode(raw.output) };
        self.inputs.set(index, input);
        self.outputs.set(index, output);
        // Most failures in a history are identical, so consecutive ones share their details.
        let has_failure = raw.failure.is_some();
        if let Some(failure) = raw.failure.filter(|failure| self.details.last() != Some(failure)) {
            self.details.push(*failure);
        }
        self.failures.set(index, if has_failure { self.details.len() as u64 } else { 0 });
        self.invocations.set(index, Some((raw.invoked, raw.invocation)));
        self.completions.set(index, raw.completed.zip(raw.completion));
    }

    /// Appends a copy of the successful operation at `template`. `value` replaces its input and output unless they are nil.
    pub(crate) fn push_copy(
        &mut self,
        template: usize,
        value: Option<i64>,
        stamps: [u64; 2],
        place: EventPlace,
    ) {
        let (index, value) = (self.reserve(), self.encode(value.map(Value::Int)));
        for column in [&mut self.processes, &mut self.kinds, &mut self.keys] {
            column.set(index, column.get(template));
        }
        for column in [&mut self.inputs, &mut self.outputs] {
            column.set(index, if column.get(template) == code::NIL { code::NIL } else { value });
        }
        self.invocations.set(index, Some((stamps[0], place)));
        self.completions.set(index, Some((stamps[1], place)));
    }

    /// Replaces each timestamp by `change(index, side, timestamp)`. Side 0 is the invocation, and 1 the completion.
    pub(crate) fn map_stamps(&mut self, change: impl Fn(usize, usize, u64) -> u64) {
        for (side, events) in [&mut self.invocations, &mut self.completions].into_iter().enumerate() {
            for index in 0..self.len {
                let Some(old) = events.stamp(index) else { continue };
                events.stamps.set(index, change(index, side, old).wrapping_add(1) ^ events.lines.get(index));
            }
        }
    }

    /// Sorts the operations as `History` does, where an indeterminate operation never returns.
    pub(crate) fn sort(&mut self) {
        let key = |index: usize| {
            let (invoked, returned) = self.stamps(index);
            (invoked, returned.filter(|_| self.ending(index) != Ending::Info).unwrap_or(u64::MAX), index)
        };
        if !(0..self.len).map(key).is_sorted() {
            let mut order: Vec<_> = (0..self.len).map(key).collect();
            order.sort_unstable();
            let order: Vec<usize> = order.into_iter().map(|(.., index)| index).collect();
            let Self { processes, kinds, keys, inputs, outputs, failures, invocations, completions, .. } =
                self;
            let events = [invocations, completions]
                .map(|it| [&mut it.stamps, &mut it.lines, &mut it.offsets, &mut it.times]);
            let columns = [processes, kinds, keys, inputs, outputs, failures]
                .into_iter()
                .chain(events.into_iter().flatten());
            columns.for_each(|column| column.reorder(&order));
            self.renumber_keys();
        }
    }

    /// Numbers the keys in order of first use, which is the order of a verdict's partitions.
    fn renumber_keys(&mut self) {
        let names = std::mem::take(&mut self.key_names);
        for index in 0..self.len {
            let Some(key) = self.key(index) else { continue };
            self.keys.set(index, intern(&mut self.key_names, Arc::clone(&names[key])) as u64 + 1);
        }
    }

    #[inline]
    fn encode(&mut self, value: Option<Value>) -> u64 {
        match value {
            None => code::UNSUPPORTED,
            Some(Value::Nil) => code::NIL,
            Some(Value::Int(number)) if (0..1 << 62).contains(&number) => {
                number.cast_unsigned() << 2 | code::NUMBER
            }
            Some(value) => {
                self.values.push(value);
                (self.values.len() as u64 - 1) << 2 | code::LISTED
            }
        }
    }

    #[inline]
    fn listed(&self, code: u64) -> Option<&Value> {
        self.values.get(usize::try_from(code >> 2).ok().filter(|_| code & 3 == code::LISTED)?)
    }

    #[inline]
    fn decode(&self, code: u64) -> Option<ValueRef<'_>> {
        match code & 3 {
            code::NIL => Some(ValueRef::Nil),
            code::NUMBER => Some(ValueRef::Int((code >> 2).cast_signed())),
            _ => self.listed(code).map(ValueRef::new),
        }
    }

    /// Returns the operation at `index`.
    ///
    /// # Panics
    /// Panics if there is no operation at `index`.
    pub(crate) fn get(&self, index: usize) -> RawOperation {
        let value = |code| self.listed(code).cloned().or_else(|| self.decode(code).map(ValueRef::to_value));
        let (invoked, completed) = self.stamps(index);
        RawOperation {
            process: ProcessId(self.processes.get(index)),
            function: Arc::clone(&self.function_names[self.function(index)]),
            key: self.key(index).map(|key| Arc::clone(&self.key_names[key])),
            input: value(self.inputs.get(index)),
            ending: self.ending(index),
            output: value(self.outputs.get(index)),
            failure: self.failure(index).cloned().map(Box::new),
            invoked,
            completed,
            invocation: self.invocations.place(index).expect("the operation exists"),
            completion: self.completions.place(index),
        }
    }

    /// Iterates over all operations.
    pub(crate) fn iter(&self) -> impl Iterator<Item = RawOperation> {
        (0..self.len).map(|index| self.get(index))
    }

    /// Returns the names of all functions. [`Self::function`] is an index into them.
    pub(crate) fn function_names(&self) -> &IndexSet<Arc<str>> {
        &self.function_names
    }

    /// Returns the names of all keys. [`Self::key`] is an index into them.
    pub(crate) fn key_names(&self) -> &IndexSet<Arc<str>> {
        &self.key_names
    }

    /// Returns each function name with the first operation that uses it.
    pub(crate) fn first_uses(&self) -> Vec<(&str, OpId)> {
        let mut is_new = vec![true; self.function_names.len()];
        let firsts = (0..self.len).filter(|index| std::mem::take(&mut is_new[self.function(*index)]));
        let named = firsts.map(|index| (&*self.function_names[self.function(index)], op_id(index)));
        named.take(self.function_names.len()).collect()
    }

    #[inline]
    pub(crate) fn function(&self, index: usize) -> usize {
        self.kinds.get_index(index) / 4
    }

    #[inline]
    pub(crate) fn ending(&self, index: usize) -> Ending {
        ENDINGS[self.kinds.get_index(index) % 4]
    }

    #[inline]
    pub(crate) fn key(&self, index: usize) -> Option<usize> {
        self.keys.get_index(index).checked_sub(1)
    }

    #[inline]
    pub(crate) fn input(&self, index: usize) -> Option<ValueRef<'_>> {
        self.decode(self.inputs.get(index))
    }

    #[inline]
    pub(crate) fn output(&self, index: usize) -> Option<ValueRef<'_>> {
        self.decode(self.outputs.get(index))
    }

    #[inline]
    pub(crate) fn failure(&self, index: usize) -> Option<&FailureDetails> {
        self.failures.get_index(index).checked_sub(1).map(|at| &self.details[at])
    }

    /// Returns an operation's invocation and completion timestamps.
    #[inline]
    pub(crate) fn stamps(&self, index: usize) -> (u64, Option<u64>) {
        (self.invocations.stamp(index).expect("the operation exists"), self.completions.stamp(index))
    }

    /// Returns an operation's duration, if both its invocation and its completion have a recorded time.
    pub(crate) fn duration(&self, index: usize) -> Option<u64> {
        let (begin, end) = (self.invocations.times.get(index), self.completions.times.get(index));
        if begin == 0 { None } else { end.checked_sub(begin) }
    }
}

impl FromIterator<RawOperation> for OperationTable {
    fn from_iter<I: IntoIterator<Item = RawOperation>>(operations: I) -> Self {
        let mut table = Self::default();
        for raw in operations {
            let index = table.reserve();
            table.set(index, raw);
        }
        table
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::number_column::BLOCK;

    #[test]
    fn operations_come_back_as_they_were_set() {
        let numbers = [0, 1, u64::from(u32::MAX), 1 << 32, u64::MAX];
        let values = [None, Some(Value::Nil), Some("a".into()), Some(Value::list([1, 2]))].into_iter();
        let values: Vec<_> = values
            .chain([0, -1, 1 << 30, (1 << 62) - 1, 1 << 62, i64::MIN].map(|it| Some(it.into())))
            .collect();
        let operation = |at: usize| {
            let number = numbers[at % 5];
            let place =
                EventPlace::new(at as u64 + 1, at << 20, at.is_multiple_of(3).then(|| Time::from_ns(number)));
            let failure = FailureDetails { mismatch: at % 16 < 8, ..FailureDetails::default() };
            RawOperation {
                process: ProcessId(number),
                function: format!("f{}", at % 7).into(),
                key: (at > BLOCK).then(|| format!("k{}", at % 9).into()),
                input: values[at % 10].clone(),
                ending: ENDINGS[at % 3],
                output: values[at / 10 % 10].clone(),
                failure: at.is_multiple_of(4).then(|| Box::new(failure)),
                invoked: number,
                completed: at.is_multiple_of(2).then_some(number),
                invocation: place,
                completion: at.is_multiple_of(2).then_some(place),
            }
        };
        let operations: Vec<RawOperation> = (0..3 * BLOCK).map(operation).collect();
        let table: OperationTable = operations.iter().cloned().collect();
        assert_eq!(table.iter().collect::<Vec<_>>(), operations);
    }
}
